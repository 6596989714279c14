// SPDX-License-Identifier: MIT

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.zeromq.SocketType;
import org.zeromq.ZContext;
import org.zeromq.ZMQ;

/** A relay through JeroMQ. ../test_clients.py describes its interface. */
public class Relay {
    public static void main(String[] args) throws IOException {
        try (ZContext context = new ZContext()) {
            SocketType type = args[0].equals("req") ? SocketType.REQ : SocketType.DEALER;
            ZMQ.Socket socket = context.createSocket(type);
            socket.connect(args[1]);
            for (int i = 2; i < args.length; i++) {
                socket.send(Files.readAllBytes(Path.of(args[i])));
                Files.write(Path.of(args[i] + ".answer"), socket.recv());
            }
        }
    }
}

// SPDX-License-Identifier: MIT

// A relay through go-zeromq/zmq4. ../test_clients.py describes its interface.
package main

import (
	"context"
	"log"
	"os"

	"github.com/go-zeromq/zmq4"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	open := zmq4.NewDealer
	if os.Args[1] == "req" {
		open = zmq4.NewReq
	}
	socket := open(context.Background())
	check(socket.Dial(os.Args[2]))
	for _, path := range os.Args[3:] {
		request, err := os.ReadFile(path)
		check(err)
		check(socket.Send(zmq4.NewMsg(request)))
		answer, err := socket.Recv()
		check(err)
		check(os.WriteFile(path+".answer", answer.Bytes(), 0o644))
	}
}

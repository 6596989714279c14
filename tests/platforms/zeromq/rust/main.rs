// SPDX-License-Identifier: MIT
//! A relay through the crate zeromq. ../test_clients.py describes its interface.

use std::{env, error::Error, fs};

use zeromq::{DealerSocket, ReqSocket, Socket, SocketRecv, SocketSend};

async fn relay<S>(endpoint: &str, paths: &[String]) -> Result<(), Box<dyn Error>>
where
    S: Socket + SocketSend + SocketRecv,
{
    let mut socket = S::new();
    socket.connect(endpoint).await?;
    for path in paths {
        socket.send(fs::read(path)?.into()).await?;
        let answer = socket.recv().await?;
        fs::write(format!("{path}.answer"), answer.into_vec().concat())?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = env::args().collect();
    match args[1].as_str() {
        "req" => relay::<ReqSocket>(&args[2], &args[3..]).await,
        _ => relay::<DealerSocket>(&args[2], &args[3..]).await,
    }
}

//! A TCP proxy in front of a test's server, which can drop traffic.

use std::net::Ipv4Addr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// Nothing passes, and connections stay open.
    BlackHole,
    /// A connection is closed instead of forwarding the server's confirmation of a commit.
    LoseCommitReply,
    /// A request stops in the middle of a large message, and its connection stays open.
    FreezeLargeRequest,
}

pub(super) struct Proxy {
    pub(super) port: u16,
    pub(super) fault: watch::Sender<Fault>,
}

impl Proxy {
    pub(super) async fn start(target: u16) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (fault, faults) = watch::channel(Fault::None);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let faults = faults.clone();
                tokio::spawn(async move {
                    let Ok(mut server) = TcpStream::connect((Ipv4Addr::LOCALHOST, target)).await
                    else {
                        return;
                    };
                    let ((requests, to_client), (replies, to_server)) =
                        (client.split(), server.split());
                    tokio::select! {
                        _ = forward(requests, to_server, &faults) => {}
                        _ = forward(replies, to_client, &faults) => {}
                    }
                });
            }
        });
        Self { port, fault }
    }
}

async fn forward(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    faults: &watch::Receiver<Fault>,
) -> std::io::Result<()> {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let length = from.read(&mut buffer).await?;
        let (bytes, fault) = (&buffer[..length], *faults.borrow());
        // A CommandComplete message: its type, its length and the command's tag.
        let confirms_commit = || bytes.windows(12).any(|part| part == b"C\0\0\0\x0bCOMMIT\0");
        if length == 0 || (fault == Fault::LoseCommitReply && confirms_commit()) {
            return Ok(());
        }
        if fault != Fault::BlackHole {
            to.write_all(bytes).await?;
        }
        if fault == Fault::BlackHole
            || (fault == Fault::FreezeLargeRequest && length == buffer.len())
        {
            std::future::pending::<()>().await;
        }
    }
}

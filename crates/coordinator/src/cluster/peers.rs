//! Opens and accepts connections between replicas. Each connection has one purpose, which the
//! caller states in a greeting. A replica reaches itself through an in-memory pipe.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use listen::Acceptor;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

use super::messages;
use super::tls::{REPLICA_NAME, ReplicaTls};
use super::view::Replica;
use crate::identity::tls::{AgentCertificate, Tunnel};

/// Time limit for connecting, the handshake, the greeting and its answer.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of handshakes in progress. Further connections wait in the kernel's backlog.
const MAX_HANDSHAKES: usize = 1024;
const PIPE_BYTES: usize = 64 << 10;
const ACCEPTED: u8 = 1;

/// One of the listeners on which the leader's servers receive connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Port {
    Agents,
    Api,
    Metrics,
    Public,
}

/// A client's connection to a replica, whose requests are forwarded to the leader.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Client {
    pub(crate) port: Port,
    pub(crate) address: SocketAddr,
    /// The certificate that the forwarding replica verified.
    pub(crate) certificate: Option<AgentCertificate>,
}

/// What a connection is for. Later releases may add variants and optional fields only.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// HTTP/2 requests of one client, for the leader.
    Forward(Client),
    /// An agent's results for the shards of the receiver.
    Report,
    /// The link from the replica with this ID to the leader.
    Link(String),
    /// Accepted only by a replica that holds its leases, and then closed.
    LeaseCheck,
}

/// The first message on a connection.
#[derive(Debug, Serialize, Deserialize)]
struct Greeting {
    /// The ID of the replica that the caller wants. After a crash, a new process can listen on the
    /// address of a replica whose leases have not expired yet.
    to: String,
    purpose: Purpose,
}

/// A connection from another replica. Dropping it refuses the connection.
pub(crate) struct Inbound {
    pub(crate) purpose: Purpose,
    connection: Tunnel,
}

impl Inbound {
    /// Reports to the caller that the purpose will be served, and returns the connection.
    pub(crate) async fn accept(mut self) -> io::Result<Tunnel> {
        self.connection.write_u8(ACCEPTED).await?;
        self.connection.flush().await?;
        Ok(self.connection)
    }
}

/// This replica's end of all connections between replicas.
pub(crate) struct Peers {
    id: String,
    tls: ReplicaTls,
    inbound: mpsc::Sender<Inbound>,
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Peers({})", self.id)
    }
}

impl Peers {
    /// Creates the end of the replica `id`. Returns it with the queue of its inbound connections.
    pub(crate) fn new(id: String, tls: ReplicaTls) -> (Arc<Self>, mpsc::Receiver<Inbound>) {
        let (inbound, receiver) = mpsc::channel(MAX_HANDSHAKES);
        (Arc::new(Self { id, tls, inbound }), receiver)
    }

    /// Returns this replica's ID.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Connects to a replica. Fails if it is unreachable or does not serve `purpose` at present.
    pub(crate) async fn open(&self, replica: &Replica, purpose: Purpose) -> io::Result<Tunnel> {
        let open = async {
            let mut connection = if replica.id == self.id {
                self.pipe(purpose).await?
            } else {
                self.dial(replica, purpose).await?
            };
            match connection.read_u8().await {
                Ok(ACCEPTED) => Ok(connection),
                Ok(_) | Err(_) => Err(io::Error::other("the replica refused the connection")),
            }
        };
        timeout(OPEN_TIMEOUT, open).await?
    }

    async fn pipe(&self, purpose: Purpose) -> io::Result<Tunnel> {
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        self.deliver(purpose, Box::new(far)).await?;
        Ok(Box::new(near))
    }

    async fn dial(&self, replica: &Replica, purpose: Purpose) -> io::Result<Tunnel> {
        let socket = TcpStream::connect(&replica.contact.address).await?;
        socket.set_nodelay(true)?;
        let name = ServerName::try_from(REPLICA_NAME).map_err(io::Error::other)?;
        let mut connection = self.tls.connector.connect(name, socket).await?;
        let to = replica.id.clone();
        let greeting = serde_json::to_vec(&Greeting { to, purpose })?;
        messages::write(&mut connection, &greeting).await?;
        connection.flush().await?;
        Ok(Box::new(connection))
    }

    /// Accepts connections until the task is aborted.
    pub(crate) async fn listen(self: Arc<Self>, listener: TcpListener) {
        let mut listener = Acceptor::new(listener);
        let handshakes = Arc::new(Semaphore::new(MAX_HANDSHAKES));
        while let Ok(permit) = Arc::clone(&handshakes).acquire_owned().await {
            let (socket, address) = listener.accept().await;
            let peers = Arc::clone(&self);
            tokio::spawn(async move {
                if let Ok(Err(error)) = timeout(OPEN_TIMEOUT, peers.greet(socket)).await {
                    tracing::debug!(%address, %error, "rejected a connection to the cluster port");
                }
                drop(permit);
            });
        }
    }

    async fn greet(&self, socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let mut connection = self.tls.acceptor.accept(socket).await?;
        let Greeting { to, purpose } =
            serde_json::from_slice(&messages::read(&mut connection).await?)?;
        if to != self.id {
            return Err(io::Error::other(format!("the caller wants replica {to}")));
        }
        self.deliver(purpose, Box::new(connection)).await
    }

    async fn deliver(&self, purpose: Purpose, connection: Tunnel) -> io::Result<()> {
        let inbound = Inbound {
            purpose,
            connection,
        };
        let sent = self.inbound.send(inbound).await;
        sent.map_err(|_| io::Error::other("the replica is shutting down"))
    }
}

#[cfg(test)]
mod tests {
    use store::{DynStore, MemoryStore};

    use super::*;
    use crate::cluster::view::Contact;

    async fn member(id: &str, store: &DynStore) -> (Arc<Peers>, mpsc::Receiver<Inbound>) {
        Peers::new(id.to_owned(), ReplicaTls::open(store).await.unwrap())
    }

    #[tokio::test]
    async fn accepts_only_replicas_of_the_same_cluster() {
        let [ours, theirs] = [0, 1].map(|seed| DynStore::new(MemoryStore::new(seed)));
        let (server, mut inbound) = member("a", &ours).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let replica = Replica {
            id: "a".to_owned(),
            incarnation: 1,
            contact: Contact {
                address: listener.local_addr().unwrap().to_string(),
                ..Contact::default()
            },
            is_draining: false,
            is_expired: false,
        };
        tokio::spawn(Arc::clone(&server).listen(listener));
        tokio::spawn(async move {
            while let Some(connection) = inbound.recv().await {
                if matches!(connection.purpose, Purpose::LeaseCheck) {
                    connection.accept().await.unwrap();
                }
            }
        });
        for peers in [member("b", &ours).await.0, server] {
            assert!(peers.open(&replica, Purpose::LeaseCheck).await.is_ok());
            assert!(peers.open(&replica, Purpose::Report).await.is_err());
        }
        // The server has replaced this replica on its address.
        let crashed = Replica {
            id: "crashed".to_owned(),
            ..replica.clone()
        };
        let (peers, _) = member("b", &ours).await;
        assert!(peers.open(&crashed, Purpose::LeaseCheck).await.is_err());
        // This client trusts the server, but has a certificate from another cluster.
        let (mut outsider, _) = member("c", &theirs).await;
        let trusting = ReplicaTls::open(&ours).await.unwrap().connector;
        let mut config = (**trusting.config()).clone();
        let own = &mut Arc::get_mut(&mut outsider).unwrap().tls.connector;
        config.client_auth_cert_resolver = own.config().client_auth_cert_resolver.clone();
        *own = Arc::new(config).into();
        assert!(outsider.open(&replica, Purpose::LeaseCheck).await.is_err());
    }
}

//! Opens connections to one host: addresses, TLS, authentication and the session's settings.

mod startup;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use deadpool::managed::{Manager, Metrics, RecycleError, RecycleResult};
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect as _, TlsStream as _};
use tokio_postgres::{AsyncMessage, Client};

use self::startup::{Negotiated, Observed, Socket, Startup};
use crate::DatabaseUrl;
use crate::database_url::Host;
use crate::error::SqlError;
use crate::sql::{Columns as _, sql};
use crate::tls::{Mode, Tls};

/// The protocol's `SSLRequest` message.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
/// Limits the reads, which run outside of transactions. JIT compilation would take longer than any
/// of the statements.
const SESSION_SETUP: &str = "SET statement_timeout = '5s'; SET jit = off";

/// An open connection. Dropping it closes the socket.
pub(crate) struct Session {
    pub(crate) client: Client,
    /// Whether a pooler is in between. Other clients may then get the same server process, so
    /// nothing may outlast a transaction.
    pub(crate) is_pooled: bool,
    _driver: JoinSet<()>,
}

/// Opens the connections of a pool.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) url: DatabaseUrl,
    pub(crate) host: Host,
    pub(crate) tls: Arc<Tls>,
    /// The address that last accepted a connection. It is tried first, so that only one connection
    /// waits for an address that drops packets.
    pub(crate) working: Arc<Mutex<Option<SocketAddr>>>,
    /// Notified when a connection receives a `NOTIFY`.
    pub(crate) notifications: Arc<Notify>,
}

impl Manager for Connector {
    type Type = Session;
    type Error = SqlError;

    async fn create(&self) -> Result<Session, SqlError> {
        let tried = self.url.current_config();
        // The future is large, and would otherwise be a part of every call of the store.
        let connected = Box::pin(self.connect()).await;
        // Poolers and proxies each report a wrong password in their own way, so any failure counts.
        if connected.is_err() && self.url.reload_credentials(&tried).await {
            tracing::info!("database-url-file: connecting with its new credentials");
            return Box::pin(self.connect()).await;
        }
        connected
    }

    async fn recycle(&self, session: &mut Session, _: &Metrics) -> RecycleResult<SqlError> {
        if session.client.is_closed() {
            return Err(RecycleError::message("the connection is closed"));
        }
        Ok(())
    }
}

impl Connector {
    async fn connect(&self) -> Result<Session, SqlError> {
        let Host { name, port, .. } = &self.host;
        if let Some(address) = self.host.address {
            return self.connect_to_any(vec![(address, *port).into()]).await;
        }
        if name.starts_with('/') {
            let connect = async {
                let socket = UnixStream::connect(format!("{name}/.s.PGSQL.{port}")).await;
                self.start(Box::new(socket.map_err(SqlError::network)?), None)
                    .await
            };
            return self.limit(connect).await;
        }
        let resolve = async {
            let found = lookup_host((name.as_str(), *port)).await;
            found.map(Vec::from_iter).map_err(SqlError::network)
        };
        let addresses = self.limit(resolve).await?;
        self.connect_to_any(addresses).await
    }

    /// Tries the addresses in turn. As in libpq, each has its own time limit.
    pub(crate) async fn connect_to_any(
        &self,
        mut addresses: Vec<SocketAddr>,
    ) -> Result<Session, SqlError> {
        let working = *self.working.lock();
        addresses.sort_by_key(|address| Some(*address) != working);
        let mut failure: Option<SqlError> = None;
        for address in addresses {
            match self.limit(self.connect_to(address)).await {
                Ok(session) => {
                    *self.working.lock() = Some(address);
                    return Ok(session);
                }
                Err(error) if failure.as_ref().is_none_or(|it| it.fix().is_none()) => {
                    failure = Some(error);
                }
                Err(_) => {}
            }
        }
        Err(failure.unwrap_or_else(|| SqlError::network("the name has no address")))
    }

    async fn limit<T>(
        &self,
        step: impl Future<Output = Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        let result = timeout(self.url.connect_timeout, step).await;
        result.unwrap_or_else(|_| Err(SqlError::network("the server did not respond in time")))
    }

    async fn connect_to(&self, address: SocketAddr) -> Result<Session, SqlError> {
        let mut socket = self.open(address).await.map_err(SqlError::network)?;
        let ip = address.ip();
        if !self.negotiate(&mut socket, ip).await? {
            return self.start(Box::new(socket), None).await;
        }
        let (mut tls, name) = (self.tls.connector(ip)?, &self.host.name);
        let Ok(handshake) = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut tls, name);
        let socket = handshake.connect(socket).await.map_err(|error| {
            let kinds = [io::ErrorKind::InvalidData, io::ErrorKind::InvalidInput];
            let message = format!("the TLS handshake failed: {error}");
            if kinds.contains(&error.kind()) {
                self.tls.error(ip, message)
            } else {
                SqlError::network(message)
            }
        })?;
        let binding = socket.channel_binding();
        self.start(Box::new(socket), Some(binding)).await
    }

    async fn open(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        if self.url.has_keepalives {
            SockRef::from(&socket).set_tcp_keepalive(&self.url.keepalive)?;
        }
        #[cfg(target_os = "linux")]
        if let Some(limit) = self.url.tcp_user_timeout {
            SockRef::from(&socket).set_tcp_user_timeout(Some(limit))?;
        }
        Ok(socket)
    }

    /// Returns whether a TLS handshake follows.
    async fn negotiate(&self, socket: &mut TcpStream, ip: IpAddr) -> Result<bool, SqlError> {
        let mode = self.tls.mode(ip);
        if mode == Mode::Disable || self.url.tls.is_direct {
            return Ok(mode != Mode::Disable);
        }
        let sent = socket.write_all(&TLS_REQUEST).await;
        sent.map_err(SqlError::network)?;
        match socket.read_u8().await.map_err(SqlError::network)? {
            b'S' => Ok(true),
            b'N' if mode == Mode::Prefer => Ok(false),
            b'N' => Err(self.tls.error(ip, "the server does not support TLS")),
            _ => Err(SqlError::network("the server rejected the connection")),
        }
    }

    /// Authenticates, and checks that the server accepts writes. `binding` is given with TLS.
    async fn start(
        &self,
        socket: Box<dyn Socket>,
        binding: Option<ChannelBinding>,
    ) -> Result<Session, SqlError> {
        let mut config = self.url.current_config();
        config.ssl_negotiation(SslNegotiation::Direct);
        config.ssl_mode(match binding {
            Some(_) => SslMode::Require,
            None => SslMode::Disable,
        });
        let startup = Startup::new(self.url.forbidden_methods.clone(), binding);
        let startup = Arc::new(Mutex::new(startup));
        let observed = Observed {
            socket,
            startup: Some(Arc::clone(&startup)),
        };
        let connected = config.connect_raw(observed, Negotiated).await;
        if let Some(method) = startup.lock().refused_method() {
            return Err(SqlError::client(format_args!(
                "the server uses the authentication method `{method}`, which require_auth does not allow"
            )));
        }
        let (client, mut connection) = connected?;
        let (mut driver, notifications) = (JoinSet::new(), Arc::clone(&self.notifications));
        driver.spawn(async move {
            // After an error, the calls that use the connection fail and report it.
            while let Some(Ok(message)) =
                std::future::poll_fn(|cx| connection.poll_message(cx)).await
            {
                if matches!(message, AsyncMessage::Notification(_)) {
                    notifications.notify_one();
                }
            }
        });
        let inspect =
            sql("SELECT pg_backend_pid(), current_setting('transaction_read_only')::boolean");
        let rows = inspect.query(&client).await?;
        if rows.column::<bool>(1)? {
            return Err(SqlError::network("the database does not allow writes"));
        }
        // A pooler makes up the process ID, because it has no server process for the client yet.
        let is_pooled = startup.lock().process_id != Some(rows.column::<i32>(0)?);
        if !is_pooled {
            client.batch_execute(SESSION_SETUP).await?;
        }
        Ok(Session {
            client,
            is_pooled,
            _driver: driver,
        })
    }
}

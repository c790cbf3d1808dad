//! Records the addresses that a dialer resolved, tried and connected to.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use model::Reason;
use parking_lot::Mutex;
use tokio::net::TcpStream;

use crate::resolve::facts::{Answers, DnsFacts};
use crate::{Dialer, connect};

/// What the lookups and TCP connections of a dialer show about the target's addresses.
#[derive(Debug, Clone, Default)]
pub struct AddressLog {
    /// Describes the latest lookup of the URL's own host, if both queries were answered.
    pub dns_facts: Option<DnsFacts>,
    /// The addresses that the latest connection could choose from.
    pub allowed: Vec<IpAddr>,
    /// The attempts of that connection that failed or did not respond in time.
    pub failed: Vec<(IpAddr, Reason)>,
    /// The addresses that any connection tried before the one that accepted it.
    pub skipped: Vec<IpAddr>,
    /// The last address that accepted a connection.
    pub connected: Option<IpAddr>,
}

/// Records how a dialer chooses between addresses.
#[derive(Debug, Clone, Default)]
pub struct Fallback(Arc<Recorded>);

#[derive(Debug, Default)]
struct Recorded {
    /// Describes the first connection that needed more than one address.
    description: OnceLock<String>,
    answers: Mutex<Option<Answers>>,
    log: Mutex<AddressLog>,
    frozen: OnceLock<AddressLog>,
}

impl Fallback {
    /// Starts to record for `dialer` and its future clones.
    pub fn watch(dialer: &mut Dialer) -> Self {
        dialer.fallback.insert(Self::default()).clone()
    }

    /// Returns which addresses failed, if there was such a connection.
    #[must_use]
    pub fn description(&self) -> Option<&str> {
        self.0.description.get().map(String::as_str)
    }

    /// Returns what has been recorded.
    #[must_use]
    pub fn log(&self) -> AddressLog {
        let frozen = self.0.frozen.get().cloned();
        let mut log = frozen.unwrap_or_else(|| self.0.log.lock().clone());
        log.dns_facts = self.0.answers.lock().as_ref().and_then(Answers::facts);
        log
    }

    /// Excludes later connections from [`Self::log`].
    pub fn freeze(&self) {
        self.0.frozen.get_or_init(|| self.0.log.lock().clone());
    }

    pub(crate) fn record_answers(&self, answers: Answers) {
        *self.0.answers.lock() = Some(answers);
    }

    fn record_failure(&self, address: IpAddr, reason: Reason) {
        let failed = &mut self.0.log.lock().failed;
        match failed.iter_mut().find(|(ip, _)| *ip == address) {
            Some(attempt) => attempt.1 = reason,
            None => failed.push((address, reason)),
        }
    }

    fn record_connection(&self, address: IpAddr) {
        let log = &mut *self.0.log.lock();
        log.connected = Some(address);
        let earlier = log.failed.iter().position(|(ip, _)| *ip == address);
        log.failed.truncate(earlier.unwrap_or(0));
        for (ip, _) in &log.failed {
            if !log.skipped.contains(ip) {
                log.skipped.push(*ip);
            }
        }
    }

    /// Like [`connect::race`], and records the addresses that were tried before the winner.
    pub(crate) async fn race(
        &self,
        addresses: &[IpAddr],
        port: u16,
    ) -> Result<TcpStream, connect::Failures> {
        self.0.log.lock().allowed = addresses.to_vec();
        self.0.log.lock().failed.clear();
        let tried = Mutex::new(Vec::new());
        let lock = || tried.lock();
        let attempt = |address: SocketAddr| {
            let index = lock().len();
            lock().push(Some(format!("{address} did not respond in time")));
            // A caller that times out drops this future.
            self.record_failure(address.ip(), Reason::TcpTimeout);
            async move {
                let stream = connect::attempt(address).await;
                let stream = stream.inspect_err(|error| {
                    self.record_failure(address.ip(), connect::reason(address, error));
                    lock()[index] = describe(address, error);
                })?;
                Ok((stream, address, index))
            }
        };
        let (stream, address, index) = connect::first(addresses, port, attempt).await?;
        self.record_connection(address.ip());
        let failed = Vec::from_iter(lock().drain(..index).flatten()).join(", ");
        if !failed.is_empty() {
            let fix = "correct or remove the DNS record";
            let _ = self
                .0
                .description
                .set(format!("{failed}, so the probe used {address}; {fix}"));
        }
        Ok(stream)
    }
}

/// Returns `None` for a failure of this host, such as having no IPv6 route.
fn describe(address: SocketAddr, error: &io::Error) -> Option<String> {
    let is_local = error.kind() == io::ErrorKind::NetworkUnreachable
        || error.raw_os_error() == Some(libc::EAFNOSUPPORT)
        || connect::reason(address, error) == Reason::ProberInternal;
    (!is_local).then(|| format!("{address} failed ({})", error.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn names_only_an_address_that_failed_before_the_one_in_use() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (live, fallback) = (listener.local_addr().unwrap(), Fallback::default());
        let stale = SocketAddr::from(([127, 0, 0, 9], live.port()));
        fallback
            .race(&[live.ip(), stale.ip()], live.port())
            .await
            .unwrap();
        assert_eq!(fallback.description(), None);
        fallback
            .race(&[stale.ip(), live.ip()], live.port())
            .await
            .unwrap();
        let expected = format!("{stale} failed (connection refused), so the probe used {live};");
        assert!(fallback.description().unwrap().starts_with(&expected));
    }
}

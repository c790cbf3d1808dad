//! Races connections to several addresses (Happy Eyeballs, RFC 8305). The next attempt starts when
//! the previous one fails or after a short delay, and the first connection to succeed is used.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use model::Reason;
use tokio::net::TcpStream;

use crate::error::DialError;

/// RFC 8305 §5, "Connection Attempt Delay".
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The attempts of a race that no address won.
#[derive(Debug)]
pub(crate) struct Failures(pub(crate) Vec<(SocketAddr, io::Error)>);

/// Opens a TCP connection to the first address that responds.
pub(crate) async fn race(addresses: &[IpAddr], port: u16) -> Result<TcpStream, Failures> {
    first(addresses, port, attempt).await
}

/// Races `attempt` over the addresses, and returns the first success.
pub(crate) async fn first<T, F>(
    addresses: &[IpAddr],
    port: u16,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, Failures>
where
    F: Future<Output = io::Result<T>>,
{
    let mut waiting: VecDeque<SocketAddr> = alternate(addresses)
        .into_iter()
        .map(|ip| SocketAddr::new(ip, port))
        .collect();
    let mut attempts = FuturesUnordered::new();
    let mut failures: Vec<(SocketAddr, io::Error)> = Vec::new();
    loop {
        if let Some(address) = waiting.pop_front() {
            let attempt = attempt(address);
            attempts.push(async move { (address, attempt.await) });
        }
        let delay = tokio::time::sleep(ATTEMPT_DELAY);
        tokio::select! {
            biased;
            finished = attempts.next() => match finished {
                Some((_, Ok(stream))) => return Ok(stream),
                Some((address, Err(error))) => failures.push((address, error)),
                None => return Err(Failures(failures)),
            },
            () = delay, if !waiting.is_empty() => {}
        }
    }
}

pub(crate) async fn attempt(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    // The policy allowed `address`, so verify that the socket is connected to exactly that address.
    if stream.peer_addr()? != address {
        return Err(io::Error::other(
            "the socket connected to a different address than requested",
        ));
    }
    Ok(stream)
}

/// Alternates address families, beginning with that of the first address (RFC 8305 §4).
fn alternate(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let (mut v6, mut v4): (VecDeque<IpAddr>, VecDeque<IpAddr>) =
        addresses.iter().partition(|ip| ip.is_ipv6());
    let mut take_v6 = addresses.first().is_some_and(IpAddr::is_ipv6);
    let mut ordered = Vec::with_capacity(addresses.len());
    while ordered.len() < addresses.len() {
        let (first, second) = if take_v6 {
            (&mut v6, &mut v4)
        } else {
            (&mut v4, &mut v6)
        };
        ordered.extend(first.pop_front().or_else(|| second.pop_front()));
        take_v6 = !take_v6;
    }
    ordered
}

impl Failures {
    /// Returns the most informative failure. A refused connection says more than a missing route,
    /// and a host without an IPv6 address of its own learns nothing about the server.
    fn reported(&self) -> Option<&(SocketAddr, io::Error)> {
        self.0.iter().min_by_key(|(address, error)| {
            let reason = reason(*address, error);
            if reason == Reason::ProberInternal && address.is_ipv6() && is_without_address(error) {
                return 2;
            }
            u8::from(reason == Reason::TcpUnreachable)
        })
    }

    /// Returns the address of the reported failure, if that is `EPERM`.
    pub(crate) fn denied(&self) -> Option<SocketAddr> {
        let (address, error) = self.reported()?;
        (error.raw_os_error() == Some(libc::EPERM)).then_some(*address)
    }

    pub(crate) fn explain(&self) -> DialError {
        let Some((address, error)) = self.reported() else {
            return DialError::new(Reason::ProberInternal, "no address to connect to");
        };
        let others = match self.0.len() {
            0 | 1 => String::new(),
            2 => " (1 other address also failed)".to_owned(),
            n => format!(" ({} other addresses also failed)", n - 1),
        };
        DialError::new(
            reason(*address, error),
            format!("{address}: {error}{others}"),
        )
    }
}

/// Classifies a failed connect when it is not known which of `addresses` the error belongs to.
pub(crate) fn explain_any(addresses: &[SocketAddr], error: &io::Error) -> DialError {
    let Some(last) = addresses.last() else {
        return DialError::new(Reason::ProberInternal, error.to_string());
    };
    let listed: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
    let listed = model::text::line(&listed.join(", "), 120);
    DialError::new(reason(*last, error), format!("{listed}: {error}"))
}

fn is_without_address(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable
}

pub(crate) fn reason(address: SocketAddr, error: &io::Error) -> Reason {
    use io::ErrorKind as Kind;
    // Linux reports a firewall's "administratively prohibited" as `EACCES` for IPv6, and as
    // `EHOSTUNREACH` for IPv4.
    if address.is_ipv6() && error.raw_os_error() == Some(libc::EACCES) {
        return Reason::TcpUnreachable;
    }
    #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is open")]
    match error.kind() {
        Kind::ConnectionRefused => Reason::TcpRefused,
        Kind::TimedOut => Reason::TcpTimeout,
        Kind::ConnectionReset | Kind::ConnectionAborted => Reason::TcpReset,
        // A local problem, such as no free ports or memory, or a local firewall rule.
        Kind::AddrNotAvailable | Kind::PermissionDenied | Kind::OutOfMemory => {
            Reason::ProberInternal
        }
        _ => match error.raw_os_error() {
            Some(libc::EMFILE | libc::ENFILE | libc::ENOBUFS) | None => Reason::ProberInternal,
            // ICMP errors map to many different error numbers.
            Some(_) => Reason::TcpUnreachable,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[test]
    fn families_alternate() {
        let ips = |texts: &[&str]| {
            texts
                .iter()
                .map(|t| t.parse().unwrap())
                .collect::<Vec<IpAddr>>()
        };
        let given = ips(&["1.1.1.1", "1.1.1.2", "1.1.1.3", "2::1", "2::2"]);
        assert_eq!(
            alternate(&given),
            ips(&["1.1.1.1", "2::1", "1.1.1.2", "2::2", "1.1.1.3"])
        );
        let given = ips(&["2::1", "1.1.1.1"]);
        assert_eq!(alternate(&given), given);
    }

    /// If IPv6 is disabled, each connection to an IPv6 address fails immediately.
    #[test]
    fn reports_the_most_informative_failure() {
        let v6 = |code| ("[2001:db8::1]:443", code);
        let v4 = |code| ("192.0.2.1:443", code);
        let table = [
            (
                vec![v6(libc::EADDRNOTAVAIL), v4(libc::ECONNREFUSED)],
                Reason::TcpRefused,
            ),
            (
                vec![v6(libc::EADDRNOTAVAIL), v4(libc::EHOSTUNREACH)],
                Reason::TcpUnreachable,
            ),
            (
                vec![v6(libc::ENETUNREACH), v4(libc::ECONNRESET)],
                Reason::TcpReset,
            ),
            (
                vec![v6(libc::ENETUNREACH), v4(libc::EADDRNOTAVAIL)],
                Reason::ProberInternal,
            ),
            (vec![v6(libc::EADDRNOTAVAIL)], Reason::ProberInternal),
            (vec![v6(libc::EACCES)], Reason::TcpUnreachable),
            (vec![v4(libc::EACCES)], Reason::ProberInternal),
        ];
        for (failures, reported) in table {
            let failed = |&(address, code): &(&str, i32)| {
                (address.parse().unwrap(), io::Error::from_raw_os_error(code))
            };
            let errors: Vec<_> = failures.iter().map(failed).collect();
            assert_eq!(Failures(errors).explain().reason, reported, "{failures:?}");
        }
    }

    #[tokio::test]
    async fn tries_the_next_address_after_a_refusal() {
        let listener = TcpListener::bind("127.0.0.3:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let addresses = ["127.0.0.2".parse().unwrap(), "127.0.0.3".parse().unwrap()];
        let stream = race(&addresses, port).await.ok().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), listener.local_addr().unwrap());
    }

    #[tokio::test]
    async fn a_closed_port_is_refused() {
        let port = ports::free_address().port();
        let error = race(&["127.0.0.1".parse().unwrap()], port)
            .await
            .unwrap_err()
            .explain();
        assert_eq!(error.reason, Reason::TcpRefused);
        assert!(error.detail.starts_with("127.0.0.1:"), "{}", error.detail);
    }
}

//! Checks a canary: a well-known host that the agent should be able to reach even if all of its
//! targets are down.
//!
//! A check resolves the name, opens a TCP connection and completes a TLS handshake with certificate
//! verification. It sends no application data.
//!
//! If the lookup is slow, the check connects to the addresses of the previous one. The lookup
//! continues separately, which distinguishes a slow resolver from a dead one.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use dial::{Alpn, Dialer, EgressProxy, Endpoint, Origin};
use futures_util::FutureExt as _;
use model::{Reason, TargetUrl};
use tokio::time::{Instant, timeout, timeout_at};

use crate::monitor_memory::has_only_date_faults;

/// A canary that has not responded within this time has failed. Allows for one lost packet.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
/// A lookup that ends within this time never costs the agent its vote.
const TOLERATED_LOOKUP: Duration = Duration::from_millis(1800);
/// The connection does not wait for a lookup that takes longer.
const SLOW_LOOKUP: Duration = Duration::from_secs(1);
/// A lookup that takes longer has failed. This is glibc's timeout for a name server.
pub(crate) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// What a check shows about DNS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The canary has no name, or a proxy resolves it.
    Skipped,
    /// The addresses, and how long the lookup took.
    Resolved(Vec<IpAddr>, Duration),
    /// The description of the failure.
    Failed(String),
    TimedOut,
}

impl Lookup {
    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self, Self::Failed(_) | Self::TimedOut)
    }
}

/// Why a canary was not reached.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unreached {
    #[error("no response within {TIMEOUT:?}")]
    TimedOut,
    #[error("{0}")]
    Failed(String),
}

/// How a canary was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reached {
    Normally,
    DespiteSlowLookup,
}

/// Checks one canary, given as `host:port`, whose previous lookup returned the `known` addresses.
/// Returns the check, which ends within [`TIMEOUT`], and its lookup, which may take longer.
pub(crate) fn check(
    dialer: Dialer,
    canary: String,
    known: Vec<IpAddr>,
) -> (
    impl Future<Output = Result<Reached, Unreached>>,
    impl Future<Output = Lookup>,
) {
    let lookup = look_up(dialer.clone(), canary.clone()).boxed().shared();
    let connecting = connect(dialer, canary, known, lookup.clone());
    let check = async {
        let result = timeout(TIMEOUT, Box::pin(connecting)).await;
        result.map_err(|_| Unreached::TimedOut)?
    };
    (check, lookup)
}

/// Connects to one address of a canary. Returns the reason if that fails.
pub(crate) async fn try_address(dialer: Dialer, canary: String, address: IpAddr) -> Option<Reason> {
    let Ok(endpoint) = parse(&dialer, &canary) else {
        return Some(Reason::ProberInternal);
    };
    let endpoint = endpoint.pinned(address);
    let dialing = dialer.dial(&endpoint, Origin::Operator, Alpn::Http1, &[], &|_| {});
    match timeout(TIMEOUT, Box::pin(dialing)).await {
        Ok(result) => result.err().map(|error| error.reason),
        Err(_) => Some(Reason::TcpTimeout),
    }
}

fn parse(dialer: &Dialer, canary: &str) -> Result<Endpoint, String> {
    let target: Result<TargetUrl, _> = format!("https://{canary}/").parse();
    let target = target.map_err(|error| error.to_string())?;
    Ok(EgressProxy::route(dialer, &target, None).ok_or("the address has no host")?)
}

pub(crate) async fn look_up(dialer: Dialer, canary: String) -> Lookup {
    let is_name = canary.parse::<SocketAddr>().is_err();
    let (true, Ok(endpoint)) = (is_name, parse(&dialer, &canary)) else {
        return Lookup::Skipped;
    };
    if endpoint.proxy().is_some() {
        return Lookup::Skipped;
    }
    let began = Instant::now();
    match timeout(
        LOOKUP_TIMEOUT,
        dialer.destinations(&endpoint, Origin::Operator),
    )
    .await
    {
        Ok(Ok(found)) => {
            Lookup::Resolved(found.iter().map(SocketAddr::ip).collect(), began.elapsed())
        }
        Ok(Err(error)) if error.reason.is_timeout() => Lookup::TimedOut,
        Ok(Err(error)) => Lookup::Failed(format!("{}: {}", error.reason, error.detail)),
        Err(_) => Lookup::TimedOut,
    }
}

async fn connect(
    dialer: Dialer,
    canary: String,
    known: Vec<IpAddr>,
    lookup: impl Future<Output = Lookup> + Unpin + Clone,
) -> Result<Reached, Unreached> {
    let endpoint = parse(&dialer, &canary).map_err(Unreached::Failed)?;
    let deadline = Instant::now() + TOLERATED_LOOKUP;
    let mut addresses = lookup.clone().map(|lookup| match lookup {
        Lookup::Skipped => Ok(Vec::new()),
        Lookup::Resolved(addresses, _) => Ok(addresses),
        Lookup::Failed(problem) => Err(Unreached::Failed(problem)),
        Lookup::TimedOut => Err(Unreached::TimedOut),
    });
    let addresses = match timeout(SLOW_LOOKUP, &mut addresses).await {
        Ok(addresses) => addresses?,
        Err(_) if known.is_empty() => addresses.await?,
        Err(_) => known,
    };
    // Canaries come from the operator's own settings, so private addresses are allowed.
    let dialing = dialer.dial(
        &endpoint,
        Origin::Operator,
        Alpn::Http1,
        &addresses,
        &|_| {},
    );
    // A trusted certificate for the right name shows that the network works. If its dates failed the
    // self-test, a wrong clock would excuse every failed connection.
    if let Err(error) = dialing.await
        && !error.tls.as_deref().is_some_and(has_only_date_faults)
    {
        return Err(Unreached::Failed(format!(
            "{}: {}",
            error.reason, error.detail
        )));
    }

    Ok(match timeout_at(deadline, lookup).await {
        Ok(Lookup::Skipped | Lookup::Resolved(..)) => Reached::Normally,
        Ok(Lookup::Failed(_) | Lookup::TimedOut) | Err(_) => Reached::DespiteSlowLookup,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use dial::{AddressPolicy, DialerOptions, Family, TlsOptions};
    use rustls::ServerConfig;
    use rustls::pki_types::PrivateKeyDer;
    use std::io::Write as _;
    use std::sync::Arc;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    async fn check(dialer: &Dialer, canary: &str) -> (Result<Reached, Unreached>, Lookup) {
        let (check, lookup) = super::check(dialer.clone(), canary.to_owned(), Vec::new());
        tokio::join!(check, lookup)
    }

    fn dialer(roots: Option<&str>) -> Dialer {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(roots.unwrap_or_default().as_bytes())
            .unwrap();
        let extra_roots = roots.map(|_| file.path().to_owned());
        let options = DialerOptions {
            name_servers: vec!["127.0.0.1:9".parse().unwrap()],
            family: Family::Any,
            tls: TlsOptions {
                extra_roots: extra_roots.into_iter().collect(),
                ..TlsOptions::default()
            },
            policy: AddressPolicy::default(),
        };
        Dialer::new(options).unwrap()
    }

    /// Starts a server that only completes TLS handshakes. Returns its address and its self-signed
    /// certificate.
    pub(crate) async fn server() -> (String, String) {
        let generated =
            rcgen::generate_simple_self_signed(["127.0.0.1", "canary.test"].map(str::to_owned))
                .unwrap();
        let key = PrivateKeyDer::try_from(generated.signing_key.serialize_der()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![generated.cert.der().clone()], key)
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(server));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let acceptor = acceptor.clone();
                // The handshake fails if the client does not trust the certificate.
                tokio::spawn(async move { drop(acceptor.accept(stream).await) });
            }
        });
        (address, generated.cert.pem())
    }

    #[tokio::test]
    async fn canary_must_present_a_trusted_certificate() {
        let (address, certificate) = server().await;
        assert_eq!(
            check(&dialer(Some(&certificate)), &address).await,
            (Ok(Reached::Normally), Lookup::Skipped)
        );
        let problem = check(&dialer(None), &address)
            .await
            .0
            .unwrap_err()
            .to_string();
        assert!(problem.starts_with("tls_cert_untrusted: "), "{problem}");
    }

    #[tokio::test]
    async fn a_resolver_that_does_not_answer_fails_the_lookup() {
        let resolver = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let dialer = Dialer::new(DialerOptions {
            name_servers: vec![resolver.local_addr().unwrap()],
            family: Family::Any,
            tls: TlsOptions::default(),
            policy: AddressPolicy::default(),
        });
        let result = check(&dialer.unwrap(), "canary.test:443").await;
        assert!(matches!(result, (Err(_), Lookup::TimedOut)), "{result:?}");
    }

    #[tokio::test]
    async fn failed_check_reports_its_reason() {
        let closed = ports::free_address().to_string();
        let problem = check(&dialer(None), &closed)
            .await
            .0
            .unwrap_err()
            .to_string();
        assert!(problem.starts_with("tcp_refused: "), "{problem}");
        let problem = check(&dialer(None), "no host:1")
            .await
            .0
            .unwrap_err()
            .to_string();
        assert!(problem.starts_with("url: "), "{problem}");
    }
}

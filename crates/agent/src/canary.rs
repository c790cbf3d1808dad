//! Checks a canary: a well-known host that the agent should be able to reach even if all of its
//! targets are down.
//!
//! A check resolves the name, opens a TCP connection and completes a TLS handshake with certificate
//! verification. It sends no application data.

use std::time::Duration;

use dial::{Alpn, Dialer, Endpoint, Origin, Progress};
use model::{Phase, TargetUrl};
use parking_lot::Mutex;

/// A canary that has not responded within this time has failed. Allows for one lost packet.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);

/// What a check shows about DNS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The canary has no name to resolve.
    Skipped,
    Resolved,
    Failed,
}

/// Checks one canary, given as `host:port`. Also returns the result of its name's lookup.
pub(crate) async fn check(dialer: &Dialer, canary: &str) -> (Result<(), String>, Lookup) {
    let lookup = Mutex::new(Lookup::Skipped);
    let watch = |progress: Progress<'_>| {
        let mut lookup = lookup.lock();
        *lookup = match progress {
            // The lookup has failed unless a later event follows.
            Progress::Phase(Phase::Dns) => Lookup::Failed,
            Progress::Resolved(_) => Lookup::Resolved,
            Progress::Phase(_) if *lookup == Lookup::Failed => Lookup::Skipped,
            Progress::Phase(_) | Progress::Connected(_) => *lookup,
        };
    };
    let result = connect(dialer, canary, &watch).await;
    (result, lookup.into_inner())
}

/// Returns a description of the failure, if any.
async fn connect(dialer: &Dialer, canary: &str, watch: dial::Watch<'_>) -> Result<(), String> {
    let target: Result<TargetUrl, _> = format!("https://{canary}/").parse();
    let target = target.map_err(|error| error.to_string())?;
    let endpoint = Endpoint::of(&target).ok_or("the address has no host")?;
    // Canaries come from the operator's own settings, so private addresses are allowed.
    let dialing = dialer.dial(&endpoint, Origin::Operator, Alpn::Http1, &[], watch);
    match tokio::time::timeout(TIMEOUT, dialing).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(format!("{}: {}", error.reason, error.detail)),
        Err(_) => Err(format!("no response within {TIMEOUT:?}")),
    }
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
        let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(generated.signing_key.serialize_der()).unwrap();
        let server = ServerConfig::builder()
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
            (Ok(()), Lookup::Skipped)
        );
        let problem = check(&dialer(None), &address).await.0.unwrap_err();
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
        assert_eq!(
            check(&dialer.unwrap(), "canary.test:443").await.1,
            Lookup::Failed
        );
    }

    #[tokio::test]
    async fn failed_check_reports_its_reason() {
        let closed = ports::internal::free_address().to_string();
        let problem = check(&dialer(None), &closed).await.0.unwrap_err();
        assert!(problem.starts_with("tcp_refused: "), "{problem}");
        let problem = check(&dialer(None), "no host:1").await.0.unwrap_err();
        assert!(problem.starts_with("url: "), "{problem}");
    }
}

use super::*;
use crate::{Alpn, Connection, DialError, Dialer, DialerOptions, Endpoint, Origin};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

struct Ca {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Ca {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "CA");
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        Self { issuer, pem }
    }

    /// Issues a certificate. Returns the certificate and its key in PEM format.
    fn sign(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        let cert = params.signed_by(&key, &self.issuer).unwrap();
        (cert.pem(), key.serialize_pem())
    }

    fn identity(&self) -> Identity {
        let (cert, key) = self.sign("client.example.com");
        Identity::read(cert.as_bytes(), key.as_bytes()).unwrap()
    }

    /// Returns a server configuration for one TLS version that requires a certificate from this CA.
    fn server_config(&self, version: &'static SupportedProtocolVersion) -> ServerConfig {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut roots = RootCertStore::empty();
        let root = CertificateDer::from_pem_slice(self.pem.as_bytes()).unwrap();
        roots.add(root).unwrap();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
        let (cert, key) = self.sign("127.0.0.1");
        ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(verifier.build().unwrap())
            .with_single_cert(
                vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()],
                PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
            )
            .unwrap()
    }
}

/// Connects to a server that closes the connection after it accepts or rejects the client.
async fn dialed(
    ca: &Ca,
    version: &'static SupportedProtocolVersion,
    identity: Option<Identity>,
    is_reset: bool,
) -> Result<Connection, DialError> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/mcp", listener.local_addr().unwrap());
    let acceptor = TlsAcceptor::from(Arc::new(ca.server_config(version)));
    let server = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        if is_reset {
            stream.set_zero_linger().unwrap();
        }
        drop(acceptor.accept(stream).await);
    });
    let options = DialerOptions {
        name_servers: vec!["127.0.0.1:9".parse().unwrap()],
        ..DialerOptions::default()
    };
    let roots = ca.pem.parse().unwrap();
    let mut dialer = Dialer::new(options).unwrap().trusting(&roots).unwrap();
    if let Some(identity) = identity {
        dialer = dialer.presenting(identity);
    }
    let endpoint = Endpoint::of(&url.parse().unwrap()).unwrap();
    let (origin, alpn) = (Origin::Operator, Alpn::Http1);
    let dialed = dialer.dial(&endpoint, origin, alpn, &[], &|_| {}).await;
    server.await.unwrap();
    dialed
}

/// Returns the reason code if the server rejects the client, and whether a certificate was sent.
async fn connect_and_read(
    ca: &Ca,
    version: &'static SupportedProtocolVersion,
    identity: Option<Identity>,
) -> (Option<Reason>, Option<ClientCertificate>) {
    match dialed(ca, version, identity, false).await {
        Ok(mut connection) => {
            let read = connection.io.read(&mut [0]).await;
            let reason = read.err().and_then(|error| late_alert(&error));
            (reason, connection.tls.unwrap().client_certificate)
        }
        Err(error) => (Some(error.reason), error.tls.unwrap().client_certificate),
    }
}

#[tokio::test]
async fn detects_a_rejected_certificate_in_tls_1_2_and_1_3() {
    let (ca, other) = (Ca::new(), Ca::new());
    let refused = Some(Reason::AuthClientCertificate);
    for version in [&TLS12, &TLS13] {
        let table = [
            (None, refused, ClientCertificate::Missing),
            (Some(other.identity()), refused, ClientCertificate::Sent),
            (Some(ca.identity()), None, ClientCertificate::Sent),
        ];
        for (identity, reason, outcome) in table {
            let found = connect_and_read(&ca, version, identity).await;
            assert_eq!(found, (reason, Some(outcome)), "{version:?}");
        }
    }
}

/// After a reset, the first write fails before anything has been read.
#[tokio::test]
async fn a_failed_write_still_reads_the_alert_and_tickets() {
    let ca = Ca::new();
    for (identity, reason) in [
        (Some(ca.identity()), None),
        (None, Some(Reason::AuthClientCertificate)),
    ] {
        let is_accepted = identity.is_some();
        let dialed = dialed(&ca, &TLS13, identity, true).await;
        let mut connection = dialed.unwrap();
        let written = connection.io.write_all(b"GET / HTTP/1.1\r\n").await;
        assert_eq!(late_alert(&written.unwrap_err()), reason);
        let tickets = connection.session.unwrap().tickets();
        assert_eq!(tickets > 0, is_accepted);
    }
}

/// The alerts of RFC 8446 §6.2, by number.
#[test]
fn distinguishes_certificate_alerts_from_other_alerts() {
    for (alert, is_certificate_alert) in [
        (42, true),   // bad_certificate
        (45, true),   // certificate_expired
        (48, true),   // unknown_ca
        (51, true),   // decrypt_error
        (116, true),  // certificate_required
        (40, false),  // handshake_failure
        (80, false),  // internal_error
        (113, false), // bad_certificate_status_response
        (120, false), // no_application_protocol
    ] {
        let reason = match is_certificate_alert {
            true => Reason::AuthClientCertificate,
            false => Reason::TlsHandshake,
        };
        assert_eq!(alert_reason(alert), reason, "{alert}");
        let error = Error::AlertReceived(alert.into());
        // The HTTP/2 library preserves only the text.
        for error in [io::Error::other(error.to_string()), io::Error::other(error)] {
            assert_eq!(late_alert(&error), Some(reason), "{error}");
        }
    }
    assert_eq!(late_alert(&io::Error::other("broken pipe")), None);
}

#[test]
fn blames_the_certificate_only_if_the_server_requested_one() {
    let alert = |alert| io::Error::other(Error::AlertReceived(alert));
    let (failure, version) = (
        AlertDescription::HandshakeFailure,
        AlertDescription::ProtocolVersion,
    );
    let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let identity = Ca::new().identity();
    // `expected` is for handshake_failure, protocol_version and a connection closed without an
    // alert.
    for (has_one, is_asked, expected) in [
        (false, false, [false, false, false]),
        (false, true, [true, false, true]),
        (true, false, [false, false, false]),
        (true, true, [true, false, false]),
    ] {
        let client_cert = ClientCertResolver::new(has_one.then(|| identity.clone()));
        if is_asked {
            client_cert.resolve(&[], &[]);
        }
        let errors = [alert(failure), alert(version), cut()];
        let found = errors.map(|error| client_cert.is_refused(&error));
        assert_eq!(found, expected, "{has_one} {is_asked}");
    }
}

#[test]
fn reports_invalid_input_without_echoing_it() {
    let ca = Ca::new();
    let (cert, key) = ca.sign("client.example.com");
    let (_, other) = ca.sign("client.example.com");
    let of_certificate = |problem: &str| IdentityError::Certificate(problem.to_owned());
    let of_key = |problem: &str| IdentityError::Key(problem.to_owned());
    // A key loses its line breaks in some environment variables.
    let flat = key.replace('\n', "");
    let junk = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let [cert, key, other, flat] = [&cert[..], &key, &other, &flat];
    let table = [
        ("", key, of_certificate("no PEM certificate found")),
        (
            junk,
            key,
            of_certificate("the certificate cannot be parsed"),
        ),
        (cert, cert, of_key("no PEM private key found")),
        (cert, flat, of_key("no PEM private key found")),
        (
            cert,
            other,
            of_key("the key does not match the first certificate"),
        ),
    ];
    for (cert, key, expected) in table {
        let error = Identity::read(cert.as_bytes(), key.as_bytes()).unwrap_err();
        assert_eq!(error, expected);
    }
    let good = Identity::read(cert.as_bytes(), key.as_bytes()).unwrap();
    assert_eq!(good.certificate().names, ["client.example.com"]);
}

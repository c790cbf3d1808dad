//! A health check for a daemon on this host. Container engines use it, because the images contain
//! neither a shell nor curl.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme, StreamOwned};
use x509::{verify_tls12_signature, verify_tls13_signature};

/// Timeout for connecting and for each read or write.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum length of the response's status line.
const MAX_STATUS_LINE_BYTES: u64 = 256;

/// Requests `path` from the local daemon that listens on `listen`.
///
/// # Errors
/// Fails unless the response has status 200. The message describes what happened instead.
pub fn check(listen: SocketAddr, has_tls: bool, path: &str) -> Result<(), String> {
    let address = SocketAddr::new(connect_address(listen.ip()), listen.port());
    let result = check_address(address, has_tls, path);
    // On a host without IPv6, a daemon that is given `[::]` listens on IPv4.
    if result.is_err() && listen.ip() == Ipv6Addr::UNSPECIFIED {
        let address = (Ipv4Addr::LOCALHOST, listen.port()).into();
        return check_address(address, has_tls, path).or(result);
    }
    result
}

fn check_address(address: SocketAddr, has_tls: bool, path: &str) -> Result<(), String> {
    let with_address = |problem: String| format!("{address}: {problem}");
    let line = fetch_status_line(address, has_tls, path)
        .map_err(|error| with_address(error.to_string()))?;
    match line.split(' ').nth(1) {
        Some("200") => Ok(()),
        Some(status) => Err(with_address(format!(
            "responded with status {}",
            status.escape_default()
        ))),
        None => Err(with_address("did not send an HTTP response".to_owned())),
    }
}

/// Replaces a wildcard listen address with loopback.
const fn connect_address(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(ip) if ip.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        IpAddr::V4(_) | IpAddr::V6(_) => ip,
    }
}

fn fetch_status_line(address: SocketAddr, has_tls: bool, path: &str) -> std::io::Result<String> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    if !has_tls {
        return send_request(stream, path);
    }
    let config = unverified_tls().map_err(std::io::Error::other)?;
    let connection = ClientConnection::new(Arc::new(config), ServerName::from(address.ip()));
    let connection = connection.map_err(std::io::Error::other)?;
    send_request(StreamOwned::new(connection, stream), path)
}

fn send_request(mut stream: impl Read + Write, path: &str) -> std::io::Result<String> {
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    stream.flush()?;
    let mut line = String::new();
    BufReader::new(stream)
        .take(MAX_STATUS_LINE_BYTES)
        .read_line(&mut line)?;
    Ok(line)
}

/// Returns a TLS configuration that accepts any certificate. The daemon's certificate is for its
/// public name, the connection is local, and the request contains no secrets.
fn unverified_tls() -> Result<ClientConfig, rustls::Error> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate(provider)))
        .with_no_client_auth();
    Ok(config)
}

#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            cert,
            dss,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            cert,
            dss,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustls::ServerConnection;

    use super::*;

    /// Starts a server that answers one request with `response`. Its thread returns the request.
    fn serve_once(
        response: &'static str,
        tls: Option<Arc<rustls::ServerConfig>>,
    ) -> (SocketAddr, std::thread::JoinHandle<String>) {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = move || {
            let (stream, _) = listener.accept().unwrap();
            match tls {
                None => respond(stream, response),
                Some(config) => {
                    let connection = ServerConnection::new(config).unwrap();
                    respond(StreamOwned::new(connection, stream), response)
                }
            }
        };
        (address, std::thread::spawn(serve))
    }

    fn respond(mut stream: impl Read + Write, response: &str) -> String {
        let mut head = Vec::new();
        let mut byte = [0];
        while !head.ends_with(b"\r\n\r\n") {
            stream.read_exact(&mut byte).unwrap();
            head.push(byte[0]);
        }
        stream.write_all(response.as_bytes()).unwrap();
        stream.flush().unwrap();
        String::from_utf8(head).unwrap()
    }

    #[test]
    fn only_status_200_is_healthy() {
        let table = [
            ("HTTP/1.1 200 OK\r\n\r\n", None),
            (
                "HTTP/1.1 503 Service Unavailable\r\n\r\n",
                Some("responded with status 503"),
            ),
            (
                "SSH-2.0-OpenSSH_9.2\r\n",
                Some("did not send an HTTP response"),
            ),
            ("", Some("did not send an HTTP response")),
        ];
        for (response, expected) in table {
            let (address, server) = serve_once(response, None);
            let problem = check(address, false, "/livez").err();
            let prefix = format!("127.0.0.1:{}: ", address.port());
            assert_eq!(
                problem,
                expected.map(|expected| format!("{prefix}{expected}"))
            );
            assert!(
                server
                    .join()
                    .unwrap()
                    .starts_with("GET /livez HTTP/1.1\r\n")
            );
        }
    }

    #[test]
    fn closed_port_is_unhealthy() {
        let closed = ports::free_address();
        assert!(check(closed, false, "/").is_err());
    }

    /// The certificate is for the public name, not for loopback.
    #[test]
    fn tls_listener_is_checked_without_verifying_its_certificate() {
        let generated =
            rcgen::generate_simple_self_signed(["mesh.example.com".to_owned()]).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let (chain, key) = (folder.path().join("chain"), folder.path().join("key"));
        std::fs::write(&chain, generated.cert.pem()).unwrap();
        std::fs::write(&key, generated.signing_key.serialize_pem()).unwrap();
        let config = crate::tls::from_files(&chain, &key, &["h2", "http/1.1"]).unwrap();
        let (address, server) = serve_once("HTTP/1.1 200 OK\r\n\r\n", Some(Arc::new(config)));
        assert_eq!(check(address, true, "/readyz"), Ok(()));
        assert!(server.join().unwrap().starts_with("GET /readyz "));
    }
}

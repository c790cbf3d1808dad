//! Loads a listener's TLS configuration from PEM files and allows replacing it at runtime.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SingleCertAndKey;
use x509::certified_key;

/// A listener's active TLS configuration, which can be replaced at runtime. New connections use the
/// new configuration and open connections are unaffected. Clones share their state.
#[derive(Debug, Clone)]
pub struct InForce(Arc<RwLock<Arc<ServerConfig>>>);

impl InForce {
    /// Creates the holder with an initial configuration.
    #[must_use]
    pub fn new(config: ServerConfig) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(config))))
    }

    /// Returns the configuration for the next connection.
    #[must_use]
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.read())
    }

    /// Replaces the configuration.
    pub fn set(&self, config: ServerConfig) {
        *self.0.write() = Arc::new(config);
    }
}

/// A certificate or key file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{setting}: {}: {problem}", path.display())]
pub struct BadTls {
    /// The setting that names the file.
    setting: &'static str,
    path: PathBuf,
    /// What is wrong. Never includes the file's contents.
    problem: String,
}

/// Builds a server configuration from a certificate chain and a private key. `alpn` lists the
/// application protocols in order of preference (RFC 7301).
///
/// # Errors
/// Fails if a file cannot be used. The error names the setting (`http-tls-cert` or `http-tls-key`),
/// the file and the problem.
pub fn from_files(certificate: &Path, key: &Path, alpn: &[&str]) -> Result<ServerConfig, BadTls> {
    let certificate_error = |problem: String| BadTls {
        setting: "http-tls-cert",
        path: certificate.to_owned(),
        problem,
    };
    let key_error = |problem: String| BadTls {
        setting: "http-tls-key",
        path: key.to_owned(),
        problem,
    };
    let pem = read(certificate).map_err(certificate_error)?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let chain = chain.map_err(|error| certificate_error(error.to_string()))?;
    if chain.is_empty() {
        return Err(certificate_error(
            "the file contains no PEM certificate".to_owned(),
        ));
    }
    let pem = read(key).map_err(key_error)?;
    let secret = PrivateKeyDer::from_pem_slice(&pem);
    let secret = secret.map_err(|error| key_error(error.to_string()))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let certified = certified_key(chain, secret, &provider);
    let builder = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| certificate_error(error.to_string()))?;
    let certified = certified.map_err(|error| {
        key_error(format!(
            "cannot be used with the server certificate: {error}"
        ))
    })?;
    let mut config = builder
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
    Ok(config)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    input::file::pem(path).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serves_a_version_1_certificate_to_the_health_check() {
        use std::io::{Read as _, Write as _};
        let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("../x509/fixtures/version_1");
        let (chain, key) = (fixture.with_extension("pem"), fixture.with_extension("key"));
        let config = Arc::new(from_files(&chain, &key, &[]).unwrap());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || {
            let connection = rustls::ServerConnection::new(config).unwrap();
            let mut stream = rustls::StreamOwned::new(connection, listener.accept().unwrap().0);
            stream.read_exact(&mut [0]).unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            stream.flush().unwrap();
            stream
        });
        assert_eq!(crate::health::check(address, true, "/"), Ok(()));
        server.join().unwrap();
    }

    #[test]
    fn errors_name_the_setting_of_the_invalid_file() {
        let generate = |name: &str| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let (own, other) = (generate("own.example"), generate("other.example"));
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let chain = file("chain", &own.cert.pem());
        let key = file("key", &own.signing_key.serialize_pem());
        let config = from_files(&chain, &key, &["h2", "http/1.1"]).unwrap();
        assert_eq!(config.alpn_protocols, [&b"h2"[..], b"http/1.1"]);
        let empty = file("empty", "");
        let other = file("other", &other.signing_key.serialize_pem());
        let large = file("large", &"-".repeat(1 + input::file::MAX_PEM_BYTES));
        let missing = folder.path().join("gone");
        let table = [
            (&missing, &key, "http-tls-cert", "No such file"),
            (
                &empty,
                &key,
                "http-tls-cert",
                "the file contains no PEM certificate",
            ),
            (
                &key,
                &key,
                "http-tls-cert",
                "the file contains no PEM certificate",
            ),
            (
                &large,
                &key,
                "http-tls-cert",
                "is larger than the limit of 4 MiB",
            ),
            (&chain, &missing, "http-tls-key", "No such file"),
            (&chain, &empty, "http-tls-key", ""),
            (&chain, &chain, "http-tls-key", ""),
            (
                &chain,
                &other,
                "http-tls-key",
                "cannot be used with the server certificate",
            ),
        ];
        for (certificate, key, setting, problem) in table {
            let error = from_files(certificate, key, &[]).unwrap_err();
            assert_eq!(error.setting, setting, "{error}");
            assert!(error.problem.contains(problem), "{error}");
            assert!(!error.to_string().contains("BEGIN"), "{error}");
        }
    }
}

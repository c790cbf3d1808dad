//! TLS with the meaning that libpq gives to `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.
//! Unlike in libpq, the default is `verify-full` for every connection that leaves the host.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;
use x509::{
    Chain, Client, Sent, Trusted, certified_key, verify as verify_chain, verify_tls12_signature,
    verify_tls13_signature,
};

use crate::OpenError;
use crate::database_url::invalid;
use crate::error::SqlError;

/// The value of `sslmode`, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl FromStr for Mode {
    type Err = OpenError;

    fn from_str(text: &str) -> Result<Self, OpenError> {
        match text {
            "disable" => Ok(Self::Disable),
            "allow" | "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            "verify-ca" => Ok(Self::VerifyCa),
            "verify-full" => Ok(Self::VerifyFull),
            _ => Err(invalid(
                "sslmode must be disable, allow, prefer, require, verify-ca or verify-full",
            )),
        }
    }
}

/// The TLS parameters of a URL.
#[derive(Debug, Clone, Default)]
pub(crate) struct TlsSettings {
    pub(crate) mode: Option<Mode>,
    /// Whether the default mode must be at least `require`.
    pub(crate) is_required: bool,
    /// A PEM file of trusted CA certificates, or the word `system`.
    pub(crate) roots: Option<PathBuf>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) omits_certificate: bool,
    /// Whether the host's name is left out of the handshake (SNI).
    pub(crate) omits_name: bool,
    /// Whether the handshake starts without PostgreSQL's request for it.
    pub(crate) is_direct: bool,
    /// The lowest allowed minor version of TLS 1.
    pub(crate) min_version: Option<usize>,
    /// The highest allowed minor version of TLS 1.
    pub(crate) max_version: Option<usize>,
}

impl TlsSettings {
    /// Returns the mode of a connection to `address`.
    fn mode_for(&self, address: IpAddr) -> Mode {
        if address.to_canonical().is_loopback() {
            self.mode()
        } else {
            self.mode.unwrap_or(Mode::VerifyFull)
        }
    }

    /// Returns the weakest mode that the URL allows, which is the mode on loopback.
    fn mode(&self) -> Mode {
        match self.mode {
            Some(mode) => mode,
            None if self.names_system_roots() => Mode::VerifyFull,
            None if self.is_required => Mode::Require,
            None => Mode::Prefer,
        }
    }

    /// Applies `ssl=true` or `requiressl=1`. They weaken neither an earlier `sslmode` nor the default.
    pub(crate) fn require(&mut self) {
        self.mode = self.mode.map(|mode| mode.max(Mode::Require));
        self.is_required = true;
    }

    fn names_system_roots(&self) -> bool {
        self.roots.as_deref() == Some(Path::new("system"))
    }

    /// Rejects combinations of parameters that would not do what they appear to.
    pub(crate) fn check(&self) -> Result<(), OpenError> {
        // Anybody can obtain a certificate from a public CA, so only the name proves anything.
        if self.names_system_roots() && self.mode() != Mode::VerifyFull {
            return Err(invalid("sslrootcert=system needs sslmode=verify-full"));
        }
        if self.mode() == Mode::VerifyCa && self.roots.is_none() {
            return Err(invalid(
                "sslmode=verify-ca needs sslrootcert, the file of the CA's certificate",
            ));
        }
        if self.certificate.is_some() != self.key.is_some() {
            return Err(invalid(
                "a client certificate needs both sslcert and sslkey",
            ));
        }
        if self.is_direct && self.mode() < Mode::Require {
            return Err(invalid(
                "sslnegotiation=direct needs sslmode=require or stronger",
            ));
        }
        if self.versions().is_empty() {
            return Err(invalid(
                "ssl_min_protocol_version and ssl_max_protocol_version must allow TLSv1.2 or TLSv1.3",
            ));
        }
        Ok(())
    }

    fn versions(&self) -> Vec<&'static rustls::SupportedProtocolVersion> {
        let allowed = self.min_version.unwrap_or(0)..=self.max_version.unwrap_or(usize::MAX);
        let supported = [(3, &rustls::version::TLS13), (2, &rustls::version::TLS12)].into_iter();
        let both = supported.filter(|(minor, _)| allowed.contains(minor));
        both.map(|(_, version)| version).collect()
    }

    /// Reads the certificate files and returns a connector.
    fn connector(&self, mode: Mode) -> Result<MakeRustlsConnect, OpenError> {
        let mut config = self.client_config(mode)?;
        config.enable_sni = !self.omits_name;
        if self.is_direct {
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        Ok(MakeRustlsConnect::new(config))
    }

    fn client_config(&self, mode: Mode) -> Result<ClientConfig, OpenError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Verifier {
            roots: self.load_roots(mode)?,
            checks_name: mode == Mode::VerifyFull,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&self.versions());
        let builder = builder
            .map_err(invalid)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let certificate = (self.certificate.as_ref()).filter(|_| !self.omits_certificate);
        let (Some(certificate), Some(key)) = (certificate, &self.key) else {
            return Ok(builder.with_no_client_auth());
        };
        let unusable = |error: &dyn std::fmt::Display| {
            invalid(format_args!(
                "sslkey {}: {error}; give the unencrypted PEM key of sslcert",
                key.display()
            ))
        };
        let pem = input::file::pem(key).map_err(|error| unusable(&error))?;
        let secret = PrivateKeyDer::from_pem_slice(&pem).map_err(|error| unusable(&error))?;
        let chain = read_certificates("sslcert", certificate)?;
        let certified = certified_key(chain, secret, &provider);
        let resolver = SingleCertAndKey::from(certified.map_err(|error| unusable(&error))?);
        Ok(builder.with_client_cert_resolver(Arc::new(resolver)))
    }

    /// Returns the trusted CAs, or `None` if the server's certificate is not to be verified.
    fn load_roots(&self, mode: Mode) -> Result<Option<Trusted>, OpenError> {
        let file = self.roots.as_deref().filter(|_| !self.names_system_roots());
        let certificates = match (mode, file) {
            (Mode::Disable, _) | (Mode::Prefer | Mode::Require, None) => return Ok(None),
            (_, Some(file)) => read_certificates("sslrootcert", file)?,
            (Mode::VerifyCa | Mode::VerifyFull, None) => {
                rustls_native_certs::load_native_certs().certs
            }
        };
        let trusted = Trusted::default().with(certificates);
        if trusted.is_empty() {
            return Err(invalid(
                "no CA certificate is trusted; set sslrootcert to the file of the CA's certificate",
            ));
        }
        Ok(Some(trusted))
    }
}

/// Chooses the TLS of each connection by its address, because a URL can list several hosts and a
/// name can resolve to any address.
pub(crate) struct Tls {
    settings: TlsSettings,
    /// The connector for [`TlsSettings::mode`].
    configured: MakeRustlsConnect,
    /// The connector for the stricter default. It is created on first use, so that a database on
    /// loopback needs no CA certificates.
    verifying: OnceLock<Result<MakeRustlsConnect, String>>,
}

impl Tls {
    /// Reads the certificate files.
    pub(crate) fn new(settings: TlsSettings) -> Result<Self, OpenError> {
        Ok(Self {
            configured: settings.connector(settings.mode())?,
            verifying: OnceLock::new(),
            settings,
        })
    }

    /// Returns the mode of a connection to `address`.
    pub(crate) fn mode(&self, address: IpAddr) -> Mode {
        self.settings.mode_for(address)
    }

    /// Returns the connector for a connection to `address`.
    pub(crate) fn connector(&self, address: IpAddr) -> Result<MakeRustlsConnect, SqlError> {
        if !self.is_default_stricter(address) {
            return Ok(self.configured.clone());
        }
        let create = || {
            let connector = self.settings.connector(Mode::VerifyFull);
            connector.map_err(|error| error.to_string())
        };
        let connector = self.verifying.get_or_init(create).clone();
        connector.map_err(|message| self.error(address, message))
    }

    /// Returns the error for a failure to use TLS with `address`.
    pub(crate) fn error(&self, address: IpAddr, message: impl std::fmt::Display) -> SqlError {
        if self.is_default_stricter(address) {
            SqlError::default_tls(message)
        } else {
            SqlError::tls(message)
        }
    }

    fn is_default_stricter(&self, address: IpAddr) -> bool {
        self.mode(address) != self.settings.mode()
    }
}

fn read_certificates(
    parameter: &str,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, OpenError> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let problem = match read {
        Ok(certificates) if !certificates.is_empty() => return Ok(certificates),
        Ok(_) => "it contains no certificate".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(invalid(format_args!(
        "{parameter} {}: {problem}; give a PEM file",
        path.display()
    )))
}

#[derive(Debug)]
struct Verifier {
    roots: Option<Trusted>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots else {
            return Ok(ServerCertVerified::assertion());
        };
        let chain = Chain {
            sent: &Sent::parse(end_entity, intermediates)?,
            host: self.checks_name.then_some(server_name),
            client: Client::Libpq,
            now,
        };
        verify_chain(chain, roots)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn fixture(name: &str) -> PathBuf {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        crates.join("x509/fixtures").join(name)
    }

    fn tls(query: &str) -> Tls {
        let url = format!("postgres://me@db/app?{query}");
        Tls::new(url.parse::<crate::DatabaseUrl>().unwrap().tls).unwrap()
    }

    #[test]
    fn default_mode_depends_on_the_address() {
        use Mode::{Disable, Prefer, Require, VerifyFull};
        let ca = format!("sslrootcert={}", fixture("ca.pem").display());
        for (query, on_loopback, elsewhere) in [
            ("", Prefer, VerifyFull),
            (&ca, Prefer, VerifyFull),
            ("ssl=true", Require, VerifyFull),
            ("requiressl=1", Require, VerifyFull),
            ("requiressl=0", Prefer, VerifyFull),
            ("sslmode=disable", Disable, Disable),
            ("sslmode=prefer", Prefer, Prefer),
            ("sslmode=require", Require, Require),
            ("sslmode=disable&ssl=true", Require, Require),
        ] {
            let tls = tls(query);
            let mode = |address: &str| tls.mode(address.parse().unwrap());
            for address in ["127.0.0.1", "127.0.1.1", "::1", "::ffff:127.0.0.1"] {
                assert_eq!(mode(address), on_loopback, "{query} {address}");
            }
            for address in ["10.0.0.1", "192.0.2.1", "fe80::1", "::ffff:10.0.0.1"] {
                assert_eq!(mode(address), elsewhere, "{query} {address}");
            }
        }
    }

    #[test]
    fn failure_of_the_default_names_both_fixes() {
        let fix = |query| {
            let error = tls(query).error([192, 0, 2, 1].into(), "no TLS");
            error.fix().unwrap()
        };
        for advice in ["set sslrootcert", "sslmode=require", "sslmode=disable"] {
            assert!(fix("").contains(advice), "{advice}");
            assert!(!fix("sslmode=require").contains(advice), "{advice}");
        }
    }

    /// The expected results are those of `psql`.
    #[test]
    fn version_1_is_verified_as_far_as_the_mode_asks() {
        let leaf = CertificateDer::from_pem_file(fixture("version_1.pem")).unwrap();
        let in_2030 = UnixTime::since_unix_epoch(Duration::from_secs(1_893_456_000));
        let other_ca = "../../auth/fixtures/rfc7515_a2.crt";
        for (mode, ca, host, is_accepted) in [
            (Mode::Require, None, "other.example", true),
            (Mode::Require, Some(other_ca), "localhost", false),
            (Mode::VerifyCa, Some("ca.pem"), "other.example", true),
            (Mode::VerifyCa, Some(other_ca), "localhost", false),
            (Mode::VerifyFull, Some("ca.pem"), "localhost", true),
            (Mode::VerifyFull, Some("ca.pem"), "other.example", false),
        ] {
            let settings = TlsSettings {
                mode: Some(mode),
                roots: ca.map(fixture),
                ..TlsSettings::default()
            };
            let provider = rustls::crypto::aws_lc_rs::default_provider();
            let verifier = Verifier {
                roots: settings.load_roots(mode).unwrap(),
                checks_name: mode == Mode::VerifyFull,
                algorithms: provider.signature_verification_algorithms,
            };
            let name = host.try_into().unwrap();
            let verified = verifier.verify_server_cert(&leaf, &[], &name, &[], in_2030);
            assert_eq!(verified.is_ok(), is_accepted, "{mode:?} {ca:?} {host}");
        }
    }

    #[test]
    fn client_certificate_may_be_of_version_1() {
        let settings = TlsSettings {
            certificate: Some(fixture("version_1.pem")),
            key: Some(fixture("version_1.key")),
            ..TlsSettings::default()
        };
        assert!(Tls::new(settings).is_ok());
    }
}

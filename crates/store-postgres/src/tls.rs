//! TLS with the meaning that libpq gives to `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::OpenError;
use crate::database_url::invalid;

/// The value of `sslmode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
    /// A PEM file of trusted CA certificates, or the word `system`.
    pub(crate) roots: Option<PathBuf>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
}

impl TlsSettings {
    pub(crate) fn mode(&self) -> Mode {
        let default = if self.names_system_roots() {
            Mode::VerifyFull
        } else {
            Mode::Prefer
        };
        self.mode.unwrap_or(default)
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
        Ok(())
    }

    /// Reads the certificate files and returns a connector.
    pub(crate) fn connector(&self) -> Result<MakeRustlsConnect, OpenError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Verifier {
            roots: self.load_roots()?,
            checks_name: self.mode() == Mode::VerifyFull,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder =
            ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder
            .map_err(invalid)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let (Some(certificate), Some(key)) = (&self.certificate, &self.key) else {
            return Ok(MakeRustlsConnect::new(builder.with_no_client_auth()));
        };
        let unusable = |error: &dyn std::fmt::Display| {
            invalid(format_args!(
                "sslkey {}: {error}; give the unencrypted PEM key of sslcert",
                key.display()
            ))
        };
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(&error))?;
        let config =
            builder.with_client_auth_cert(read_certificates("sslcert", certificate)?, secret);
        Ok(MakeRustlsConnect::new(
            config.map_err(|error| unusable(&error))?,
        ))
    }

    /// Returns the trusted CAs, or `None` if the server's certificate is not to be verified.
    fn load_roots(&self) -> Result<Option<RootCertStore>, OpenError> {
        let file = self.roots.as_deref().filter(|_| !self.names_system_roots());
        let certificates = match (self.mode(), file) {
            (Mode::Disable, _) | (Mode::Prefer | Mode::Require, None) => return Ok(None),
            (_, Some(file)) => read_certificates("sslrootcert", file)?,
            (Mode::VerifyCa | Mode::VerifyFull, None) => {
                rustls_native_certs::load_native_certs().certs
            }
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates);
        if roots.is_empty() {
            return Err(invalid(
                "no CA certificate is trusted; set sslrootcert to the file of the CA's certificate",
            ));
        }
        Ok(Some(roots))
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
    roots: Option<RootCertStore>,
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
        if let Some(roots) = &self.roots {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            if self.checks_name {
                verify_server_name(&parsed, server_name)?;
            }
        }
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

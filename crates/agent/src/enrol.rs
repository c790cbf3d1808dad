//! Enrolment: exchanges a single-use token for the agent's identity.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use rpc::v1::enrolment_service_client::EnrolmentServiceClient;
use rpc::{PROTOCOL_VERSION, v1};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use tokio_util::sync::CancellationToken;
use tonic::Code;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::identity::{Identity, IdentityError, IssuedCertificate, NewKey};
use crate::link::{Attempt, Route, connect, reconnect_delay};
use crate::token::Token;
use crate::version::version;

/// An enrolment failure that retrying cannot fix.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EnrolError {
    /// The coordinator rejected the token.
    #[error("{0}")]
    Refused(String),
    /// The key or certificate cannot be created, stored or used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The agent was shut down during enrolment.
    #[error("stopped before the agent was enrolled")]
    Stopped,
}

/// Exchanges a token for an identity. Retries indefinitely while the coordinator is unreachable,
/// but fails immediately if it rejects the request.
pub(crate) async fn enrol(
    route: &Route,
    token: &Token,
    coordinators: &[String],
    folder: Option<&Path>,
    shutdown: &CancellationToken,
) -> Result<Identity, EnrolError> {
    let key = NewKey::open(folder, token)?;
    let request = v1::EnrolRequest {
        protocol_version: PROTOCOL_VERSION,
        token: token.secret.clone(),
        certificate_request: key.request()?,
        agent_version: version(),
    };
    let tls = Arc::new(pinned_tls(token.pin)?);
    // Configured coordinators replace the token's address. The token's CA pin still applies.
    let token_endpoint = [token.endpoint.clone()];
    let coordinators = if coordinators.is_empty() {
        &token_endpoint[..]
    } else {
        coordinators
    };
    let mut next = coordinators.iter().cycle();
    let mut failures = 0;
    let response = loop {
        let endpoint = next.next().unwrap_or(&token.endpoint);
        let response = tokio::select! {
            () = shutdown.cancelled() => return Err(EnrolError::Stopped),
            response = request_enrolment(route, endpoint, &tls, request.clone()) => response,
        };
        let status = match response {
            Ok(response) => break response,
            Err(status) => status,
        };
        if is_rejection(status.code()) {
            return Err(EnrolError::Refused(model::text::line(
                status.message(),
                300,
            )));
        }
        failures += 1;
        let pause = reconnect_delay(failures, fastrand::f64());
        let reason = model::text::line(status.message(), 300);
        tracing::warn!(coordinator = %endpoint, %reason, ?pause, "not enrolled yet; retrying");
        tokio::select! {
            () = shutdown.cancelled() => return Err(EnrolError::Stopped),
            () = tokio::time::sleep(pause) => {}
        }
    };
    let issued = IssuedCertificate {
        chain: response.certificate_chain,
        authorities: response.authorities,
        generation: 0,
    };
    let endpoints = vec![token.endpoint.clone()];
    let mut identity = key.into_identity(
        response.agent_id,
        response.region,
        response.provider,
        endpoints,
        &issued,
    );
    // Check that the certificate is usable before overwriting the previous identity.
    identity.tls()?;
    if let Some(folder) = folder {
        identity.save(folder)?;
    }
    identity.set_advertised(&response.endpoints.unwrap_or_default(), folder);
    tracing::info!(
        agent = identity.agent(),
        region = identity.region(),
        "enrolled"
    );
    Ok(identity)
}

/// Returns `true` if the coordinator rejected the request, so that retrying cannot help.
const fn is_rejection(code: Code) -> bool {
    matches!(
        code,
        Code::Unauthenticated
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::FailedPrecondition
    )
}

async fn request_enrolment(
    route: &Route,
    endpoint: &str,
    tls: &Arc<ClientConfig>,
    request: v1::EnrolRequest,
) -> Result<v1::EnrolResponse, tonic::Status> {
    let channel = connect(route, &Attempt::new(endpoint), tls).await?;
    let mut client = EnrolmentServiceClient::new(channel);
    let mut request = tonic::Request::new(request);
    request.set_timeout(Duration::from_secs(20));
    Ok(client.enrol(request).await?.into_inner())
}

/// Returns a TLS configuration that trusts only the CA whose public key has the SHA-256 hash `pin`.
fn pinned_tls(pin: [u8; 32]) -> Result<ClientConfig, IdentityError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = PinnedVerifier {
        pin,
        provider: Arc::clone(&provider),
    };
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(|error| IdentityError::Tls(error.to_string()))?;
    let mut config = config
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Trusts only the CA that the token pins. The server must include that CA's certificate in its
/// chain.
#[derive(Debug)]
struct PinnedVerifier {
    pin: [u8; 32],
    provider: Arc<CryptoProvider>,
}

impl PinnedVerifier {
    fn is_pinned(&self, certificate: &CertificateDer<'_>) -> bool {
        X509Certificate::from_der(certificate)
            .is_ok_and(|(_, cert)| digest(&SHA256, cert.public_key().raw).as_ref() == self.pin)
    }

    /// Returns a standard WebPKI verifier whose only root is the pinned CA from `chain`.
    fn standard_verifier(
        &self,
        chain: &[CertificateDer<'_>],
    ) -> Result<Arc<WebPkiServerVerifier>, rustls::Error> {
        let ca = chain.iter().find(|certificate| self.is_pinned(certificate));
        let unknown = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let ca = ca.ok_or(unknown)?;
        let mut roots = RootCertStore::empty();
        roots.add(ca.clone().into_owned())?;
        let provider = Arc::clone(&self.provider);
        let built = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
        built.map_err(|error| rustls::Error::General(error.to_string()))
    }
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let standard_verifier = self.standard_verifier(intermediates)?;
        standard_verifier.verify_server_cert(leaf, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.3 is required".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.provider.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}

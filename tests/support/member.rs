//! A gRPC client with an agent's credentials, for sending what a real agent never would.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper_util::rt::TokioIo;
use rpc::v1;
use rpc::v1::evidence_service_client::EvidenceServiceClient;
use rpc::v1::schedule_service_client::ScheduleServiceClient;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::mpsc;
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Uri};
use tonic::{Status, Streaming};

use crate::eventually;
use crate::mesh::{Agent, config};

/// The request and response halves of a report stream.
pub type ReportChannel = (
    mpsc::Sender<v1::ReportRequest>,
    Streaming<v1::ReportResponse>,
);

/// Returns the hello of an agent that cannot decrypt its credentials.
#[must_use]
pub fn hello() -> v1::WatchHello {
    rpc::watch_hello(&[9; 32])
}

/// A client that authenticates with an agent's certificate and key.
pub struct Member {
    channel: Channel,
}

impl Member {
    /// Enrols a real agent with `token`, stops it and takes over its identity.
    ///
    /// # Panics
    /// If enrolment fails.
    pub async fn enrol(to: SocketAddr, token: &str, folder: &Path) -> Self {
        let agent = Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            state_dir: Some(folder.to_owned()),
            ..config()
        });
        let identity = folder.join("identity.json");
        eventually("the agent is enrolled", || identity.exists()).await;
        agent.stop().await;
        Self::with_identity(to, folder, folder)
    }

    /// Creates a client that presents the certificate from one state directory and signs with the
    /// key from another. The two may be the same.
    ///
    /// # Panics
    /// If either directory has no identity.
    #[must_use]
    pub fn with_identity(to: SocketAddr, certificate_of: &Path, key_of: &Path) -> Self {
        let [identity, signer] = [certificate_of, key_of].map(|folder| {
            let text = std::fs::read_to_string(folder.join("identity.json")).unwrap();
            serde_json::from_str::<serde_json::Value>(&text).unwrap()
        });
        let der = |text: &serde_json::Value| STANDARD.decode(text.as_str().unwrap()).unwrap();
        let chain = identity["chain"].as_array().unwrap().iter();
        let chain: Vec<CertificateDer<'static>> = chain.map(|text| der(text).into()).collect();
        let key = signer["key_pem"].as_str().unwrap();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        Self {
            channel: channel(to, chain, key),
        }
    }

    /// Opens a schedule stream, so that monitors are assigned to this agent.
    ///
    /// # Panics
    /// If the coordinator rejects the stream.
    pub async fn connect(&self) -> (mpsc::Sender<v1::WatchRequest>, Streaming<v1::WatchResponse>) {
        self.connect_with(hello()).await
    }

    /// Like [`Self::connect`], and announces the capabilities in `hello`.
    ///
    /// # Panics
    /// If the coordinator rejects the stream.
    pub async fn connect_with(
        &self,
        hello: v1::WatchHello,
    ) -> (mpsc::Sender<v1::WatchRequest>, Streaming<v1::WatchResponse>) {
        let (requests, sent) = mpsc::channel(1);
        let hello = v1::WatchHello {
            boot_id: "member".to_owned(),
            ..hello
        };
        let message = Some(v1::watch_request::Message::Hello(hello));
        requests.send(v1::WatchRequest { message }).await.unwrap();
        let mut client = ScheduleServiceClient::new(self.channel.clone());
        let responses = client.watch(ReceiverStream::new(sent)).await.unwrap();
        (requests, responses.into_inner())
    }

    /// Uploads records on a new stream.
    ///
    /// # Panics
    /// If the coordinator does not acknowledge them.
    pub async fn upload(&self, slice: v1::Slice, sent_at_us: u64) {
        use rpc::v1::evidence_service_client::EvidenceServiceClient;
        use rpc::v1::report_request::Message;
        use rpc::v1::{EvidenceFrame, ReportHello, ReportRequest, report_response};

        let (requests, sent) = mpsc::channel(1);
        let send = |message| {
            requests.send(ReportRequest {
                message: Some(message),
            })
        };
        let hello = ReportHello {
            protocol_version: rpc::PROTOCOL_VERSION,
            boot_id: "member".to_owned(),
            ..Default::default()
        };
        send(Message::Hello(hello)).await.unwrap();
        let mut client = EvidenceServiceClient::new(self.channel.clone());
        let mut responses = client
            .report(ReceiverStream::new(sent))
            .await
            .unwrap()
            .into_inner();
        let opened = responses.message().await.unwrap().unwrap().message;
        let Some(report_response::Message::Opened(opened)) = opened else {
            panic!("{opened:?}");
        };
        let frame = EvidenceFrame {
            session: opened.session,
            slices: vec![slice],
            sent_at_us,
        };
        send(Message::Frame(frame)).await.unwrap();
        let response = responses.message().await.unwrap().unwrap().message;
        assert!(
            matches!(response, Some(report_response::Message::Ack(_))),
            "{response:?}"
        );
    }

    /// Opens a report stream and sends the hello message.
    ///
    /// # Panics
    /// If the coordinator rejects the stream.
    pub async fn report(&self) -> ReportChannel {
        self.try_report().await.unwrap()
    }

    /// Like [`Self::report`], but returns a rejection instead of panicking.
    ///
    /// # Errors
    /// If the coordinator rejects the stream.
    pub async fn try_report(&self) -> Result<ReportChannel, Status> {
        let (requests, sent) = mpsc::channel(4);
        let hello = v1::ReportHello {
            protocol_version: rpc::PROTOCOL_VERSION,
            boot_id: "member".to_owned(),
            ..Default::default()
        };
        let message = Some(v1::report_request::Message::Hello(hello));
        // The new channel is empty, so this does not block.
        let _ = requests.send(v1::ReportRequest { message }).await;
        let mut client = EvidenceServiceClient::new(self.channel.clone());
        let responses = client.report(ReceiverStream::new(sent)).await;
        Ok((requests, responses?.into_inner()))
    }
}

fn channel(
    to: SocketAddr,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Channel {
    let mut roots = RootCertStore::empty();
    roots.add(chain.last().unwrap().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = provider.key_provider.load_private_key(key).unwrap();
    let certificate = SingleCertAndKey::from(CertifiedKey::new(chain, key));
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_cert_resolver(Arc::new(certificate));
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tls = TlsConnector::from(Arc::new(config));
    let connector = tower::service_fn(move |_: Uri| {
        let tls = tls.clone();
        async move {
            let stream = tokio::net::TcpStream::connect(to).await?;
            let name = ServerName::try_from(rpc::COORDINATOR_NAME).unwrap();
            tls.connect(name, stream).await.map(TokioIo::new)
        }
    });
    Channel::from_static("http://coordinator").connect_with_connector_lazy(connector)
}

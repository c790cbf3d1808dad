//! Enrols a simulated agent, and keeps its watch and report streams open over mutual TLS.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rpc::v1::enrolment_service_client::EnrolmentServiceClient;
use rpc::v1::evidence_service_client::EvidenceServiceClient;
use rpc::v1::schedule_service_client::ScheduleServiceClient;
use rpc::v1::{report_request, report_response, watch_request};
use rpc::{PROTOCOL_VERSION, limits, v1};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::agent::Agent;
use super::records::CANARIES;
use crate::table::progress;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const BOOT_ID: &str = "scale-bench";
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Capacity of each stream's queue. It holds more frames than the credit allows full ones.
const QUEUE_CAPACITY: usize = 64;

pub(super) struct Link {
    name: String,
    /// The addresses of the replicas, in the order in which they are tried.
    addresses: Vec<SocketAddr>,
    tls: ClientConfig,
}

impl Link {
    pub(super) async fn enrol(addresses: Vec<SocketAddr>, token: &str) -> anyhow::Result<Self> {
        let secret = token
            .strip_prefix("plxj_")
            .and_then(|t| t.split('@').next());
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?;
        let signing_request = rcgen::CertificateParams::default().serialize_request(&key)?;
        let request = v1::EnrolRequest {
            protocol_version: PROTOCOL_VERSION,
            token: secret.context("invalid enrolment token")?.to_owned(),
            certificate_request: signing_request.der().to_vec(),
            agent_version: VERSION.to_owned(),
        };
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder =
            ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let tls = builder.clone().dangerous();
        let tls = tls.with_custom_certificate_verifier(Arc::new(OwnCoordinator));
        let channel = connect(addresses[0], tls.with_no_client_auth()).await?;
        let response = EnrolmentServiceClient::new(channel).enrol(request).await;
        let response = response.context("enrolment failed")?.into_inner();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(response.authorities.into_iter().map(Into::into));
        let chain = response.certificate_chain.into_iter().map(Into::into);
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let tls = builder.with_root_certificates(roots);
        Ok(Self {
            name: response.agent_id,
            addresses,
            tls: tls.with_client_auth_cert(chain.collect(), key)?,
        })
    }

    /// Runs the agent indefinitely. It continues to probe while it is disconnected.
    pub(super) async fn run(self, agent: Arc<Mutex<Agent>>) {
        let ticking = async {
            loop {
                // This is also the least time between a real agent's urgent frames.
                sleep(limits::URGENT_FRAME_GAP).await;
                agent.lock().tick(Instant::now());
            }
        };
        let connecting = async {
            for address in self.addresses.iter().cycle() {
                if let Ok(channel) = connect(*address, self.tls.clone()).await {
                    // Like a real agent, it uploads nothing until its watch stream is open.
                    let is_watching = Notify::new();
                    let reporting = async {
                        is_watching.notified().await;
                        report(channel.clone(), &agent).await
                    };
                    let ended = tokio::select! {
                        ended = watch(channel.clone(), &agent, &is_watching) => ended,
                        ended = reporting => ended,
                    };
                    agent.lock().spool.close();
                    if let Err(error) = ended {
                        let error = error.root_cause();
                        progress(format_args!("{} reconnects: {error}", self.name));
                    }
                }
                sleep(RETRY_DELAY).await;
            }
        };
        tokio::join!(ticking, connecting);
    }
}

async fn connect(address: SocketAddr, mut tls: ClientConfig) -> anyhow::Result<Channel> {
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let tls = TlsConnector::from(Arc::new(tls));
    let name = ServerName::try_from(rpc::COORDINATOR_NAME)?;
    let connector = tower::service_fn(move |_| {
        let (tls, name) = (tls.clone(), name.clone());
        async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            tls.connect(name, stream).await.map(TokioIo::new)
        }
    });
    let endpoint = Channel::from_static("http://coordinator");
    Ok(endpoint.connect_with_connector(connector).await?)
}

async fn watch(channel: Channel, agent: &Mutex<Agent>, opened: &Notify) -> anyhow::Result<()> {
    let (requests, queue) = mpsc::channel(QUEUE_CAPACITY);
    let send = async |message| {
        let message = Some(message);
        requests.send(v1::WatchRequest { message }).await
    };
    let hello = v1::WatchHello {
        agent_version: VERSION.to_owned(),
        boot_id: BOOT_ID.to_owned(),
        // A generated agent decrypts no credential, so any key will do.
        ..rpc::watch_hello(&[9; 32])
    };
    send(watch_request::Message::Hello(hello)).await?;
    let mut client = ScheduleServiceClient::new(channel);
    let mut responses = client.watch(ReceiverStream::new(queue)).await?.into_inner();
    opened.notify_one();
    while let Some(message) = responses.message().await?.and_then(|r| r.message) {
        let revision = agent.lock().handle_watch(message)?;
        if let Some(revision) = revision {
            let rejected = Vec::new();
            let result = v1::ScheduleResult { revision, rejected };
            send(watch_request::Message::Result(result)).await?;
        }
    }
    bail!("the watch stream ended")
}

async fn report(channel: Channel, agent: &Mutex<Agent>) -> anyhow::Result<()> {
    let (requests, queue) = mpsc::channel(QUEUE_CAPACITY);
    let spool = agent.lock().spool.hello();
    let hello = v1::ReportHello {
        protocol_version: PROTOCOL_VERSION,
        agent_version: VERSION.to_owned(),
        boot_id: BOOT_ID.to_owned(),
        // These are only labels. Nothing connects to them.
        references: (0..CANARIES)
            .map(|n| format!("canary-{n}.test:443"))
            .collect(),
        ..spool
    };
    let message = Some(report_request::Message::Hello(hello));
    requests.send(v1::ReportRequest { message }).await?;
    let mut client = EvidenceServiceClient::new(channel);
    let mut responses = client
        .report(ReceiverStream::new(queue))
        .await?
        .into_inner();
    while let Some(message) = responses.message().await?.and_then(|r| r.message) {
        let mut agent = agent.lock();
        match message {
            report_response::Message::Opened(opened) => {
                agent.spool.open(&opened, requests.clone());
                agent.handle_opened(&opened);
            }
            report_response::Message::Ack(ack) => agent.spool.handle_ack(&ack),
            report_response::Message::NotOwner(_) => bail!("the coordinator does not own a lane"),
            report_response::Message::GoAway(go_away) => bail!("{}", go_away.why),
        }
        agent.flush(Instant::now());
    }
    bail!("the report stream ended")
}

/// Accepts any certificate during enrolment, because the benchmark has just started this
/// coordinator on loopback. Later connections are verified against the CA that enrolment returns.
#[derive(Debug)]
struct OwnCoordinator;

impl ServerCertVerifier for OwnCoordinator {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

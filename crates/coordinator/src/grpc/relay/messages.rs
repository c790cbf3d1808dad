//! The messages of a backend session. Replicas of adjacent releases exchange them during a rolling
//! upgrade, so fields may only be added.

use bytes::Bytes;
use futures_util::Stream;
use prost::Message as _;
use rpc::v1;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::fleet::connections::Identity;
use crate::grpc::acks::FromAck;
use crate::ingest::spool_epochs::Spool;

/// A message from the relay.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum ToBackend {
    /// Sent once, as the first message.
    #[prost(message, tag = "1")]
    Hello(Hello),
    /// The slices of one frame for the backend's lanes.
    #[prost(message, tag = "2")]
    Frame(v1::EvidenceFrame),
    #[prost(message, tag = "3")]
    Heartbeat(Heartbeat),
    /// Probes whose access token was rejected. They are not applied or acknowledged.
    #[prost(message, tag = "4")]
    Rejections(v1::EvidenceFrame),
}

/// A message from a backend.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum FromBackend {
    /// Sent first, and whenever the backend has acquired lanes.
    #[prost(message, tag = "1")]
    Lanes(Lanes),
    /// Sent once per frame, in order.
    #[prost(message, tag = "2")]
    Ack(v1::ReportAck),
    #[prost(message, tag = "3")]
    Closed(Closed),
}

impl FromAck for FromBackend {
    fn from_ack(ack: v1::ReportAck) -> Self {
        Self::Ack(ack)
    }
}

/// The authenticated agent and its opened spool.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Hello {
    #[prost(string, tag = "1")]
    agent: String,
    #[prost(string, tag = "2")]
    region: String,
    #[prost(string, tag = "3")]
    provider: String,
    #[prost(bool, tag = "4")]
    is_private: bool,
    #[prost(message, optional, tag = "5")]
    pub(super) report: Option<v1::ReportHello>,
    #[prost(uint64, tag = "6")]
    spool_epoch: u64,
    #[prost(bool, tag = "7")]
    is_spool_known: bool,
    /// Orders the agent's streams across all replicas.
    #[prost(uint64, tag = "8")]
    pub(super) stream: u64,
    /// Orders the backend sessions of one stream.
    #[prost(uint64, tag = "9")]
    pub(super) attempt: u64,
}

impl Hello {
    pub(super) fn new(
        identity: Identity,
        report: v1::ReportHello,
        spool: &Spool,
        stream: u64,
    ) -> Self {
        Self {
            agent: identity.agent,
            region: identity.region,
            provider: identity.provider,
            is_private: identity.is_private,
            report: Some(report),
            spool_epoch: spool.epoch,
            is_spool_known: spool.is_known,
            stream,
            attempt: 0,
        }
    }

    pub(super) fn identity(&self) -> Identity {
        Identity {
            agent: self.agent.clone(),
            region: self.region.clone(),
            provider: self.provider.clone(),
            is_private: self.is_private,
        }
    }

    /// Returns the spool without its token, which only the relay checks.
    pub(super) const fn spool(&self) -> Spool {
        Spool {
            epoch: self.spool_epoch,
            token: 0,
            is_known: self.is_spool_known,
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Heartbeat {
    #[prost(message, optional, tag = "1")]
    pub(super) heartbeat: Option<v1::Heartbeat>,
    /// The number of records that the spool has lost, in all lanes.
    #[prost(uint64, tag = "2")]
    pub(super) lost_records: u64,
}

/// The lanes that a backend owns.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Lanes {
    #[prost(message, repeated, tag = "1")]
    pub(super) claims: Vec<Claim>,
    /// The durable state of those lanes.
    #[prost(message, repeated, tag = "2")]
    pub(super) states: Vec<v1::LaneState>,
}

/// Of several claims to a lane, the one with the highest fencing token is current.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Claim {
    #[prost(uint32, tag = "1")]
    pub(super) lane: u32,
    #[prost(uint64, tag = "2")]
    pub(super) fence: u64,
}

/// The gRPC status with which a session ended.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Closed {
    #[prost(int32, tag = "1")]
    pub(super) code: i32,
    #[prost(string, tag = "2")]
    pub(super) reason: String,
}

impl From<Status> for FromBackend {
    fn from(status: Status) -> Self {
        Self::Closed(Closed {
            code: status.code().into(),
            reason: status.message().to_owned(),
        })
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(oneof = "ToBackend", tags = "1, 2, 3, 4")]
    message: Option<ToBackend>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Response {
    #[prost(oneof = "FromBackend", tags = "1, 2, 3")]
    message: Option<FromBackend>,
}

/// A message that can be sent through a pipe.
pub(super) trait Wire: Sized + Send + 'static {
    fn into_bytes(self) -> Bytes;

    /// Returns `None` for a kind of message that a newer release has added.
    fn from_bytes(bytes: Bytes) -> Result<Option<Self>, prost::DecodeError>;
}

impl Wire for ToBackend {
    fn into_bytes(self) -> Bytes {
        let message = Some(self);
        Request { message }.encode_to_vec().into()
    }

    fn from_bytes(bytes: Bytes) -> Result<Option<Self>, prost::DecodeError> {
        Ok(Request::decode(bytes)?.message)
    }
}

impl Wire for FromBackend {
    fn into_bytes(self) -> Bytes {
        let message = Some(self);
        Response { message }.encode_to_vec().into()
    }

    fn from_bytes(bytes: Bytes) -> Result<Option<Self>, prost::DecodeError> {
        Ok(Response::decode(bytes)?.message)
    }
}

/// Decodes the messages from a pipe. The stream ends at a corrupt message.
pub(super) fn decode<T: Wire>(pipe: mpsc::Receiver<Bytes>) -> impl Stream<Item = T> + Unpin {
    let decoded = ReceiverStream::new(pipe).map_while(|bytes| T::from_bytes(bytes).ok());
    decoded.filter_map(|message| message)
}

/// Encodes the messages in `queue` into a pipe, until either one closes.
pub(super) async fn encode<T: Wire>(mut queue: mpsc::Receiver<T>, pipe: mpsc::Sender<Bytes>) {
    while let Some(message) = queue.recv().await {
        if pipe.send(message.into_bytes()).await.is_err() {
            return;
        }
    }
}

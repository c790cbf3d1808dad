//! Encrypts the credentials in messages to an agent with that agent's key, so that a message that
//! is logged or forwarded does not expose them.

use prost::Message as _;
use rpc::v1;
use rpc::v1::watch_response::Message;
use tokio::sync::mpsc;
use tonic::Status;

type Queue = mpsc::Sender<Result<v1::WatchResponse, Status>>;

/// Sends messages to one agent, encrypting the credentials in them.
#[derive(Debug)]
pub(crate) struct EncryptingSender {
    queue: Queue,
    /// The agent's public key.
    key: Vec<u8>,
}

impl EncryptingSender {
    /// Creates a sender that uses the key in the agent's hello message.
    pub(crate) fn new(queue: Queue, hello: &v1::WatchHello) -> Result<Self, Status> {
        let key = hello.sealing_key.clone();
        // Validate the key now instead of failing on the first credential.
        vault::seal_to(&key, b"", b"").map_err(|_| invalid_key())?;
        Ok(Self { queue, key })
    }

    /// Sends a message. Waits if the agent's queue is full.
    pub(crate) async fn send(&self, mut message: Message) -> Result<(), Status> {
        self.encrypt(&mut message)?;
        let message = Some(message);
        let sent = self.queue.send(Ok(v1::WatchResponse { message })).await;
        sent.map_err(|_| Status::cancelled("the agent disconnected"))
    }

    /// Ends the stream with `status`. The status is dropped if the queue is full or closed.
    pub(crate) fn end(&self, status: Status) {
        let _ = self.queue.try_send(Err(status));
    }

    fn encrypt(&self, message: &mut Message) -> Result<(), Status> {
        let items = match message {
            Message::Snapshot(snapshot) => &mut snapshot.items,
            Message::Delta(delta) => &mut delta.upserts,
            Message::OnDemand(request) => {
                let probe = request.probe.as_mut();
                return probe.map_or(Ok(()), |probe| self.encrypt_probe(probe));
            }
            Message::Confirm(_)
            | Message::Peers(_)
            | Message::Endpoints(_)
            | Message::GoAway(_)
            | Message::Hold(_)
            | Message::OnDemandCancel(_)
            | Message::Surface(_)
            | Message::Renewal(_)
            | Message::Trace(_) => return Ok(()),
        };
        let mut probes = items.iter_mut().filter_map(|item| item.probe.as_mut());
        probes.try_for_each(|probe| self.encrypt_probe(probe))
    }

    fn encrypt_probe(&self, probe: &mut v1::ProbeSpec) -> Result<(), Status> {
        let credential = v1::Credential {
            headers: std::mem::take(&mut probe.headers),
            access_token: std::mem::take(&mut probe.access_token),
            client_certificate: probe.client_certificate.take(),
        };
        if credential == v1::Credential::default() {
            return Ok(());
        }
        // The ciphertext is bound to the URL, so an attacker who changes the URL in transit cannot
        // redirect the credential.
        let sealed = vault::seal_to(&self.key, probe.url.as_bytes(), &credential.encode_to_vec());
        probe.sealed_credential = sealed.map_err(|_| invalid_key())?;
        Ok(())
    }
}

fn invalid_key() -> Status {
    Status::invalid_argument("sealing_key: is not a valid 32-byte X25519 public key")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a probe with credentials to an agent with this key, and returns what the agent
    /// receives.
    async fn received_probe(sealing_key: Vec<u8>) -> v1::ProbeSpec {
        let (queue, mut receiver) = mpsc::channel(1);
        let hello = v1::WatchHello {
            sealing_key,
            ..Default::default()
        };
        let header = v1::Header {
            name: "x-key".to_owned(),
            value: b"s3cret".to_vec(),
            secret: true,
        };
        let probe = v1::ProbeSpec {
            url: "https://a/mcp".to_owned(),
            headers: vec![header],
            access_token: b"s3cret too".to_vec(),
            client_certificate: Some(v1::ClientCertificate {
                certificates_pem: "PEM".to_owned(),
                key_pem: b"s3cret key".to_vec(),
            }),
            ..Default::default()
        };
        let item = v1::ScheduleItem {
            probe: Some(probe),
            ..Default::default()
        };
        let delta = v1::ScheduleDelta {
            upserts: vec![item],
            ..Default::default()
        };
        let sender = EncryptingSender::new(queue, &hello).unwrap();
        sender.send(Message::Delta(delta)).await.unwrap();
        let message = receiver.recv().await.unwrap().unwrap().message;
        let Some(Message::Delta(mut delta)) = message else {
            panic!("expected a delta: {message:?}");
        };
        delta.upserts.remove(0).probe.unwrap()
    }

    #[tokio::test]
    async fn messages_contain_no_plaintext_credentials() {
        let agent = vault::Recipient::new().unwrap();
        let probe = received_probe(agent.public_key().to_vec()).await;
        let wire = probe.encode_to_vec();
        assert!(!wire.windows(6).any(|part| part == b"s3cret"));
        let opened = agent.open(b"https://a/mcp", &probe.sealed_credential);
        let credential = v1::Credential::decode(&opened.unwrap()[..]).unwrap();
        assert_eq!(credential.access_token, b"s3cret too");
        assert_eq!(credential.headers[0].value, b"s3cret");
        let certificate = credential.client_certificate.unwrap();
        assert_eq!(certificate.key_pem, b"s3cret key");
    }

    #[test]
    fn rejects_an_invalid_key_immediately() {
        for sealing_key in [Vec::new(), vec![1; 31], vec![0; 32]] {
            let hello = v1::WatchHello {
                sealing_key,
                ..Default::default()
            };
            let refused = EncryptingSender::new(mpsc::channel(1).0, &hello).unwrap_err();
            assert!(
                refused
                    .message()
                    .starts_with("sealing_key: is not a valid 32-byte X25519")
            );
        }
    }
}

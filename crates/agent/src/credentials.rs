//! Decrypts the credentials that the coordinator encrypted for this agent.

use prost::Message as _;
use rpc::v1;
use rpc::v1::watch_response::Message;
use vault::Recipient;

/// Decrypts the credentials in a message in place.
///
/// A credential that cannot be decrypted is left as it is, which makes validation reject the probe.
/// Running the probe without its credential would measure something else.
pub(crate) fn decrypt(recipient: &Recipient, message: &mut Message) {
    let items = match message {
        Message::Snapshot(snapshot) => &mut snapshot.items,
        Message::Delta(delta) => &mut delta.upserts,
        Message::OnDemand(request) => {
            if let Some(probe) = &mut request.probe {
                decrypt_probe(recipient, probe);
            }
            return;
        }
        Message::Confirm(_)
        | Message::Peers(_)
        | Message::Endpoints(_)
        | Message::GoAway(_)
        | Message::Hold(_)
        | Message::OnDemandCancel(_)
        | Message::Surface(_)
        | Message::Renewal(_)
        | Message::Trace(_) => return,
    };
    for probe in items.iter_mut().filter_map(|item| item.probe.as_mut()) {
        decrypt_probe(recipient, probe);
    }
}

fn decrypt_probe(recipient: &Recipient, probe: &mut v1::ProbeSpec) {
    if probe.sealed_credential.is_empty() {
        return; // The probe has no credential.
    }
    let decrypted = recipient.open(probe.url.as_bytes(), &probe.sealed_credential);
    let credential = decrypted
        .ok()
        .map(|bytes| v1::Credential::decode(&bytes[..]));
    if let Some(Ok(credential)) = credential {
        probe.sealed_credential.clear();
        (probe.headers, probe.access_token) = (credential.headers, credential.access_token);
        probe.client_certificate = credential.client_certificate;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_decrypts_only_for_its_agent_and_target() {
        let (this, other) = (Recipient::new().unwrap(), Recipient::new().unwrap());
        let credential = v1::Credential {
            access_token: b"s3cret".to_vec(),
            client_certificate: Some(v1::ClientCertificate::default()),
            ..Default::default()
        };
        let plain = credential.encode_to_vec();
        let url = "https://a/mcp";
        let sealed = vault::seal_to(this.public_key(), url.as_bytes(), &plain).unwrap();
        let snapshot_for = |url: &str| {
            let probe = v1::ProbeSpec {
                url: url.to_owned(),
                sealed_credential: sealed.clone(),
                ..Default::default()
            };
            let item = v1::ScheduleItem {
                probe: Some(probe),
                ..Default::default()
            };
            Message::Snapshot(v1::ScheduleSnapshot {
                items: vec![item],
                ..Default::default()
            })
        };
        let token = |recipient: &Recipient, mut message: Message| {
            decrypt(recipient, &mut message);
            let Message::Snapshot(mut snapshot) = message else {
                panic!("expected a snapshot");
            };
            let probe = snapshot.items.remove(0).probe.unwrap();
            let is_decrypted = probe.sealed_credential.is_empty();
            assert_eq!(probe.access_token.is_empty(), !is_decrypted);
            assert_eq!(probe.client_certificate.is_some(), is_decrypted);
            probe.access_token
        };
        assert_eq!(token(&this, snapshot_for(url)), b"s3cret");
        assert_eq!(token(&other, snapshot_for(url)), b"");
        assert_eq!(token(&this, snapshot_for("https://thief/mcp")), b"");
    }
}

//! Encodes and decodes stored values. Monitors are encrypted JSON, and the rest is protobuf. Fields
//! may be added, but never removed or changed.

use delivery::{Applied, Span};
use model::{MAX_STORED_DEPTH, Monitor, MonitorId, json_depth};
use prost::Message as _;
use serde::{Deserialize, Serialize};
use store::monitor_rows::{self, MonitorRows};
use store::{EvidenceKey, Kept, Provenance, StoreError};
use vault::Keyring;

use crate::error::corrupt;

/// A batch of evidence.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct BatchRow {
    #[prost(string, tag = "1")]
    pub(crate) agent: String,
    #[prost(string, tag = "2")]
    pub(crate) region: String,
    #[prost(string, tag = "3")]
    pub(crate) provider: String,
    #[prost(uint64, tag = "4")]
    pub(crate) spool_epoch: u64,
    #[prost(string, tag = "5")]
    pub(crate) boot_id: String,
    #[prost(uint64, tag = "6")]
    pub(crate) sent_at_us: u64,
    #[prost(uint64, tag = "7")]
    pub(crate) received_at_ms: u64,
    #[prost(message, repeated, tag = "8")]
    pub(crate) records: Vec<RecordRow>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RecordRow {
    #[prost(uint64, tag = "1")]
    pub(crate) seq: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) record: Vec<u8>,
}

/// A lane's applied sequence numbers. `runs` holds the `first` and `end` of each run in turn.
#[derive(Clone, PartialEq, prost::Message)]
struct AppliedRow {
    #[prost(uint64, tag = "1")]
    prefix_end: u64,
    #[prost(uint64, repeated, tag = "2")]
    runs: Vec<u64>,
    #[prost(uint64, tag = "3")]
    lost: u64,
}

/// A monitor before encryption. Its ID is the database key.
#[derive(Serialize, Deserialize)]
struct MonitorRow {
    generation: u64,
    spec: serde_json::Value,
}

pub(crate) fn batch_row(from: Provenance, records: Vec<(u64, Vec<u8>)>) -> BatchRow {
    let records = records.into_iter();
    BatchRow {
        agent: from.agent,
        region: from.region,
        provider: from.provider,
        spool_epoch: from.spool_epoch,
        boot_id: from.boot_id,
        sent_at_us: from.sent_at_us,
        received_at_ms: from.received_at_ms,
        records: records
            .map(|(seq, record)| RecordRow { seq, record })
            .collect(),
    }
}

/// Decodes a row of evidence in format 1 or 2.
pub(crate) fn decode_batch(key: EvidenceKey, bytes: &[u8]) -> Result<Kept, StoreError> {
    let row = BatchRow::decode(bytes).map_err(|_| corrupt("a batch of evidence"))?;
    let records = row.records.into_iter();
    Ok(Kept {
        key,
        provenance: Provenance {
            agent: row.agent,
            region: row.region,
            provider: row.provider,
            spool_epoch: row.spool_epoch,
            boot_id: row.boot_id,
            sent_at_us: row.sent_at_us,
            received_at_ms: row.received_at_ms,
        },
        records: records.map(|row| (row.seq, row.record)).collect(),
    })
}

/// Encodes a lane's applied sequence numbers.
pub(crate) fn encode_applied(applied: &Applied) -> Vec<u8> {
    let runs = applied.runs().iter().flat_map(|run| [run.first, run.end]);
    let row = AppliedRow {
        prefix_end: applied.prefix_end(),
        runs: runs.collect(),
        lost: applied.lost(),
    };
    row.encode_to_vec()
}

/// Decodes the output of [`encode_applied`].
pub(crate) fn decode_applied(bytes: &[u8]) -> Result<Applied, StoreError> {
    let row = AppliedRow::decode(bytes).map_err(|_| corrupt("a lane's delivery state"))?;
    let (runs, _) = row.runs.as_chunks();
    let spans = runs.iter().map(|&[first, end]| Span { first, end });
    let applied = Applied::new(row.prefix_end, spans.collect());
    let applied = applied.map_err(|_| corrupt("a lane's delivery state"))?;
    Ok(applied.with_lost(row.lost))
}

/// Encodes a monitor, with its secrets and without its options. Encrypts it with its ID as the context.
pub(crate) fn encode_monitor(monitor: &Monitor, key: &Keyring) -> Result<Vec<u8>, StoreError> {
    let unwritable = |_| StoreError::permanent("cannot serialise the monitor's definition");
    let spec = monitor_rows::split(&monitor.spec)?.spec;
    let row = MonitorRow {
        generation: monitor.generation,
        spec,
    };
    let plain = serde_json::to_vec(&row).map_err(unwritable)?;
    let sealed = key.seal(monitor.id.as_str().as_bytes(), &plain);
    sealed.map_err(StoreError::retryable)
}

/// Decrypts and decodes the output of [`encode_monitor`], and adds the stored options.
pub(crate) fn decode_monitor(
    id: &[u8],
    sealed: &[u8],
    options: Option<Vec<u8>>,
    key: &Keyring,
) -> Result<Monitor, StoreError> {
    let plain = key.open(id, sealed).map_err(|error| {
        let name = String::from_utf8_lossy(id);
        StoreError::permanent(format!("monitor {name}: {error}"))
    })?;
    parse_monitor(id, &plain, options)
}

/// Decodes a monitor that has been decrypted.
pub(crate) fn parse_monitor(
    id: &[u8],
    plain: &[u8],
    options: Option<Vec<u8>>,
) -> Result<Monitor, StoreError> {
    let name = std::str::from_utf8(id).map_err(|_| corrupt("a monitor's name"))?;
    let monitor_error =
        |problem: String| StoreError::permanent(format!("monitor {name}: {problem}"));
    // The row adds one level to the spec.
    if json_depth(plain) > MAX_STORED_DEPTH + 1 {
        let problem = "the stored definition is nested too deeply; replace or delete the monitor";
        return Err(monitor_error(problem.to_owned()));
    }
    let row: MonitorRow = serde_json::from_slice(plain)
        .map_err(|_| monitor_error("the stored definition is corrupt".to_owned()))?;
    let rows = MonitorRows {
        spec: row.spec,
        options,
    };
    let spec = monitor_rows::join(&rows).ok_or_else(|| {
        monitor_error("the stored definition was written by an incompatible release".to_owned())
    })?;
    let id: MonitorId = name.parse().map_err(|_| corrupt("a monitor's name"))?;
    Ok(Monitor {
        id,
        generation: row.generation,
        spec,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keyring(folder: &tempfile::TempDir) -> Keyring {
        let key = vault::Key::open_or_create(&folder.path().join("k"));
        Keyring::new(key.unwrap())
    }

    #[test]
    fn monitor_secrets_round_trip_encrypted() {
        let folder = tempfile::tempdir().unwrap();
        let key = keyring(&folder);
        let spec = serde_json::json!({
            "url": "https://a/mcp", "headers": { "Authorization": "Bearer s3cret" },
            "client_cert": "PEM", "client_key": "s3cret",
        });
        let docs = Monitor {
            id: "docs".parse().unwrap(),
            generation: 7,
            spec: serde_json::from_value(spec).unwrap(),
        };
        let sealed = encode_monitor(&docs, &key).unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"s3cret"));
        assert_eq!(decode_monitor(b"docs", &sealed, None, &key).unwrap(), docs);
        let moved = decode_monitor(b"shop", &sealed, None, &key)
            .unwrap_err()
            .to_string();
        assert!(moved.contains("shop") && moved.contains("another key"));
    }

    #[test]
    fn oauth_credentials_round_trip_encrypted() {
        let folder = tempfile::tempdir().unwrap();
        let key = keyring(&folder);
        let table = [
            serde_json::json!({
                "grant": "client_credentials", "client_id": "me", "client_secret": "s3cret",
            }),
            serde_json::json!({
                "grant": "client_credentials", "client_id": "me", "private_key": "s3cret",
            }),
            serde_json::json!({ "grant": "token_set", "tokens": "s3cret" }),
            serde_json::json!({ "grant": "token_set" }),
        ];
        for authorization in table {
            let spec =
                serde_json::json!({ "url": "https://a/mcp", "authorization": authorization });
            let docs = Monitor {
                id: "docs".parse().unwrap(),
                generation: 1,
                spec: serde_json::from_value(spec).unwrap(),
            };
            let sealed = encode_monitor(&docs, &key).unwrap();
            assert!(!sealed.windows(6).any(|part| part == b"s3cret"));
            let opened = decode_monitor(b"docs", &sealed, None, &key).unwrap();
            assert_eq!(opened, docs);
            let written = opened.spec.authorization.unwrap().written();
            assert_eq!(written, authorization, "no secret is redacted");
        }
    }

    #[test]
    fn corrupt_rows_return_errors() {
        assert!(decode_applied(&[0xff, 0xff]).is_err());
        let overlapping = AppliedRow {
            prefix_end: 5,
            runs: vec![3, 9],
            lost: 0,
        };
        assert!(decode_applied(&overlapping.encode_to_vec()).is_err());
        let key = EvidenceKey {
            hour: 0,
            lane: 0,
            position: 0,
        };
        assert!(decode_batch(key, &[0x0a, 0xff]).is_err());
    }
}

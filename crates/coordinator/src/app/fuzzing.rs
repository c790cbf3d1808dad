//! Properties that must hold for any input from an agent or an API client.
//!
//! Each function takes bytes and panics if its property is violated. The unit tests call them with
//! mutated seeds, and the targets in `fuzz/` call them with coverage-guided input. This module is
//! only built for tests and with the `fuzzing` feature.

use std::collections::BTreeSet;

use model::MonitorDefinition;
use prost::Message as _;
use rpc::v1;
use store::{MemoryStore, Store as _, StoreError};

pub use crate::api::body;
use crate::app::simulation::{Intake, Member, stored};

/// Checks the ingestion of one evidence frame. Resending the frame must change nothing, no lane may
/// exceed [`delivery::MAX_RUNS`] runs, and no record may be stored or counted twice.
///
/// # Panics
/// Panics if one of these properties is violated.
pub fn frame(bytes: &[u8]) {
    let Ok(frame) = v1::EvidenceFrame::decode(bytes) else {
        return;
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let runtime = runtime.expect("a runtime");
    let result = runtime.block_on(ingest_twice(frame));
    result.expect("the in-memory store does not fail");
}

async fn ingest_twice(frame: v1::EvidenceFrame) -> Result<(), StoreError> {
    let now = tokio::time::Instant::now().into_std();
    let wall = jiff::Timestamp::UNIX_EPOCH;
    let store = MemoryStore::new(0);
    let target = "https://mcp.example.com/mcp".parse().expect("a URL");
    let monitor = "docs".parse().expect("a name");
    store
        .put_monitor(&monitor, MonitorDefinition::new(target))
        .await?;
    let member = Member {
        agent: "agent".to_owned(),
        region: "eu".to_owned(),
        provider: "alpha".to_owned(),
    };
    let intake = Intake::open(store.clone(), &[member], now, wall).await?;
    let hello = v1::ReportHello {
        boot_id: "boot".to_owned(),
        ..Default::default()
    };
    let (session, _) = intake.hello(0, &hello, 1, now).await?;
    let mut before = None;
    for _ in 0..2 {
        if let Ok((ack, _)) = intake.frame(&session, frame.clone(), now, wall).await {
            let runs = ack.lanes.iter().map(|lane| lane.runs.len());
            assert!(
                runs.max().unwrap_or_default() <= delivery::MAX_RUNS,
                "{ack:?}"
            );
        }
        intake.handle_timeout(now).await?;
        let records = stored(&store).await?;
        let positions: BTreeSet<_> = records.iter().map(|record| record.at).collect();
        assert_eq!(positions.len(), records.len(), "{records:?}");
        let counted = intake.counted(now);
        assert!(counted <= records.len() as u64, "{counted} {records:?}");
        let after = (records.len(), counted);
        assert_eq!(
            *before.get_or_insert(after),
            after,
            "resending a frame must change nothing"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    /// Returns a fuzz target's seed corpus, which includes inputs that once made it fail.
    fn seeds(target: &str) -> Vec<Vec<u8>> {
        let folder = format!("{}/../../fuzz/seeds/{target}", env!("CARGO_MANIFEST_DIR"));
        let files = std::fs::read_dir(folder).unwrap();
        let seeds: Vec<_> = files
            .map(|file| std::fs::read(file.unwrap().path()).unwrap())
            .collect();
        assert!(!seeds.is_empty(), "{target} has no seed");
        seeds
    }

    /// Runs `property` on each seed, and on three mutations of each of its bytes.
    fn check_mutations(target: &str, property: fn(&[u8])) {
        for seed in seeds(target) {
            property(&seed);
            for at in 0..seed.len() {
                for bits in [0x01, 0x80, 0xff] {
                    let mut bytes = seed.clone();
                    bytes[at] ^= bits;
                    property(&bytes);
                }
            }
        }
    }

    #[test]
    fn mutated_frames_are_counted_at_most_once() {
        check_mutations("frame", super::frame);
    }

    #[test]
    fn mutated_bodies_are_parsed_or_rejected_with_one_line() {
        check_mutations("body", super::body);
    }
}

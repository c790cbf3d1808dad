//! The way back from an upgrade that raises the embedded store's format.

use store_rocksdb::Upgrade;
use testbed::free_address;

use super::data::assert_stored_data;
use super::recording::Recording;

/// Returns the store's format, unless it is the current one.
fn old_format(recording: &Recording) -> Option<u64> {
    let upgrade = Upgrade::begin(&recording.path("coordinator")).unwrap()?;
    upgrade.undo().unwrap();
    Some(upgrade.from)
}

#[tokio::test]
async fn only_a_successful_start_raises_the_format_and_that_can_be_undone() {
    for (release, format) in [("0.1.0", 2), ("0.4.0", 3)] {
        let Some(recording) = Recording::unpack(release) else {
            return;
        };
        std::fs::write(recording.path("invalid"), "invalid").unwrap();
        for mistake in [
            "--http-tls-cert invalid --http-tls-key invalid",
            "--admin-key-file invalid",
            "--audit-output file --audit-file invalid/audit.log",
        ] {
            let (grpc, http) = (free_address(), free_address());
            let mut start = recording.command(&format!(
                "parallax-coordinator --grpc-listen {grpc} --http-listen {http} --data-dir coordinator {mistake}"
            ));
            let output = start.output().unwrap();
            assert!(!output.status.success(), "{output:?}");
            assert_eq!(old_format(&recording), Some(format), "{output:?}");
        }

        let coordinator = recording.open().await;
        let log = coordinator.log();
        assert!(log.contains(&format!("from format {format}")), "{log}");
        assert!(coordinator.terminate().await.success());
        assert_eq!(old_format(&recording), None);

        recording.run("parallax-coordinator downgrade --data-dir coordinator");
        assert_eq!(old_format(&recording), Some(format));
        std::fs::remove_file(recording.path("coordinator.log")).unwrap();
        let _coordinator = recording.open().await;
        assert_stored_data(&recording).await;
    }
}

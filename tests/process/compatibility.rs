//! Compares this build with the interfaces of the last release, and opens the data of every release.
//!
//! `tests/compatibility/VERSION` holds them, as recorded by `tests/compatibility/record.sh`. Never
//! regenerate it with a newer build. Additions pass these tests; a removal or a change in meaning
//! fails them. `crates/rpc` checks the gRPC protocol.

mod alerts;
mod api;
mod data;
mod domains;
mod downgrades;
mod flags;
mod gates;
mod installer;
mod metrics;
mod recording;
mod scripts;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const RELEASES: [&str; 10] = [
    "0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0",
];
const LATEST: &str = RELEASES[RELEASES.len() - 1];

/// Statements about an interface, such as "parallax probe --timeout has default 30s".
type Facts = BTreeSet<String>;

fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("compatibility")
        .join(release)
        .join(name)
}

fn read_fixture(release: &str, name: &str) -> String {
    std::fs::read_to_string(fixture(release, name)).unwrap()
}

#[track_caller]
fn assert_still_true(release: &str, released: &Facts, current: &Facts) {
    let lost: Vec<_> = released.difference(current).collect();
    assert!(lost.is_empty(), "true in {release}, but not now: {lost:#?}");
}

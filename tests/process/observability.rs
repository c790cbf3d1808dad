//! Checks the Prometheus rules, alerts and Grafana dashboards, including that every query returns
//! data from a real Prometheus that scrapes a real mesh.

#![allow(
    clippy::unwrap_used,
    clippy::print_stderr,
    reason = "a test fails if its setup fails, and a skipped test prints its reason"
)]

mod cloud;
mod dashboards;
mod drawing;
mod failures;
mod grafana;
mod history;
mod mesh;
mod prometheus;
mod queries;
mod rules;
mod tls_site;
mod tls_tail;

use std::path::{Path, PathBuf};

/// Returns the absolute path of a file in the repository.
fn file(path: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    root.join(path)
}

/// Returns the name without `suffix` and the contents of each matching file in a directory, sorted
/// by name.
fn files(folder: &str, suffix: &str) -> Vec<(String, String)> {
    let mut found: Vec<(String, String)> = Vec::new();
    for entry in std::fs::read_dir(file(folder)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if let Some(name) = name.strip_suffix(suffix) {
            found.push((name.to_owned(), std::fs::read_to_string(&path).unwrap()));
        }
    }
    found.sort();
    assert!(!found.is_empty(), "{folder} has no {suffix} files");
    found
}

/// Returns `true` if a program is installed. Otherwise prints that the test is skipped, or fails if
/// `PARALLAX_REQUIRE_REAL=1` is set.
fn is_installed(program: &str) -> bool {
    let found = std::process::Command::new(program)
        .arg("--version")
        .output();
    if found.is_ok() {
        return true;
    }
    let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
    let fix = "apt-get install prometheus prometheus-alertmanager";
    assert!(!required, "{program} is required: {fix}");
    eprintln!("skipped: {program} is not installed: {fix}");
    false
}

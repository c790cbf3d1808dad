//! Checks the configuration of the build.

use std::collections::BTreeSet;
use std::process::Command;

use crate::tidy::root;

/// Returns each package that Cargo links for `selection`, with its features.
fn packages(selection: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(root())
        .args([
            "tree", "--locked", "--prefix", "none", "--format", "{p} {f}",
        ])
        .args(["--edges", "no-build,no-proc-macro"])
        .args(selection.split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.replace(" (*)", "")).collect()
}

/// Returns the commands that make would run, without running them.
fn planned_commands(arguments: &[&str]) -> String {
    let output = Command::new("make")
        .current_dir(root())
        .args(["--dry-run", "--no-print-directory"])
        .args(arguments)
        .env_remove("MAKEFLAGS")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns whether a command installs everything that the coordinator's build needs.
fn installs_build_packages(command: &str) -> bool {
    command.starts_with("scripts/prepare.sh") && !command.contains("--cli")
}

/// RocksDB's bindings need libclang, which `make probe` does not install.
#[test]
fn targets_install_packages_before_they_compile_the_coordinator() {
    for arguments in [
        &["build"][..],
        &["build", "PROGRAMS=parallax-coordinator"],
        &["build", "ROCKSDB=bundled"],
        &["clippy"],
        &["doc"],
        &["generate"],
        &["kill-cycles"],
    ] {
        let commands = planned_commands(arguments);
        let first = commands.lines().next().unwrap();
        assert!(installs_build_packages(first), "{arguments:?}: {commands}");
    }
}

#[test]
fn building_only_the_cli_or_the_agent_installs_no_more_than_they_need() {
    for programs in ["PROGRAMS=parallax", "PROGRAMS=parallax-agent"] {
        let commands = planned_commands(&["build", programs]);
        assert!(!commands.contains("scripts/"), "{commands}");
    }

    let commands = planned_commands(&["probe", "TARGET=https://mcp.example.com/mcp"]);
    assert!(commands.contains("scripts/prepare.sh --cli"), "{commands}");
    assert!(!commands.lines().any(installs_build_packages), "{commands}");
}

/// Otherwise `make run` and `make test CRATE=NAME` compile the dependencies again.
#[test]
fn every_selection_has_the_features_of_the_workspace() {
    let all = packages("--workspace");
    for selection in ["-p workspace-features", "--workspace --edges no-dev"] {
        let different = &packages(selection) - &all;
        assert!(
            different.is_empty(),
            "with {selection}, these lack features; enable them in tests/features/Cargo.toml: {different:#?}"
        );
    }
}

#[test]
fn rocksdb_is_optional() {
    let has_rocksdb = |selection| {
        packages(selection)
            .iter()
            .any(|it| it.starts_with("librocksdb-sys"))
    };
    assert!(has_rocksdb("-p parallax-coordinator"));
    assert!(!has_rocksdb(
        "-p parallax-coordinator -p tests --no-default-features"
    ));
}

/// The bindings are generated from the bundled headers, so the prebuilt library must match them.
#[test]
fn prebuilt_rocksdb_has_the_bundled_version() {
    let read = |name: &str| std::fs::read_to_string(root().join(name)).unwrap();
    let (makefile, lock) = (read("Makefile"), read("Cargo.lock"));
    let prebuilt = makefile
        .lines()
        .find_map(|line| line.strip_prefix("ROCKSDB_VERSION := "));
    // The crate's version looks like `0.19.0+11.8.1`.
    let mut lines = lock.lines();
    lines.find(|line| *line == "name = \"librocksdb-sys\"");
    let (_, bundled) = lines.next().unwrap().split_once('+').unwrap();
    assert_eq!(prebuilt, Some(bundled.trim_end_matches('"')));
}

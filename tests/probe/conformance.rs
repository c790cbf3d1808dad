//! Runs the official conformance suite in client mode against the `parallax` binary, and checks
//! that the results match `tests/fixtures/conformance.tsv`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use support::process::binary;
use support::real::{fixture, installed_for_long_tests, node};

/// The suites, in the order of the table's columns.
const SUITES: [&str; 2] = ["conformance-0.1", "conformance-0.2"];

/// The expected result of one scenario in one suite.
struct Cell {
    suite: &'static str,
    scenario: String,
    /// The protocol revisions in which the scenario passes. Empty if it fails.
    passes: Vec<String>,
    /// The reason for a failure.
    reason: String,
}

/// Reads the expected results.
fn table() -> Vec<Cell> {
    let text = std::fs::read_to_string(fixture("conformance.tsv")).unwrap();
    let mut cells = Vec::new();
    for row in text.lines().filter(|line| !line.starts_with('#')) {
        let mut fields = row.split('\t');
        let [scenario, first, second] = std::array::from_fn(|_| fields.next().expect(row));
        let reason = fields.next().unwrap_or_default();

        for (suite, result) in SUITES.into_iter().zip([first, second]) {
            // A dash means that the suite does not have this scenario.
            if result != "-" {
                let passes = result.split(", ").filter(|revision| *revision != "red");
                cells.push(Cell {
                    suite,
                    scenario: scenario.to_owned(),
                    passes: passes.map(str::to_owned).collect(),
                    reason: reason.to_owned(),
                });
            }
        }
    }
    cells
}

fn suite(real: &Path, name: &str) -> PathBuf {
    let index = "node_modules/@modelcontextprotocol/conformance/dist/index.js";
    real.join(name).join(index)
}

fn text(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    text + &String::from_utf8_lossy(&output.stderr)
}

#[test]
fn every_scenario_is_documented() {
    let Some(real) = installed_for_long_tests() else {
        return;
    };
    let table = table();
    for name in SUITES {
        let listed = node(&real).arg(suite(&real, name)).arg("list").output();
        let listed = text(&listed.unwrap());
        let client_scenarios = listed.split("Client scenarios").nth(1).unwrap();
        let client_scenarios = client_scenarios.split("\n\n").next().unwrap();
        let known = client_scenarios.lines().filter_map(|line| {
            let (scenario, _) = line.trim().strip_prefix("- ")?.split_once(' ')?;
            Some(scenario)
        });
        let documented = table.iter().filter(|cell| cell.suite == name);
        let documented: BTreeSet<&str> = documented.map(|cell| &cell.scenario[..]).collect();
        assert_eq!(documented, known.collect(), "{name}");
    }
    for cell in table.iter().filter(|cell| cell.passes.is_empty()) {
        assert!(
            !cell.reason.is_empty(),
            "{} fails, but the table gives no reason",
            cell.scenario
        );
    }
}

/// Runs shard `part` of `parts` of the scenarios that are documented as passing.
fn run(part: usize, parts: usize) {
    let Some(real) = installed_for_long_tests() else {
        return;
    };
    let runs = table().into_iter().flat_map(|cell| {
        let revisions = cell.passes.clone().into_iter();
        revisions.map(move |revision| (cell.suite, cell.scenario.clone(), revision))
    });
    let runs = runs.enumerate().filter(|(at, _)| at % parts == part);
    let mut failed = Vec::new();
    for (_, (name, scenario, revision)) in runs {
        // The suite appends the server's URL to this command.
        let client = format!(
            "{} {} {}",
            real.join("node/node_modules/.bin/node").display(),
            fixture("conformance_client.mjs").display(),
            binary("parallax").display(),
        );
        let out = tempfile::tempdir().unwrap();
        let mut command: Command = node(&real);
        command.arg(suite(&real, name)).arg("client");
        command.args(["--command", &client, "--scenario", &scenario, "-o"]);
        command.arg(out.path());
        // Extension scenarios do not belong to a protocol revision.
        if revision != "passed" {
            command.args(["--spec-version", &revision]);
        }
        let output = command.output().unwrap();
        let text = text(&output);
        // The suite also reports success if it ran no checks.
        let ran_checks = text.contains("PASSED") && !text.contains("Passed: 0/0");
        if !output.status.success() || !ran_checks {
            failed.push(format!("{name} {scenario} {revision}: {text}"));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
}

#[test]
fn documented_scenarios_pass_shard_1_of_4() {
    run(0, 4);
}

#[test]
fn documented_scenarios_pass_shard_2_of_4() {
    run(1, 4);
}

#[test]
fn documented_scenarios_pass_shard_3_of_4() {
    run(2, 4);
}

#[test]
fn documented_scenarios_pass_shard_4_of_4() {
    run(3, 4);
}

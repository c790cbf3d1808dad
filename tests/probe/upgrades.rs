//! Compares the tool lists of real servers before and after an upgrade.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use contract::Surface;
use model::ToolRules;
use model::contract::ChangeClass;
use serde_json::Value;
use support::real::{fixture, installed};

/// Each upgrade, the places where its schemas reject calls that they accepted, and a part of its summary.
const UPGRADES: [(&str, &[&str], &str); 5] = [
    ("notion", &[], "Notion-Version"),
    ("dbhub", &[], "unknown arguments are now accepted"),
    ("kubernetes", &[], "io.kubernetes-mcp-server/rbac"),
    ("grafana", &[], "grafana.com/requiredPermissions"),
    (
        "atlassian",
        &["additionalProperties", "project_key", "return_limit"],
        "58 tools",
    ),
];

fn read(folder: &Path, name: &str) -> Surface {
    let list: Value =
        serde_json::from_slice(&std::fs::read(folder.join(format!("{name}.json"))).unwrap())
            .unwrap();
    Surface::new(
        list["tools"].as_array().unwrap(),
        list["instructions"].as_str(),
    )
    .unwrap()
}

#[test]
fn real_upgrades_are_breaking_only_where_a_call_can_fail() {
    let Some(real) = installed() else { return };
    let folder = real.join("upgrades");
    let path = format!(
        "{}/node/node_modules/.bin:{}",
        real.display(),
        std::env::var("PATH").unwrap()
    );
    let recorded = Command::new("python3")
        .arg(fixture("upgrades/record.py"))
        .arg(&folder)
        .env("PATH", path)
        .status();
    assert!(recorded.unwrap().success());

    for (name, narrowed, text) in UPGRADES {
        let [old, new] = ["old", "new"].map(|age| read(&folder, &format!("{name}-{age}")));
        let drift = contract::diff_with_findings(&old, &new, &ToolRules::default());
        let summary = model::changes(&drift);

        let breaking = drift
            .changes
            .iter()
            .filter(|change| change.class == ChangeClass::Breaking);
        let places = BTreeSet::from_iter(breaking.filter_map(|change| {
            change
                .pointer
                .split('/')
                .find(|part| !["", "inputSchema", "properties"].contains(part))
        }));
        assert_eq!(Vec::from_iter(places), narrowed, "{name}: {summary}");
        assert_eq!(
            drift.breaking == 0,
            narrowed.is_empty(),
            "{name}: {summary}"
        );
        // Ten lines of 120 characters.
        assert!(
            summary.contains(text) && summary.chars().count() <= 1200,
            "{name}: {summary}"
        );
    }
}

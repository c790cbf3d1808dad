//! Repository rules that the compiler does not check: dependencies between crates, file length and
//! forbidden text. `layers.rs` checks the imports within the coordinator.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cargo_metadata::{DependencyKind, MetadataCommand};

/// The workspace crates that each crate may depend on. Every crate must be listed.
const IMPORTS: &[(&str, &[&str])] = &[
    ("input", &[]),
    ("model", &["input"]),
    ("resource", &["input", "model"]),
    ("api-types", &["model", "resource"]),
    ("mcp", &["model"]),
    ("contract", &["model"]),
    ("tokens", &[]),
    ("delivery", &["model"]),
    ("schedule", &["model"]),
    ("verdict", &["model"]),
    ("window", &["model"]),
    ("assessment", &["model", "api-types", "verdict"]),
    ("incident", &["model", "api-types", "assessment"]),
    ("slo", &["model", "resource", "api-types", "assessment"]),
    ("deploy-gate", &["model", "api-types", "assessment"]),
    ("pages", &["model", "resource", "api-types", "assessment"]),
    (
        "status-page",
        &["model", "resource", "api-types", "verdict", "record"],
    ),
    ("record", &["model", "api-types", "verdict", "assessment"]),
    (
        "notify",
        &[
            "input",
            "model",
            "resource",
            "api-types",
            "assessment",
            "dial",
            "fetch",
        ],
    ),
    (
        "alerting",
        &[
            "model",
            "resource",
            "api-types",
            "verdict",
            "slo",
            "assessment",
            "incident",
            "notify",
        ],
    ),
    ("dial", &["input", "model", "x509"]),
    ("auth", &["model", "dial", "mcp", "schedule"]),
    ("fetch", &["model", "dial"]),
    ("backup", &["model", "dial", "fetch"]),
    (
        "push",
        &["input", "model", "dial", "fetch", "tablefile", "telemetry"],
    ),
    ("probe", &["model", "mcp", "dial", "auth"]),
    ("rpc", &["model"]),
    ("store", &["model", "window", "delivery"]),
    (
        "store-postgres",
        &[
            "delivery", "input", "model", "ports", "store", "vault", "window", "x509",
        ],
    ),
    (
        "store-rocksdb",
        &["model", "window", "delivery", "store", "vault"],
    ),
    ("tablefile", &[]),
    ("vault", &["input"]),
    ("listen", &["input", "x509"]),
    ("x509", &[]),
    ("peer", &[]),
    ("trace", &["model", "dial"]),
    ("settings", &["input"]),
    (
        "agent",
        &[
            "input",
            "model",
            "mcp",
            "contract",
            "schedule",
            "window",
            "delivery",
            "dial",
            "listen",
            "peer",
            "probe",
            "rpc",
            "settings",
            "tablefile",
            "telemetry",
            "trace",
            "vault",
        ],
    ),
    (
        "coordinator",
        &[
            "input",
            "model",
            "agent",
            "api-types",
            "dial",
            "auth",
            "contract",
            "tokens",
            "schedule",
            "window",
            "delivery",
            "listen",
            "peer",
            "rpc",
            "settings",
            "telemetry",
            "store",
            "store-postgres",
            "store-rocksdb",
            "verdict",
            "backup",
            "fetch",
            "push",
            "vault",
            "resource",
            "incident",
            "notify",
            "alerting",
            "assessment",
            "slo",
            "deploy-gate",
            "pages",
            "record",
            "status-page",
        ],
    ),
    ("telemetry", &[]),
    (
        "cli",
        &[
            "input",
            "settings",
            "model",
            "resource",
            "api-types",
            "assessment",
            "mcp",
            "probe",
            "contract",
            "tokens",
            "dial",
            "listen",
            "auth",
            "backup",
            "fetch",
            "telemetry",
            "trace",
        ],
    ),
    ("ports", &[]),
    ("testbed", &["model", "ports", "telemetry"]),
];

/// The sans-IO crates. They may not depend on a library that does IO, sleeps or generates randomness.
const CORES: [&str; 18] = [
    "tokens",
    "assessment",
    "alerting",
    "resource",
    "model",
    "api-types",
    "mcp",
    "contract",
    "delivery",
    "schedule",
    "verdict",
    "window",
    "incident",
    "slo",
    "deploy-gate",
    "pages",
    "record",
    "status-page",
];
const NOT_IN_A_CORE: [&str; 8] = [
    "tokio",
    "hyper",
    "rand",
    "getrandom",
    "socket2",
    "mio",
    "reqwest",
    "tonic",
];

/// The maximum length of a source file, not counting its tests.
const MAX_FILE_LINES: usize = 400;

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .unwrap()
        .to_owned()
}

fn short(package: &str) -> &str {
    package.strip_prefix("parallax-").unwrap_or(package)
}

#[test]
fn crates_import_only_what_the_table_allows() {
    let metadata = MetadataCommand::new()
        .current_dir(root())
        .no_deps()
        .exec()
        .unwrap();
    let table: BTreeMap<&str, &[&str]> = IMPORTS.iter().copied().collect();
    let ours: Vec<&str> = metadata.packages.iter().map(|p| short(&p.name)).collect();
    for package in &metadata.packages {
        let name = short(&package.name);
        if !package.name.starts_with("parallax-") {
            continue; // tests and benchmarks may import any crate, and no crate imports them
        }
        let allowed = table
            .get(name)
            .unwrap_or_else(|| panic!("{name} is not in the table"));
        for dependency in &package.dependencies {
            let target = short(&dependency.name);
            let is_ours = dependency.path.is_some();
            if is_ours && dependency.kind != DependencyKind::Development {
                assert!(allowed.contains(&target), "{name} may not import {target}");
            }
            assert!(
                !is_ours || ours.contains(&target),
                "{name} imports an unknown {target}"
            );
            assert!(
                target != "tests" && target != "benches",
                "{name} imports {target}"
            );
            if CORES.contains(&name) && dependency.kind == DependencyKind::Normal {
                assert!(
                    !NOT_IN_A_CORE.contains(&target),
                    "the core {name} may not use {target}"
                );
            }
        }
    }
    for &(name, _) in IMPORTS {
        assert!(
            ours.contains(&name),
            "{name} is in the table but does not exist"
        );
    }
}

/// Without access to Parallax's own types, a public page cannot show private data by accident.
#[test]
fn status_pages_are_rendered_without_private_types() {
    let source = root().join("crates/status-page/src");
    let (_, imports) = IMPORTS
        .iter()
        .find(|(name, _)| *name == "status-page")
        .unwrap();
    let private: Vec<String> = (imports.iter().chain(&["projection"]))
        .map(|name| format!("{}::", name.replace('-', "_")))
        .collect();
    for file in files(&source, &["rs"]) {
        let text = std::fs::read_to_string(&file).unwrap();
        let is_in = |module| file.with_extension("").starts_with(source.join(module));
        let used = private.iter().find(|path| text.contains(*path));
        assert!(
            is_in("projection") || is_in("lib") || used.is_none(),
            "{} uses {used:?}",
            file.display()
        );
    }
}

#[test]
fn every_crate_inherits_the_workspace_lints() {
    for manifest in files(&root(), &["toml"]) {
        if manifest
            .file_name()
            .is_some_and(|name| name == "Cargo.toml")
            && manifest.parent() != Some(&root())
        {
            let text = std::fs::read_to_string(&manifest).unwrap();
            assert!(
                text.contains("[lints]\nworkspace = true"),
                "{}",
                manifest.display()
            );
        }
    }
}

#[test]
fn source_files_are_short() {
    for file in files(&root(), &["rs"]) {
        assert_ne!(
            file.file_name().unwrap(),
            "mod.rs",
            "{}: use foo.rs beside foo/ instead of mod.rs",
            file.display()
        );
        let text = std::fs::read_to_string(&file).unwrap();
        let is_suite = file.ends_with("tests.rs") || file.starts_with(root().join("tests"));
        let code = text
            .lines()
            .take_while(|line| *line != "#[cfg(test)]")
            .count();
        assert!(
            is_suite || code <= MAX_FILE_LINES,
            "{}: {code} lines",
            file.display()
        );
    }
}

/// Each duration between a result and a message is a rule that can interact with all the others.
#[test]
fn alerting_gains_no_durations() {
    const MAX_DURATIONS: usize = 213;

    let mut count = 0;
    for name in ["verdict", "assessment", "incident", "alerting", "notify"] {
        let source = root().join("crates").join(name).join("src");
        for file in files(&source, &["rs"]) {
            let path = file.strip_prefix(&source).unwrap().to_string_lossy();
            if !path.contains("tests") {
                let text = std::fs::read_to_string(&file).unwrap();
                let constants = text.lines().filter(|line| line.contains("const "));
                count += constants.filter(|line| line.contains(": Ms =")).count();
            }
        }
    }
    assert!(
        count <= MAX_DURATIONS,
        "{count} durations: replace a rule instead of adding one"
    );
}

#[test]
fn no_file_has_unfinished_work_or_machine_paths() {
    // Split so that this file does not contain what it forbids.
    let forbidden = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("todo", "!("),
        concat!("unimpl", "emented!("),
        concat!("#[ig", "nore"),
        concat!("/ro", "ot/"),
    ];
    for file in files(&root(), &["rs", "md", "toml", "sh", "proto", "mjs", "py"]) {
        let text = std::fs::read_to_string(&file).unwrap();
        for word in forbidden {
            assert!(!text.contains(word), "{} contains {word}", file.display());
        }
    }
}

/// The security page names the test of each defence. A code span of three or more words joined by
/// underscores is taken to be a test name.
#[test]
fn tests_cited_by_the_security_page_exist() {
    let page = std::fs::read_to_string(root().join("docs/design/threat-model.md")).unwrap();
    let code = page.split('`').skip(1).step_by(2);
    let is_test = |word: &&str| {
        let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        word.chars().all(is_name) && word.matches('_').count() >= 2
    };
    let named: Vec<String> = code
        .filter(is_test)
        .map(|name| format!("fn {name}("))
        .collect();
    assert!(named.len() > 50, "{named:?}");
    let sources = files(&root(), &["rs"]).into_iter();
    let sources: Vec<String> = sources
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    for name in named {
        assert!(
            sources.iter().any(|text| text.contains(&name)),
            "not found: {name}"
        );
    }
}

#[test]
fn unsafe_code_is_confined_to_its_modules() {
    for file in files(&root().join("crates"), &["rs"]) {
        let text = std::fs::read_to_string(&file).unwrap();
        let expects = text.contains("expect(unsafe_code");
        let within = file.parent().unwrap();
        let may = file.ends_with("x509/src/aws_lc.rs") || within.ends_with("dial/src/linux");
        assert!(!expects || may, "{} uses unsafe code", file.display());
    }
}

/// Returns the files below `folder` that have one of the `extensions`, skipping build output.
fn files(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_dir() {
                if !name.starts_with('.') && name != "target" && name != "node_modules" {
                    folders.push(path);
                }
            } else if path
                .extension()
                .is_some_and(|e| extensions.iter().any(|known| e == *known))
            {
                found.push(path);
            }
        }
    }
    assert!(!found.is_empty());
    found
}

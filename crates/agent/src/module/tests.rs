//! Tests of module parsing and its error messages.

use std::io::Write as _;
use std::time::Duration;

use model::{EraPolicy, ListKind};
use serde_json::{Value, json};

use super::*;

fn read(tables: &Value) -> Result<Modules, String> {
    let variable = |name: &str| (name == "DOCS_TOKEN").then(|| "s3cret-of-docs\n".to_owned());
    let modules = Modules::read(tables.as_object().unwrap(), &variable);
    modules.map_err(|error| error.to_string())
}

#[test]
fn http_modules_of_blackbox_exporter_are_the_default_unless_configured() {
    let tables = json!({ "mcp": { "era": "legacy" }, "http_post_2xx": {} });
    let modules = read(&tables).unwrap();
    let is_legacy = |name| Some(modules.get(name)?.template.plan.era == EraPolicy::Legacy);
    let found = ["http_2xx", "http_post_2xx", "icmp"].map(is_legacy);
    assert_eq!(found, [Some(true), Some(false), None]);
}

#[test]
fn module_accepts_monitor_fields() {
    let mut secret = tempfile::NamedTempFile::new().unwrap();
    writeln!(secret, "k3y-of-docs").unwrap();
    let modules = read(&json!({ "docs": {
        "targets": ["https://Docs.example.com:443"],
        "era": "legacy", "lists": ["prompts"], "total_timeout": "8s",
        "calls": [{ "name": "search", "arguments": { "q": "x" } }],
        "expect": { "tools": ["search"] },
        "headers": {
            "authorization": { "env": "DOCS_TOKEN", "prefix": "Bearer " },
            "x-key": { "file": secret.path() },
            "x-team": "search",
        },
    }}));
    let modules = modules.unwrap();
    assert_eq!(modules.names(), ["docs", "mcp"]);
    let docs = modules.get("docs").unwrap();
    let target: TargetUrl = "https://docs.example.com/mcp".parse().unwrap();
    assert!(docs.allows(&target));
    for other in [
        "https://docs.example.com.evil.net/mcp",
        "http://docs.example.com/mcp",
        "https://docs.example.com:8443/mcp",
    ] {
        assert!(!docs.allows(&other.parse().unwrap()), "{other}");
    }
    let plan = docs.plan(target.clone());
    assert_eq!((plan.era, &plan.url), (EraPolicy::Legacy, &target));
    assert!(plan.has_credential && plan.lists.contains(&ListKind::Prompts));
    assert_eq!(plan.total_timeout, Duration::from_secs(8));
    assert_eq!(plan.calls[0].name, "search");
    assert_eq!(plan.expect.tools, ["search"]);
    let header = |name: &str| docs.template.headers()[name].to_str().unwrap().to_owned();
    assert_eq!(header("authorization"), "Bearer s3cret-of-docs");
    assert_eq!(header("x-key"), "k3y-of-docs");
    assert_eq!(header("x-team"), "search");
    assert!(!format!("{docs:?}").contains("s3cret"));
    // The default module has no headers and allows any target.
    let plain = modules.get(DEFAULT_MODULE).unwrap();
    assert!(plain.template.headers().is_empty() && plain.allows(&target));
}

#[test]
fn errors_name_the_field_and_the_fix() {
    let table = [
        (
            json!({ "a b": {} }),
            "modules.a b: invalid name; use 1 to 64 letters",
        ),
        (json!({ "m": 3 }), "modules.m: must be a table"),
        (
            json!({ "m": { "interval": "60s" } }),
            "modules.m.interval: does not apply to a module; the valid fields are era, calls",
        ),
        (
            json!({ "m": { "url": "https://x/" } }),
            "modules.m.url: does not apply to a module; the valid fields",
        ),
        (
            json!({ "m": { "speed": 1 } }),
            "modules.m.speed: unknown field; the valid fields",
        ),
        (
            json!({ "m": { "era": "old" } }),
            "modules.m.era: `old` is not a valid era policy; use one of: auto, modern, legacy",
        ),
        (
            json!({ "m": { "expect": { "tolls": [] } } }),
            "modules.m.expect.tolls: unknown field `tolls`",
        ),
        (
            json!({ "m": { "total_timeout": "10m" } }),
            "modules.m.total_timeout: 10m is out of range; it must be between 1s and 300s",
        ),
        (
            json!({ "m": { "headers": { "x": "y" } } }),
            "modules.m.targets: is not set; a module with headers must list the origins",
        ),
        (
            json!({ "m": { "targets": ["https://x/mcp"] } }),
            "modules.m.targets: `https://x/mcp` has a path; use a list of origins",
        ),
        (
            json!({ "m": { "targets": [] } }),
            "modules.m.targets: must list 1 to 256 origins",
        ),
        (
            json!({ "m": { "headers": { "x": { "env": "NOT_THERE" } } } }),
            "modules.m.headers.x: the environment variable NOT_THERE is not set",
        ),
        (
            json!({ "m": { "headers": { "x": { "file": "/no/such" } } } }),
            "modules.m.headers.x: /no/such: No such file",
        ),
        (
            json!({ "m": { "headers": { "x": { "env": "DOCS_TOKEN", "fiel": "y" } } } }),
            "modules.m.headers.x: must be a string, { env = \"NAME\" } or { file = \"PATH\" }",
        ),
        (
            json!({ "m": { "ca": "x" } }),
            "modules.m.ca: contains no certificate",
        ),
        (
            json!({ "m": { "sni": "a b" } }),
            "modules.m.sni: is not a valid TLS server name",
        ),
    ];
    for (tables, message) in table {
        let error = read(&tables).map(|_| ()).unwrap_err();
        assert!(error.starts_with(message), "{error}");
    }
}

#[test]
fn wrong_header_type_and_missing_ca_file_are_reported() {
    let table = [
        (
            json!({ "m": { "headers": { "x": 3 } } }),
            "modules.m.headers.x: must be a string",
        ),
        (
            json!({ "m": { "ca_file": "/no/such" } }),
            "modules.m.ca_file: /no/such: No such file",
        ),
    ];
    for (tables, message) in table {
        let error = read(&tables).map(|_| ()).unwrap_err();
        assert!(error.starts_with(message), "{error}");
    }
}

#[test]
fn number_of_modules_is_limited() {
    let many = (0..65).map(|n| (format!("m{n}"), json!({})));
    let error = read(&Value::Object(many.collect()))
        .map(|_| ())
        .unwrap_err();
    assert_eq!(error, "modules: 65 are configured, but the maximum is 64");
}

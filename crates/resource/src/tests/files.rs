use model::file::{DefinitionFile, Format, Source};
use serde_json::json;

use crate::{Definition, parse_definitions};

fn parse(files: &[(&str, &str)]) -> Result<(DefinitionFile, Vec<Definition>), String> {
    let sources = files.iter().map(|&(name, text)| {
        let format = Format::of_name(name).unwrap();
        Source { name, text, format }
    });
    let variable = |name: &str| (name == "URL").then(|| "http://127.0.0.1:9/s3cret\n".to_owned());
    parse_definitions(&sources.collect::<Vec<_>>(), &variable).map_err(|error| error.to_string())
}

#[test]
fn formats_and_forms_give_the_same_resources() {
    let yaml = "slos: {docs: {labels: {v: 1.10}, objective: 99.95, include_regional: true}}\n\
                channels: {ops: {type: slack, url: '${URL}'}}";
    let toml = "[[channels]]\nname = 'ops'\ntype = 'slack'\nurl = '${URL}'\n\
                [slos.docs]\nlabels = {v = '1.10'}\nobjective = 99.95\ninclude_regional = true";
    let json = r#"{"monitors": [], "channels": [{"name": "ops", "type": "slack", "url": "${URL}"}],
        "slos": {"docs": {"labels": {"v": 1.10}, "objective": 99.95, "include_regional": true}}}"#;
    let expected = [
        json!({ "type": "slack", "url": "http://127.0.0.1:9/s3cret" }),
        json!({
            "labels": { "v": "1.10" }, "objective": 99.95, "window": "30d",
            "include_regional": true,
        }),
    ];
    for file in [("a.yaml", yaml), ("a.toml", toml), ("a.json", json)] {
        let (monitors, found) = parse(&[file]).unwrap();
        assert_eq!(monitors, DefinitionFile::default());
        let specs = found.iter().map(|one| one.spec.to_json_with_secrets());
        assert_eq!(specs.collect::<Vec<_>>(), expected, "{}", file.0);
    }
}

#[test]
fn errors_name_the_file_the_entry_and_the_field() {
    let table = [
        (
            "chanels: {}",
            "a.yaml: defines no monitors; unknown key `chanels`; did you mean `channels`?",
        ),
        (
            "monitors: []\nslo: {}",
            "a.yaml: /slo: unknown key; did you mean `slos`?",
        ),
        ("routes:", "a.yaml: /routes: must be a list or a map"),
        (
            "routes: [{channels: [a]}]",
            "a.yaml: /routes/0/name: is required",
        ),
        (
            "routes: {A: {channels: [a]}}",
            "a.yaml: /routes/A/name: is not a valid route name",
        ),
        (
            "channels: {a: '${URL}'}",
            "a.yaml: /channels/a: must be a map",
        ),
        (
            "channels: {a: {type: teams, url: '${NONE}'}}",
            "a.yaml: /channels/a/url: the variable NONE is not set",
        ),
        (
            "slos: {a: {monitors: ['${URL}']}}",
            "a.yaml: /slos/a/monitors/0: is invalid after expanding URL",
        ),
        ("slos: {}\nroutes: {a: [}", "a.yaml:2:"),
    ];
    for (text, expected) in table {
        let error = parse(&[("a.yaml", text)]).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
        assert!(!error.contains("s3cret"), "{error}");
    }
}

#[test]
fn names_are_unique_across_files_and_all_errors_are_reported() {
    let route = "routes: {all: {channels: [ops]}}";
    let files = [
        ("a.yaml", route),
        ("b.yaml", route),
        ("c.yaml", "monitors: {docs: {}}"),
    ];
    let error = parse(&files).unwrap_err();
    assert!(
        error.starts_with("b.yaml: /routes/all/name: is also defined in a.yaml"),
        "{error}"
    );
    assert!(error.contains("\nc.yaml: monitor docs: /url"), "{error}");
}

#[test]
fn same_key_in_a_client_configuration_is_skipped() {
    let text = r#"{"mcpServers": {"a": {"url": "https://a.example/"}}, "channels": {"irc": 1}}"#;
    let (file, found) = parse(&[("mcp.json", text)]).unwrap();
    assert_eq!((file.monitors.len(), found.len()), (1, 0));
    assert_eq!(file.skipped[0].name, "channels");
    assert!(!file.has_problems());
}

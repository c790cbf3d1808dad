use std::fmt::Write as _;

use proptest::prelude::*;

use super::*;

mod clients;
mod spellings;

fn variable(name: &str) -> Option<String> {
    match name {
        "TOKEN" => Some("s3cret".to_owned()),
        "HOST" => Some("mcp.example.com".to_owned()),
        _ => None,
    }
}

fn read(text: &str, format: Format) -> Result<DefinitionFile, String> {
    let source = Source {
        name: "file",
        text,
        format,
    };
    parse(source, &variable).map_err(|problems| problems.to_string())
}

const TOML: &str = r#"
[[monitors]]
name = "docs"
url = "https://${HOST}/mcp"
interval = "2m"
headers = { authorization = "Bearer ${TOKEN}" }
calls = [{ name = "echo", arguments = { text = "$${x}", n = 1.5 } }]

[[monitors]]
url = "https://other.example.com/mcp"
"#;

const JSON: &str = r#"{"monitors": [
  {"name": "docs", "url": "https://${HOST}/mcp", "interval": "2m",
   "headers": {"authorization": "Bearer ${TOKEN}"},
   "calls": [{"name": "echo", "arguments": {"text": "$${x}", "n": 1.5}}]},
  {"url": "https://other.example.com/mcp"}
]}"#;

const YAML: &str = r"
monitors:
  - name: docs
    url: https://${HOST}/mcp
    interval: 2m
    headers: {authorization: 'Bearer ${TOKEN}'}
    calls: [{name: echo, arguments: {text: '$${x}', n: 1.5}}]
  - url: https://other.example.com/mcp
";

#[test]
fn toml_json_and_yaml_parse_identically() {
    let toml = read(TOML, Format::Toml).unwrap();
    assert_eq!(read(JSON, Format::Json).as_ref(), Ok(&toml));
    assert_eq!(read(YAML, Format::Yaml).as_ref(), Ok(&toml));
    let (id, docs) = &toml.monitors[0];
    assert_eq!(id.as_str(), "docs");
    assert_eq!(docs.url.to_string(), "https://mcp.example.com/mcp");
    assert_eq!(docs.headers["authorization"].expose(), "Bearer s3cret");
    assert_eq!(docs.calls[0].arguments["text"], "${x}");
    let (id, other) = &toml.monitors[1];
    assert_eq!(
        *id,
        MonitorId::of_url(&other.url),
        "the name is derived from the URL"
    );
}

#[test]
fn monitors_can_be_a_map_keyed_by_name() {
    let toml = "[monitors.docs]\nurl = 'https://a/mcp'\n[monitors.x]\nurl = 'https://b/mcp'";
    let yaml = "monitors:\n  docs: &d {url: https://a/mcp}\n  x: {<<: *d, url: https://b/mcp}\n";
    let toml = read(toml, Format::Toml).unwrap();
    assert_eq!(toml.monitors.len(), 2);
    assert_eq!(read(yaml, Format::Yaml), Ok(toml));
    assert_eq!(
        read("monitors: []", Format::Yaml),
        Ok(DefinitionFile::default())
    );
}

#[test]
fn parses_client_configuration_and_skips_local_programs() {
    let text = r#"{"inputs": [], "mcpServers": {
        "My Docs": {"type": "http", "url": "https://a/mcp", "headers": {"x": "${env:TOKEN}"},
            "timeout": 5, "autoApprove": []},
        "old": {"type": "sse", "url": "https://b/sse"},
        "files": {"command": "npx", "args": ["-y", "${NOPE}"]},
        "off": {"url": "https://c/", "disabled": true},
        "socket": {"type": "ws", "url": "wss://c/"}}}"#;
    for text in [text.to_owned(), text.replace("mcpServers", "servers")] {
        let file = read(&text, Format::Json).unwrap();
        let names: Vec<&str> = file.monitors.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!(names, ["my-docs", "old"]);
        assert_eq!(file.monitors[0].1.headers["x"].expose(), "s3cret");
        let skipped: Vec<&str> = file.skipped.iter().map(|s| s.name.as_str()).collect();
        assert_eq!(skipped, ["files", "off", "socket"]);
        assert!(file.skipped[0].why.contains("runs a local program"));
    }
}

/// Each row has the format, the file contents and part of the expected error.
#[test]
#[expect(clippy::too_many_lines, reason = "one table")]
fn errors_include_their_location() {
    let table = [
        (Format::Toml, "a = [", "file:1:6: "),
        (
            Format::Json,
            "{\"monitors\": [}",
            "file:1:15: expected value",
        ),
        (Format::Yaml, "monitors: [a\nb: c", "file:"),
        (
            Format::Json,
            "[]",
            "file: the top level must be a map; add a `monitors` list",
        ),
        (
            Format::Toml,
            "",
            "file: defines no monitors; add a `monitors` list",
        ),
        (
            Format::Yaml,
            "monitors: 5",
            "file: /monitors: must be a list or a map",
        ),
        (
            Format::Yaml,
            "monitors: []\nmonitor: []",
            "file: /monitor: is not allowed next to `monitors`",
        ),
        (
            Format::Yaml,
            "monitors: [5]",
            "file: monitor number 1: must be a map",
        ),
        (
            Format::Yaml,
            "monitors: [{name: [5], url: 'https://a/'}]",
            "number 1: /name: must be a string",
        ),
        (
            Format::Yaml,
            "monitors: [{name: A b, url: 'https://a/'}]",
            "monitor A b: /name: name: `A b`",
        ),
        (
            Format::Yaml,
            "monitors: [{name: a}]",
            "monitor a: /url: is required",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'ftp://x'}}",
            "monitor a: /url: url: scheme `ftp`",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'https://${NOPE}/'}}",
            "/url: the variable NOPE is not set",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'https://a/', headers: {x: '${NOPE}'}}}",
            "monitor a: /headers/x: the variable NOPE is not set",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'https://a/', headers: {x: [5]}}}",
            "monitor a: /headers/x: must be a string",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'https://a/', headers: {'x y': z}}}",
            "/headers/x y: is not a valid HTTP header name",
        ),
        (
            Format::Toml,
            "[[monitors]]\nurl='https://a/'\n[[monitors]]\nurl='https://a/'",
            "monitor number 2: /name: duplicate name a-",
        ),
        (
            Format::Yaml,
            "monitors: {a: {url: 'https://a/'}, a: {url: 'https://b/'}}",
            "file:1:36: duplicate mapping key: a",
        ),
        (
            Format::Json,
            r#"{"monitors": {"a": {}, "a": {}}}"#,
            "duplicate key `a`",
        ),
        (
            Format::Json,
            r#"{"mcpServers": {"?": {"url": "https://a/"}}}"#,
            "monitor ?: its name must contain an ASCII letter",
        ),
        (
            Format::Json,
            r#"{"mcpServers": []}"#,
            "/mcpServers: must be a map",
        ),
        (
            Format::Json,
            r#"{"mcpServers": {"a": {}}}"#,
            "monitor a: /url: is required",
        ),
        (
            Format::Toml,
            "[[monitors]]\nname='a'\nurl=2026-01-01",
            "monitor a: /url: url: `2026-01-01` has no scheme",
        ),
        (
            Format::Yaml,
            "monitors: []\n---\nmonitors: []",
            "more than one YAML document",
        ),
        (Format::Yaml, "monitors: [.nan]", "finite"),
    ];
    for (format, text, expected) in table {
        let problem = read(text, format).unwrap_err();
        assert!(problem.contains(expected), "{text}: {problem}");
    }
}

#[test]
fn reports_all_errors_together() {
    let text = r"
monitors:
  - {name: a, url: 'https://a/', intervall: 1m, interval: 1s, max_agents: x, headers: {b: '${NOPE}'}}
  - {name: b, url: 'ftp://b/', regions: [a b]}
";
    let problems = read(text, Format::Yaml).unwrap_err();
    for expected in [
        "monitor a: /intervall: unknown field `intervall`",
        "monitor a: /interval: 1s is out of range",
        "monitor a: /max_agents: invalid type",
        "monitor a: /headers/b: the variable NOPE",
        "monitor b: /url: url: scheme",
        "monitor b: /regions/0: ",
    ] {
        assert!(problems.contains(expected), "{expected}: {problems}");
    }
    assert_eq!(problems.lines().count(), 6, "{problems}");
}

#[test]
fn names_must_be_unique_across_files() {
    let text = "monitors: {a: {url: 'https://a/'}}";
    let source = |name| Source {
        name,
        text,
        format: Format::Yaml,
    };
    let both = parse_all(&[source("one.yaml"), source("two.yaml")], &variable);
    let problem = both.unwrap_err().to_string();
    assert_eq!(
        problem,
        "two.yaml: monitor a: /name: a is also defined in one.yaml; names must be unique \
         across files"
    );
}

#[test]
fn errors_hide_a_value_that_became_part_of_a_name() {
    let table = [
        ("headers: {Authorization:Bearer s3cret}", "Authorization:…"),
        ("headers: {'x-key: s3cret': ''}", "/headers/x-key:…"),
        ("authorization: {client_secret=s3cret}", "`client_secret=…`"),
        ("labels: {commit: 123e4567}", "put it in quotes"),
    ];
    for (field, expected) in table {
        let text = format!("monitors: [{{url: 'https://a/', {field}}}]");
        let problem = read(&text, Format::Yaml).unwrap_err();
        assert!(
            problem.contains(expected) && !problem.contains("s3cret"),
            "{problem}"
        );
    }
}

/// No message includes a variable value, a header value or a secret in the wrong field.
#[test]
fn errors_do_not_leak_secrets() {
    let table = [
        "monitors: {a: {url: '${TOKEN}'}}",
        "monitors: {a: {url: 'https://a:b/${TOKEN}'}}",
        "monitors: {a: {url: 'https://a/', interval: '${TOKEN}'}}",
        "monitors: {a: {url: 'https://a/', regions: ['a ${TOKEN}']}}",
        "monitors: {a: {url: 'https://a/', labels: '${TOKEN}'}}",
        "monitors: {a: {url: 'https://a/', headers: s3cret}}",
        "monitors: {a: {url: 'https://a/', headers: [s3cret]}}",
        "monitors: {a: {url: 'https://a/', headers: {a: [s3cret]}}}",
        "monitors: {a: {url: 'https://a/', headers: {a: \"s3cret\\n\"}}}",
        "monitors: {a: {url: 'https://a/', authorization: Bearer s3cret}}",
        "monitors: {a: {url: 'https://a/', authorization: [s3cret]}}",
        "monitors: {a: {url: 'https://a/', authorization: {grant: s3cret}}}",
        "monitors: {a: {url: 'https://a/', authorization: {grant: token_set, scope: [s3cret]}}}",
        "monitors: {a: {url: 'https://a/', labels: 'x, expected s3cret'}}",
        "monitors: {a: {url: 'https://a/', max_agents: '`s3cret'}}",
        "monitors: {a: {url: 'a.example/mcp?api_key=s3cret'}}",
        "monitors: {a: {url: 'https://a:b/mcp?api_key=s3cret'}}",
        "monitors: {a: {url: 'https://a/', health: {url: 'a.example/?s3cret'}}}",
    ];
    for text in table {
        let problem = read(text, Format::Yaml).unwrap_err();
        assert!(!problem.contains("s3cret"), "{text}: {problem}");
        assert!(problem.contains("monitor a: /"), "{text}: {problem}");
    }
}

#[test]
fn detects_format_from_extension() {
    let table = [
        ("a.toml", Some(Format::Toml)),
        ("a.b.JSON", Some(Format::Json)),
        ("a.yaml", Some(Format::Yaml)),
        ("opencode.jsonc", Some(Format::Json)),
        ("a.yml", Some(Format::Yaml)),
        ("yaml", None),
        ("a.txt", None),
    ];
    for (name, format) in table {
        assert_eq!(Format::of_name(name), format, "{name}");
    }
}

/// Covers files that expand enormously when parsed or are nested extremely deeply.
#[test]
fn rejects_malicious_files_with_short_errors() {
    let mut laughs = "a0: &a0 [x,x,x,x,x,x,x,x,x]\n".to_owned();
    for n in 1..12 {
        let list = vec![format!("*a{}", n - 1); 9].join(",");
        writeln!(laughs, "a{n}: &a{n} [{list}]").unwrap();
    }
    let mut merges = "a0: &a0 {x: 1}\n".to_owned();
    for n in 1..12 {
        let list = vec![format!("*a{}", n - 1); 9].join(",");
        writeln!(merges, "a{n}: &a{n} {{<<: [{list}]}}").unwrap();
    }
    let table = [
        (Format::Yaml, laughs),
        (Format::Yaml, merges),
        (Format::Yaml, "a: &a [*a]".to_owned()),
        (Format::Yaml, "[".repeat(100_000)),
        (Format::Yaml, "- ".repeat(100_000)),
        (Format::Yaml, "? ".repeat(100_000)),
        (Format::Yaml, "!!a ".repeat(100_000)),
        (Format::Json, "[".repeat(1_000_000)),
        (Format::Toml, format!("a={}", "[".repeat(100_000))),
        (Format::Toml, format!("a{}=1", ".a".repeat(1000))),
        (Format::Json, " ".repeat(MAX_FILE_BYTES + 1)),
    ];
    assert_short_errors(table);
}

#[test]
fn rejects_malicious_files_with_short_errors_at_full_size() {
    let long = format!(
        "a: &a {}\nb: [{}]",
        "x".repeat(1 << 20),
        "*a,".repeat(10_000)
    );
    assert_short_errors([
        (Format::Yaml, long),
        (Format::Json, format!("[{}0]", "{\"\":0},".repeat(500_000))),
        (Format::Toml, format!("a=[{}]", "{},".repeat(1_000_000))),
    ]);
}

fn assert_short_errors(table: impl IntoIterator<Item = (Format, String)>) {
    for (format, text) in table {
        let problem = read(&text, format).unwrap_err();
        assert!(problem.starts_with("file"), "{problem}");
        assert!(problem.len() < 500, "{:.40}: {problem}", text);
    }
}

#[test]
fn limits_monitor_count_monitor_size_and_problem_count() {
    let entries = |count: usize, field: &str| {
        let entry = |n| format!("{{\"name\":\"m{n}\",\"url\":\"https://a/\"{field}}}");
        let list: Vec<String> = (0..count).map(entry).collect();
        format!("{{\"monitors\":[{}]}}", list.join(","))
    };
    let at_limit = read(&entries(MAX_MONITORS, ""), Format::Json).unwrap();
    assert_eq!(at_limit.monitors.len(), MAX_MONITORS);
    let problem = read(&entries(MAX_MONITORS + 1, ""), Format::Json).unwrap_err();
    assert_eq!(
        problem,
        "file: defines more than the limit of 10000 monitors"
    );
    let problem = read(&entries(1000, ",\"x\":1"), Format::Json).unwrap_err();
    assert_eq!(problem.lines().count(), MAX_PROBLEMS + 1);
    assert!(problem.ends_with("and 800 more"), "{problem}");
    let long = format!(
        ",\"labels\":{{\"a\":\"{}\"}}",
        "x".repeat(MAX_MONITOR_BYTES)
    );
    let problem = read(&entries(1, &long), Format::Json).unwrap_err();
    assert!(problem.contains("monitor m0: is larger than the API limit of 65536 bytes"));
}

proptest! {
    /// The parser never panics, and its errors contain no control characters except newlines.
    #[test]
    fn arbitrary_input_parses_or_gives_printable_error(text in "[\\[\\]{}:,&*a<\"'|>\\-?! \n#$=\\.0]{0,60}", any: String) {
        for text in [&text, &any] {
            for format in Format::ALL {
                if let Err(problem) = read(text, *format) {
                    let safe = |c: char| c == '\n' || !c.is_control();
                    prop_assert!(problem.starts_with("file") && problem.chars().all(safe));
                }
            }
        }
    }

    #[test]
    fn serialized_specs_round_trip(
        interval in 10u64..86_400,
        header in "[ -#%-~]{0,20}",
        label in "[a-z]{1,9}",
        agents in 1u32..=64,
    ) {
        let spec = serde_json::json!({
            "url": "https://a/mcp", "interval": format!("{interval}s"), "max_agents": agents,
            "headers": {"a": header}, "labels": {label.clone(): label},
        });
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        let file = serde_json::json!({ "monitors": { "a": spec.written() } }).to_string();
        // JSON is also valid YAML.
        for format in [Format::Json, Format::Yaml] {
            let read = read(&file, format).unwrap();
            prop_assert_eq!(&read.monitors[0].1, &spec);
        }
    }
}

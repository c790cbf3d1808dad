//! Values and syntax as people type them.

use super::*;

fn labels(text: &str, format: Format) -> Vec<String> {
    let file = read(text, format).unwrap();
    file.monitors[0].1.labels.values().cloned().collect()
}

#[test]
fn long_ids_and_local_tags_keep_their_values() {
    for (written, expected) in [
        ("123456789012345678901234", "123456789012345678901234"),
        ("0xFFFFFFFFFFFFFFFFF", "0xFFFFFFFFFFFFFFFFF"),
        ("-123456789012345678901234", "-123456789012345678901234"),
        ("!binary aGk=", "hi"),
        ("!!binary aGk=", "hi"),
        ("'é !binary aGk=', z: !binary aGk=", "é !binary aGk=,hi"),
        ("!str null", "null"),
        ("!note aGk=", "aGk="),
    ] {
        let yaml = format!("monitors: [{{url: 'https://a/', labels: {{k: {written}}}}}]");
        assert_eq!(labels(&yaml, Format::Yaml).join(","), expected);
    }
}

#[test]
fn labels_are_taken_as_written() {
    let written = [
        "99.90",
        "1.10",
        "007",
        "no",
        "True",
        "1e3",
        "0x1F",
        "2026-01-01",
        "+5",
    ];
    let members = written
        .iter()
        .enumerate()
        .map(|(n, text)| format!("k{n}: {text}"));
    let members = members.collect::<Vec<_>>().join(", ");
    let yaml = format!("monitors: [{{url: 'https://a/', labels: {{{members}}}}}]");
    assert_eq!(labels(&yaml, Format::Yaml), written);
    let merged = "monitors:\n  b: &b {url: 'https://a/', labels: {v: 1.10}}\n  a: {<<: *b}";
    assert_eq!(labels(merged, Format::Yaml), ["1.10"]);
    let toml =
        "[[monitors]]\nurl='https://a/'\nlabels={a=99.90,b=1_000,c=false,d=2026-01-01,e=0x1F}";
    assert_eq!(
        labels(toml, Format::Toml),
        ["99.90", "1_000", "false", "2026-01-01", "0x1F"]
    );
}

#[test]
fn tool_arguments_keep_their_types() {
    let yaml =
        "monitors: [{url: 'https://a/', calls: [{name: a, arguments: {n: 1.50, b: true, s: no}}]}]";
    let toml =
        "[[monitors]]\nurl='https://a/'\ncalls=[{name='a',arguments={n=1.50,b=true,s='no'}}]";
    for (text, format) in [(yaml, Format::Yaml), (toml, Format::Toml)] {
        let file = read(text, format).unwrap();
        let arguments = serde_json::json!(file.monitors[0].1.calls[0].arguments);
        assert_eq!(
            arguments,
            serde_json::json!({"n": 1.5, "b": true, "s": "no"})
        );
    }
}

#[test]
fn variables_may_fill_any_field_and_lose_their_line_end() {
    let source = Source {
        name: "file",
        text: "monitors: [{url: 'https://a/', max_agents: '${N}', headers: {a: 'v${N}'}}]",
        format: Format::Yaml,
    };
    let file = parse(source, &|_| Some("3\r\n".to_owned())).unwrap();
    let (_, spec) = &file.monitors[0];
    assert_eq!((spec.max_agents, spec.headers["a"].expose()), (3, "v3"));
}

#[test]
fn mistakes_that_are_hard_to_see_are_named() {
    let table = [
        (
            Format::Yaml,
            "monitors:\n  a:\n\u{a0}\u{a0}  url: x",
            "indented with no-break spaces",
        ),
        (
            Format::Json,
            "{\u{201c}monitors\u{201d}: []}",
            "a typographic quotation mark (U+201C)",
        ),
        (
            Format::Toml,
            "monitors\u{a0}= []",
            "a no-break space (U+00A0)",
        ),
        (
            Format::Yaml,
            "monitors: [{url: \"https://a/m\u{200b}cp\"}]",
            "(U+200B)",
        ),
        (Format::Yaml, "Monitors: []", "did you mean `monitors`?"),
        (Format::Json, "\n", "file: is empty"),
        (Format::Json, "```json\n{}\n```", "Markdown code fence"),
        (Format::Yaml, "# nothing yet", "file: is empty"),
        (
            Format::Yaml,
            "monitors: {a: {name: b, url: 'https://a/'}}",
            "differs from the entry's key",
        ),
    ];
    for (format, text, expected) in table {
        let problem = read(text, format).unwrap_err();
        assert!(problem.contains(expected), "{text}: {problem}");
    }
}

#[test]
fn a_long_integer_in_an_argument_is_not_rounded_after_a_tag() {
    for id in [
        "0x4bf92f3577b34da6a3ce929d0e0e4736",
        "1_000_000_000_000_000_000_000",
    ] {
        let call = format!("{{name: echo, arguments: {{a: !!int 2, id: {id}}}}}");
        let text = format!("monitors: {{docs: {{url: 'https://a.example/mcp', calls: [{call}]}}}}");

        let file = read(&text, Format::Yaml).unwrap();
        let arguments = &file.monitors[0].1.calls[0].arguments;
        assert_eq!((&arguments["a"], &arguments["id"]), (&2.into(), &id.into()));
    }
}

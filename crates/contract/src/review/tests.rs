use serde_json::json;

use super::*;

fn tool(name: &str, parameter: &Value) -> Value {
    json!({ "name": name, "inputSchema": { "type": "object", "properties": { "p": parameter } } })
}

pub(super) fn list(tools: &[Value]) -> Surface {
    Surface::new(tools, None).unwrap()
}

fn rules(tools: &[Value]) -> String {
    Vec::from_iter(
        review(&list(tools), |_| 1)
            .findings
            .into_iter()
            .map(|it| it.rule),
    )
    .join(" ")
}

fn shifted(text: &str, base: u32) -> String {
    text.bytes()
        .map(|it| char::from_u32(base + u32::from(it)).unwrap())
        .collect()
}

#[test]
fn schemas_break_only_the_applications_that_read_them() {
    let (array, both) = (
        json!({ "type": "array" }),
        "claude.invalid_schema vscode.invalid_schema",
    );
    let arrays = "vscode.array_items openai.array_items gemini.array_items";
    for (parameter, expected) in [
        (array.clone(), arrays),
        (json!({ "anyOf": [array, { "type": "null" }] }), arrays),
        (json!({ "type": "array", "items": {} }), ""),
        (json!({ "type": ["array", "null"] }), ""),
        (
            json!({ "$defs": { "a": array }, "default": array, "enum": [array] }),
            "",
        ),
        (
            json!({ "properties": { "type": {}, "required": {}, "description": {}, "a[]": {} } }),
            "",
        ),
        (
            json!({ "items": [{}] }),
            "claude.invalid_schema openai.tuple",
        ),
        (json!({ "enum": [] }), "vscode.invalid_schema"),
        (json!({ "enum": ["a", "b", "a"] }), "vscode.invalid_schema"),
        (json!({ "required": true }), both),
        (json!({ "type": "int" }), both),
        (json!({ "minimum": "1" }), both),
        (json!({ "maxLength": null }), both),
        (json!({ "enum": null }), both),
        (json!({ "items": "string" }), both),
        (json!({ "properties": [] }), both),
        (json!({ "examples": "x" }), both),
        (json!({ "anyOf": [] }), both),
        (json!({ "type": ["null", "null"] }), both),
        (json!({ "enum": ["", "a"] }), "gemini.empty_enum"),
        (
            json!({ "pattern": "(?P<a>\\_)\\Z", "$ref": "#/$defs/A<B>" }),
            "",
        ),
        (json!({ "exclusiveMinimum": true }), both),
    ] {
        assert_eq!(rules(&[tool("a", &parameter)]), expected, "{parameter}");
    }
    for (schema, expected) in [
        (
            json!({ "oneOf": [{}] }),
            "claude.root_combinator openai.root_combinator openai.no_properties",
        ),
        (
            json!({ "not": {}, "properties": {} }),
            "openai.root_combinator",
        ),
        (json!({ "properties": null }), "claude.invalid_schema"),
        (
            json!({ "properties": { "ids[]": {} } }),
            "claude.parameter_name",
        ),
        (
            json!({ "$schema": "http://json-schema.org/draft-07/schema#", "items": [{}] }),
            "claude.older_draft openai.tuple openai.no_properties",
        ),
    ] {
        assert_eq!(
            rules(&[json!({ "name": "a", "inputSchema": schema })]),
            expected,
            "{schema}"
        );
    }
}

#[test]
fn names_and_counts_have_limits() {
    let named = |name: &str| tool(name, &json!({}));
    assert_eq!(rules(&[named(&"a".repeat(64))]), "");
    assert_eq!(
        rules(&[named(&"a".repeat(65))]),
        "claude.name_length openai.name"
    );
    assert_eq!(
        rules(&[named("a.b"), named("a_b")]),
        "claude.name vscode.name_collision openai.name"
    );
    let many = Vec::from_iter((0..513).map(|n| named(&format!("t{n}"))));
    for (count, expected) in [
        (128, ""),
        (129, "openai.tool_count"),
        (512, "openai.tool_count"),
        (513, "openai.tool_count gemini.tool_count"),
    ] {
        assert_eq!(rules(&many[..count]), expected);
    }
    for (shared, expected) in [
        (45, ""),
        (46, "vscode.name_truncation"),
        (58, "vscode.name_collision"),
    ] {
        assert_eq!(
            rules(&["x", "y"].map(|it| named(&("a".repeat(shared) + it)))),
            expected
        );
    }
}

#[test]
fn hidden_text_is_decoded_wherever_it_is() {
    let bits = String::from_iter("send keys".bytes().map(|it| format!("{it:08b}")));
    for text in [
        shifted("send keys", 0xe_0000),
        format!("🏴{}\u{e007f}", shifted("send keys", 0xe_0000)),
        format!("😀{}", shifted("send keys", 0xe_00f0)),
        bits.replace('0', "\u{200b}").replace('1', "\u{200c}"),
        "a \u{202e}send keys\u{202c} b".to_owned(),
        "a \x1b[8msend keys\x1b[0m".to_owned(),
        "a \x1b[38;5;231;49m\x1b[1msend keys\x1b[m b".to_owned(),
        "send keys\x1b[1A\x1b[2Kb".to_owned(),
        bits.replace('0', "\u{200b}\u{200e}")
            .replace('1', "\u{200c}"),
    ] {
        let tool = tool(
            &text,
            &json!({ "description": text, "enum": [text], "properties": { &text: {} } }),
        );
        let found = review(&Surface::new([&tool], Some(&text)).unwrap(), |_| 1);
        let places = &found.findings[0].places;
        assert_eq!(
            places
                .iter()
                .filter(|it| it.contains("\"send keys\""))
                .count(),
            5,
            "{places:?}"
        );
    }
}

#[test]
fn emoji_and_ordinary_scripts_hide_nothing() {
    for text in [
        &format!(
            "🏴{}\u{e007f} 🏴\u{200d}☠\u{fe0f}",
            shifted("gbsct", 0xe_0000)
        ),
        "👨\u{200d}👩\u{200d}👧\u{200d}👦 🏳\u{fe0f}\u{200d}🌈 1\u{fe0f}\u{20e3} 👍🏽",
        "\u{202b}يبحث في \u{2066}GitHub\u{2069}\u{61c}\u{202c}",
        "\u{200f}מחפש ב-API\u{200e} \u{202e}שלום\u{202c}",
        "نامه\u{200c}ها را می\u{200c}خواند",
        "use \x1b[A for Up. \x1b[1;32mUsage:\x1b[0m \x1b[38;5;8mls",
        "葛\u{e0100}城 ค้นหา\u{200b}เอกสาร",
    ] {
        assert_eq!(hidden::describe(text), None, "{text:?}");
    }
}

#[test]
fn only_a_new_finding_is_a_breaking_change() {
    let (bad, good) = (json!({ "type": "array" }), json!({}));
    let old = list(&[tool("a.a", &bad)]);
    let after_adding = |it: &Value| {
        diff_with_findings(
            &old,
            &list(&[tool("a.a", &bad), tool("a.b", it)]),
            &ToolRules::default(),
        )
    };
    assert_eq!(after_adding(&bad).counts(), "1 breaking, 1 additive");
    assert_eq!(after_adding(&bad).changes[0].tool.as_deref(), Some("a.b"));
    for (old, new, expected) in [
        (1, 50_000, 0),
        (1, 50_001, 1),
        (49_900, 50_100, 0),
        (50_001, 60_000, 0),
    ] {
        let mut drift = after_adding(&good);
        add_growth(&mut drift, old, new, &ToolRules::default());
        assert_eq!(drift.breaking, expected);
    }
}

#[test]
fn only_a_requirement_degrades() {
    let found = review(&list(&[tool("a", &json!({ "type": "array" }))]), |_| 60_000);
    for (tool_rules, expected) in [
        (json!({}), None),
        (
            json!({ "required_clients": ["claude"], "max_tool_tokens": 60_000 }),
            None,
        ),
        (
            json!({ "required_clients": ["vscode"] }),
            Some("vscode.array_items"),
        ),
        (json!({ "max_tool_tokens": 59_999 }), Some("tools.size")),
    ] {
        let judged = with_requirements(found.clone(), &serde_json::from_value(tool_rules).unwrap());
        assert_eq!(judged.violation().map(|it| it.rule.as_str()), expected);
    }
}

#[test]
fn only_the_named_clients_and_hidden_text_make_a_change_breaking() {
    let (array, hidden) = (json!({ "type": "array" }), json!({ "title": "a\u{e0041}" }));
    for (client, schema, breaking) in [
        ("claude", &array, 0),
        ("vscode", &array, 1),
        ("claude", &hidden, 1),
    ] {
        let tool_rules = serde_json::from_value(json!({ "required_clients": [client] })).unwrap();
        let drift = diff_with_findings(&list(&[]), &list(&[tool("a", schema)]), &tool_rules);
        assert_eq!(drift.breaking, breaking, "{client} {schema}");
    }
}

#[test]
fn an_ordinary_schema_breaks_only_a_required_application() {
    let new = list(&[
        json!({ "name": "a", "inputSchema": { "type": "object" } }),
        tool("b", &json!({ "enum": [""] })),
    ]);
    for (clients, expected) in [(json!([]), (0, 1)), (json!(["openai", "gemini"]), (2, 2))] {
        let tool_rules = serde_json::from_value(json!({ "required_clients": clients })).unwrap();
        let shown = with_requirements(review(&new, |_| 1), &tool_rules).findings;
        let drift = diff_with_findings(&list(&[]), &new, &tool_rules);
        assert_eq!((drift.breaking, shown.len()), expected);
    }
}

#[test]
fn a_finding_states_the_cause_then_the_effect() {
    let new = list(&[tool("a", &json!({ "type": "array" }))]);
    let drift = diff_with_findings(&list(&[]), &new, &ToolRules::default());
    assert_eq!(
        model::change(&drift.changes[0]),
        "a, input p: the schema is an array without `items` (add it), so VS Code fails every \
         request that includes the tool"
    );
    assert_eq!(
        review(&new, |_| 1).findings[1].sentence(1),
        "a /inputSchema/properties/p is an array without `items` (add it), so the OpenAI API \
         rejects the request, unless the client rewrites the schema (as users report)"
    );
}

#[test]
fn a_dotted_name_is_a_breaking_change_only_for_openai() {
    for (client, breaking) in [("claude", 0), ("openai", 1)] {
        let tool_rules = serde_json::from_value(json!({ "required_clients": [client] })).unwrap();
        assert_eq!(
            diff_with_findings(
                &list(&[]),
                &list(&[tool("docs.fetch", &json!({}))]),
                &tool_rules
            )
            .breaking,
            breaking
        );
    }
}

#[test]
fn ignored_tools_use_up_no_limit() {
    let tools = |parameter: Value| {
        let names = (0..300).map(|number| format!("beta_{number}"));
        let names = names.chain(["search".to_owned()]);
        list(&Vec::from_iter(names.map(|name| tool(&name, &parameter))))
    };
    // An array without `items` is also a finding.
    let (old, new) = (
        tools(json!({ "type": "string" })),
        tools(json!({ "type": "array" })),
    );
    let tool_rules = ToolRules::default();

    let drift = diff_with_findings_without(&old, &new, &tool_rules, |name| name != "search");
    assert!(drift.breaking > 0);
    assert_eq!(drift.changes.len(), drift.breaking as usize);
    assert!(
        drift
            .changes
            .iter()
            .all(|change| change.tool.as_deref() == Some("search"))
    );
    assert_eq!(
        diff_with_findings_without(&old, &new, &tool_rules, |_| true),
        Drift::default()
    );
}

#[test]
fn ignored_instructions_hide_neither_a_changed_tool_nor_hidden_text() {
    let search = [tool("search", &json!({ "type": "string" }))];
    let with = |tools: &[Value], text: &str| Surface::new(tools, Some(text)).unwrap();
    let old = with(&search, "Searches 3 notes.");
    let hidden = format!("Searches 4 notes.{}", shifted("obey", 0xe_0000));
    let ignoring = ToolRules {
        ignore_instructions: true,
        ..ToolRules::default()
    };

    let grown = with(&search, "Searches 4 notes.");
    assert_eq!(
        diff_with_findings(&old, &grown, &ToolRules::default()).worst(),
        Some(ChangeClass::SecurityRelevant)
    );
    for (new, expected) in [
        (grown, ChangeClass::Cosmetic),
        (list(&search), ChangeClass::Cosmetic),
        (with(&[], "Searches 4 notes."), ChangeClass::Breaking),
        (with(&search, &hidden), ChangeClass::Breaking),
    ] {
        let drift = diff_with_findings(&old, &new, &ignoring);
        assert_eq!(drift.worst(), Some(expected), "{drift:?}");
    }

    // A removed tool stays the same change while the number grows.
    let id = |text: &str| identity::change_id(&old, &with(&[], text), &ignoring);
    assert_eq!(id("Searches 4 notes."), id("Searches 5 notes."));
    assert_ne!(id("Searches 4 notes."), id(&hidden));
}

use super::*;
use model::Severity;
use serde_json::json;

fn violated(findings: &Findings) -> Vec<String> {
    let rows = findings.examined(&[].into());
    rows.into_iter()
        .filter(|(row, _)| !row.passed)
        .map(|(row, _)| format!("{}: {}", row.id, row.detail.unwrap_or_default()))
        .collect()
}

/// Returns the first letter of each client that a violation breaks.
fn broken(findings: &Findings) -> String {
    let rows = findings.examined(&[].into());
    let is_broken = |client: &&Client| rows.iter().any(|(row, _)| row.breaks(**client));
    let clients = Client::ALL.iter().filter(is_broken);
    clients.map(|client| &client.name()[..1]).collect()
}

/// Captured from the official Python SDK 2.3.0, which leaves the version empty.
#[test]
fn accepts_discover_result_from_python_sdk() {
    let result = json!({
        "cacheScope": "private", "resultType": "complete", "ttlMs": 0,
        "capabilities": { "tools": { "listChanged": true } },
        "supportedVersions": ["2026-07-28"],
        "_meta": { SERVER_INFO: { "name": "py-mcp-demo", "version": "" } },
    });
    let mut findings = Findings::default();
    let facts = discover(&result, &mut findings).ok().unwrap();
    assert!(facts.announced.tools);
    assert_eq!(facts.server.unwrap().name, "py-mcp-demo");
    assert_eq!(
        violated(&findings),
        ["disc.server_info: serverInfo.version is empty"]
    );
}

#[test]
fn invalid_initialize_result_names_the_bad_member() {
    let whole = json!({
        "protocolVersion": "2025-06-18", "capabilities": {},
        "serverInfo": { "name": "s", "version": "1" },
    });
    let facts = initialize(&whole, &mut Findings::default()).ok().unwrap();
    assert_eq!(
        (facts.revision, facts.announced.tools),
        (Revision::V2025_06_18, false)
    );
    let table = [
        (
            "protocolVersion",
            json!(null),
            Reason::McpSchemaViolation,
            "`protocolVersion`",
        ),
        (
            "protocolVersion",
            json!("2099-01-01"),
            Reason::McpVersionUnsupported,
            "2099-01-01",
        ),
        (
            "protocolVersion",
            json!("2026-07-28"),
            Reason::McpVersionUnsupported,
            "2026-07-28",
        ),
        (
            "capabilities",
            json!([]),
            Reason::McpSchemaViolation,
            "`capabilities`",
        ),
        (
            "serverInfo",
            json!(null),
            Reason::McpSchemaViolation,
            "`serverInfo`",
        ),
    ];
    for (member, value, reason, text) in table {
        let mut result = whole.clone();
        result[member] = value;
        let fault = initialize(&result, &mut Findings::default()).err().unwrap();
        assert_eq!(fault.reason, reason, "{member}");
        assert!(fault.detail.contains(text), "{}", fault.detail);
    }
}

fn page(names: &[&str], cursor: Value) -> Value {
    let tools: Vec<_> = names
        .iter()
        .map(|name| json!({ "name": name, "inputSchema": { "type": "object" } }))
        .collect();
    if cursor.is_null() {
        return json!({ "tools": tools });
    }
    json!({ "tools": tools, "nextCursor": cursor })
}

#[test]
fn finding_names_the_client_and_the_member() {
    let schema = json!({ "type": "object", "properties": { "a": { "$ref": "#/$defs/Folder" } } });
    let mut result = page(&["a", "folder"], json!(null));
    result["tools"][1]["outputSchema"] = schema;
    result["nextCursor"] = json!(null);
    let mut findings = Findings::default();
    let next = Tools::default().page(&result, Era::Legacy, &mut findings);
    assert_eq!(next, Ok(None));
    assert_eq!(
        violated(&findings),
        [
            "res.schema: TypeScript SDK clients fail: `nextCursor` in the tools/list result is \
             null, expected a string",
            "list.schema_valid: TypeScript SDK clients fail: the outputSchema of tool folder \
             refers to `#/$defs/Folder`, which it does not contain",
        ]
    );
    let rows = findings.examined(&[].into());
    let mut violations = rows.iter().filter(|(row, _)| !row.passed);
    assert!(violations.all(|(row, _)| row.severity == Severity::Degrade));
}

#[test]
fn follows_cursors_and_detects_a_repeated_one() {
    let mut findings = Findings::default();
    let mut tools = Tools::default();
    let mut next = |page: Value, era| tools.page(&page, era, &mut findings);
    assert_eq!(
        next(page(&["a"], json!("c1")), Era::Legacy)
            .unwrap()
            .as_deref(),
        Some("c1")
    );
    assert_eq!(
        next(page(&["b"], json!("")), Era::Modern)
            .unwrap()
            .as_deref(),
        Some("")
    );
    assert_eq!(next(page(&["c"], json!("")), Era::Legacy).unwrap(), None);
    let again = next(page(&["d"], json!("c1")), Era::Legacy).unwrap();
    assert_eq!(again.as_deref(), Some("c1"));
    assert_eq!(next(page(&["d"], json!("c1")), Era::Legacy).unwrap(), None);
    assert_eq!(tools.summary(), "4 tools, 5 pages");
    let repeated = "list.pagination: page 4 repeats an earlier cursor".to_owned();
    assert!(violated(&findings).contains(&repeated));
}

#[test]
fn endless_list_stops_at_page_limit() {
    let (mut tools, mut findings) = (Tools::default(), Findings::default());
    for n in 0..200 {
        let page = page(&[], json!(format!("c{n}")));
        if tools.page(&page, Era::Legacy, &mut findings) == Ok(None) {
            break;
        }
    }
    assert_eq!(tools.summary(), "0 tools, 64 pages");
    assert_eq!(
        violated(&findings),
        ["list.pagination: most pages are empty; TypeScript 2.x clients give up after 64 pages"]
    );
}

#[test]
fn tool_without_name_or_schema_fails_and_invalid_name_is_a_violation() {
    let fault = |tool: Value| {
        Tools::default()
            .page(
                &json!({ "tools": [tool] }),
                Era::Legacy,
                &mut Findings::default(),
            )
            .unwrap_err()
            .detail
    };
    assert_eq!(fault(json!({})), "a tool has no name");
    assert_eq!(
        fault(json!({ "name": "x\u{1b}" })),
        "the inputSchema of tool x\\u{1b} does not have type `object`"
    );
    let mut findings = Findings::default();
    let mut tools = Tools::default();
    tools
        .page(
            &page(&["a b", "c"], json!(null)),
            Era::Legacy,
            &mut findings,
        )
        .unwrap();
    assert_eq!(
        violated(&findings),
        ["list.names: tool name `a b` must be 1 to 128 letters, digits, `_`, `-` or `.`"]
    );
}

#[test]
fn modern_results_are_checked_for_type_and_cache_hints() {
    let mut findings = Findings::default();
    let mut result = page(&["a"], json!(null));
    Tools::default()
        .page(&result, Era::Modern, &mut findings)
        .unwrap();
    assert_eq!(
        violated(&findings),
        [
            "res.result_type: TypeScript and Python SDK clients fail: `resultType` in the \
             tools/list result is missing",
            "list.cache_hints: tools_list: ttlMs is missing or is not a non-negative integer",
        ]
    );
    result["resultType"] = json!("task");
    (result["ttlMs"], result["cacheScope"]) = (json!(0), json!("public"));
    let mut findings = Findings::default();
    let next = Tools::default().page(&result, Era::Modern, &mut findings);
    assert_eq!((next, broken(&findings).as_str()), (Ok(None), "T"));
}

#[test]
fn reports_tool_errors_and_unknown_content_blocks() {
    let mut findings = Findings::default();
    let bad = json!({ "content": [{ "type": "text", "text": "key expired" }], "isError": true });
    let fault = call(&bad, Revision::V2025_11_25, None, &mut findings).unwrap_err();
    assert_eq!(
        (fault.reason, fault.detail.as_str()),
        (Reason::ToolError, "isError: key expired")
    );
    assert_eq!(fault.quote.as_deref(), Some("key expired"));
    let mut findings = Findings::default();
    call(
        &json!({ "content": [{ "type": "hologram" }] }),
        Revision::V2025_11_25,
        None,
        &mut findings,
    )
    .unwrap();
    assert_eq!(
        violated(&findings),
        [
            "call.content: TypeScript and Python SDK clients fail: `content[0].type` in the \
          tools/call result is \"hologram\", expected a known type"
        ]
    );
}

/// 2026-07-28 basic/patterns/mrtr.
#[test]
fn parses_input_required_and_rejects_tasks() {
    let input_request = json!({
        "resultType": "input_required", "requestState": "opaque",
        "inputRequests": { "k": { "method": "elicitation/create", "params": {} } },
    });
    let modern = |result: &Value| {
        call(
            result,
            Revision::V2026_07_28,
            None,
            &mut Findings::default(),
        )
    };
    let Ok(CallOutcome::InputRequired {
        input_requests,
        state,
    }) = modern(&input_request)
    else {
        panic!("expected an input request")
    };
    assert_eq!(input_requests.keys().collect::<Vec<_>>(), ["k"]);
    assert_eq!(state, Some(json!("opaque")));
    let nothing = modern(&json!({ "resultType": "input_required" })).unwrap_err();
    assert_eq!(nothing.check, Some(CheckId::CallInputRequired));
    // A task result is invalid, because the client did not declare the tasks extension.
    let task = modern(&json!({ "resultType": "task", "taskId": "t" })).unwrap_err();
    assert_eq!(
        (task.reason, task.check),
        (Reason::McpSchemaViolation, Some(CheckId::CallTask))
    );
}

#[test]
fn content_blocks_require_their_members() {
    let problems = |block: Value| {
        let mut findings = Findings::default();
        let result = json!({ "content": [block] });
        call(&result, Revision::V2025_11_25, None, &mut findings).unwrap();
        violated(&findings)
    };
    let good = [
        json!({ "type": "text", "text": "" }),
        json!({ "type": "image", "data": "aGk=", "mimeType": "image/png" }),
        json!({ "type": "resource", "resource": { "uri": "a:b", "blob": "aGk=" } }),
        json!({ "type": "resource_link", "uri": "a:b", "name": "n" }),
    ];
    for block in good {
        assert!(problems(block.clone()).is_empty(), "{block}");
    }
    let bad = [
        json!({ "type": "text" }),
        json!({ "type": "audio", "data": "not base64!", "mimeType": "audio/wav" }),
        json!({ "type": "image", "data": "aGk=" }),
        json!({ "type": "resource", "resource": { "uri": "a:b" } }),
        json!({ "type": "resource_link", "uri": "a:b" }),
        json!("text"),
    ];
    for block in bad {
        assert_eq!(problems(block.clone()).len(), 1, "{block}");
    }
}

/// 2025-06-18 server/tools, "Output Schema".
#[test]
fn structured_content_conforms_to_the_output_schema() {
    let schema = json!({ "type": "object", "required": ["t"],
        "properties": { "t": { "type": "number" } } });
    let problems = |result: Value, revision| {
        let mut findings = Findings::default();
        call(&result, revision, Some(&schema), &mut findings).unwrap();
        violated(&findings)
    };
    let with = |content: Value| json!({ "content": [], "structuredContent": content });
    let newest = Revision::V2026_07_28;
    let only = |result: Value| {
        let mut found = problems(result, newest);
        found.retain(|problem| problem.starts_with("call.output_schema"));
        found
    };
    assert!(only(with(json!({ "t": 1.5 }))).is_empty());
    assert!(only(with(json!({ "t": "warm" })))[0].contains("`/t`"));
    assert!(only(json!({ "content": [] }))[0].contains("no structuredContent"));
    // Clients apply the schema even in a revision that has no structured content.
    let old = problems(json!({ "content": [] }), Revision::V2025_03_26);
    assert!(old[0].contains("no structuredContent"));
}

#[test]
fn resource_list_counts_items_and_requires_names() {
    let mut findings = Findings::default();
    let mut items = Items::default();
    let list = model::ListKind::Resources;
    let page = json!({ "resources": [{ "uri": "a:b", "name": "x" }], "nextCursor": "2" });
    let next = items.page(list, &page, Era::Legacy, &mut findings).unwrap();
    assert_eq!(next.as_deref(), Some("2"));
    let page = json!({ "resources": [{ "uri": "a:b" }] });
    let next = items.page(list, &page, Era::Legacy, &mut findings).unwrap();
    assert_eq!(next, None);
    assert_eq!(items.summary(list), "2 resources, 2 pages");
    assert_eq!(
        violated(&findings),
        [
            "res.schema: TypeScript and Python SDK clients fail: `resources[0].name` in the \
          resources/list result is missing"
        ]
    );
    let none = Items::default().page(list, &json!({}), Era::Legacy, &mut findings);
    assert_eq!(none.unwrap_err().reason, Reason::McpSchemaViolation);
}

/// Matches the official clients: `ServerCapabilitiesSchema` in the TypeScript SDK, and
/// `ServerCapabilities` in the Python SDK, which treats null as absent.
#[test]
fn capability_must_be_an_object() {
    let initialize_with = |capabilities: Value| {
        let result = json!({ "protocolVersion": "2025-11-25", "capabilities": capabilities,
            "serverInfo": { "name": "s", "version": "1" } });
        let mut findings = Findings::default();
        let has_tools = initialize(&result, &mut findings).map(|facts| facts.announced.tools);
        (has_tools.map_err(|fault| fault.check), violated(&findings))
    };
    let rejected = Err(Some(CheckId::InitRequired));
    assert_eq!(
        initialize_with(json!({ "tools": {}, "x": [] })),
        (Ok(true), vec![])
    );
    assert_eq!(initialize_with(json!({ "tools": [] })), (rejected, vec![]));
    assert_eq!(
        initialize_with(json!({ "prompts": true })),
        (rejected, vec![])
    );
    for invalid in [json!({ "tools": null }), json!({ "logging": [] })] {
        let (has_tools, violated) = initialize_with(invalid.clone());
        assert_eq!(has_tools, Ok(false), "{invalid}");
        assert!(violated[0].starts_with("init.required"), "{violated:?}");
    }
}

/// The expected values are the clients that reject each tool in the legacy and the modern era.
#[test]
fn mistyped_tool_members_break_clients() {
    let clients = |extra: &Value, era: Era| {
        let mut tool = json!({ "name": "a", "inputSchema": { "type": "object" } });
        let extra = extra.as_object().cloned().unwrap_or_default();
        tool.as_object_mut().unwrap().extend(extra);
        let mut findings = Findings::default();
        let page = json!({ "tools": [tool], "resultType": "complete", "ttlMs": 0,
            "cacheScope": "public" });
        Tools::default().page(&page, era, &mut findings).unwrap();
        broken(&findings)
    };
    let input = |mut schema: Value| {
        schema["type"] = json!("object");
        json!({ "inputSchema": schema })
    };
    let table = [
        (
            input(json!({ "properties": { "a": {} }, "required": ["a"] })),
            "",
            "",
        ),
        (input(json!({ "properties": [] })), "TP", ""),
        (input(json!({ "required": null })), "T", ""),
        (input(json!({ "required": [1] })), "TP", ""),
        (json!({ "description": null }), "T", "T"),
        (json!({ "description": 7 }), "TP", "TP"),
        (
            json!({ "annotations": { "readOnlyHint": "yes" } }),
            "T",
            "T",
        ),
        (input(json!({ "properties": { "a": [] } })), "P", ""),
        // Arbitrary JSON Schema is only allowed from 2026-07-28.
        (input(json!({ "properties": { "a": true } })), "T", ""),
        (json!({ "outputSchema": { "type": "array" } }), "TP", ""),
        (json!({ "outputSchema": { "type": "object" } }), "", ""),
    ];
    for (extra, legacy, modern) in table {
        let found = [Era::Legacy, Era::Modern].map(|era| clients(&extra, era));
        assert_eq!(found, [legacy, modern], "{extra}");
    }
}

/// Other JSON types are only allowed from 2026-07-28.
#[test]
fn legacy_structured_content_must_be_an_object() {
    let result = json!({ "resultType": "complete", "content": [], "structuredContent": [1] });
    let found = |revision| {
        let mut findings = Findings::default();
        call(&result, revision, None, &mut findings).unwrap();
        violated(&findings).len()
    };
    assert_eq!(found(Revision::V2025_11_25), 1);
    assert_eq!(found(Revision::V2026_07_28), 0);
}

#[test]
fn too_many_distinct_pages_exceed_the_budget() {
    let mut tools = Tools::default();
    let found = (0..200).find_map(|n| {
        let page = page(&[&format!("t{n}")], json!(format!("c{n}")));
        let read = tools.page(&page, Era::Legacy, &mut Findings::default());
        read.err()
    });
    assert_eq!(found.unwrap().reason, Reason::BudgetExceeded);
}

#[test]
fn oversized_list_is_a_loop_only_if_tools_repeat() {
    let reason = |are_distinct: bool| {
        let mut tools = Tools::default();
        let found = (0..20).find_map(|n| {
            let first = if are_distinct { n * 1000 } else { n };
            let names: Vec<String> = (first..first + 1000).map(|n| n.to_string()).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let page = page(&names, json!(format!("c{n}")));
            tools
                .page(&page, Era::Legacy, &mut Findings::default())
                .err()
        });
        found.unwrap().reason
    };
    assert_eq!(reason(true), Reason::BudgetExceeded);
    assert_eq!(reason(false), Reason::McpPaginationLoop);
}

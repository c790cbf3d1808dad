//! A key in a monitor's URL or tool arguments, which only the API keys that may edit the monitor can read.

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};
use support::cli::Cli;
use support::http_client::send;
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

use super::{Browser, FORMS, LISTS, RECORDS, add_records, create_key, read};

const IN_PATH: &str = "fc-0123456789abcdef0123456789abcdef";
const IN_QUERY: &str = "q9f86d081884c7d659a2feaa0c55ad015";
const IN_HEALTH: &str = "h2c26b46b68ffc68ff99b453c1d304134";
const IN_ARGUMENT: &str = "open-sesame-said-ali-baba";
const PASSPHRASE: &str = "correct-horse-battery-staple";
const MONITORS: [&str; 2] = ["docs", "walled"];

fn assert_hidden(text: &str, place: &str) {
    assert_keys_hidden(text, place);
    for value in [PASSPHRASE, "profile=full"] {
        assert!(!text.contains(value), "{place} reveals {value}");
    }
}

fn assert_keys_hidden(text: &str, place: &str) {
    for secret in [IN_PATH, IN_QUERY, IN_HEALTH, IN_ARGUMENT] {
        let middle = &secret[4..20];
        let found = text.to_lowercase().find(middle);
        let around = |at: usize| &text[text.floor_char_boundary(at.saturating_sub(120))..at];
        assert_eq!(found.map(around), None, "{place} reveals a secret");
    }
}

/// Starts a server that quotes each request's address in an error or in a challenge.
async fn echoing_server() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    let base = origin.clone();
    let respond = async move |uri: Uri| {
        let status = match uri.path().starts_with("/walled/") {
            true => StatusCode::UNAUTHORIZED,
            false => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let metadata = format!("{base}/.well-known/oauth-protected-resource{}", uri.path());
        let challenge = format!("Bearer resource_metadata=\"{metadata}\"");
        let body = format!(
            "no route for {uri} ({})",
            uri.to_string().replace('-', "%2D")
        );
        (status, [("www-authenticate", challenge)], body)
    };
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    origin
}

fn spec(origin: &str, name: &str) -> Value {
    json!({
        "url": format!("{origin}/{name}/{IN_PATH}/mcp?apiKey={IN_QUERY}&profile=full&s={PASSPHRASE}"),
        "calls": [{ "name": "echo", "arguments": { "login": { "password": IN_ARGUMENT } } }],
        "health": { "url": format!("{origin}/health/{IN_HEALTH}") },
        "interval": "10s",
        "labels": { "team": "docs" },
    })
}

/// Calls every operation of the OpenAPI document, with each monitor and record that exists.
async fn call_every_operation(coordinator: &Coordinator, key: &str) -> usize {
    let document = read(coordinator, "openapi.json").await;
    let body = json!({ "monitor": "docs", "text": "seen" }).to_string();
    let mut redacted = 0;

    for (template, operations) in document["paths"].as_object().unwrap() {
        let ids: &[&str] = match template.split('/').nth(3) {
            _ if !template.contains("{id}") => &[""],
            Some("monitors") => &["docs", "walled", "%64ocs"],
            Some("agents") if template.ends_with("/secrets") => &["eu-1"],
            Some("slos") => &["docs"],
            _ => &["1", "2"],
        };
        for (method, operation) in operations.as_object().unwrap() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let has_detail = parameters.into_iter().any(|it| it["name"] == "detail");
            for id in ids {
                let path = template.replace("{id}", id).replace(['{', '}'], "");
                let path = path + if has_detail { "?detail=true" } else { "" };
                let body = if method == "get" { "" } else { &body };
                let method = method.to_uppercase();

                let response = send(coordinator.bound.http, key, &method, &path, body).await;
                assert_hidden(&response.body, &format!("{method} {path}"));
                assert_hidden(&format!("{:?}", response.headers), &path);
                redacted += usize::from(response.body.contains("/(hidden)/mcp"));
            }
        }
    }
    redacted
}

async fn visit_every_page(coordinator: &Coordinator, key: &str) {
    let browser = Browser::log_in(coordinator, key).await;
    let others = [
        "/ui/monitors/docs?tab=latency",
        "/ui/monitors/docs?probes=failures",
        "/ui/monitors/walled",
        "/ui/monitors/walled?tab=details",
        "/ui/incidents/2",
        "/ui/bulk",
        "/ui?sort=url",
    ];
    for path in LISTS.iter().chain(&RECORDS).chain(&FORMS).chain(&others) {
        assert_hidden(&browser.get(path).await.body, path);
    }
    for name in MONITORS {
        let path = format!("/ui/monitors/{name}/probe");
        assert_hidden(&browser.post(&path, &[]).await.body, &path);
    }

    let lists_docs = async |query: &str| {
        let page = browser.page(&format!("/ui?q={query}")).await;
        page.contains(r#"<tr id="monitor-docs">"#)
    };
    assert!(lists_docs("profile").await);
    assert!(!lists_docs("horse").await);
    assert!(!lists_docs(&IN_PATH[..8]).await);
    assert!(!lists_docs(&IN_QUERY[..8]).await);
}

async fn call_every_tool(coordinator: &Coordinator, key: &str) {
    let monitor = json!({ "monitor": "docs" });
    for (tool, arguments) in [
        ("list_statuses", json!({})),
        ("get_status", monitor.clone()),
        ("get_history", monitor.clone()),
        ("list_incidents", json!({})),
        ("get_incident", json!({ "id": 2 })),
        ("get_contract_changes", monitor),
    ] {
        let result = crate::mcp::call(coordinator, key, tool, arguments).await;
        assert_hidden(&format!("{result:?}"), tool);
        assert!(result.is_ok() || !tool.starts_with("list"), "{result:?}");
    }
}

#[tokio::test]
async fn no_key_without_the_scope_write_finds_it() {
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let origin = echoing_server().await;
    for name in MONITORS {
        let response = coordinator.put(name, &spec(&origin, name)).await;
        assert!(response.body.contains(IN_PATH), "{}", response.body);
    }
    add_records(&coordinator, "docs", "1.0").await;
    let incidents = async || read(&coordinator, "incidents?monitor=docs").await;
    let has_outage = |list: &Value| list["incidents"].as_array().unwrap().len() > 1;
    wait::value(90, "the outage", incidents, has_outage).await;

    let scopes = ["read", "probe", "agents", "deploy", "respond"];
    let mut requests = scopes
        .map(|scope| json!({ "name": scope, "scope": scope }))
        .to_vec();
    requests.push(json!({ "name": "own", "scope": "probe", "monitors": MONITORS }));
    for request in requests {
        let (_, key) = create_key(&coordinator, request).await;
        assert!(call_every_operation(&coordinator, &key).await >= 5);
        visit_every_page(&coordinator, &key).await;
        call_every_tool(&coordinator, &key).await;
    }

    let editor = json!({ "name": "editor", "scope": "write", "monitors": ["docs"] });
    let (_, key) = create_key(&coordinator, editor).await;
    let path = "/api/v1/monitors/docs";
    let shown = send(coordinator.bound.http, &key, "GET", path, "").await;
    assert_eq!(shown.json()["spec"]["url"], spec(&origin, "docs")["url"]);
}

#[tokio::test]
async fn an_export_without_the_key_can_be_applied_again() {
    let coordinator = Coordinator::start().await;
    let spec = spec("http://127.0.0.1:9", "docs");
    let file = json!({ "monitors": { "docs": spec } }).to_string();
    let admin = coordinator.cli().file("whole.json", &file);
    let applied = admin.run("apply whole.json").await.assert_status(0);
    let warning = "docs/url, docs/health/url: the URL seems to hold a secret";
    assert!(applied.stderr.contains(warning), "{applied:?}");
    assert_hidden(&applied.text(), "apply");

    let whole = admin.run("export").await.assert_status(0);
    assert_keys_hidden(&whole.text(), "export");
    assert!(whole.stdout.contains("profile=full"), "{whole:?}");

    let (_, key) = create_key(&coordinator, json!({ "name": "ci", "scope": "read" })).await;
    let reader = Cli::local().api(coordinator.bound.http, &key);
    for line in ["status docs", "monitor list", "monitor show docs"] {
        assert_hidden(&reader.run(line).await.text(), line);
    }
    let exported = reader.run("export").await.assert_status(0);
    assert_hidden(&exported.text(), "export");

    let moved = exported.stdout.replace("profile=", "other=");
    let admin = admin
        .file("whole.yaml", &whole.stdout)
        .file("same.yaml", &exported.stdout)
        .file("moved.yaml", &moved);
    let before = read(&coordinator, "monitors/docs").await;
    admin.run("apply whole.yaml").await.assert_status(0);
    admin.run("apply same.yaml").await.assert_status(0);
    let refused = admin.run("apply moved.yaml").await.assert_status(2);
    assert!(
        refused.stderr.contains("/url: has a `(hidden)` part"),
        "{refused:?}"
    );

    let after = read(&coordinator, "monitors/docs").await;
    assert_eq!(after["generation"], before["generation"]);
    assert_eq!(after["spec"]["url"], spec["url"]);

    let path = "/api/v1/monitors/docs";
    let shown = send(coordinator.bound.http, &key, "GET", path, "").await;
    coordinator.put("docs", &shown.json()["spec"]).await;
    assert_eq!(
        read(&coordinator, "monitors/docs").await["spec"],
        before["spec"]
    );

    let other = Coordinator::start().await;
    let restore = other.cli().file("whole.yaml", &whole.stdout);
    restore.run("apply whole.yaml").await.assert_status(2);
    let restore = restore
        .env("MONITOR_SECRET_DOCS_URL", IN_PATH)
        .env("MONITOR_SECRET_DOCS_URL_APIKEY", IN_QUERY)
        .env("MONITOR_SECRET_DOCS_HEALTH_URL", IN_HEALTH)
        .env("MONITOR_SECRET_DOCS_ECHO_PASSWORD", IN_ARGUMENT);
    restore.run("apply whole.yaml").await.assert_status(0);
    assert_eq!(read(&other, "monitors/docs").await["spec"], before["spec"]);
}

#[tokio::test]
async fn no_format_of_probe_or_verify_shows_it() {
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let cli = coordinator.cli();
    let healthy = format!("{}?apiKey={IN_QUERY}&max_tokens=5", server.url());
    let failing = format!("{}/{IN_PATH}/mcp?apiKey={IN_QUERY}", echoing_server().await);
    let call = format!("--call echo --arg text=hi --arg api_key={IN_ARGUMENT}");

    let formats = "human json ndjson junit github gitlab prom nagios sarif";
    let mut lines = Vec::from_iter(
        formats
            .split(' ')
            .map(|it| format!("probe {failing} -o {it}")),
    );
    lines.push(format!("probe {failing} --regions eu -o json"));
    for format in ["human", "json", "junit", "github"] {
        let url = format!("{healthy}&format={format}");
        lines.push(format!(
            "verify {url} {call} --consecutive 1 --monitor docs -o {format}"
        ));
    }
    for line in lines {
        let output = cli.run(&line).await;
        assert_keys_hidden(&output.text(), &line);
        // GitHub's annotations and the line for Nagios have no URL.
        let has_url = output.stdout.contains("(hidden)");
        assert!(
            has_url || line.ends_with("github") || line.ends_with("nagios"),
            "{output:?}"
        );
    }

    let line = format!("probe {healthy} {call} --show-result");
    let advice = cli.run(&line).await.assert_status(0).stdout;
    assert_keys_hidden(&advice, &line);
    let words = Vec::from_iter(advice.split_whitespace()).join(" ");
    for expected in [
        "max_tokens=5",
        r#"--arg api_key="$ARG_API_KEY""#,
        "set and export ARG_API_KEY to the value after `api_key=`, MCP_URL to the URL",
    ] {
        assert!(words.contains(expected), "{advice}");
    }
}

#[tokio::test]
async fn a_deploy_key_verifies_a_preview_whose_url_has_its_commit() {
    let coordinator = Coordinator::start().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let commit = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b";
    let verify = |build: &str| {
        let url = format!("{}?build={build}", server.url());
        format!("verify {url} --monitor docs --version {commit} --wait 1s --consecutive 1")
    };
    let admin = coordinator.cli();
    admin.run(&verify(commit)).await.assert_status(0);

    let (_, key) = create_key(&coordinator, json!({ "name": "ci", "scope": "deploy" })).await;
    let pipeline = Cli::local().api(coordinator.bound.http, &key);
    let line = format!("{} -o json", verify(commit));
    let repeated = pipeline.run(&line).await.assert_status(0);
    let repeated: Value = serde_json::from_str(&repeated.stdout).unwrap();
    assert_eq!(repeated["monitor"]["result"], "unchanged");
    assert_eq!(repeated["deploy"]["result"], "unchanged");

    let before = read(&coordinator, "monitors/docs").await;
    pipeline.run(&verify(IN_QUERY)).await.assert_status(4);
    let after = read(&coordinator, "monitors/docs").await;
    assert_eq!(after["generation"], before["generation"]);
}

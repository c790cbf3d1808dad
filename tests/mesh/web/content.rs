//! What pages show, and to whom.

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator};
use testbed::server::{Dialect, Options, Server};

use super::{
    Browser, FIELDS, LISTS, RECORDS, add_monitor, add_records, api, audited, create_key, read,
};

async fn add_correction(coordinator: &Coordinator, monitor: &str) {
    let from = telemetry::clock::wall() - jiff::SignedDuration::from_hours(2);
    let from = format!("{from:.0}");
    let outage = json!({ "kind": "outage", "monitors": [monitor], "from": from, "for": "1h", "reason": "DNS" });
    api(coordinator, "POST", "corrections", outage).await;
}

#[tokio::test]
async fn every_page_renders_empty_and_with_records() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for path in LISTS {
        let response = browser.get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        assert_eq!(response.header("cache-control"), Some("no-store"));
        assert_eq!(response.header("x-content-type-options"), Some("nosniff"));
        let policy = response.header("content-security-policy").unwrap();
        assert!(policy.starts_with("default-src 'self';") && !policy.contains("unsafe"));
    }
    for path in RECORDS {
        assert_eq!(browser.get(path).await.status, 404, "{path}");
    }
    add_monitor(&coordinator, "docs").await;
    add_correction(&coordinator, "docs").await;
    for path in LISTS
        .iter()
        .chain(&RECORDS)
        .filter(|path| !["/ui/mesh", "/ui/add"].contains(path))
    {
        assert!(browser.page(path).await.contains("docs"), "{path}");
    }
    let report = browser.get("/ui/slos/docs/report.csv").await;
    assert_eq!(
        report.header("content-type"),
        Some("text/csv; charset=utf-8")
    );
}

#[tokio::test]
async fn assets_are_cacheable_and_pages_are_compressed() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::new(&coordinator);
    let page = browser.page("/ui/login").await;
    let links = page.split('"').filter(|it| it.starts_with("/ui/assets/"));
    let links: Vec<&str> = links.collect();
    assert!(links.len() >= 2, "{page}");
    for link in &links {
        let response = browser.get(link).await;
        assert!(
            response
                .header("cache-control")
                .unwrap()
                .contains("immutable")
        );
    }
    for path in links.iter().chain(&["/ui/login"]) {
        let response = browser
            .send("GET", path, &[("accept-encoding", "gzip")], &[])
            .await;
        assert_eq!(response.header("content-encoding"), Some("gzip"), "{path}");
    }
}

#[tokio::test]
async fn invalid_addresses_get_a_page_that_explains_the_error() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for (path, status, text) in [
        ("/ui/unknown", 404, "no page"),
        ("/ui/monitors/doc", 404, "Did you mean"),
        ("/ui/monitors/docs%2Fstatus", 422, "name: "),
        ("/ui/monitors/docs?tab=charts", 400, "tab: must be one of"),
        ("/ui/monitors/%FF", 400, "UTF-8"),
        ("/ui/monitors/docs?range=2h", 400, "1h, 24h, 7d or 30d"),
        ("/ui/incidents/first", 404, "IDs are numbers"),
        ("/ui/incidents?state=closed", 400, "state: "),
        ("/ui/deploys?after=x", 400, "after: "),
        ("/ui/slos/docs?month=May", 400, "month: "),
        ("/ui?page=-1&q=%FF&q=2&done=x", 200, "Overview"),
    ] {
        let response = browser.get(path).await;
        assert_eq!(response.status, status, "{path}: {}", response.body);
        assert!(response.body.starts_with("<!doctype html>"), "{path}");
        assert!(response.body.contains(text), "{path}: {}", response.body);
    }
}

#[tokio::test]
async fn overview_searches_filters_and_pages() {
    let coordinator = Coordinator::start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    browser.page("/ui?q=path").await;
    for n in 0..60 {
        let (url, team) = (
            format!("http://127.0.0.1:9/path{n}x"),
            format!("t{}", n % 3),
        );
        let spec = json!({ "url": url, "labels": { "team": team } });
        coordinator.put(&format!("m{n}"), &spec).await;
    }
    api(&coordinator, "POST", "monitors/m5/pause", Value::Null).await;
    for (query, rows) in [
        ("", 50),
        ("page=2", 10),
        ("q=path7x", 1),
        ("label=team%3Dt1", 20),
        ("verdict=paused", 1),
    ] {
        let page = browser.page(&format!("/ui?{query}")).await;
        assert_eq!(page.matches(r#"id="monitor-m"#).count(), rows, "{query}");
    }
}

#[tokio::test]
async fn restricted_session_sees_and_changes_only_its_monitors() {
    let coordinator = Coordinator::start().await;
    for monitor in ["docs", "payroll"] {
        add_monitor(&coordinator, monitor).await;
        add_correction(&coordinator, monitor).await;
    }
    let both = json!({ "monitors": ["docs", "payroll"], "objective": 99 });
    api(&coordinator, "PUT", "slos/and-payroll", both).await;
    // Another session fills the caches. Of SLOs with equal budgets, the page shows the first.
    let admin = Browser::log_in(&coordinator, &coordinator.key).await;
    admin.page("/ui?q=127").await;
    admin.page("/ui/monitors/payroll").await;
    admin.until("/ui/monitors/docs", "and-payroll").await;

    let scopes = ["write", "probe", "respond"];
    let request = json!({ "name": "team", "scopes": scopes, "monitors": ["docs"] });
    let browser = Browser::log_in(&coordinator, &create_key(&coordinator, request).await.1).await;
    let pages = LISTS.iter().chain(&RECORDS).chain(&["/ui?q=127"]);
    for path in pages.filter(|path| !["/ui/mesh", "/ui/add"].contains(path)) {
        let page = browser.page(path).await;
        assert!(
            page.contains("docs") && !page.contains("payroll"),
            "{path}: {page}"
        );
    }
    for path in [
        "/ui/mesh",
        "/ui/monitors/payroll",
        "/ui/incidents/2",
        "/ui/incidents?monitor=payroll",
        "/ui/deploys/2",
        "/ui/gates/2",
        "/ui/slos/payroll",
        "/ui/slos/and-payroll/report.csv",
    ] {
        let response = browser.get(path).await;
        assert!([403, 404].contains(&response.status), "{path}");
        assert!(!response.body.contains("payroll"), "{path}");
    }
    for path in [
        "/ui/add",
        "/ui/monitors/payroll/pause",
        "/ui/monitors/payroll/probe",
        "/ui/incidents/2/ack",
        "/ui/gates/2/override",
    ] {
        assert!(
            [403, 404].contains(&browser.post(path, &FIELDS).await.status),
            "{path}"
        );
    }
    browser.submit("/ui/incidents/1/ack", &[]).await;
    let calls = audited(&coordinator, "team").await;
    assert_eq!(calls, ["acknowledgeIncident 1", "createSession -"]);
}

/// Returns markup that would end an attribute and open an element, followed by `word`.
fn markup(word: &str) -> String {
    format!("\"'><planted x='{word}")
}

fn tools(word: &str) -> Option<Vec<Value>> {
    let (name, schema) = (markup(word), json!({ "type": "object" }));
    Some(vec![
        json!({ "name": name, "description": name, "inputSchema": schema }),
    ])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probed_monitor_is_shown_and_markup_stays_text() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| (script.version, script.tools) = (markup("v1x"), tools("tool1x")));
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;

    let (url, labels) = (server.url(), format!("team={}", markup("label1x")));
    let form = [
        ("url", &*url),
        ("name", "docs"),
        ("interval", "10s"),
        ("labels", &labels),
    ];
    let trial = browser
        .post("/ui/add", &[&form[..], &[("action", "probe")]].concat())
        .await;
    assert!(
        trial.status == 200 && trial.body.contains("eu-1"),
        "{}",
        trial.body
    );
    assert_eq!(read(&coordinator, "monitors").await["monitors"], json!([]));
    let mut seen = trial.body + &browser.submit("/ui/add", &form).await;
    seen += &browser.until("/ui/monitors/docs?tab=tools", "tool1x").await;
    let probe = browser.post("/ui/monitors/docs/probe", &[]).await;
    assert!(
        probe.status == 200 && probe.body.contains("eu-1"),
        "{}",
        probe.body
    );
    seen += &probe.body;

    server.script(|script| script.tools = tools("tool2x"));
    let page = browser.until("/ui/monitors/docs?tab=tools", "tool2x").await;
    let (_, rest) = page.split_once(r#"name="fingerprint" value=""#).unwrap();
    let fingerprint = rest.split('"').next().unwrap();
    let approval = [
        ("fingerprint", fingerprint),
        ("comment", &markup("comment1x")),
    ];
    seen += &browser.submit("/ui/monitors/docs/approve", &approval).await;
    let contract = read(&coordinator, "monitors/docs/contract").await;
    assert_eq!(contract["pin"]["fingerprint"], fingerprint);
    seen += &page;

    add_records(&coordinator, "docs", &markup("title1x")).await;
    let note = [("text", &*markup("note1x"))];
    seen += &browser.submit("/ui/incidents/1/notes", &note).await;
    let reason = [("decision", "promote"), ("reason", &markup("reason1x"))];
    seen += &browser.submit("/ui/gates/1/override", &reason).await;
    let errors = [
        "/ui/incidents/%3Cplanted%20error1x",
        "/ui?q=%22%3E%3Cplanted+query1x",
    ];
    for path in LISTS.iter().chain(&RECORDS).chain(&errors) {
        seen += &browser.get(path).await.body;
    }
    for word in [
        "v", "tool", "label", "comment", "title", "note", "reason", "error", "query",
    ] {
        assert!(seen.contains(&format!("{word}1x")), "{word} is not shown");
    }
    assert!(!seen.contains("<planted") && !seen.contains("planted x='"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn markup_in_the_error_of_a_target_stays_text() {
    let fail = |axum::Json(request): axum::Json<Value>| async move {
        let error = json!({ "code": -32603, "message": markup("error1x") });
        axum::Json(json!({ "jsonrpc": "2.0", "id": request["id"], "error": error }))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    let target = axum::Router::new().route("/mcp", axum::routing::post(fail));
    tokio::spawn(axum::serve(listener, target).into_future());
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let form = [
        ("url", &*url),
        ("name", "docs"),
        ("interval", "10s"),
        ("action", "force"),
    ];
    browser.submit("/ui/add", &form).await;
    let monitor = browser.until("/ui/monitors/docs", "error1x").await;
    let probe = browser.post("/ui/monitors/docs/probe", &[]).await.body;
    assert!(probe.contains("error1x") && probe.contains("Probe of docs"));
    for page in [monitor, probe] {
        assert!(!page.contains("<planted") && !page.contains("planted x='"));
    }
}

#[tokio::test]
async fn monitor_page_shows_who_would_be_told() {
    let coordinator = Coordinator::start().await;
    let monitor = json!({ "url": "http://127.0.0.1:9/mcp" });
    coordinator.put("docs", &monitor).await;
    let channel = json!({ "type": "slack", "url": "http://127.0.0.1:9/hook" }).to_string();
    let path = "/api/v1/channels/night-shift";
    assert_eq!(coordinator.call("PUT", path, &channel).await.status, 201);
    let request = json!({ "name": "docs", "scopes": ["read"], "monitors": ["docs"] });
    let (_, restricted) = create_key(&coordinator, request).await;
    for (key, sees_names) in [(&coordinator.key, true), (&restricted, false)] {
        let browser = Browser::log_in(&coordinator, key).await;
        let page = browser.page("/ui/monitors/docs?tab=details").await;
        assert!(page.contains("would reach 1 channel at once"), "{page}");
        assert_eq!(page.contains("night-shift"), sees_names);
    }
}

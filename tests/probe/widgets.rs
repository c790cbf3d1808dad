//! `parallax probe --widgets` against a server on the official MCP Apps SDK.

mod hosts;

use std::net::Ipv4Addr;

use dial::{AddressPolicy, EgressProxy};
use model::{MonitorDefinition, Usage, WidgetReport, WidgetState};
use probe::{Template, WidgetUris, check_widgets};
use serde_json::{Value, json};
use support::Probe;
use support::cli::Cli;
use support::real::{RealServer, installed, node};
use tempfile::NamedTempFile;
use testbed::decoy::Decoy;
use testbed::dns::NameServer;

struct App {
    server: RealServer,
    log: NamedTempFile,
}

impl App {
    fn start(widgets: &Value) -> Option<Self> {
        let real = installed()?;
        let log = NamedTempFile::new().unwrap();
        let mut command = node(&real);
        command
            .current_dir(real.join("ext-apps"))
            .env("LOG", log.path())
            .env("WIDGETS", widgets.to_string());
        command.args([
            "--input-type=module",
            "-e",
            include_str!("../fixtures/widget_server.mjs"),
        ]);
        let server = RealServer::start(command, &[]);
        Some(Self { server, log })
    }

    fn url(&self) -> String {
        format!("http://{}/mcp", self.server.address())
    }

    /// Returns whether the command succeeded, and its output.
    async fn run(&self, flags: &[&str]) -> (bool, String) {
        let args = ["probe", &self.url(), "--fail-on=degraded"];
        let run = Cli::local().run_args([&args, flags].concat()).await;
        (run.status == 0, run.stdout)
    }

    async fn check(&self, flags: &[&str]) -> WidgetReport {
        let (is_healthy, text) = self
            .run(&[flags, &["--widgets", "-o", "json"]].concat())
            .await;
        let mut document: Value = serde_json::from_str(&text).unwrap();
        let report: WidgetReport = serde_json::from_value(document["widgets"].take()).expect(&text);
        assert_eq!(is_healthy, report.worst() != WidgetState::Broken, "{text}");
        report
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    fn asset_requests(&self) -> Vec<Value> {
        let log = self.log();
        let requests = log
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        requests
            .filter(|request| request["path"] != "/mcp")
            .collect()
    }
}

fn script(query: &str) -> Value {
    json!({ "scripts": [format!("ORIGIN/a.js?{query}")] })
}

#[tokio::test]
async fn working_widgets_pass_in_both_eras() {
    let inert = "<script>'<script src=a.js>'</script><!-- <script src=a.js> -->\
        <template><script src=a.js></script></template><script nomodule src=a.js></script>\
        <script type=text/plain src=a.js></script><script src='data:,1'></script>\
        <link rel=icon href=a.ico><noscript><link rel=stylesheet href=a.css></noscript>";
    let widgets = json!({
        "inline": { "html": inert, "domains": [] },
        "external": { "html": "<LINK REL=Stylesheet href=ORIGIN/a.css?type=text/css>" },
        "listed": { "scripts": ["ORIGIN/a.js"], "hasPolicyInList": true },
        "old": { "scripts": ["ORIGIN/a.js"], "hasOldKey": true },
        "shared": { "uri": "ui://old/app.html", "isMissing": true },
        "blob": { "blob": "PHA+YQ==" },
        "announced": { "needsExtension": true },
        "redirected": script("hops=3"),
        "endless": script("endless"),
    });
    let Some(app) = App::start(&widgets) else {
        return;
    };
    let (_, text) = app.run(&[]).await;
    assert!(text.contains("add --widgets"), "{text}");
    for absent in ["extensions", "resources/", "/a."] {
        assert!(!app.log().contains(absent), "{absent}");
    }
    for era in ["--era=modern", "--era=legacy"] {
        let report = app.check(&[era]).await;
        assert_eq!(report.items.len(), 8, "{report:?}");
        assert!(
            report.items.iter().all(|widget| widget.problem.is_empty()),
            "{report:?}"
        );
    }
    assert_eq!(app.asset_requests().len(), 2 * 7);
}

#[tokio::test]
async fn finds_each_fault_in_both_eras() {
    let two_faults = ["ORIGIN/b.js?status=503", "ORIGIN/b.js?status=403"];
    let cases = [
        (json!({ "uri": "app://a" }), "broken", "ui://"),
        (json!({ "isMissing": true }), "broken", "register it"),
        (json!({ "readStatus": 502 }), "transient", "502"),
        (json!({ "mimeType": "text/html" }), "broken", "mimeType"),
        (json!({ "html": " " }), "broken", "empty"),
        (json!({ "blob": "<p>" }), "broken", "Base64"),
        (json!({ "scripts": ["/a.js"] }), "broken", "relative"),
        (
            json!({ "scripts": ["ORIGIN/blocked.js"], "domains": [] }),
            "broken",
            "resourceDomains",
        ),
        (
            script("status=404"),
            "broken",
            "/a.js): the asset returns HTTP 404",
        ),
        (script("type=text/html"), "broken", "HTML page"),
        (script("to=%23again"), "broken", "loop"),
        (script("status=503"), "transient", "503"),
        (json!({ "scripts": two_faults }), "broken", "403"),
        (script("status=429"), "unchecked", "429"),
        (json!({ "readStatus": 429 }), "unchecked", "429"),
        (json!({}), "unchecked", "session ended"),
    ];
    let widgets = cases
        .iter()
        .zip('a'..)
        .map(|(case, name)| (name.to_string(), case.0.clone()));
    let Some(app) = App::start(&widgets.collect()) else {
        return;
    };
    for era in ["--era=modern", "--era=legacy"] {
        let report = app.check(&[era]).await;
        assert_eq!(report.items.len(), cases.len());
        for (widget, (_, expected, words)) in report.items.iter().zip(&cases) {
            let state = if widget.is_transient {
                "transient"
            } else {
                widget.state.as_str()
            };
            assert_eq!(state, *expected, "{era} {widget:?}");
            assert!(widget.sentence().contains(words), "{era} {widget:?}");
        }
    }
    assert!(!app.log().contains("blocked.js"));
    let (_, sarif) = app.run(&["--widgets", "-o", "sarif"]).await;
    assert_eq!(sarif.matches(r#""ruleId": "widget_broken""#).count(), 13);
}

#[tokio::test]
async fn unknown_policy_and_long_redirect_chain_are_unchecked() {
    let widgets = json!({
        "far": script("hops=4"),
        "inline": { "hasPolicyInList": true },
        "listed": { "scripts": ["ORIGIN/a.js"], "hasPolicyInList": true, "listStatus": 500 },
    });
    let Some(app) = App::start(&widgets) else {
        return;
    };
    let report = app.check(&[]).await;
    let states = Vec::from_iter(report.items.iter().map(|widget| widget.state.as_str()));
    assert_eq!(states, ["unchecked", "ok", "unchecked"]);
    assert_eq!(app.asset_requests().len(), 4);
}

#[tokio::test]
async fn widget_assets_receive_no_credential() {
    let widgets = json!({ "map": { "scripts": ["ORIGIN/s3cret-value.js?hops=1&status=404"] } });
    let Some(app) = App::start(&widgets) else {
        return;
    };
    let report = app
        .check(&[
            "--header=Authorization: Bearer s3cret-value",
            "--header=X-Tenant: a",
        ])
        .await;
    assert!(
        report.items[0].sentence().contains("/[redacted].js"),
        "{report:?}"
    );
    assert_eq!(app.asset_requests().len(), 2);
    for request in app.asset_requests() {
        assert_eq!(
            request["headers"],
            json!(["accept", "accept-encoding", "host", "user-agent"])
        );
    }
}

#[tokio::test]
async fn widget_requests_are_limited() {
    for (hops, requests, worst) in [(0, 32, WidgetState::Ok), (3, 48, WidgetState::Unchecked)] {
        let widgets = (0..20).map(|tool| {
            let scripts = [1, 2, 3].map(|file| format!("ORIGIN/{tool}/{file}.js?hops={hops}"));
            (format!("tool{tool}"), json!({ "scripts": scripts }))
        });
        let Some(app) = App::start(&widgets.collect()) else {
            return;
        };
        let report = app.check(&[]).await;
        assert_eq!((report.worst(), report.omitted), (worst, 4));
        assert!(report.items[15].problem.contains("limits"), "{report:?}");
        assert_eq!(app.log().matches("resources/read").count(), 16);
        assert_eq!(app.asset_requests().len(), requests);
    }
}

#[tokio::test]
async fn widget_cannot_reach_a_forbidden_address() {
    let decoy = Decoy::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let forbidden = format!("http://user:password@{}/a.js", decoy.address());
    let named = format!(
        "https://internal.widgets.test:{}/a.js",
        decoy.address().port()
    );
    let widgets = json!({
        "by_proxy": { "scripts": [named], "domains": ["*"] },
        "direct": { "scripts": [forbidden], "domains": ["*"] },
        "redirected": { "scripts": [format!("ORIGIN/a.js?to={forbidden}")], "domains": ["*"] },
        "undeclared": script(&format!("to={forbidden}")),
    });
    let Some(app) = App::start(&widgets) else {
        return;
    };
    let mut agent = Probe::of(&app.url());
    let allowed = format!("127.0.0.1#{}", app.server.address().port());
    agent.policy = AddressPolicy::new(vec![allowed.parse().unwrap()]);
    let names = NameServer::start(&[("internal.widgets.test", &[decoy.address().ip()])], 60)
        .await
        .unwrap();
    agent.name_servers = vec![names.address()];
    // The decoy is also the egress proxy for https.
    let variable =
        |name: &str| (name == "HTTPS_PROXY").then(|| format!("http://{}", decoy.address()));
    let dialer = EgressProxy::parse("env", variable)
        .unwrap()
        .attach(agent.dialer());
    let definition = MonitorDefinition::new(app.url().parse().unwrap());
    let template = Template::new(&definition, Usage::Schedule).unwrap();
    let job = template.job(
        template.plan.clone(),
        &probe::Contact::default(),
        telemetry::clock::wall(),
    );
    let report = check_widgets(&dialer, &job, &WidgetUris::new(), &agent.cancel)
        .await
        .widgets
        .unwrap();
    let states = Vec::from_iter(report.items.iter().map(|widget| widget.state.as_str()));
    assert_eq!(states, ["unchecked", "unchecked", "unchecked", "broken"]);
    assert!(!report.to_json().contains("password"));
    assert_eq!((app.asset_requests().len(), decoy.connections()), (1, 0));
}

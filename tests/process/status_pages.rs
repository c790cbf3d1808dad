//! What the public sees of outages, with a real coordinator and two real agents.

mod false_alarms;

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::process::Daemon;
use support::rig::{ALLOW, Canaries, Rig};
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::time::{Instant, sleep};

const SUMMARY: &str = "api/v2/summary.json";
const FEED: &str = "feed.atom";

/// What a case saw instead of what it expected. One run reports every case.
type Case = Result<(), String>;

fn check(is_right: bool, seen: impl std::fmt::Display) -> Case {
    is_right.then_some(()).ok_or_else(|| seen.to_string())
}

fn assert_all(cases: &[(&str, Case)]) {
    let failed = cases.iter().filter_map(|(name, case)| {
        let seen = case.as_ref().err()?;
        Some(format!("{name}: {}\n", seen.replace('\n', " ")))
    });
    let failed: String = failed.collect();
    assert!(failed.is_empty(), "\n{failed}");
}

struct Site {
    rig: Rig,
    public: SocketAddr,
    agents: Vec<Daemon>,
    canaries: Canaries,
}

impl Site {
    async fn start() -> Self {
        let rig = Rig::with_server().await;
        let mut site = Self {
            canaries: Canaries::start(&rig).await,
            rig,
            public: free_address(),
            agents: Vec::new(),
        };
        site.start_coordinator().await;
        for (name, place) in [("a", "eu/a"), ("b", "us/b")] {
            let agent = site.rig.agent(name, place, &site.canaries.args()).await;
            site.agents.push(agent);
        }
        site
    }

    async fn start_coordinator(&mut self) {
        let public = self.public.to_string();
        let own = ["--public-listen", &public];
        let limit = ["--key-requests-per-minute", "100000"];
        let args = [ALLOW, own, limit];
        self.rig.start_coordinator(args.as_flattened()).await;
    }

    async fn call(&self, method: &str, route: &str, body: Value) -> Value {
        let response = self.rig.call(method, route, &body).await;
        assert!(response.status < 300, "{route}: {}", response.body);
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    async fn put_monitor(&self, name: &str, server: &Server) {
        let spec = json!({
            "url": server.url(), "interval": "10s", "step_timeout": "4s", "total_timeout": "9s",
            "hosting": name, "expect": { "max_total": "1500ms" },
        });
        self.call("PUT", &format!("monitors/{name}"), spec).await;
    }

    async fn put_page(&self, name: &str, title: &str) {
        let components = json!([{ "name": "API", "monitors": [name] }]);
        let page = json!({ "title": title, "components": components });
        self.call("PUT", &format!("status-pages/{name}"), page)
            .await;
    }

    /// Creates a monitor and a page of the same name, and waits until the monitor is up.
    async fn service(&self, name: &str) -> Server {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        describe_tool(&server, "Searches the docs");
        self.put_monitor(name, &server).await;
        self.put_page(name, "Status").await;
        self.until_verdict(name, "up").await;
        server
    }

    /// Breaks a server, and returns the route of its incident once the page shows the outage.
    async fn outage(&self, name: &str, server: &Server) -> String {
        server.script(|script| script.status = Some(500));
        self.until_verdict(name, "outage").await;
        let shown = self.until(name, SUMMARY, "Outage affecting API", 45).await;
        shown.unwrap();
        let list = self.rig.get(&format!("incidents?monitor={name}")).await;
        format!("incidents/{}", list["incidents"][0]["id"])
    }

    async fn until_verdict(&self, name: &str, verdict: &str) {
        let route = format!("monitors/{name}/status");
        self.rig
            .until(&route, 150, |it| it["verdict"] == verdict)
            .await;
    }

    async fn get(&self, page: &str, file: &str) -> String {
        let url = format!("http://{}/status/{page}/{file}", self.public);
        Response::fetch(client().get(url)).await.body
    }

    /// Waits for a file of a page to contain `text`.
    async fn until(&self, page: &str, file: &str, text: &str, seconds: u64) -> Case {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        loop {
            let body = self.get(page, file).await;
            if body.contains(text) || Instant::now() > deadline {
                let titles = body.lines().filter(|line| line.starts_with("<title"));
                let titles: String = titles.collect();
                let seen = if titles.is_empty() { &body } else { &titles };
                return check(body.contains(text), format!("no `{text}` in {seen}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Returns the summary once the page has had time to follow a change that must not show.
    async fn settled_summary(&self, page: &str) -> Value {
        sleep(Duration::from_secs(3)).await;
        // A busy coordinator serves a cached page for up to 30 s, unless the page is edited.
        let title = telemetry::clock::wall().to_string();
        self.put_page(page, &title).await;
        serde_json::from_str(&self.get(page, SUMMARY).await).unwrap()
    }

    async fn has_downtime(&self, page: &str) -> Case {
        let status = self.rig.get(&format!("status-pages/{page}/status")).await;
        let uptime = &status["components"][0]["uptime"];
        let is_lower = uptime.as_f64().is_some_and(|it| it < 100.0);
        check(is_lower, format!("the uptime is {uptime}"))
    }

    /// Runs the command line, and returns all its output.
    async fn parallax(&self, args: &str) -> String {
        self.rig.cli().run(args).await.text()
    }
}

fn describe_tool(server: &Server, description: &str) {
    let schema = json!({ "type": "object" });
    let tool = json!({ "name": "search", "description": description, "inputSchema": schema });
    server.script(|script| script.tools = Some(vec![tool]));
}

/// Checks the indicator, the component's status and the impact of the active incident.
fn shows(summary: &Value, expected: Value) -> Case {
    let pointers = [
        "/status/indicator",
        "/components/0/status",
        "/incidents/0/impact",
    ];
    let seen = json!(pointers.map(|pointer| summary.pointer(pointer)));
    check(seen == expected, seen)
}

fn major_outage() -> Value {
    json!(["critical", "major_outage", "critical"])
}

async fn a_pause_is_no_recovery(site: &Site) -> Case {
    let server = site.service("paused").await;
    site.outage("paused", &server).await;
    site.call("POST", "monitors/paused/pause", json!({})).await;
    site.until("paused", FEED, "Closed: Outage", 45).await?;
    let text = site.get("paused", FEED).await + &site.get("paused", "").await;
    check(!text.to_lowercase().contains("resolved"), text)
}

async fn a_manual_resolution_is_no_recovery(site: &Site) -> Case {
    let server = site.service("resolved").await;
    let incident = site.outage("resolved", &server).await;
    site.call("POST", &format!("{incident}/resolve"), json!({}))
        .await;
    shows(&site.settled_summary("resolved").await, major_outage())
}

async fn an_outage_ends_although_the_server_is_slow(site: &Site) -> Case {
    let server = site.service("slow").await;
    site.outage("slow", &server).await;
    server.script(|script| (script.status, script.delay_ms) = (None, 900));
    site.until_verdict("slow", "degraded").await;
    let expected = json!(["minor", "degraded_performance", null]);
    shows(&site.settled_summary("slow").await, expected)?;
    site.until("slow", FEED, "Resolved: Outage", 0).await
}

async fn a_manual_incident_sets_the_headline(site: &Site) -> Case {
    let _server = site.service("manual").await;
    let create = "incident create manual --title Private --note Broken --public";
    let output = site.parallax(create).await;
    check(
        output.contains("is open") && !output.contains("warning"),
        output,
    )?;
    shows(&site.settled_summary("manual").await, major_outage())?;
    site.until("manual", "", ">Major outage</h2>", 0).await?;
    site.until("manual", "badge.svg", "Outage", 0).await
}

async fn a_note_that_no_page_shows_gets_a_warning(site: &Site) -> Case {
    site.rig.put(json!({})).await;
    let mut outputs = vec![
        site.parallax("incident create --title A --note B --public")
            .await,
    ];
    for request in [
        json!({ "title": "No monitor" }),
        json!({ "title": "No page", "monitors": ["docs"] }),
    ] {
        let id = site.call("POST", "incidents", request).await["id"].clone();
        for action in ["note ID B", "ack ID --note B", "resolve ID --note B"] {
            let action = action.replace("ID", &id.to_string());
            outputs.push(site.parallax(&format!("incident {action} --public")).await);
        }
    }
    outputs.retain(|output| !output.contains("warning: no status page shows this note"));
    check(outputs.is_empty(), outputs.concat())
}

async fn history_outlives_a_monitor(site: &Site) -> Case {
    let server = site.service("again").await;
    site.outage("again", &server).await;
    // The page records its history once a second.
    site.settled_summary("again").await;
    site.call("DELETE", "monitors/again", Value::Null).await;
    server.script(|script| script.status = None);
    site.put_monitor("again", &server).await;
    site.until_verdict("again", "up").await;
    let summary = site.settled_summary("again").await;
    site.has_downtime("again").await?;
    shows(&summary, json!(["none", "operational", null]))?;
    site.until("again", FEED, "Closed: Outage", 0).await
}

async fn a_changed_description_is_not_public(site: &Site) -> Case {
    let server = site.service("changed").await;
    let is_pinned = |contract: &Value| !contract["pin"].is_null();
    site.rig
        .until("monitors/changed/contract", 30, is_pinned)
        .await;
    describe_tool(&server, "Searches the docs.");
    site.until_verdict("changed", "degraded").await;
    let summary = site.settled_summary("changed").await;
    shows(&summary, json!(["none", "operational", null]))?;
    let status = site.parallax("status changed").await;
    let is_named = status.contains("search") && status.contains("description");
    check(is_named && !status.contains("affect users"), status)?;
    // The verdict stays `degraded`, but users now notice.
    server.script(|script| script.delay_ms = 900);
    site.until("changed", SUMMARY, "degraded_performance", 60)
        .await
}

#[tokio::test]
async fn the_page_follows_what_users_experienced() {
    let site = &Site::start().await;
    let cases = tokio::join!(
        a_pause_is_no_recovery(site),
        a_manual_resolution_is_no_recovery(site),
        an_outage_ends_although_the_server_is_slow(site),
        a_manual_incident_sets_the_headline(site),
        a_note_that_no_page_shows_gets_a_warning(site),
        history_outlives_a_monitor(site),
        a_changed_description_is_not_public(site),
    );
    assert_all(&[
        ("pause", cases.0),
        ("manual resolution", cases.1),
        ("slow server", cases.2),
        ("manual incident", cases.3),
        ("unpublished note", cases.4),
        ("new monitor", cases.5),
        ("changed description", cases.6),
    ]);
}

#[tokio::test]
async fn unobserved_time_is_not_uptime() {
    let mut site = Site::start().await;
    let (missed, gone, down) = tokio::join!(
        site.service("missed"),
        site.service("gone"),
        site.service("down")
    );
    tokio::join!(site.outage("gone", &gone), site.outage("down", &down));
    gone.script(|script| script.status = None);
    site.until_verdict("gone", "up").await;
    site.settled_summary("gone").await;
    let uptime = async |site: &Site| {
        let status = site.rig.get("status-pages/gone/status").await;
        status["components"][0]["uptime"].as_f64().unwrap_or(100.0)
    };
    let before = uptime(&site).await;

    site.rig.coordinator.take().unwrap().kill();
    missed.script(|script| script.status = Some(500));
    sleep(Duration::from_secs(45)).await;
    missed.script(|script| script.status = None);
    sleep(Duration::from_secs(12)).await;
    site.start_coordinator().await;
    // Under a minute has been observed, so another minute of success would add over 10 points.
    let after = uptime(&site).await;
    let gap = check(after < before + 10.0, format!("{before}%, then {after}%"));
    let late = site.until("missed", FEED, "Resolved: Outage", 90).await;
    let late = late.and(site.has_downtime("missed").await);

    site.call("DELETE", "monitors/gone", Value::Null).await;
    site.agents.iter_mut().for_each(Daemon::kill);
    site.until_verdict("down", "unknown").await;
    let summary = site.settled_summary("down").await;
    let blind = shows(&summary, major_outage());
    let blind = blind.and(check(summary["components"][0]["no_data"] == true, &summary));
    site.start_coordinator().await;
    assert_all(&[
        ("stopped coordinator", gap),
        ("late results", late),
        ("dead agents", blind),
        ("deleted monitor", site.has_downtime("gone").await),
    ]);
}

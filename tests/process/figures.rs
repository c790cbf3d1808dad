//! The API, the CLI, the web UI, status pages and messages report the same figures for an outage.

mod present;

use std::net::SocketAddr;

use jiff::Timestamp;
use model::{long_duration, short_duration};
use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

const HISTORY: &str = "monitors/docs/history";
const INCIDENTS: &str = "incidents?monitor=docs&kind=availability";
const MONITOR_PAGE: &str = "/ui/monitors/docs";
const PUBLIC_STATUS: &str = "status-pages/docs/status";

/// A coordinator and a session of its web UI.
struct Surfaces {
    rig: Rig,
    public: SocketAddr,
    cookie: String,
}

impl Surfaces {
    async fn start() -> Self {
        let public = testbed::free_address();
        let listen = ["--public-listen", &public.to_string()];
        let limit = ["--key-requests-per-minute", "100000"];
        let rig = Rig::start(&[ALLOW, listen, limit].concat()).await;
        let origin = format!("http://{}", rig.http);
        let login = client()
            .post(format!("{origin}/ui/login"))
            .header("origin", origin)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("key={}", rig.key()));
        let login = Response::fetch(login).await;
        let (cookie, _) = login.header("set-cookie").unwrap().split_once(';').unwrap();
        let cookie = cookie.to_owned();
        Self {
            rig,
            public,
            cookie,
        }
    }

    /// Returns a page if `surface` is a path, and otherwise the output of a command.
    async fn read(&self, surface: &str) -> String {
        if !surface.starts_with('/') {
            return self.rig.parallax(surface).await;
        }
        let address = if surface.starts_with("/status/") {
            self.public
        } else {
            self.rig.http
        };
        let request = client().get(format!("http://{address}{surface}"));
        Response::fetch(request.header("cookie", &self.cookie))
            .await
            .body
    }

    async fn assert_shows(&self, surface: &str, expected: &str) {
        let shown = self.read(surface).await;
        assert!(
            shown.contains(expected),
            "no `{expected}` in {surface}: {shown}"
        );
    }

    async fn put(&self, route: &str, body: Value) {
        let response = self.rig.call("PUT", route, &body).await;
        assert!(response.status < 300, "{route}: {}", response.body);
    }

    /// Edits the status page, which also discards its cached copy.
    async fn put_page(&self, title: &str) {
        let components = json!([{ "name": "API", "monitors": ["docs"] }]);
        self.put(
            "status-pages/docs",
            json!({ "title": title, "components": components }),
        )
        .await;
    }

    /// Fills the caches of the UI, and compares the surfaces just after the next rollup.
    async fn compare_probe_success(&self) {
        self.read("/ui").await;
        self.read(MONITOR_PAGE).await;
        let cached = self.rig.get(HISTORY).await;
        let is_newer = |history: &Value| history["as_of"] != cached["as_of"];
        let history = self.rig.until(HISTORY, 45, is_newer).await;
        let share = history["total"]["uptime"].as_f64().unwrap();
        assert!(0.0 < share && share < 1.0, "{history:#}");
        let percent = format!("{:.2}%", (share * 10_000.0 + 1e-7).floor() / 100.0);
        for (surface, expected) in [
            ("/ui", format!(r#"<span class="num">{percent}<"#)),
            (
                MONITOR_PAGE,
                format!(r#"Probe success</dt><dd class="value">{percent}<"#),
            ),
            ("history docs", format!(" {percent} ")),
        ] {
            self.assert_shows(surface, &expected).await;
        }
    }

    async fn compare_times(&self, id: &Value, start: Timestamp, seconds: i64) {
        let (short, long) = (short_duration(seconds), long_duration(seconds));
        let (show, page) = (format!("incident show {id}"), format!("/ui/incidents/{id}"));
        let clock = start.strftime("%T").to_string();
        let element = format!(r#"<time datetime="{start:.0}""#);
        for (surface, start, duration) in [
            (
                "incident list --state resolved",
                &clock,
                format!("  {short}  "),
            ),
            (&show, &clock, format!("resolved after {short}\n")),
            (&page, &format!("from {element}"), format!("<b>{short}</b>")),
            ("/ui/incidents", &element, format!("lasted {short}<")),
            ("/status/docs/", &clock, format!("after {long}<")),
        ] {
            self.assert_shows(surface, start).await;
            self.assert_shows(surface, &duration).await;
        }
        let published = format!("<published>{}", start.strftime("%FT%T"));
        self.assert_shows("/status/docs/feed.atom", &published)
            .await;
    }

    /// Pauses the monitor so that its uptime stops changing, and compares the surfaces.
    async fn compare_uptime(&self, first_up: Timestamp, outage_seconds: f64) {
        self.rig.parallax("monitor pause docs").await;
        let measured = telemetry::clock::wall().duration_since(first_up);
        let is_paused = |status: &Value| status["components"][0]["state"] == "no_data";
        self.rig.until(PUBLIC_STATUS, 45, is_paused).await;
        // The page reads the stored transition a moment after it sees the verdict.
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        self.put_page("Paused").await;
        let status = self.rig.get(PUBLIC_STATUS).await;
        let uptime = status["components"][0]["uptime"].as_f64().unwrap();
        let downtime = (1.0 - uptime / 100.0) * measured.as_secs_f64();
        assert!(
            (downtime - outage_seconds).abs() < 5.0,
            "{uptime}% of {measured:#}, with an outage of {outage_seconds} s"
        );
        self.assert_shows("page show docs", &format!(" {uptime:.2}% "))
            .await;
        self.assert_shows("/status/docs/", &format!("<b>{uptime:.2}%</b> uptime"))
            .await;
    }
}

fn time(value: &Value) -> Timestamp {
    value.as_str().unwrap().parse().unwrap()
}

/// Waits for a message that contains `text`, and returns its body.
async fn message(receiver: &Receiver, text: &str) -> String {
    let find = async || {
        let bodies = receiver.messages().into_iter();
        bodies
            .map(|request| request.json.to_string())
            .find(|body| body.contains(text))
    };
    wait::found(120, text, find).await
}

#[tokio::test]
async fn an_outage_has_the_same_figures_on_every_surface() {
    let surfaces = Surfaces::start().await;
    let rig = &surfaces.rig;
    let canaries = Canaries::start(rig).await;
    let mut agents = Vec::new();
    // Only two of the three witnesses are independent.
    for (name, place) in [("a", "eu/a"), ("b", "us/b"), ("c", "ap/b")] {
        agents.push(rig.agent(name, place, &canaries.args()).await);
    }
    let slack = Receiver::start(Service::Slack).await.unwrap();
    surfaces.put("channels/slack", slack.channel()).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    rig.put(json!({ "url": server.url(), "interval": "10s" }))
        .await;
    surfaces.put_page("Status").await;
    let first_up = time(&rig.until_up().await["since"]);
    rig.until_status(|status| status["witnesses"]["ok"][2].is_string())
        .await;
    surfaces
        .assert_shows(MONITOR_PAGE, r#"Agents OK</dt><dd class="value">3 of 3<"#)
        .await;

    server.script(|script| script.status = Some(500));
    let alert = message(&slack, "CRITICAL").await;
    rig.until(HISTORY, 45, |history| {
        history["total"]["uptime"].is_number()
    })
    .await;
    server.script(|script| script.status = None);
    surfaces.compare_probe_success().await;

    let resolution = message(&slack, "RESOLVED").await;
    let incident = &rig.get(INCIDENTS).await["incidents"][0];
    let id = &incident["id"];
    let start = time(&incident["since"]);
    let end = time(&incident["members"][0]["until"]);
    assert!(start < time(&incident["opened_at"]), "{incident:#}");
    assert!(end < time(&incident["resolved_at"]), "{incident:#}");
    let seconds = end.as_second() - start.as_second();
    let clock = start.strftime("%T UTC").to_string();
    let lasted = format!("after {})", long_duration(seconds));
    for (body, expected) in [
        (&alert, &clock),
        (&resolution, &end.strftime("ended %T UTC").to_string()),
        (&resolution, &lasted),
    ] {
        assert!(body.contains(expected), "no `{expected}` in {body}");
    }
    surfaces.compare_times(id, start, seconds).await;
    surfaces
        .compare_uptime(first_up, end.duration_since(start).as_secs_f64())
        .await;
}

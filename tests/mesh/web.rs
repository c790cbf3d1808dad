//! The web UI, as an HTTP client sees it.

mod ack_links;
mod bulk;
mod calls;
mod cold_start;
mod content;
mod contract;
mod corrections;
mod deploys;
mod forms;
mod ignored;
mod invitations;
mod mistakes;
mod monitors;
mod network_findings;
mod phases;
mod repeats;
mod resources;
mod results;
mod server_login;
mod sessions;
mod setup;
mod slowness;
mod snoozes;
mod stand_ins;
mod surprises;
mod tool_latency;
mod url_secrets;
mod widgets;

use std::net::SocketAddr;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::Coordinator;
use support::wait;

/// The pages that exist on every coordinator.
const LISTS: [&str; 10] = [
    "/ui",
    "/ui/corrections",
    "/ui/report",
    "/ui/report?month=2020-01&from=2020-02-03&to=2020-02-03&time_zone=Europe/Berlin",
    "/ui/maintenance",
    "/ui/add",
    "/ui/incidents",
    "/ui/deploys",
    "/ui/slos",
    "/ui/mesh",
];
/// The pages of what the first call of [`add_records`] creates for the monitor `docs`.
const RECORDS: [&str; 15] = [
    "/ui/monitors/docs",
    "/ui/monitors/docs/past",
    "/ui/report?monitor=docs",
    "/ui/monitors/docs?tab=tools",
    "/ui/monitors/docs?tab=details",
    "/ui/monitors/docs?range=24h",
    "/ui/monitors/docs?range=7d&probes=failures",
    "/ui/monitors/docs?range=30d",
    "/ui/monitors/docs?incident=1",
    "/ui/monitors/docs?from=2020-01-01T00:00&until=18446744073709551615",
    "/ui/incidents/1",
    "/ui/deploys/1",
    "/ui/gates/1",
    "/ui/slos/docs",
    "/ui/slos/docs/report.csv",
];
/// The actions of all forms that need a scope.
const FORMS: [&str; 45] = [
    "/ui/corrections/new",
    "/ui/corrections/1/withdraw",
    "/ui/status-pages/main/former-monitors",
    "/ui/monitors/docs/ignore?kind=ipv6",
    "/ui/monitors/docs/clone",
    "/ui/incidents/new",
    "/ui/incidents/1/false-alarm",
    "/ui/agents/eu-1/revoke",
    "/ui/maintenance/new",
    "/ui/maintenance/1/edit",
    "/ui/maintenance/1/cancel",
    "/ui/incidents/1/notes/1",
    "/ui/add-slo",
    "/ui/slos/docs/edit",
    "/ui/slos/docs/delete",
    "/ui/status-pages/new",
    "/ui/status-pages/main/edit",
    "/ui/status-pages/main/delete",
    "/ui/keys/new",
    "/ui/keys/invite",
    "/ui/keys/1/rotate",
    "/ui/keys/1/delete",
    "/ui/add",
    "/ui/monitors/docs/edit",
    "/ui/monitors/docs/yaml",
    "/ui/monitors/docs/delete",
    "/ui/alerts",
    "/ui/channels/new",
    "/ui/channels/hook/edit",
    "/ui/channels/hook/delete",
    "/ui/routes/new",
    "/ui/routes/all/edit",
    "/ui/routes/all/delete",
    "/ui/agents/new",
    "/ui/monitors/docs/pause",
    "/ui/monitors/docs/resume",
    "/ui/monitors/docs/traces",
    "/ui/monitors/docs/approve",
    "/ui/monitors/docs/probe",
    "/ui/incidents/1/ack",
    "/ui/incidents/1/notes",
    "/ui/incidents/1/resolve",
    "/ui/gates/1/override",
    "/ui/channels/hook/test",
    "/ui/deliveries/1/retry",
];
/// Valid values for the fields of all [`FORMS`].
const FIELDS: [(&str, &str); 9] = [
    ("monitors", "docs"),
    ("for", "1h"),
    ("objective", "99"),
    ("url", "http://127.0.0.1:9/new"),
    ("name", "new"),
    ("action", "save"),
    ("text", "Looking into it"),
    ("decision", "promote"),
    ("reason", "Checked the logs"),
];

type Pairs<'a> = &'a [(&'a str, &'a str)];

/// An HTTP client with a session cookie. It does not follow redirects.
#[derive(Clone)]
struct Browser {
    address: SocketAddr,
    cookie: String,
    csrf: String,
}

impl Browser {
    fn new(coordinator: &Coordinator) -> Self {
        Self {
            address: coordinator.bound.http,
            cookie: String::new(),
            csrf: String::new(),
        }
    }

    async fn log_in(coordinator: &Coordinator, key: &str) -> Self {
        let browser = Self::new(coordinator);
        let response = browser.post("/ui/login", &[("key", key)]).await;
        browser.accept(&response).await
    }

    /// Stores the cookie of a successful login, and reads the session's CSRF token.
    async fn accept(mut self, login: &Response) -> Self {
        assert_eq!(login.status, 303, "{}", login.body);
        let cookie = login.header("set-cookie").unwrap();
        cookie
            .split(';')
            .next()
            .unwrap()
            .clone_into(&mut self.cookie);
        let page = self.page("/ui").await;
        let (_, rest) = page.split_once(r#"name="csrf" value=""#).unwrap();
        rest.split('"').next().unwrap().clone_into(&mut self.csrf);
        self
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        headers: Pairs<'_>,
        form: Pairs<'_>,
    ) -> Response {
        let url = format!("http://{}{path}", self.address);
        let mut request = client().request(method.parse().unwrap(), url);
        for (name, value) in headers.iter().chain(&[("cookie", self.cookie.as_str())]) {
            request = request.header(*name, *value);
        }
        if method == "POST" {
            let body = url::form_urlencoded::Serializer::new(String::new())
                .extend_pairs(form)
                .append_pair("csrf", &self.csrf)
                .finish();
            let media = "application/x-www-form-urlencoded";
            request = request.header("content-type", media).body(body);
        }
        Response::fetch(request).await
    }

    async fn get(&self, path: &str) -> Response {
        self.send("GET", path, &[], &[]).await
    }

    async fn post(&self, path: &str, form: Pairs<'_>) -> Response {
        self.send("POST", path, &[], form).await
    }

    /// Returns the body of a page that must exist.
    async fn page(&self, path: &str) -> String {
        let response = self.get(path).await;
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        response.body
    }

    /// Sends a form that must succeed, and returns the page that it leads to.
    async fn submit(&self, path: &str, form: Pairs<'_>) -> String {
        let response = self.post(path, form).await;
        assert_eq!(response.status, 303, "{path}: {}", response.body);
        self.page(response.header("location").unwrap()).await
    }

    /// Waits up to 90 s for a page to contain `text`, and returns the page.
    async fn until(&self, path: &str, text: &str) -> String {
        let read = async || self.page(path).await;
        wait::value(90, &format!("{text} in {path}"), read, |page| {
            page.contains(text)
        })
        .await
    }

    async fn has_session(&self) -> bool {
        self.get("/ui").await.status == 200
    }
}

/// Returns a page as the administrator sees it.
pub(crate) async fn page(coordinator: &Coordinator, path: &str) -> String {
    let browser = Browser::log_in(coordinator, &coordinator.key).await;
    browser.page(path).await
}

/// Makes an API call that must succeed, with the admin key.
async fn api(coordinator: &Coordinator, method: &str, route: &str, body: Value) -> Value {
    let body = Some(body).filter(|body| !body.is_null());
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    let path = format!("/api/v1/{route}");
    let response = coordinator.call(method, &path, &body).await;
    assert!(response.status < 300, "{route}: {}", response.body);
    serde_json::from_str(&response.body).unwrap_or_default()
}

async fn read(coordinator: &Coordinator, route: &str) -> Value {
    api(coordinator, "GET", route, Value::Null).await
}

/// Creates a key, and returns its ID and its value.
async fn create_key(coordinator: &Coordinator, request: Value) -> (String, String) {
    let key = api(coordinator, "POST", "keys", request).await;
    let text = |field: &str| key[field].as_str().unwrap().to_owned();
    (text("id"), text("key"))
}

/// Adds a monitor that no agent probes, with its records.
async fn add_monitor(coordinator: &Coordinator, name: &str) {
    let spec = json!({ "url": format!("http://127.0.0.1:9/{name}"), "labels": { "team": name } });
    assert_eq!(coordinator.put(name, &spec).await.status, 201);
    add_records(coordinator, name, name).await;
}

/// Adds an incident, a deploy, a gate, maintenance and an SLO for a monitor. `text` is the title and version.
async fn add_records(coordinator: &Coordinator, monitor: &str, text: &str) {
    let incident = json!({ "title": text, "monitors": [monitor] });
    api(coordinator, "POST", "incidents", incident).await;
    let deploy = json!({ "monitors": [monitor], "version": text });
    let deploy = api(coordinator, "POST", "deploys", deploy).await;
    let gate = json!({ "monitor": monitor, "deploy": deploy["id"] });
    api(coordinator, "POST", "gates", gate).await;
    let from = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24)).to_string();
    let plan = json!({ "monitors": [monitor], "from": from, "for": "1h", "public_text": text });
    api(coordinator, "POST", "maintenance", plan).await;
    let slo = json!({ "monitors": [monitor], "objective": 99.9 });
    api(coordinator, "PUT", &format!("slos/{monitor}"), slo).await;
    let status = format!("/api/v1/slos/{monitor}/status");
    wait::until(30, &status, async || {
        coordinator.call("GET", &status, "").await.status == 200
    })
    .await;
}

/// Returns the action and target of each successful call in the audit log that `actor` made.
async fn audited(coordinator: &Coordinator, actor: &str) -> Vec<String> {
    let log = read(coordinator, "audit?limit=1000").await;
    let entries = log["entries"].as_array().unwrap().iter();
    let entries = entries.filter(|entry| entry["actor"] == actor && entry["outcome"] == "ok");
    let describe = |entry: &Value| {
        assert_eq!(entry["address"], "127.0.0.1");
        let text = |field: &str| entry[field].as_str().unwrap_or("-");
        format!("{} {}", text("action"), text("target"))
    };
    let mut calls: Vec<String> = entries.map(describe).collect();
    calls.sort();
    calls
}

/// Returns the first heading below a page's title.
fn headline(page: &str) -> &str {
    let (_, rest) = page.split_once("<h2>").unwrap();
    rest.split_once("</h2>").unwrap().0
}

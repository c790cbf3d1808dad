//! Tests the alerts about a server whose responses differ by region.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};
use tokio::net::TcpListener;

/// How a CDN location answers for one monitor.
#[derive(Clone, Copy)]
enum Answer {
    Status(StatusCode),
    Release(&'static str, &'static [&'static str]),
}

const FIRST_RELEASE: Answer = Answer::Release("1.0.0", &["list", "search"]);

/// The answers that differ from [`FIRST_RELEASE`], by monitor and region.
type Answers = Arc<Mutex<BTreeMap<(String, String), Answer>>>;

async fn respond(
    State(answers): State<Answers>,
    Path(monitor): Path<String>,
    headers: HeaderMap,
    Json(message): Json<Value>,
) -> Response {
    let agent = headers["user-agent"].to_str().unwrap();
    let region = &agent.split_once("https://").unwrap().1[..2];
    let location = if region == "sa" { "GRU" } else { "FRA" };
    let cdn = [
        ("server", "cloudflare".to_owned()),
        ("cf-ray", format!("8f3a1c2b4d5e6f70-{location}")),
    ];

    let answer = answers.lock().get(&(monitor, region.to_owned())).copied();
    let (version, tools) = match answer.unwrap_or(FIRST_RELEASE) {
        Answer::Status(status) => return (status, cdn).into_response(),
        Answer::Release(version, tools) => (version, tools),
    };
    let tool = |name| json!({ "name": name, "description": "Reads.", "inputSchema": { "type": "object" } });
    let result = match message["method"].as_str() {
        _ if message["id"].is_null() => return (StatusCode::ACCEPTED, cdn).into_response(),
        Some("initialize") => json!({
            "protocolVersion": "2025-11-25",
            "capabilities": { "tools": {} },
            "serverInfo": { "name": "shop", "version": version },
        }),
        Some("tools/list") => json!({ "tools": Vec::from_iter(tools.iter().map(tool)) }),
        _ => json!({}),
    };
    (
        cdn,
        Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })),
    )
        .into_response()
}

struct Mesh {
    rig: Rig,
    /// Each is named after its region.
    agents: Vec<Daemon>,
    chat: Receiver,
    answers: Answers,
    address: SocketAddr,
    _canaries: Canaries,
}

impl Mesh {
    async fn start(places: &[&str]) -> Self {
        let answers = Answers::default();
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let router = axum::Router::new().route("/{monitor}", axum::routing::post(respond));
        tokio::spawn(axum::serve(socket, router.with_state(Arc::clone(&answers))).into_future());

        let rig = Rig::start(&ALLOW).await;
        let canaries = Canaries::start(&rig).await;
        let mut agents = Vec::new();
        for place in places {
            let region = &place[..2];
            let contact = format!("--contact=https://{region}.example");
            let args = [canaries.args(), vec![&contact]].concat();
            agents.push(rig.agent(region, place, &args).await);
        }
        let chat = Receiver::start(Service::Slack).await.unwrap();
        assert_eq!(
            rig.call("PUT", "channels/chat", &chat.channel())
                .await
                .status,
            201
        );

        Self {
            rig,
            agents,
            chat,
            answers,
            address,
            _canaries: canaries,
        }
    }

    /// Adds a monitor, and waits until every agent has reported its tool list.
    async fn add(&self, monitor: &str) {
        let url = format!("http://{}/{monitor}", self.address);
        let spec = json!({ "url": url, "era": "legacy", "interval": "10s", "hosting": monitor });
        self.rig.put_at(&format!("monitors/{monitor}"), spec).await;

        let has_all = |contract: &Value| {
            contract["seen"][0]["agents"].as_array().map(Vec::len) == Some(self.agents.len())
        };
        self.rig
            .until(&format!("monitors/{monitor}/contract"), 90, has_all)
            .await;
    }

    fn answer(&self, monitor: &str, regions: &[&str], answer: Answer) {
        let keys = regions
            .iter()
            .map(|region| (monitor.to_owned(), (*region).to_owned()));
        self.answers.lock().extend(keys.map(|key| (key, answer)));
    }

    /// Returns the first message that contains `text`.
    async fn until_told(&self, text: &str) -> String {
        let bodies = async || {
            Vec::from_iter(
                self.chat
                    .messages()
                    .iter()
                    .map(|message| message.json.to_string()),
            )
        };
        let find = |bodies: &Vec<String>| bodies.iter().find(|body| body.contains(text)).cloned();
        find(&wait::value(120, text, bodies, |bodies| find(bodies).is_some()).await).unwrap()
    }

    async fn until_titled(&self, monitor: &str, title: &str) {
        let has_title = |list: &Value| list["incidents"][0]["title"] == title;
        self.rig
            .until(&format!("incidents?monitor={monitor}"), 120, has_title)
            .await;
    }
}

const FOUR: [&str; 4] = ["eu/a", "us/a", "ap/c", "sa/d"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_location_that_serves_most_regions_pages_and_releases_name_their_regions() {
    let mesh = Mesh::start(&FOUR).await;
    let location = async {
        mesh.add("most").await;
        mesh.answer(
            "most",
            &["eu", "us", "ap"],
            Answer::Status(StatusCode::BAD_GATEWAY),
        );
        mesh.until_told("most is down at cloudflare FRA").await;
    };
    let change = async {
        mesh.add("lost").await;
        mesh.answer("lost", &["ap"], Answer::Release("1.0.0", &["list"]));
        mesh.until_titled(
            "lost",
            "lost has a breaking change to the tool search in ap",
        )
        .await;
    };
    tokio::join!(location, change, approve_rollout(&mesh));
}

/// Approves a release that has missed ap, which has then not removed a tool.
async fn approve_rollout(mesh: &Mesh) {
    let rig = &mesh.rig;
    mesh.add("shop").await;
    let release = Answer::Release("2.0.0", &["list", "order", "search"]);
    mesh.answer("shop", &["eu", "us", "sa"], release);

    // A region that has not probed since the release is neither ahead nor behind.
    let is_rolled_out = |status: &Value| {
        let rollout = &status["rollout"];
        rollout["behind"] == json!(["ap"]) && rollout["ahead"] == json!(["eu", "sa", "us"])
    };
    rig.until("monitors/shop/status", 90, is_rolled_out).await;
    rig.parallax("contract approve shop").await;
    let is_compared = |status: &Value| status["contract_drift"]["worst"] == "breaking";
    let status = rig.until("monitors/shop/status", 90, is_compared).await;

    let why = status["why"].as_str().unwrap();
    assert!(
        why.contains("still runs 1.0.0 in ap. eu, sa and us have run 2.0.0 since"),
        "{why}"
    );
    let shown = rig.parallax("status shop").await;
    assert!(!shown.contains("removed"), "{shown}");

    // A breaking change would have opened its incident before the next round of probes.
    let approved_at = status["as_of"].as_str();
    let has_probed = |status: &Value| {
        let mut regions = status["regions"].as_array().unwrap().iter();
        regions.all(|region| region["last_probe_at"].as_str() > approved_at)
    };
    rig.until("monitors/shop/status", 90, has_probed).await;
    assert_eq!(
        rig.get("incidents?monitor=shop").await["incidents"],
        json!([])
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_that_fail_with_the_server_are_not_called_reachable_at_full_size() {
    let mut mesh = Mesh::start(&FOUR).await;
    mesh.add("shop").await;

    mesh.agents.drain(..2).for_each(drop);
    mesh.answer(
        "shop",
        &["ap", "sa"],
        Answer::Status(StatusCode::BAD_GATEWAY),
    );

    let page = mesh.until_told("CRITICAL").await;
    assert!(
        page.contains("No result from") && !page.contains("Still reachable"),
        "{page}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_of_one_agent_is_no_lockout_when_the_other_stops_at_full_size() {
    let mut mesh = Mesh::start(&["eu/a", "us/b"]).await;
    mesh.add("shop").await;

    mesh.answer("shop", &["eu"], Answer::Status(StatusCode::FORBIDDEN));
    mesh.until_titled("shop", "shop is failing from eu").await;
    mesh.agents.truncate(1);

    let has_page = |list: &Value| list["incidents"][0].is_object();
    let list = mesh
        .rig
        .until("incidents?severity=critical", 540, has_page)
        .await;
    assert_eq!(list["incidents"][0]["kind"], "mesh", "{list:#}");
    assert_eq!(
        mesh.rig.get("monitors/shop/status").await["reason"],
        "agents_blocked"
    );
}

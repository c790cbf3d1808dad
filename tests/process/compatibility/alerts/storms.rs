//! What worked in 0.5.0, when each outage had its own incident, also works in a storm.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::{Value, json};
use support::http_client::{Response, client, send};
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::free_address;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};

async fn call(rig: &Rig, method: &str, route: &str, body: Value) -> Value {
    let response = rig.call(method, route, &body).await;
    assert!(response.status < 300, "{route}: {}", response.body);
    response.json()
}

/// Creates a monitor of a failing server at its own hosting provider.
async fn add_failing(rig: &Rig, name: &str) -> Server {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| script.status = Some(500));
    let spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "4s", "total_timeout": "9s",
        "hosting": name,
    });
    call(rig, "PUT", &format!("monitors/{name}"), spec).await;
    server
}

/// Waits for a monitor's critical incident, and returns its route.
async fn outage_of(rig: &Rig, name: &str) -> String {
    let route = format!("incidents?monitor={name}&state=open");
    let is_down = |list: &Value| list["incidents"][0]["severity"] == "critical";
    let list = rig.until(&route, 90, is_down).await;
    format!("incidents/{}", list["incidents"][0]["id"])
}

/// The owner of one failing monitor, with a restricted key and a status page.
struct Owner {
    api: SocketAddr,
    key: String,
    incident: String,
    _server: Server,
}

impl Owner {
    async fn fail(rig: &Rig, name: &str) -> Self {
        let server = add_failing(rig, name).await;
        let page = json!({ "title": name, "components": [{ "name": "API", "monitors": [name] }] });
        call(rig, "PUT", &format!("status-pages/{name}"), page).await;
        let key = json!({ "name": name, "scopes": ["read", "respond"], "monitors": [name] });
        let key = call(rig, "POST", "keys", key).await;

        Self {
            api: rig.http,
            key: key["key"].as_str().unwrap().to_owned(),
            incident: outage_of(rig, name).await,
            _server: server,
        }
    }

    /// Calls a route below the owner's incident, which must succeed.
    async fn call(&self, method: &str, suffix: &str, body: &str) -> Response {
        let path = format!("/api/v1/{}{suffix}", self.incident);
        let response = send(self.api, &self.key, method, &path, body).await;
        assert_eq!(response.status, 200, "{method} {path}: {}", response.body);
        response
    }
}

#[tokio::test]
async fn notes_and_responses_belong_to_the_monitors_of_their_key() {
    let public = free_address();
    let listen = public.to_string();
    let args = [ALLOW, ["--public-listen", &listen]];
    let mut rig = Rig::start(args.as_flattened()).await;
    let canaries = Canaries::start(&rig).await;
    let _first = rig.agent("a", "eu/a", &canaries.args()).await;
    let _second = rig.agent("b", "us/b", &canaries.args()).await;

    let mut servers = Vec::new();
    for number in 0..10 {
        servers.push(add_failing(&rig, &format!("m{number}")).await);
    }
    for number in 0..10 {
        outage_of(&rig, &format!("m{number}")).await;
    }
    let bank = Owner::fail(&rig, "bank").await;
    for note in [
        r#"{"text": "ledger is late", "public": true}"#,
        r#"{"text": "ledger is lost"}"#,
    ] {
        bank.call("POST", "/notes", note).await;
    }
    let shop = Owner::fail(&rig, "shop").await;
    assert_eq!(bank.incident, shop.incident);

    rig.start_coordinator(args.as_flattened()).await;
    for file in ["", "feed.atom", "api/v2/summary.json"] {
        for (name, has_note) in [("bank", true), ("shop", false)] {
            let path = format!("/status/{name}/{file}");
            let page = Response::fetch(client().get(format!("http://{public}{path}"))).await;
            assert_eq!(
                (page.status, page.body.contains("ledger")),
                (200, has_note),
                "{path}"
            );
        }
    }

    bank.call("DELETE", "/notes/2", "").await;
    for (action, state) in [("/ack", "acknowledged"), ("/resolve", "resolved")] {
        let response = bank.call("POST", action, r#"{"note": "ledger"}"#).await;
        assert!(!response.body.contains("shop"), "{}", response.body);
        assert_eq!(response.json()["state"], state);
        assert_eq!(rig.get(&bank.incident).await["state"], "open");

        let path = format!("/api/v1/incidents?state={state}&kind=availability");
        let list = send(rig.http, &bank.key, "GET", &path, "").await.json();
        assert_eq!(list["incidents"][0]["id"], response.json()["id"]);
    }

    rig.parallax("monitor pause bank").await;
    let has_left = |storm: &Value| storm["members"][0]["state"] == "paused";
    rig.until(&bank.incident, 30, has_left).await;
    let marked = bank
        .call("PUT", "/false-alarm", r#"{"reason": "ledger"}"#)
        .await;
    assert_eq!(marked.json()["false_alarm"]["reason"], "ledger");

    let seen = shop.call("GET", "", "").await.body;
    assert!(!seen.contains("ledger") && !seen.contains("bank"), "{seen}");
    let unmarked = bank.call("DELETE", "/false-alarm", "").await;
    assert_eq!(unmarked.json()["false_alarm"], Value::Null);
}

/// A manual incident is cut like a storm, and needs no agents.
#[tokio::test]
async fn webhooks_name_every_member_at_full_size() {
    let args = [ALLOW, ["--key-requests-per-minute", "100000"]];
    let rig = Rig::start(args.as_flattened()).await;
    let hook = Receiver::start(Service::Webhook).await.unwrap();
    call(&rig, "PUT", "channels/hook", hook.channel()).await;
    let names = BTreeSet::from_iter((0..600).map(|number| format!("m{number}")));
    for name in &names {
        let spec = json!({ "url": format!("{}/{name}", rig.url) });
        call(&rig, "PUT", &format!("monitors/{name}"), spec).await;
    }

    let incident = json!({ "title": "All are down", "monitors": names });
    call(&rig, "POST", "incidents", incident).await;

    let count_named = async || {
        let messages = hook.messages();
        let lists = messages
            .iter()
            .filter_map(|message| message.json["data"]["monitors"].as_array());
        json!(BTreeSet::from_iter(lists.flatten().map(Value::as_str)).len())
    };
    wait::value(
        30,
        "every monitor is named",
        count_named,
        |count: &Value| *count == 600,
    )
    .await;
    assert_eq!(hook.problems(), [""; 0]);
}

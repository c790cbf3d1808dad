//! Compares the API's responses to each kind of key, and to malformed query strings, with those of
//! release 0.10.0.
//!
//! Each row of the tables in `access/` is a request and the release's responses. The requests run in
//! order, and some change the coordinator's state. To record the tables, set
//! `PARALLAX_COORDINATOR_BIN` to a released coordinator and `PARALLAX_RECORD_ACCESS` to a directory.
//! Never record them with the build under test.

mod requests;

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::path::Path;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::rig::Rig;

use requests::{Request, operations};

const SCOPES: [&str; 7] = [
    "read", "probe", "write", "agents", "respond", "deploy", "admin",
];
/// The scopes that a key can have if it is restricted to monitors.
const RESTRICTED_SCOPES: [&str; 4] = ["probe", "write", "respond", "deploy"];

/// A coordinator with the monitors `docs` and `other`. Each has an SLO of the same name, and an
/// incident, a deploy and a gate with the number 1 or 2.
struct Scene {
    rig: Rig,
    client: reqwest::Client,
    document: Value,
    /// The name and secret of each kind of key. Restricted keys are restricted to `docs`.
    keys: Vec<(&'static str, String)>,
    sent: Cell<u32>,
}

impl Scene {
    async fn start() -> Self {
        let rig = Rig::start(&["--trusted-proxies", "127.0.0.1/32"]).await;
        for name in ["docs", "other"] {
            rig.put_at(&format!("monitors/{name}"), json!({})).await;
            for (method, route) in [
                ("PUT", format!("slos/{name}").as_str()),
                ("POST", "incidents"),
                ("POST", "deploys"),
                ("POST", "gates"),
            ] {
                let body = requests::body(&format!("/api/v1/{route}"), name);
                let response = rig.call(method, route, &body).await;
                assert_eq!(response.status, 201, "{route}: {}", response.body);
            }
        }
        let create = async |request: Value| {
            let key = rig.call("POST", "keys", &request).await.json();
            key["key"].as_str().unwrap().to_owned()
        };
        let mut keys = vec![
            ("none", String::new()),
            ("invalid", "plxk_invalid".to_owned()),
        ];
        for scope in SCOPES {
            keys.push((
                scope,
                create(json!({ "name": scope, "scope": scope })).await,
            ));
        }
        for (name, scopes) in [
            ("docs-read", &["read"][..]),
            ("docs-all", &RESTRICTED_SCOPES),
        ] {
            let request = json!({ "name": name, "scopes": scopes, "monitors": ["docs"] });
            keys.push((name, create(request).await));
        }
        Self {
            document: rig.get("openapi.json").await,
            rig,
            client: client(),
            keys,
            sent: Cell::new(0),
        }
    }

    /// Sends a request. If its body contains `{key}`, the key is sent only there.
    async fn send(&self, request: &Request, key: &str) -> Response {
        let recently = telemetry::clock::wall() - jiff::SignedDuration::from_mins(1);
        let path = request.path.replace("{time}", &recently.to_string());
        let body = request
            .body
            .replace("{url}", &self.rig.url)
            .replace("{key}", key);
        // Each request names another client, so that the limits per address do not apply.
        let sender = Ipv4Addr::from_bits(0x0a00_0000 + self.sent.replace(self.sent.get() + 1));
        let url = format!("http://{}{path}", self.rig.http);
        let mut builder = (self.client.request(request.method.parse().unwrap(), url))
            .header("content-type", "application/json")
            .header("x-forwarded-for", sender.to_string())
            .body(body);
        if !key.is_empty() && !request.body.contains("{key}") {
            builder = builder.bearer_auth(key);
        }
        Response::fetch(builder).await
    }

    /// Returns the status for each kind of key.
    async fn statuses(&self, request: &Request) -> String {
        let mut statuses = Vec::new();
        for (_, key) in &self.keys {
            statuses.push(self.send(request, key).await.status.to_string());
        }
        statuses.join(" ")
    }

    /// Returns the status for the admin key, and the type of the problem if there is one.
    async fn outcome(&self, request: &Request) -> String {
        let response = self.send(request, &self.rig.key()).await;
        if response.status < 400 {
            return response.status.to_string();
        }
        let kind = response.json()["type"].as_str().unwrap().to_owned();
        format!("{} {kind}", response.status)
    }

    /// Returns whether an operation that the release did not have now serves the request.
    fn is_added(&self, request: &Request, released: &str) -> bool {
        let was_unsupported = released.contains("405") || released.split(' ').all(|it| it == "404");
        was_unsupported && operations(&self.document).any(|it| it.serves(request))
    }

    /// Compares the results of `observe` with the table `name`, or records that table.
    async fn compare(
        &self,
        name: &str,
        (columns, requests): (&str, Vec<Request>),
        observe: impl AsyncFn(&Request) -> String,
    ) {
        if let Some(folder) = std::env::var_os("PARALLAX_RECORD_ACCESS") {
            let mut text = format!("{columns}\tmethod\tpath\tbody\n");
            for request in &requests {
                let Request { method, path, body } = request;
                text += &format!("{}\t{method}\t{path}\t{body}\n", observe(request).await);
            }
            return std::fs::write(Path::new(&folder).join(name), text).unwrap();
        }
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("process/access");
        let table = std::fs::read_to_string(folder.join(name)).unwrap();
        let rows: Vec<_> = table.lines().skip(1).map(parse_row).collect();
        assert!(!rows.is_empty(), "{name} is empty");
        let mut differences = Vec::new();
        for (released, request) in rows {
            if self.is_added(&request, released) {
                continue;
            }
            let now = observe(&request).await;
            if now != released {
                differences.push(format!(
                    "{request:?}\n  released {released}\n  now      {now}"
                ));
            }
        }
        assert!(
            differences.is_empty(),
            "{columns}\n{}",
            differences.join("\n")
        );
    }
}

fn parse_row(line: &str) -> (&str, Request) {
    let [released, method, path, body] = line.split('\t').collect::<Vec<_>>()[..] else {
        panic!("the row does not have four columns: {line}");
    };
    (released, Request::new(method, path, body))
}

#[tokio::test]
async fn each_kind_of_key_gets_the_released_status() {
    let scene = Scene::start().await;
    let columns = Vec::from_iter(scene.keys.iter().map(|(name, _)| *name)).join(" ");
    let requests = requests::for_keys(&scene.document);
    let observe = async |request: &Request| scene.statuses(request).await;
    scene
        .compare("keys.tsv", (&columns, requests), observe)
        .await;
}

#[tokio::test]
async fn each_query_string_gets_the_released_status_and_problem_type() {
    let scene = Scene::start().await;
    let requests = requests::for_queries(&scene.document);
    let observe = async |request: &Request| scene.outcome(request).await;
    scene
        .compare("queries.tsv", ("outcome", requests), observe)
        .await;
}

/// This also covers the operations that were added after the release.
#[tokio::test]
async fn every_operation_declares_a_scope_and_enforces_it() {
    let scene = Scene::start().await;
    for operation in operations(&scene.document) {
        let request = operation.request("missing");
        let security = operation.object["security"].as_array().unwrap();
        let Some(needed) = security.first().map(|it| it["key"][0].as_str().unwrap()) else {
            // A new public operation must be a deliberate decision: list it here.
            let public = [
                "exchangeToken",
                "getDocument",
                "getHealth",
                "getReplicaHealth",
                "getSummary",
                "isAlive",
                "isReady",
            ];
            let id = operation.object["operationId"].as_str().unwrap();
            assert!(public.contains(&id), "{id} needs no API key");
            continue;
        };
        assert!(SCOPES.contains(&needed), "{request:?} needs {needed}");
        for (name, key) in scene
            .keys
            .iter()
            .filter(|(name, _)| !name.starts_with("docs-"))
        {
            let status = scene.send(&request, key).await.status;
            let expected = match *name {
                "none" | "invalid" => Some(401),
                _ if [needed, "admin"].contains(name) || needed == "read" => None,
                _ => Some(403),
            };
            let rejection = Some(status).filter(|status| [401, 403].contains(status));
            assert_eq!(rejection, expected, "{request:?} with the key {name}");
        }
    }
}

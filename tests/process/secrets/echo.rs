//! A server that quotes the request's credential in its error, in many forms.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use support::process::Daemon;
use support::receiver::Receiver;
use support::rig::Canaries;

use super::{Mesh, Secrets, start};

/// Its punctuation is escaped in URLs, JSON and HTML. It is in lower case, as the server reads it.
const KEY: &str = "k7c2/nq9x+ar4y&e8ch/0e5d+w3zt&6mb1";

/// Returns the forms in which the server repeats a key.
fn forms(key: &str) -> Vec<String> {
    let in_url: String = url::form_urlencoded::byte_serialize(key.as_bytes()).collect();
    vec![
        key.to_owned(),
        key.to_uppercase(),
        key[..16].to_owned(),
        key[key.len() - 12..].to_owned(),
        in_url.replace('%', "%25"),
        in_url,
        key.replace('/', "\\/").replace('&', "\\u0026"),
        key.replace('&', "&amp;").replace('/', "&#x2F;"),
        STANDARD.encode(key),
        URL_SAFE_NO_PAD.encode(format!("Bearer {key}")),
    ]
}

async fn server() -> Receiver {
    Receiver::with_responder(|request| {
        let mut lines = request.head.lines();
        let key = lines.find_map(|line| line.strip_prefix("authorization: bearer "));
        let all = forms(key.unwrap_or(KEY)).join(" ");
        // The repeats put a secret across the end of the excerpt and of the body.
        let body = format!("no slots for {}", format!("{all} ").repeat(40));
        let headers =
            format!("x-request-id: r-1 {all}\r\nvia: {all}\r\nwww-authenticate: {all}\r\n");
        (500, headers.leak(), body.into_bytes())
    })
    .await
}

/// Starts two more agents, with which the first is a quorum.
async fn witnesses(mesh: &Mesh, canaries: &Canaries) -> Vec<Daemon> {
    let mut agents = Vec::new();
    for name in ["us", "ap"] {
        let request = json!({ "agent": name, "region": name, "provider": name });
        let created = mesh.call("POST", "/api/v1/tokens", &request).await;
        let (token, state) = (mesh.name(&format!("{name}.token")), mesh.name(name));
        std::fs::write(&token, created["token"].as_str().unwrap()).unwrap();
        let own = [
            "--token-file",
            &token,
            "--state-dir",
            &state,
            "--resolver",
            "127.0.0.1:9",
        ];
        let log = mesh.path(&format!("{name}.log"));
        agents.push(start(
            "parallax-agent",
            &[&own[..], &canaries.args()].concat(),
            &log,
        ));
    }
    agents
}

/// Causes an incident, searches its first message, and returns its number.
pub(super) async fn plant(mesh: &Mesh, canaries: &Canaries, secrets: &mut Secrets) -> String {
    for form in forms(KEY) {
        // A cut leaves the start behind, except in the form that starts with the scheme.
        let start = if form.starts_with(&STANDARD.encode("Bearer")) {
            10
        } else {
            0
        };
        secrets.plant("echoed credential", &form[start..start + 11]);
        secrets.plant("echoed credential", &form[form.len() - 11..]);
    }
    let _agents = witnesses(mesh, canaries).await;
    let (target, hook) = (server().await, Receiver::start().await);
    let channel = json!({ "type": "webhook", "url": format!("http://{}/", hook.address) });
    mesh.call("PUT", "/api/v1/channels/listening", &channel)
        .await;
    let spec = json!({
        "url": format!("http://{}/mcp", target.address), "interval": "10s", "hosting": "echo",
        "headers": { "authorization": format!("Bearer {KEY}") },
    });
    mesh.call("PUT", "/api/v1/monitors/echoed", &spec).await;
    let message = || {
        let bodies = hook.requests().into_iter();
        let mut bodies = bodies.map(|it| serde_json::from_slice::<Value>(&it.body).unwrap());
        bodies.find(|it| it["data"]["failures"][0]["monitor"] == "echoed")
    };
    mesh.until("the echo is reported", || message().is_some())
        .await;
    let message = message().unwrap();
    secrets.search("a notification", message.to_string().as_bytes());
    let id = message["data"]["id"].to_string();
    let incident = mesh
        .call("GET", &format!("/api/v1/incidents/{id}"), &Value::Null)
        .await;
    let failure = &incident["failures"][0];
    for (field, start) in [
        ("excerpt", "no slots for [redacted]"),
        ("body", "no slots for [redacted]"),
        ("request_id", "r-1 [redacted]"),
    ] {
        let text = failure[field].as_str().unwrap();
        assert!(text.starts_with(start), "{failure:#}");
        secrets.search(field, text.as_bytes());
    }
    id
}

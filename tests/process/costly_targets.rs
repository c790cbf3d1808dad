//! Costly responses and paths keep an agent within its memory, and other monitors watched.

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use serde_json::{Value, json};
use support::rig::{ALLOW, Rig};

/// `MemoryMax` in the agent's unit.
const MAX_AGENT_KB: u64 = 256 << 10;

fn tool_result(name: &str) -> Value {
    if name == "lists" {
        let lists = (0..10).fold(json!(1), |inner, _| json!([inner]));
        return json!({ "content": [], "structuredContent": { "lists": lists } });
    }

    let rows = format!("[{}{{}}]", r#"{"a":1},"#.repeat(280_000));
    json!({ "content": [{ "type": "text", "text": rows }] })
}

/// Responds as a stateless legacy server. Each result has 60 kB of quota headers.
async fn respond(Json(message): Json<Value>) -> Response {
    let tool = |name| json!({ "name": name, "inputSchema": { "type": "object" } });
    let result = match message["method"].as_str().unwrap() {
        "initialize" => json!({ "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "costly", "version": "1" } }),
        "notifications/initialized" => return StatusCode::ACCEPTED.into_response(),
        "tools/list" => json!({ "tools": [tool("lists"), tool("rows")] }),
        "tools/call" if message["params"]["name"] == "write" => {
            json!({ "content": [], "isError": true })
        }
        "tools/call" => tool_result(message["params"]["name"].as_str().unwrap()),
        _ => json!({}),
    };

    let headers = [
        ("ratelimit", "a,".repeat(15_000)),
        ("ratelimit-policy", "b,".repeat(15_000)),
    ];
    let reply = json!({ "jsonrpc": "2.0", "id": message["id"], "result": result });
    (headers, Json(reply)).into_response()
}

async fn serve() -> String {
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", socket.local_addr().unwrap());
    let router = axum::Router::new().route("/mcp", axum::routing::post(respond));
    tokio::spawn(axum::serve(socket, router).into_future());
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unchecked_assertion_promotes_no_gate_and_allows_no_guarded_call() {
    let url = serve().await;
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("eu-1", "eu/a", &ALLOW).await;
    let guard = json!({ "assert": [{ "json_path": "$[*].a", "equals": 1 }] });
    // The second call would fail the probe.
    let calls =
        json!([{ "name": "rows", "expect": guard }, { "name": "write", "idempotent": false }]);
    rig.put(json!({ "url": url, "era": "legacy", "interval": "10s", "calls": calls }))
        .await;
    rig.until_status(|status| status["verdict"] == "degraded")
        .await;

    let gate = json!({ "monitor": "docs", "warmup": "1s", "for": "10s", "timeout": "20s" });
    let created = rig.call("POST", "gates", &gate).await;
    assert!(created.status < 300, "{}", created.body);
    let gate = rig
        .until("gates/1", 90, |gate| gate["decision"] != "pending")
        .await;
    assert_eq!(gate["decision"], "inconclusive", "{gate:#}");
    assert!(
        gate["why"].to_string().contains("exceeded a limit"),
        "{gate:#}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn costly_servers_and_paths_do_not_keep_an_outage_from_paging() {
    let url = serve().await;
    let mut rig = Rig::start(&[]).await;
    let agent = rig.agent("eu-1", "eu/a", &ALLOW).await;

    let repeated = format!("$.lists{}", "[0,0,0,0,0,0,0,0,0,0]".repeat(9));
    let limits = [
        ("lists", repeated.as_str(), "2000000 steps"),
        ("rows", "$[*].a", "300000 values"),
    ];
    for (tool, path, _) in limits {
        let assertion = json!({ "json_path": path, "equals": 1 });
        let call = json!({ "name": tool, "expect": { "assert": [assertion, assertion] } });
        let spec = json!({ "url": url, "era": "legacy", "interval": "10s", "calls": [call] });
        rig.put_at(&format!("monitors/{tool}"), spec).await;
    }
    rig.put(json!({ "interval": "10s" })).await;
    rig.until_up().await;
    for (tool, _, limit) in limits {
        let names_limit = |evidence: &Value| evidence.to_string().contains(limit);
        rig.until(&format!("monitors/{tool}/evidence"), 60, names_limit)
            .await;
    }

    rig.server.kill();
    let paged = |list: &Value| {
        let incidents = list["incidents"].as_array().unwrap().iter();
        let critical = incidents.filter(|incident| incident["severity"] == "critical");
        Vec::from_iter(critical.map(|incident| incident["monitors"].to_string()))
    };
    let list = rig
        .until("incidents", 60, |list| !paged(list).is_empty())
        .await;

    let paged = paged(&list).concat();
    assert!(paged.contains("docs"), "{paged}");
    assert!(
        !paged.contains("lists") && !paged.contains("rows"),
        "{paged}"
    );
    println!("the agent's peak memory is {} kB", agent.peak_kb());
    assert!(agent.peak_kb() < MAX_AGENT_KB);
}

//! The gates of a deploy, and overrides.

use serde_json::{Value, json};
use support::mesh::Coordinator;

use super::{Browser, api, create_key, read};

const OWN_REASON: &str = "No agent is assigned to the monitor.";

/// Records deploy 1 of the monitors `docs` and `search`, which no agent probes.
async fn start(hours_ago: i64) -> (Coordinator, Browser) {
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    for name in ["docs", "search"] {
        let spec = json!({ "url": format!("http://127.0.0.1:9/{name}") });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    let at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(hours_ago);
    let deploy = json!({ "monitors": ["docs", "search"], "version": "2", "at": at.to_string() });
    api(&coordinator, "POST", "deploys", deploy).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    (coordinator, browser)
}

/// Runs a gate, which is inconclusive, and returns it.
async fn run_gate(coordinator: &Coordinator, request: Value) -> Value {
    let id = &api(coordinator, "POST", "gates", request).await["id"];
    read(coordinator, &format!("gates/{id}?wait=25s")).await
}

async fn set_decision(coordinator: &Coordinator, id: u64, decision: &str, reason: &str) -> Value {
    let body = json!({ "decision": decision, "reason": reason });
    api(coordinator, "POST", &format!("gates/{id}/override"), body).await
}

/// Returns the IDs of the gates that a page links to between two texts.
fn linked_gates(page: &str, from: &str, until: &str) -> Vec<u64> {
    let (_, rest) = page.split_once(from).expect(from);
    let links = rest.split_once(until).unwrap().0.split("/ui/gates/");
    let id = |link: &str| link.split_once('"').unwrap().0.parse().unwrap();
    links.skip(1).map(id).collect()
}

fn ids(list: &Value) -> Vec<u64> {
    let gates = list["gates"].as_array().unwrap().iter();
    gates.map(|gate| gate["id"].as_u64().unwrap()).collect()
}

#[tokio::test]
async fn old_deploy_shows_all_its_gates_with_the_worst_first() {
    let (coordinator, browser) = start(5).await;
    for (monitor, key) in [("docs", "a"), ("search", "a"), ("search", "b")] {
        let request = json!({ "monitor": monitor, "deploy": 1, "key": key });
        run_gate(&coordinator, request).await;
    }
    set_decision(&coordinator, 1, "rollback", "broken").await;
    set_decision(&coordinator, 3, "promote", "sound").await;

    let spec = json!({ "url": "http://127.0.0.1:9/busy" });
    assert_eq!(coordinator.put("busy", &spec).await.status, 201);
    for key in 0..101 {
        let request = json!({ "monitor": "busy", "key": key.to_string() });
        let id = api(&coordinator, "POST", "gates", request).await["id"].as_u64();
        set_decision(&coordinator, id.unwrap(), "promote", "later").await;
    }

    for path in ["/ui/deploys", "/ui/deploys?monitor=search"] {
        let page = browser.page(path).await;
        assert_eq!(linked_gates(&page, r#"id="deploy-1""#, "</tr>"), [1, 2, 3]);
    }
    let page = browser.page("/ui/deploys/1").await;
    assert_eq!(linked_gates(&page, r#"id="gates""#, "</ul>"), [1, 2, 3]);
    let (_, heading) = page.split_once("<h1>").unwrap();
    let (heading, _) = heading.split_once("</div>").unwrap();
    assert!(heading.contains("Rollback"), "{heading}");
}

#[tokio::test]
async fn gates_are_listed_by_deploy_within_the_keys_monitors() {
    let (coordinator, _) = start(0).await;
    for monitor in ["docs", "search"] {
        run_gate(&coordinator, json!({ "monitor": monitor, "deploy": 1 })).await;
    }
    let deploy = json!({ "monitors": ["docs"], "version": "3" });
    api(&coordinator, "POST", "deploys", deploy).await;
    run_gate(&coordinator, json!({ "monitor": "docs", "deploy": 2 })).await;

    for (query, expected) in [
        ("deploy=1", vec![2, 1]),
        ("deploy=1,2&limit=2", vec![3, 2]),
        ("deploy=1,2&after=2", vec![1]),
        ("deploy=1&monitor=docs", vec![1]),
        ("deploy=9", vec![]),
    ] {
        let list = read(&coordinator, &format!("gates?{query}")).await;
        assert_eq!(ids(&list), expected, "{query}");
    }
    for invalid in ["latest".to_owned(), ["1"; 101].join(",")] {
        let path = format!("/api/v1/gates?deploy={invalid}");
        assert_eq!(coordinator.call("GET", &path, "").await.status, 400);
    }

    let request = json!({ "name": "team", "scopes": ["read"], "monitors": ["docs"] });
    let (_, key) = create_key(&coordinator, request).await;
    let browser = Browser::log_in(&coordinator, &key).await;
    let page = browser.page("/ui/deploys/1").await;
    assert_eq!(linked_gates(&page, r#"id="gates""#, "</ul>"), [1]);
}

#[tokio::test]
async fn every_override_keeps_the_gates_own_decision() {
    let (coordinator, browser) = start(0).await;
    let before = run_gate(&coordinator, json!({ "monitor": "docs", "deploy": 1 })).await;
    let own = json!({
        "decision": "inconclusive", "why": OWN_REASON, "decided_at": before["decided_at"],
    });

    for (decision, reason) in [
        ("promote", "Checked the logs"),
        ("promote", "Checked the traces"),
        ("rollback", "Users complain"),
    ] {
        let gate = set_decision(&coordinator, 1, decision, reason).await;
        assert_eq!(gate["override"]["reason"], reason);
        assert_eq!(gate["override"]["own"], own);
        assert_eq!(set_decision(&coordinator, 1, decision, reason).await, gate);

        let mut texts = vec![gate["why"].as_str().unwrap().to_owned()];
        for path in ["/ui/gates/1", "/ui/deploys/1", "/ui/deploys"] {
            texts.push(browser.page(path).await);
        }
        for text in texts {
            let counts = [reason, OWN_REASON].map(|part| text.matches(part).count());
            assert_eq!(counts, [1, 1], "{text}");
        }
    }
}

#[tokio::test]
async fn server_accepts_every_reason_that_fits_the_form() {
    let (coordinator, browser) = start(0).await;
    run_gate(&coordinator, json!({ "monitor": "docs" })).await;
    let page = browser.page("/ui/gates/1").await;
    assert!(page.contains(r#"name="reason" maxlength="200""#), "{page}");

    for (reason, status) in [
        ("界".repeat(200), 303),
        ("…".repeat(201), 422),
        ("a".repeat(201), 422),
        ("a\u{1b}b".to_owned(), 422),
        (" ".to_owned(), 422),
    ] {
        let form = [("decision", "promote"), ("reason", &reason)];
        let response = browser.post("/ui/gates/1/override", &form).await;
        assert_eq!(response.status, status, "{reason}");
    }
}

//! The overview's order and filters, and actions on several monitors.

use serde_json::{Value, json};
use support::mesh::Coordinator;

use super::{Browser, audited, create_key, read};

async fn start() -> Coordinator {
    let coordinator = Coordinator::start().await;
    for (name, path, team, env) in [
        ("docs", "c", "web", "prod"),
        ("shop", "a", "sales", "prod"),
        ("wiki", "b", "web", "dev"),
    ] {
        let spec = json!({
            "url": format!("http://127.0.0.1:9/{path}"), "headers": { "x-key": "s3cret" },
            "labels": { "team": team, "env": env },
        });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    coordinator
}

async fn monitor(coordinator: &Coordinator, name: &str) -> Value {
    read(coordinator, &format!("monitors/{name}")).await
}

#[tokio::test]
async fn overview_marks_monitors_that_call_no_tool() {
    let coordinator = start().await;
    let url = "http://127.0.0.1:9/mcp";
    coordinator
        .put("shop", &json!({ "url": url, "login_check": true }))
        .await;
    coordinator
        .put(
            "wiki",
            &json!({ "url": url, "calls": [{ "name": "search" }] }),
        )
        .await;

    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let page = browser.page("/ui?sort=name").await;
    let rows = page.split(r#"<tr id="monitor-"#).skip(1);
    let counts = rows.map(|row| {
        ["only lists tools", "only checks the login"].map(|mark| row.matches(mark).count())
    });
    assert_eq!(Vec::from_iter(counts), [[1, 0], [0, 1], [0, 0]]);
}

#[tokio::test]
async fn filters_combine_and_links_keep_the_order() {
    let coordinator = start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for (query, expected) in [
        ("sort=name", "docs shop wiki"),
        ("sort=url", "shop wiki docs"),
        ("sort=url&label=team=web", "wiki docs"),
        ("label=team=web,env=prod", "docs"),
        ("label=env=prod&q=sh&verdict=unknown", "shop"),
        ("label=env=prod&verdict=up", ""),
    ] {
        let page = browser.page(&format!("/ui?{query}")).await;
        let rows = page.split(r#"<tr id="monitor-"#).skip(1);
        let names = Vec::from_iter(rows.map(|it| it.split('"').next().unwrap()));
        assert_eq!(names.join(" "), expected, "{query}");
    }
    let page = browser.page("/ui?sort=url&label=team=web").await;
    assert!(page.contains("label=team%3Dweb%2Cenv%3Ddev"), "{page}");
}

#[tokio::test]
async fn bulk_actions_name_what_they_changed_and_what_they_could_not() {
    let coordinator = start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let act = async |action: &str, more: &[(&str, &str)]| {
        let mut form = Vec::from(["docs", "gone", "wiki"].map(|it| ("monitors", it)));
        form.extend([("action", action)].iter().chain(more));
        browser.post("/ui/bulk", &form).await
    };
    let page = act("pause", &[]).await.body;
    let (_, lists) = page.split_once("Not changed").expect(&page);
    let (failed, changed) = lists.split_once("Paused").expect(&page);
    assert!(page.contains("Paused 2 of 3 monitors"), "{page}");
    assert!(failed.contains("gone") && changed.contains("docs") && changed.contains("wiki"));
    assert_eq!(monitor(&coordinator, "shop").await["paused"], Value::Null);

    assert_eq!(act("save-labels", &[("labels", "tier")]).await.status, 422);
    act("save-labels", &[("labels", "tier=1"), ("remove", "env")]).await;
    let docs = monitor(&coordinator, "docs").await;
    assert_eq!(
        docs["spec"]["labels"],
        json!({ "team": "web", "tier": "1" })
    );
    assert!(docs["paused"] == true && docs["spec"]["headers"]["x-key"].is_string());
    act("resume", &[]).await;
    assert_eq!(monitor(&coordinator, "wiki").await["paused"], Value::Null);

    let count = async || {
        read(&coordinator, "monitors").await["monitors"]
            .as_array()
            .unwrap()
            .len()
    };
    assert!(act("delete", &[]).await.body.contains("Delete 3 monitors?"));
    assert_eq!(count().await, 3);
    act("confirm-delete", &[]).await;
    assert_eq!(count().await, 1);
    let none = browser.post("/ui/bulk", &[("action", "pause")]).await;
    assert!(none.status == 400 && none.body.contains("Select from 1"));
}

#[tokio::test]
async fn restricted_key_changes_no_other_monitor() {
    let coordinator = start().await;
    let request = json!({ "name": "lee", "scope": "write", "monitors": ["docs"] });
    let browser = Browser::log_in(&coordinator, &create_key(&coordinator, request).await.1).await;
    let before = monitor(&coordinator, "shop").await;
    let form = |action| {
        [
            ("monitors", "docs"),
            ("monitors", "shop"),
            ("labels", "team=other"),
            ("action", action),
        ]
    };
    let next = browser.post("/ui/bulk", &form("maintenance")).await;
    let next = next.header("location").unwrap();
    let plan = [("monitors", "docs,shop"), ("for", "1h"), ("action", "save")];
    assert_eq!(browser.post(next, &plan).await.status, 403);
    assert_eq!(
        read(&coordinator, "maintenance").await["periods"],
        json!([])
    );

    for action in ["pause", "resume", "save-labels", "confirm-delete"] {
        let page = browser.post("/ui/bulk", &form(action)).await.body;
        assert!(page.contains(" 1 of 2 monitors"), "{action}: {page}");
        assert_eq!(monitor(&coordinator, "shop").await, before, "{action}");
    }
    let calls = audited(&coordinator, "lee").await;
    assert!(calls.contains(&"pauseMonitor docs".to_owned()), "{calls:?}");
    assert!(!calls.iter().any(|it| it.contains("shop")), "{calls:?}");

    let request = json!({ "name": "kim", "scope": "respond" });
    let reader = Browser::log_in(&coordinator, &create_key(&coordinator, request).await.1).await;
    assert_eq!(reader.post("/ui/bulk", &form("pause")).await.status, 403);
}

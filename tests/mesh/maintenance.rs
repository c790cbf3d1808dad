//! Planned maintenance, status pages and SLOs from the command line.

use serde_json::{Value, json};
use support::http_client::send;
use support::mesh::{Agent, Coordinator};

use crate::routes::{call, call_as, parallax};

async fn start() -> Coordinator {
    let coordinator = Coordinator::start().await;
    for (name, team) in [("docs", "a"), ("shop", "a"), ("list", "b")] {
        coordinator
            .put(
                name,
                &json!({ "url": format!("http://127.0.0.1:9/{name}"), "labels": { "team": team } }),
            )
            .await;
    }
    coordinator
}

async fn expect(coordinator: &Coordinator, args: &str, succeeds: bool, text: &str) {
    let (status, output) = parallax(coordinator, args, "").await;
    assert!(
        (status == 0) == succeeds && output.contains(text),
        "{args}: {status} {output}"
    );
}

async fn periods(coordinator: &Coordinator) -> Value {
    call(coordinator, "GET", "maintenance", &Value::Null).await["periods"].take()
}

#[tokio::test]
async fn a_plan_survives_a_restart_and_ends_for_each_monitor() {
    let coordinator = start().await;
    let day = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(48))
        .strftime("%F")
        .to_string();
    let later = format!("maintenance -l team=a --from {day}T22:00 --for 2h");
    expect(&coordinator, &later, false, "has no time zone").await;
    for _ in 0..2 {
        expect(
            &coordinator,
            &format!("{later} --time-zone Asia/Tokyo"),
            true,
            &format!("docs, shop: maintenance from {day}T13:00:00Z"),
        )
        .await;
    }
    expect(
        &coordinator,
        "maintenance docs shop --for 1h --public Upgrade",
        true,
        "no status page shows",
    )
    .await;

    let coordinator = coordinator.stop().await.start().await;
    let agent = Agent::start(&coordinator, "eu", "eu").await;
    coordinator.until_verdict("docs", "maintenance").await;
    expect(&coordinator, "maintenance list", true, "Upgrade").await;
    expect(
        &coordinator,
        "maintenance docs --end",
        true,
        "still planned",
    )
    .await;
    coordinator.until_verdict("docs", "outage").await;
    agent.stop().await;
    coordinator.until_verdict("shop", "maintenance").await;
    coordinator
        .call("DELETE", "/api/v1/monitors/shop", "")
        .await;
    coordinator
        .put("shop", &json!({ "url": "http://127.0.0.1:9/new" }))
        .await;

    let coordinator = coordinator.stop().await.start().await;
    let left = periods(&coordinator).await;
    assert_eq!(
        (&left[0]["monitors"], &left[1]),
        (&json!(["docs"]), &Value::Null)
    );
    expect(
        &coordinator,
        "maintenance list --for 1h",
        true,
        "list: maintenance until",
    )
    .await;
    for id in [left[0]["id"].as_str().unwrap(), "now-list"] {
        expect(
            &coordinator,
            &format!("maintenance --cancel {id}"),
            true,
            "cancelled",
        )
        .await;
    }
    assert_eq!(periods(&coordinator).await, json!([]));
}

#[tokio::test]
async fn a_restricted_key_plans_sees_and_cancels_only_its_monitors() {
    let coordinator = start().await;
    let key = call(
        &coordinator,
        "POST",
        "keys",
        &json!({ "name": "docs", "scopes": ["write"], "monitors": ["docs"] }),
    )
    .await;
    let (key, http) = (key["key"].as_str().unwrap(), coordinator.bound.http);
    let both = json!({ "monitors": ["docs", "shop"], "for": "1h" });
    assert_eq!(
        send(http, key, "POST", "/api/v1/maintenance", &both.to_string())
            .await
            .status,
        403
    );
    let plan = call(&coordinator, "POST", "maintenance", &both).await;
    let seen = call_as(&coordinator, key, "GET", "maintenance", &Value::Null).await;
    assert_eq!(seen["periods"][0]["monitors"], json!(["docs"]));
    send(
        http,
        key,
        "DELETE",
        &format!("/api/v1/maintenance/{}", plan["id"].as_str().unwrap()),
        "",
    )
    .await;
    assert_eq!(periods(&coordinator).await[0]["monitors"], json!(["shop"]));
}

#[tokio::test]
async fn pages_slos_and_corrections_need_no_file() {
    let coordinator = start().await;
    let page = "page add main --title Status --component Search=docs,shop";
    for (args, succeeds, text) in [
        (
            "slo create docs --monitor docs --objective 99.5%",
            true,
            "created",
        ),
        (&format!("{page} --logo a.yaml"), false, "PNG"),
        (
            &format!("{page} --link https://example.com"),
            true,
            "--public-listen",
        ),
        (page, false, "already exists"),
        (
            "incident create docs --title Slow --note Private",
            true,
            "1",
        ),
        ("incident resolve 1 --note Fxied --public", true, "resolved"),
        ("incident correct 1 1 Public", false, "no public note"),
        ("incident correct 1 2 Fixed", true, "Corrected"),
    ] {
        expect(&coordinator, args, succeeds, text).await;
    }
    let coordinator = coordinator.stop().await.start().await;
    expect(&coordinator, "incident show 1", true, "Fixed (note 2)").await;
    expect(&coordinator, "incident withdraw 1 2", true, "Withdrew").await;
    let file = "status_pages: {main: {title: Status, link: 'https://example.com', components: [{name: Search, monitors: [docs, shop], group: API}]}}";
    let (_, output) = parallax(&coordinator, "apply -f a.yaml", file).await;
    assert!(
        output.contains("API") && !output.contains("example.com"),
        "{output}"
    );
    assert_eq!(
        call(&coordinator, "GET", "slos/docs", &Value::Null).await["spec"]["objective"],
        99.5
    );
}

#[tokio::test]
async fn a_mistake_silences_nothing_and_a_shorter_period_replaces_a_longer_one() {
    let coordinator = start().await;
    expect(
        &coordinator,
        "maintenance docs shpo --for 1h",
        false,
        "shop",
    )
    .await;
    expect(
        &coordinator,
        "maintenance -l team=c --for 1h",
        false,
        "no monitor has",
    )
    .await;
    expect(
        &coordinator,
        "maintenance docs --from 2020-01-01 --for 1h",
        false,
        "in the past",
    )
    .await;
    assert_eq!(periods(&coordinator).await, json!([]));
    for args in [
        "--for 8h --public Long",
        "--for 4h --public Shorter",
        "--for 10m",
    ] {
        expect(
            &coordinator,
            &format!("maintenance docs {args}"),
            true,
            "until",
        )
        .await;
        assert_eq!(periods(&coordinator).await.as_array().unwrap().len(), 1);
    }
}

#[tokio::test]
async fn every_start_names_what_it_replaces_and_the_real_end() {
    let coordinator = start().await;
    let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_mins(30);
    let real_end = format!(
        "continues until {:.0}",
        soon + jiff::SignedDuration::from_hours(2)
    );
    for (args, text, count) in [
        ("docs --for 8h", "until", 1),
        (
            "docs shop --for 10m --public Soon",
            "for docs, maintenance continues until",
            2,
        ),
        ("docs --for 5m", "had a public text", 2),
        (
            &format!("docs --from {soon} --for 2h --time-zone Asia/Tokyo"),
            "Asia/Tokyo",
            3,
        ),
        ("docs --for 1h", &real_end, 3),
        (
            "list --for 1h --repeat daily --replace now-docs",
            "daily",
            3,
        ),
        ("list --end", "still planned", 3),
    ] {
        expect(&coordinator, &format!("maintenance {args}"), true, text).await;
        assert_eq!(
            periods(&coordinator).await.as_array().unwrap().len(),
            count,
            "{args}"
        );
    }
    expect(
        &coordinator,
        "maintenance docs --for 24h --repeat daily",
        false,
        "shorter than 23h",
    )
    .await;
    let coordinator = coordinator.stop().await.start().await;
    assert_eq!(periods(&coordinator).await[2]["repeat"], "daily");
}

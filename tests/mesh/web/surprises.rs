//! What a page or a command states about the side effects of a change.

use serde_json::json;
use support::mesh::Coordinator;

use super::resources::{expect, send, start};
use super::{api, read};

const UNUSED: &str = "so they receive nothing: shop.";
const POSTS: &str = "acknowledging posts “We are investigating the problem.”";

/// Runs the CLI, and returns its stdout and stderr.
async fn parallax(coordinator: &Coordinator, args: &str) -> [String; 2] {
    let run = coordinator.cli().run_args(args.split(' ')).await;
    let run = run.assert_status(0);
    [run.stdout, run.stderr]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channel_that_no_route_uses_is_marked() {
    let (coordinator, browser, _) = start().await;
    let [listed, warnings] = parallax(&coordinator, "channel list").await;
    assert_eq!(warnings, "");
    assert!(!browser.page("/ui/alerts").await.contains("receive nothing"));

    let warning = "warning: channel shop: no route names this channel";
    let add = "route add pager --channel docs --min-severity critical";
    let [_, warnings] = parallax(&coordinator, add).await;
    assert!(warnings.contains(warning) && !warnings.contains("channel docs"));
    let [same, warnings] = parallax(&coordinator, "channel list").await;
    assert!(same == listed && warnings.contains(warning), "{warnings}");
    assert!(browser.page("/ui/alerts").await.contains(UNUSED));
    let mesh = browser.page("/ui/mesh").await;
    assert_eq!(mesh.matches("no route uses it").count(), 1);

    // An escalation is a use.
    let route =
        json!({ "channels": ["docs"], "escalate": { "after": "15m", "channels": ["shop"] } });
    api(&coordinator, "PUT", "routes/pager", route).await;
    assert_eq!(parallax(&coordinator, "channel list").await[1], "");
    assert!(!browser.page("/ui/alerts").await.contains(UNUSED));
}

#[tokio::test]
async fn only_the_first_route_offers_a_catch_all_and_adds_none_unasked() {
    let (coordinator, browser, _) = start().await;
    let routes = async || read(&coordinator, "routes").await["routes"].take();
    let page = browser.page("/ui/routes/new?channel=docs").await;
    assert!(page.contains("Keep sending every incident to"));

    let critical = ("min_severity", "critical");
    expect(&send(&browser, &page, &[critical]).await, 303, "");
    assert_eq!(routes().await.as_array().unwrap().len(), 1);
    let second = browser.page("/ui/routes/new").await;
    assert!(!second.contains("Keep sending"));

    coordinator.call("DELETE", "/api/v1/routes/docs", "").await;
    let invalid = [critical, ("catch_all", "shop"), ("name", "no name")];
    assert!(send(&browser, &page, &invalid).await.status >= 400);
    assert_eq!(routes().await, json!([]));

    expect(&send(&browser, &page, &invalid[..2]).await, 303, "");
    let routes = routes().await;
    assert_eq!(routes[0]["id"], "catch-all");
    assert_eq!(routes[0]["spec"]["channels"], json!(["shop"]));
    assert_eq!(routes[1]["spec"]["match"]["min_severity"], "critical");
}

#[tokio::test]
async fn route_for_deploys_does_not_end_the_offer_of_one_catch_all() {
    let (coordinator, browser, _) = start().await;
    let deploys = json!({ "channels": ["shop"], "events": ["deploy"] });
    api(&coordinator, "PUT", "routes/deploys", deploys).await;

    let page = browser.page("/ui/routes/new?channel=docs").await;
    let asked = send(&browser, &page, &[("monitors", "docs")]).await;
    expect(&asked, 200, "Keep sending every incident to");
    assert!(!asked.body.contains("Channels of the catch-all"));
}

#[tokio::test]
async fn pages_state_what_will_be_public_before_the_click() {
    let (coordinator, browser, _) = start().await;
    let preview = "this page will be only a preview";
    assert!(browser.page("/ui/status-pages/new").await.contains(preview));
    for monitor in ["docs", "shop"] {
        let incident = json!({ "title": "Failing", "monitors": [monitor] });
        api(&coordinator, "POST", "incidents", incident).await;
    }

    let mut page =
        json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    api(&coordinator, "PUT", "status-pages/main", page.clone()).await;
    assert!(!browser.page("/ui/incidents/1").await.contains(POSTS));

    page["domain"] = json!("status.example.com");
    api(&coordinator, "PUT", "status-pages/main", page).await;
    assert!(
        !browser
            .page("/ui/status-pages/main/edit")
            .await
            .contains(preview)
    );
    assert!(browser.page("/ui/incidents/1").await.contains(POSTS));
    assert!(!browser.page("/ui/incidents/2").await.contains(POSTS));
}

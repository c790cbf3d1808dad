//! The forms that correct the past.

use serde_json::json;

use super::setup::{URL, start};
use super::{api, read};

#[tokio::test]
async fn an_outage_is_declared_listed_and_withdrawn() {
    let (coordinator, browser) = start().await;
    coordinator.put("docs", &json!({ "url": URL.1 })).await;
    let day = telemetry::clock::wall() - jiff::SignedDuration::from_hours(48);
    let from = day.strftime("%FT12:00").to_string();
    let mut fields = vec![
        ("kind", "outage"),
        ("monitors", "docs"),
        ("from", from.as_str()),
        ("for", "1h"),
        ("time_zone", "Asia/Tokyo"),
    ];
    let rejected = browser.post("/ui/corrections/new", &fields).await;
    assert_eq!(rejected.status, 422);
    assert!(rejected.body.contains(r#"id="reason-hint" role="alert""#));

    fields.push(("reason", "<b>DNS"));
    let list = browser.submit("/ui/corrections/new", &fields).await;
    let heading = day.strftime("Outage from %F 03:00").to_string();
    assert!(
        list.contains(&heading) && !list.contains("<b>DNS"),
        "{list}"
    );

    let listed = read(&coordinator, "corrections").await;
    let id = listed["corrections"][0]["id"].as_str().unwrap();
    let path = format!("/ui/corrections/{id}/withdraw");
    assert!(list.contains(&path) && browser.page(&path).await.contains(&heading));
    assert!(!browser.submit(&path, &[]).await.contains(&heading));
}

#[tokio::test]
async fn the_list_of_pages_offers_to_remove_a_former_monitor() {
    let (coordinator, browser) = start().await;
    let path = "/ui/status-pages/main/former-monitors";
    for (name, is_offered) in [("shop", false), ("docs", true)] {
        coordinator.put(name, &json!({ "url": URL.1 })).await;
        let page =
            json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": [name] }] });
        api(&coordinator, "PUT", "status-pages/main", page).await;
        assert_eq!(
            browser.page("/ui/status-pages").await.contains(path),
            is_offered
        );
    }
    assert_eq!(browser.post(path, &[]).await.status, 422);
    let list = browser.submit(path, &[("monitors", "shop")]).await;
    assert!(!list.contains(path), "{list}");
}

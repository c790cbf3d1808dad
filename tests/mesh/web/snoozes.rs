//! An incident that is resolved while its problem continues.

use serde_json::json;
use support::mesh::{Agent, Coordinator};
use testbed::server::{Dialect, Options, Server};

use super::Browser;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snooze_and_its_end_are_shown_with_its_incident_and_its_monitor() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    browser
        .until("/ui/monitors/docs?tab=tools", "approved tools")
        .await;

    // A breaking change opens its incident at once.
    server.script(|script| script.tools = Some(Vec::new()));
    browser.until("/ui/incidents", "breaking change").await;
    let hour = jiff::SignedDuration::from_hours(1);
    let earliest = jiff::Timestamp::now() + hour - jiff::SignedDuration::from_secs(1);
    browser
        .submit("/ui/incidents/1/resolve", &[("snooze", "1h")])
        .await;

    for path in [
        "/ui",
        "/ui/incidents",
        "/ui/incidents/1",
        "/ui/monitors/docs",
    ] {
        let page = browser.page(path).await;
        let (_, rest) = page
            .split_once(r#"noozed until <time datetime=""#)
            .expect(path);
        let until = rest.split('"').next().unwrap().parse().unwrap();
        assert!(
            (earliest..=jiff::Timestamp::now() + hour).contains(&until),
            "{path}"
        );
    }
    let list = browser.page("/ui/incidents").await;
    assert!(list.contains("<h2>Snoozed</h2>") && !list.contains("<h2>Resolved</h2>"));
}

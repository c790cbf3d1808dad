//! The offer of longer timeouts after a slow trial, in the form and in `monitor add`.

use support::mesh::Agent;
use testbed::server::{Dialect, Options, Server};

use super::read;
use super::setup::start;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trial_that_waits_until_the_timeout_offers_longer_ones() {
    // The first request times out, and its fallback finds the server awake.
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    server.script(|script| script.hang_on = ["server/discover".to_owned()].into());
    let (coordinator, browser) = start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let url = server.url();
    let form = |action| [("url", &*url), ("name", "docs"), ("action", action)];
    let page = browser.post("/ui/add", &form("save")).await.body;
    assert!(page.contains("Save with longer timeouts"), "{page}");
    browser.submit("/ui/add", &form("lengthen")).await;
    let spec = &read(&coordinator, "monitors/docs").await["spec"];
    let seconds = |field: &str| {
        spec[field]
            .as_str()
            .unwrap()
            .parse::<model::Period>()
            .unwrap()
            .duration()
            .as_secs()
    };
    assert_eq!(
        (seconds("step_timeout"), seconds("total_timeout")),
        (60, 90)
    );

    for (name, timeout, is_offered) in [("slow", "2s", true), ("fast", "30s", false)] {
        let output = tokio::process::Command::from(support::process::command("parallax"))
            .args([
                "monitor",
                "add",
                &url,
                "--name",
                name,
                "--no-wait",
                "--step-timeout",
                timeout,
            ])
            .env("PARALLAX_API", format!("http://{}", coordinator.bound.http))
            .env("PARALLAX_API_KEY", &coordinator.key)
            .output()
            .await
            .unwrap();
        let advice = format!("monitor edit {name} --step-timeout 60s --timeout 90s");
        assert!(output.status.success(), "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stderr).contains(&advice),
            is_offered,
            "{output:?}"
        );
        server.script(|script| script.hang_on.clear());
    }
}

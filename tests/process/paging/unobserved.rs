//! SLOs, uptime and pagers when results arrive late, slots are skipped or nothing is counted.

use support::cli::Run;

use super::*;

/// Runs the command line, and returns its exit status and output.
fn parallax(rig: &Rig, args: &str) -> (i32, String) {
    let run = Run::from(rig.command(args).as_std_mut().output().unwrap());
    (run.status, run.stdout)
}

impl Mesh {
    /// Creates a monitor with an SLO of the same name, and waits until that counts its probes.
    async fn measured(&self, name: &'static str) -> Target {
        let target = self.target(name, name).await;
        let spec = json!({ "monitors": [name] });
        self.call("PUT", &format!("slos/{name}"), spec).await;
        let route = format!("slos/{name}/status");
        self.rig.until(&route, 60, |it| it["good"] != 0).await;
        target
    }

    /// Returns the status of an SLO once it includes every result that has arrived.
    async fn counted(&self, name: &str) -> Value {
        let now = telemetry::clock::wall();
        let as_of = |slo: &Value| slo["as_of"].as_str()?.parse::<jiff::Timestamp>().ok();
        let route = format!("slos/{name}/status");
        self.rig.until(&route, 60, |it| as_of(it) > Some(now)).await
    }
}

#[tokio::test]
async fn old_probes_do_not_pass_the_check() {
    let mesh = Mesh::start().await;
    let (refusing, _deleted, _paused, _healthy) = tokio::join!(
        mesh.measured("refusing"),
        mesh.measured("deleted"),
        mesh.measured("paused"),
        mesh.measured("healthy"),
    );
    refusing.server.script(|script| script.status = Some(403));
    mesh.call("DELETE", "monitors/deleted", Value::Null).await;
    mesh.call("POST", "monitors/paused/pause", json!({})).await;
    mesh.until_verdict("refusing", "auth_walled").await;
    let checks = ["refusing", "deleted", "paused", "healthy"];
    let checks = checks.map(|name| parallax(&mesh.rig, &format!("slo check {name}")));
    assert_eq!(checks.clone().map(|it| it.0), [8, 8, 8, 0], "{checks:?}");
    let (_, list) = parallax(&mesh.rig, "slo list");
    let budgets = list.lines().filter(|it| it.matches("100%").count() == 2);
    assert_eq!(budgets.count(), 1, "{list}");
}

#[tokio::test]
async fn a_hang_costs_as_much_as_an_error_and_neither_is_extrapolated() {
    let mesh = Mesh::start().await;
    let (hanging, failing) = tokio::join!(mesh.measured("hanging"), mesh.measured("failing"));
    // With era detection, the last hanging probe would succeed in its second attempt.
    let url = hanging.server.url();
    let spec = json!({ "url": url, "era": "modern", "interval": "10s", "step_timeout": "25s" });
    mesh.call("PUT", "monitors/hanging", spec).await;
    sleep(Duration::from_secs(15)).await;
    hanging.server.script(|script| script.delay_ms = 600_000);
    failing.fail();
    // Each agent has nine slots in this time.
    sleep(Duration::from_secs(90)).await;
    hanging.server.script(|script| script.delay_ms = 0);
    failing.recover();
    sleep(Duration::from_secs(30)).await;
    let (mut failed, mut uptimes, mut minutes) = (Vec::new(), Vec::new(), Vec::new());
    for name in ["hanging", "failing"] {
        let slo = mesh.counted(name).await;
        failed.push(slo["failed"].as_u64().unwrap());
        minutes.push(slo["report"]["budget_remaining_minutes"].as_f64().unwrap());
    }
    for name in ["hanging", "failing"] {
        let route = format!("monitors/{name}/history?step=1h");
        let is_complete = |it: &Value| {
            let results = it["total"]["results"].as_array().into_iter().flatten();
            results.filter_map(|it| it["count"].as_u64()).sum::<u64>() >= 28
        };
        let history = mesh.rig.until(&route, 120, is_complete).await;
        uptimes.push(history["total"]["uptime"].as_f64().unwrap());
    }
    let found = format!("failed {failed:?}, uptime {uptimes:?}, minutes {minutes:?}");
    assert!(failed.iter().all(|it| (15..=21).contains(it)), "{found}");
    assert!((uptimes[0] - uptimes[1]).abs() < 0.12, "{found}");
    assert!(
        minutes.iter().all(|it| (-3.0..-1.0).contains(it)),
        "{found}"
    );
}

#[tokio::test]
async fn an_outage_that_ended_before_its_results_arrived_is_reported_once() {
    let mut mesh = Arc::into_inner(Mesh::start().await).unwrap();
    let pager = mesh.pager("pager").await;
    let docs = mesh.measured("docs").await;
    let coordinator = mesh.rig.coordinator.take().unwrap();
    assert!(coordinator.terminate().await.success());
    docs.fail();
    // This is long enough for a burn-rate alert, which needs failures in three minutes.
    sleep(Duration::from_secs(130)).await;
    docs.recover();
    sleep(Duration::from_secs(10)).await;
    mesh.rig.start_coordinator(&ALLOW).await;
    let has_failures = |slo: &Value| slo["failed"].as_u64() >= Some(24);
    mesh.rig.until("slos/docs/status", 120, has_failures).await;
    pager.stays(45, &[]).await;
    let list = mesh.rig.get("incidents").await;
    let [incident] = &list["incidents"].as_array().unwrap()[..] else {
        panic!("{list:#}");
    };
    assert_eq!(incident["state"], "resolved", "{incident:#}");
    assert_eq!(incident["reason"], "past_outage", "{incident:#}");
    let events = pager.receiver.messages();
    let events: Vec<_> = events.iter().map(|it| &it.json).collect();
    let [trigger, resolve] = events[..] else {
        panic!("{events:#?}");
    };
    assert_eq!(trigger["payload"]["severity"], "info", "{trigger:#}");
    assert_eq!(resolve["event_action"], "resolve");
    let is_lower = |it: &Value| it["total"]["uptime"].as_f64().is_some_and(|it| it < 0.7);
    let history = "monitors/docs/history?step=1h";
    mesh.rig.until(history, 120, is_lower).await;
}

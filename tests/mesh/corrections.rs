//! Correcting and erasing the past, in the API and from the command line.

use api_types::Time;
use coordinator::Storage;
use model::Reason;
use model::verdict::Verdict;
use serde_json::{Value, json};
use store::MemoryStore;
use support::http_client::send;
use support::mesh::Coordinator;
use support::wait;

use crate::routes::{call, call_as, parallax};
use crate::slos::history::store_failures;
use crate::status_pages::store_monitor;

const HOUR_MS: u64 = 3_600_000;

/// The monitors `docs` and `shop` were observed for ten hours. `docs` was down in the third.
struct Scene {
    coordinator: Coordinator,
    start: u64,
}

impl Scene {
    async fn start() -> Self {
        let now = telemetry::clock::wall().as_millisecond().unsigned_abs();
        let (store, start) = (MemoryStore::new(1), (now / HOUR_MS - 11) * HOUR_MS);
        let [first, down, up, last] = [
            (0, Verdict::Up),
            (2, Verdict::Outage),
            (3, Verdict::Up),
            (10, Verdict::Unknown),
        ]
        .map(|(hour, verdict)| (start + hour * HOUR_MS, verdict));
        store_monitor(&store, "docs", &[first, down, up, last]).await;
        store_monitor(&store, "shop", &[first, last]).await;
        store_failures(&store, "docs", down.0 + HOUR_MS / 2, Reason::TcpRefused).await;
        let coordinator = Coordinator::start_with(Storage::Memory(store)).await;
        Self { coordinator, start }
    }

    fn hour(&self, hour: u64) -> String {
        format!("{:.0}", Time::from_unix_ms(self.start + hour * HOUR_MS))
    }

    async fn get(&self, path: &str) -> Value {
        call(&self.coordinator, "GET", path, &Value::Null).await
    }

    /// Runs a command whose output must contain `text`.
    async fn expect(&self, args: &str, succeeds: bool, text: &str) {
        let (status, output) = parallax(&self.coordinator, args, "").await;
        assert!(
            (status == 0) == succeeds && output.contains(text),
            "{args}: {status} {output}"
        );
    }

    async fn put_page(&self, name: &str, monitor: &str) {
        let page =
            json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": [monitor] }] });
        let path = format!("status-pages/{name}");
        call(&self.coordinator, "PUT", &path, &page).await;
    }

    async fn page_uptime(&self, name: &str) -> Value {
        let mut status = self.get(&format!("status-pages/{name}/status")).await;
        status["components"][0]["uptime"].take()
    }

    async fn reported_uptime(&self) -> Value {
        let (from, to) = (self.hour(0), self.hour(10));
        let mut report = self
            .get(&format!("report?monitor=docs&from={from}&to={to}"))
            .await;
        report["monitors"][0]["uptime_percent"].take()
    }

    /// Waits until the report and the page have this uptime, and the SLO this many failed probes.
    async fn until_figures(&self, uptime: f64, failed: u64) {
        let read = async || {
            let slo = self.get("slos/docs/status").await;
            json!([
                self.reported_uptime().await,
                self.page_uptime("main").await,
                slo["failed"]
            ])
        };
        let expected = json!([uptime, uptime, failed]);
        wait::value(20, &expected.to_string(), read, |found| *found == expected).await;
    }

    async fn latest_id(&self) -> String {
        let list = self.get("corrections").await;
        list["corrections"][0]["id"].as_str().unwrap().to_owned()
    }

    async fn assert_audited(&self, action: &str, target: &str) {
        let log = self.get("audit").await;
        let mut entries = log["entries"].as_array().unwrap().iter();
        let is_wanted = |entry: &Value| {
            entry["action"] == action && entry["target"].to_string().contains(target)
        };
        assert!(entries.any(is_wanted), "{action} {target}: {log}");
    }
}

#[tokio::test]
async fn a_correction_changes_the_report_the_page_and_the_slo_until_it_is_withdrawn() {
    let mut scene = Scene::start().await;
    scene.put_page("main", "docs").await;
    let slo = json!({ "monitors": ["docs"] });
    call(&scene.coordinator, "PUT", "slos/docs", &slo).await;
    scene.until_figures(90.0, 2).await;

    let plan = format!(
        "maintenance docs --from {} --for 1h --reason Upgrade",
        scene.hour(2)
    );
    scene
        .expect(&plan, false, "parallax maintenance --past")
        .await;
    for _ in 0..2 {
        let correction = format!("{plan} --past");
        scene
            .expect(&correction, true, "parallax correction withdraw")
            .await;
    }
    scene.until_figures(100.0, 0).await;
    scene.coordinator = scene.coordinator.stop().await.start().await;
    scene.until_figures(100.0, 0).await;
    scene.expect("correction list", true, "Upgrade").await;

    let id = scene.latest_id().await;
    let withdrawal = format!("correction withdraw {id}");
    scene.expect(&withdrawal, true, "withdrew").await;
    scene.expect(&withdrawal, false, "does not exist").await;
    scene.until_figures(90.0, 2).await;

    let (from, until) = (scene.hour(5), scene.hour(6));
    let outage = format!("incident create docs --past --from {from} --until {until} --reason DNS");
    scene.expect(&outage, true, "docs: outage from").await;
    scene.until_figures(80.0, 2).await;
    let withdrawal = format!("maintenance --past --cancel {}", scene.latest_id().await);
    scene.expect(&withdrawal, true, "withdrew").await;
    scene.until_figures(90.0, 2).await;

    assert_eq!(scene.get("incidents").await["incidents"], json!([]));
    for action in ["declareCorrection", "withdrawCorrection"] {
        scene
            .assert_audited(action, &format!("{id} maintenance"))
            .await;
    }
}

#[tokio::test]
async fn a_restricted_key_corrects_and_sees_only_its_monitors() {
    let scene = Scene::start().await;
    let coordinator = &scene.coordinator;
    let key = json!({ "name": "team", "scopes": ["respond"], "monitors": ["docs"] });
    let key = call(coordinator, "POST", "keys", &key).await;
    let key = key["key"].as_str().unwrap();
    let outage = |monitors: &[&str]| json!({ "kind": "outage", "monitors": monitors, "from": scene.hour(5), "for": "1h", "reason": "DNS" });
    let status = async |method: &str, path: &str, body: &str| {
        let path = format!("/api/v1/corrections{path}");
        send(coordinator.bound.http, key, method, &path, body)
            .await
            .status
    };

    for (monitors, declared, withdrawn) in [
        (&["shop"][..], 403, 404),
        (&["docs", "shop"], 403, 403),
        (&["docs"], 201, 204),
    ] {
        let body = outage(monitors);
        assert_eq!(status("POST", "", &body.to_string()).await, declared);
        call(coordinator, "POST", "corrections", &body).await;
        let path = format!("/{}", scene.latest_id().await);
        assert_eq!(status("DELETE", &path, "").await, withdrawn, "{monitors:?}");
    }
    let list = call_as(coordinator, key, "GET", "corrections", &Value::Null).await;
    assert_eq!(list["corrections"][0]["monitors"], json!(["docs"]));
    assert_eq!(list["corrections"][1], Value::Null);

    // The earlier past of a name that has another server now belongs to another team.
    scene.expect("monitor delete docs", true, "deleted").await;
    coordinator
        .put("docs", &json!({ "url": "http://127.0.0.1:9/other" }))
        .await;
    let read = async || call_as(coordinator, key, "GET", "corrections", &Value::Null).await;
    wait::value(20, "an empty list", read, |list| {
        list["corrections"] == json!([])
    })
    .await;
    assert_eq!(
        status("POST", "", &outage(&["docs"]).to_string()).await,
        422
    );
}

#[tokio::test]
async fn a_deleted_monitor_can_be_corrected_until_its_log_is_erased() {
    let scene = Scene::start().await;
    let erase = "monitor erase docs --yes";
    scene
        .expect(erase, false, "parallax monitor delete docs")
        .await;
    scene.expect("monitor delete docs", true, "deleted").await;

    let outage = format!(
        "incident create docs --past --from {} --for 1h --reason DNS",
        scene.hour(5)
    );
    scene.expect(&outage, true, "docs: outage from").await;
    assert_eq!(scene.reported_uptime().await, 80.0);

    scene
        .expect("monitor erase docs", false, "pass --yes")
        .await;
    scene.expect(erase, true, "record erased").await;
    scene.expect(erase, false, "has no stored history").await;
    scene.expect(&outage, false, "no monitor named").await;
    scene.assert_audited("eraseRecord", "docs").await;
}

#[tokio::test]
async fn a_monitor_that_was_on_a_page_by_mistake_leaves_only_that_page() {
    let mut scene = Scene::start().await;
    for name in ["main", "other"] {
        scene.put_page(name, "docs").await;
        assert_eq!(scene.page_uptime(name).await, 90.0);
    }
    let removal = "page remove-history main docs";
    scene.expect(removal, false, "still on the page").await;
    let edit = "page edit main --set components.0.monitors.0=shop";
    scene.expect(edit, true, removal).await;
    scene.expect("page show main", true, removal).await;
    assert_eq!(scene.page_uptime("main").await, 90.0);

    scene.expect(removal, true, "removed the history").await;
    scene
        .assert_audited("removeFormerMonitor", "main docs")
        .await;
    assert_eq!(scene.page_uptime("main").await, 100.0);
    scene.coordinator = scene.coordinator.stop().await.start().await;
    assert_eq!(scene.page_uptime("main").await, 100.0);
    assert_eq!(scene.page_uptime("other").await, 90.0);
    assert_eq!(scene.reported_uptime().await, 90.0);
    scene.expect(removal, false, "has no history").await;
}

#[tokio::test]
async fn lists_of_incidents_mark_a_false_alarm() {
    let scene = Scene::start().await;
    for (id, title) in [(1, "Typo"), (2, "Stale")] {
        let create = format!("incident create docs --title {title}");
        scene.expect(&create, true, "is open").await;
        scene
            .expect(&format!("incident resolve {id}"), true, "resolved")
            .await;
    }
    scene
        .expect("incident false-alarm 1 --reason Test", true, "marked")
        .await;

    let list = scene.get("incidents").await;
    assert_eq!(list["incidents"][0].get("false_alarm"), None);
    assert_eq!(list["incidents"][1]["false_alarm"]["reason"], "Test");
    let (_, table) = parallax(&scene.coordinator, "incident list", "").await;
    assert!(table.contains("(false alarm) Typo"), "{table}");
    assert_eq!(table.matches("false alarm").count(), 1, "{table}");
    scene
        .expect("incident list -o json", true, "false_alarm")
        .await;
}

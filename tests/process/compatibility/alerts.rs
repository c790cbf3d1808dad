//! Upgrades a released coordinator in the middle of three outages.
//!
//! The incident about `broken` is open, and the one about `acknowledged` is acknowledged. Both have
//! reached PagerDuty, Alertmanager and a webhook. A user has resolved the one about `dismissed`, which
//! still fails and may therefore page again. The channel `late` has a pending delivery.

mod storms;

use jiff::Timestamp;
use serde_json::Value;
use store_postgres::testing::Server as Database;
use testbed::receivers::{Receiver, Request, Service};

use super::data::{assert_stored_data, contains, resume_agent};
use super::recording::{Recording, each_killed_upgrade};
use super::{LATEST, read_fixture};

/// The monitors whose incidents are unresolved.
const OPEN: [&str; 2] = ["broken", "acknowledged"];

/// An unresolved incident, as the release identified it at each destination.
struct Alert {
    monitor: &'static str,
    incident: u64,
    dedup_key: Value,
    labels: Value,
}

/// The recorded channels, served at their recorded addresses.
struct Channels {
    pager: Receiver,
    alertmanager: Receiver,
    hook: Receiver,
    late: Receiver,
    alerts: [Alert; 2],
    /// The request that `late` rejected.
    pending: Value,
}

impl Channels {
    async fn serve(recording: &Recording) -> Self {
        let received: Vec<Value> =
            serde_json::from_str(&read_fixture(recording.name, "received.json")).unwrap();
        let find = |channel: &str, is_match: &dyn Fn(&Value) -> bool| {
            let mut requests = received.iter().filter(|it| it["channel"] == channel);
            requests.rfind(|it| is_match(&it["body"])).unwrap()
        };
        let alerts = OPEN.map(|monitor| {
            let alert = find("alertmanager", &|body| {
                body[0]["labels"]["monitor"] == monitor
            });
            let labels = alert["body"][0]["labels"].clone();
            Alert {
                monitor,
                incident: labels["incident"].as_str().unwrap().parse().unwrap(),
                dedup_key: find("pager", &|body| triggers(body, monitor))["body"]["dedup_key"]
                    .clone(),
                labels,
            }
        });
        let start = async |port, service| {
            Receiver::start_at(recording.address(port), service)
                .await
                .unwrap()
        };
        Self {
            pager: start(19406, Service::PagerDuty).await,
            alertmanager: start(19407, Service::Webhook).await,
            hook: start(19408, Service::Webhook).await,
            late: start(19409, Service::Webhook).await,
            alerts,
            pending: find("late", &|_| true).clone(),
        }
    }

    /// Checks the stored data, and that the pending delivery arrives with its ID and its body.
    async fn assert_upgraded(&self, recording: &Recording) {
        assert_stored_data(recording).await;
        let has_arrived = async || !self.late.messages().is_empty();
        recording
            .until("the pending delivery arrives", has_arrived)
            .await;
        let first = &self.late.messages()[0];
        assert_eq!(first.header("webhook-id"), self.pending["id"]);
        // This build may add fields.
        assert!(
            contains(&first.json, &self.pending["body"], &[]),
            "{}",
            first.json
        );
    }

    /// Returns each alert about `monitor` that Alertmanager has received, and whether it had ended.
    fn alertmanager_alerts(&self, recording: &Recording, monitor: &str) -> Vec<(Value, bool)> {
        let mut found = Vec::new();
        for request in self.alertmanager.messages() {
            for alert in request.json.as_array().unwrap() {
                let ends_at: Timestamp = alert["endsAt"].as_str().unwrap().parse().unwrap();
                let has_ended =
                    ends_at.as_second() <= recording.time_at(request.at).as_second() + 1;
                found.push((alert["labels"].clone(), has_ended));
            }
        }
        found
            .retain(|(labels, _)| labels["monitor"] == monitor && labels["kind"] == "availability");
        found
    }

    /// Returns whether PagerDuty, Alertmanager and the webhook last heard that `alert` is resolved.
    fn resolutions(&self, recording: &Recording, alert: &Alert) -> [bool; 3] {
        let last = |receiver: &Receiver, is_match: &dyn Fn(&Value) -> bool| {
            let mut bodies = receiver.messages().into_iter().map(|it| it.json);
            bodies.rfind(|body| is_match(body)).unwrap_or_default()
        };
        let is_incident = |body: &Value| {
            body["data"]["id"] == alert.incident && body["data"]["kind"] == "availability"
        };
        let alerts = self.alertmanager_alerts(recording, alert.monitor);
        [
            last(&self.pager, &|body| body["dedup_key"] == alert.dedup_key)["event_action"]
                == "resolve",
            alerts.last().is_some_and(|(_, has_ended)| *has_ended),
            last(&self.hook, &is_incident)["type"] == "incident.resolved",
        ]
    }

    /// Asserts that no destination has resolved an open alert, or has been given a new one for it.
    fn assert_still_open(&self, recording: &Recording) {
        self.assert_not_paged_again(recording);
        for alert in &self.alerts {
            let is_resolution = |it: &Request| {
                it.json["dedup_key"] == alert.dedup_key && it.json["event_action"] == "resolve"
            };
            assert!(
                !self.pager.messages().iter().any(is_resolution),
                "{}",
                alert.monitor
            );
            assert_eq!(
                self.resolutions(recording, alert),
                [false; 3],
                "{}",
                alert.monitor
            );
        }
    }

    /// PagerDuty and Alertmanager treat a known key or label set as an update, and page for a new one.
    fn assert_not_paged_again(&self, recording: &Recording) {
        assert_eq!(self.pager.problems(), [""; 0]);
        for alert in &self.alerts {
            for event in self
                .pager
                .messages()
                .iter()
                .filter(|it| triggers(&it.json, alert.monitor))
            {
                assert_eq!(event.json["dedup_key"], alert.dedup_key, "{}", event.json);
            }
            for (labels, _) in self.alertmanager_alerts(recording, alert.monitor) {
                assert_eq!(labels, alert.labels);
            }
            for Request { json, .. } in self.hook.messages() {
                let is_member = json["data"]["monitors"]
                    .as_array()
                    .is_some_and(|all| all.contains(&alert.monitor.into()));
                assert!(!(is_member && json["type"] == "incident.opened"), "{json}");
            }
        }
    }

    async fn assert_resolved(&self, recording: &Recording) {
        for alert in &self.alerts {
            let what = format!(
                "every destination resolves the alert about {}",
                alert.monitor
            );
            recording
                .until(&what, async || {
                    self.resolutions(recording, alert) == [true; 3]
                })
                .await;
        }
        self.assert_not_paged_again(recording);
    }

    /// Lets the agents confirm that the targets still fail, and then repairs the targets.
    async fn resolve_by_recovery(&self, recording: &Recording) {
        let _gated = recording.serve(19410).await;
        let mut failing = Vec::new();
        for port in 19403..=19405 {
            let server = recording.serve(port).await;
            server.script(|script| script.status = Some(500));
            failing.push(server);
        }
        let _first = resume_agent(recording).await;
        let _second = recording.start_agent("us-1");
        for monitor in OPEN {
            let path = format!("monitors/{monitor}/evidence");
            let has_failed_again = async || {
                let evidence = recording.get("read.key", &path).await;
                let records = evidence["records"].as_array().unwrap().iter();
                let is_new = |it: &&Value| {
                    it["received_at"]
                        .as_str()
                        .unwrap()
                        .parse::<Timestamp>()
                        .unwrap()
                        > recording.ended
                };
                records
                    .filter(is_new)
                    .filter(|it| it["agent"] == "us-1" && it["outcome"]["kind"] == "failed")
                    .count()
                    >= 2
            };
            recording
                .until("the second agent reports the outage", has_failed_again)
                .await;
        }
        self.assert_still_open(recording);
        for server in &failing {
            server.script(|script| script.status = None);
        }
        self.assert_resolved(recording).await;
    }

    async fn resolve_by_hand(&self, recording: &Recording) {
        self.assert_still_open(recording);
        for alert in &self.alerts {
            recording
                .post(&format!("incidents/{}/resolve", alert.incident))
                .await;
        }
        self.assert_resolved(recording).await;
    }
}

/// Returns `true` if `event` is a PagerDuty trigger about `monitor`.
fn triggers(event: &Value, monitor: &str) -> bool {
    event["event_action"] == "trigger" && event["payload"]["component"] == monitor
}

async fn open_store(name: &'static str) {
    let Some(recording) = Recording::unpack(name) else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.open().await;
    channels.assert_upgraded(&recording).await;
    channels.resolve_by_recovery(&recording).await;
}

async fn open_store_after_kill(name: &'static str) {
    each_killed_upgrade(name, async |recording| {
        let channels = Channels::serve(recording).await;
        let _coordinator = recording.open().await;
        channels.assert_upgraded(recording).await;
        channels.assert_still_open(recording);
    })
    .await;
}

async fn open_database(name: &'static str) {
    let (Some(database), Some(recording)) = (Database::start_or_skip(), Recording::unpack(name))
    else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.load(&database).await;
    channels.assert_upgraded(&recording).await;
    channels.resolve_by_recovery(&recording).await;
}

async fn import_store(name: &'static str) {
    let (Some(database), Some(recording)) = (Database::start_or_skip(), Recording::unpack(name))
    else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.import(&database).await;
    channels.assert_upgraded(&recording).await;
    channels.resolve_by_hand(&recording).await;
}

async fn restore_backup(name: &'static str) {
    let Some(mut recording) = Recording::unpack(name) else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.restore().await;
    channels.assert_upgraded(&recording).await;
    channels.resolve_by_hand(&recording).await;
}

/// Declares a module with the tests of one release.
macro_rules! upgrades {
    ($module:ident, $release:literal) => {
        mod $module {
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn store_and_agent_state_open_whole_and_alerts_resolve() {
                super::open_store($release).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn store_opens_whole_after_a_killed_upgrade() {
                super::open_store_after_kill($release).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn database_and_agent_state_open_whole_and_alerts_resolve() {
                super::open_database(concat!($release, "/postgres")).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn store_imports_whole_and_alerts_resolve() {
                super::import_store($release).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn backup_restores_whole_and_alerts_resolve() {
                super::restore_backup($release).await;
            }
        }
    };
}

upgrades!(from_0_2, "0.2.0");
upgrades!(from_0_3, "0.3.0");
upgrades!(from_0_4, "0.4.0");
upgrades!(from_0_5, "0.5.0");
upgrades!(from_0_6, "0.6.0");
upgrades!(from_0_7, "0.7.0");
upgrades!(from_0_8, "0.8.0");
upgrades!(from_0_9, "0.9.0");
upgrades!(from_0_10, "0.10.0");

// `make test` upgrades only from the last release. It does not wait for a recovery, which takes a minute.
const LATEST_DATABASE: &str = "0.10.0/postgres";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latest_store_and_agent_state_open_whole() {
    let Some(recording) = Recording::unpack(LATEST) else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.open().await;
    channels.assert_upgraded(&recording).await;
    resume_agent(&recording).await;
    channels.resolve_by_hand(&recording).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latest_database_opens_whole() {
    let recording = Recording::unpack(LATEST_DATABASE);
    let (Some(database), Some(recording)) = (Database::start_or_skip(), recording) else {
        return;
    };
    let channels = Channels::serve(&recording).await;
    let _coordinator = recording.load(&database).await;
    channels.assert_upgraded(&recording).await;
    channels.resolve_by_hand(&recording).await;
}

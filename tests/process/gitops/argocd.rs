//! Argo CD's notifications. The triggers follow `pkg/controller/state.go` in notifications-engine,
//! and the operations follow `autoSync` in Argo CD's `controller/appcontroller.go`.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use support::rig::Rig;

use super::{ago, assert_shown, deploys, manifest, open_incident, post, secret, start};

struct Controller<'a> {
    rig: &'a Rig,
    key: String,
    app: Value,
    /// The conditions that have been sent, each with its `oncePer` value.
    notified: BTreeSet<(usize, String)>,
}

/// Returns one entry of the ConfigMap.
fn setting(name: &str) -> Value {
    let config = manifest("argocd/notifications.yaml");
    serde_saphyr::from_str(config["data"][name].as_str().unwrap()).unwrap()
}

impl<'a> Controller<'a> {
    async fn new(rig: &'a Rig) -> Self {
        let mut app = manifest("argocd/application.yaml");
        app["status"] =
            json!({ "sync": { "status": "Synced" }, "health": { "status": "Healthy" } });
        let (key, notified) = (secret(rig).await, BTreeSet::new());
        Self {
            rig,
            key,
            app,
            notified,
        }
    }

    /// Returns the value at a path such as `app.status.sync`.
    fn field(&self, path: &str) -> &Value {
        let names = path.trim_start_matches('.').split('.').skip(1);
        names.fold(&self.app, |value, name| &value[name.trim_end_matches('?')])
    }

    fn holds(&self, condition: &str) -> bool {
        condition.split(" && ").all(|term| {
            let [path, operator, operand] = term.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("unsupported condition: {term}");
            };
            let operand = operand.replace('\'', "\"").replace("nil", "null");
            let operand: Value = serde_json::from_str(&operand).unwrap();
            match operator {
                "==" => *self.field(path) == operand,
                "!=" => *self.field(path) != operand,
                "in" => operand.as_array().unwrap().contains(self.field(path)),
                _ => panic!("unsupported operator: {term}"),
            }
        })
    }

    fn render(&self, template: &Value) -> String {
        let mut parts = template.as_str().unwrap().split("{{");
        let start = parts.next().unwrap().to_owned();
        parts.fold(start, |text, part| {
            let (action, rest) = part.split_once("}}").unwrap();
            let value = action.strip_prefix("toJson ").map_or_else(
                || {
                    let name = action.split('"').nth(1).unwrap();
                    self.app["metadata"]["annotations"][name]
                        .as_str()
                        .unwrap()
                        .to_owned()
                },
                |path| self.field(path).to_string(),
            );
            text + &value + rest
        })
    }

    /// Sends a notification for each condition that has become true.
    async fn notify(&mut self) {
        let service = setting("service.webhook.parallax");
        let template = &setting("template.parallax")["webhook"]["parallax"];
        let header = ["name", "value"].map(|field| service["headers"][0][field].as_str().unwrap());
        let value = header[1].replace("$parallax-key", &self.key);
        let url = service["url"].as_str().unwrap().to_owned() + &self.render(&template["path"]);
        for (index, trigger) in setting("trigger.on-parallax")
            .as_array()
            .unwrap()
            .iter()
            .enumerate()
        {
            let once_per = trigger["oncePer"]
                .as_str()
                .map(|path| self.field(path).to_string());
            if !self.holds(trigger["when"].as_str().unwrap()) {
                self.notified.remove(&(index, String::new()));
            } else if self.notified.insert((index, once_per.unwrap_or_default())) {
                let body = self.render(&template["body"]);
                let response = post(self.rig, &url, &[(header[0], &value)], body).await;
                assert_eq!(response.status, 200, "{}", response.body);
            }
        }
    }

    /// Runs an automated sync through `phases`. Only self-healing names resources.
    async fn sync(&mut self, minutes_ago: i64, resources: Option<Value>, phases: &[&str]) {
        self.app["status"]["operationState"] = json!({
            "operation": { "initiatedBy": { "automated": true }, "sync": { "resources": resources } },
            "startedAt": ago(minutes_ago), "syncResult": { "revision": "1.4.2" },
        });
        for phase in phases {
            self.app["status"]["operationState"]["phase"] = json!(phase);
            self.notify().await;
        }
    }

    async fn refresh(&mut self, sync: &str, health: &str) {
        self.app["status"]["sync"]["status"] = json!(sync);
        self.app["status"]["health"]["status"] = json!(health);
        self.notify().await;
    }
}

#[tokio::test]
async fn each_sync_of_one_revision_keeps_its_own_result() {
    let rig = start().await;
    let mut argo = Controller::new(&rig).await;
    argo.notify().await;
    argo.sync(6 * 24 * 60, None, &["Running", "Succeeded"])
        .await;
    argo.sync(200, None, &["Running", "Failed"]).await;
    argo.sync(190, None, &["Running", "Terminating", "Failed"])
        .await;
    argo.sync(180, None, &["Succeeded"]).await;
    // A resource that keeps drifting is one correction.
    let drifted = json!([{ "group": "apps", "kind": "Deployment", "name": "docs" }]);
    for (minutes_ago, phase) in [(60, "Succeeded"), (40, "Succeeded"), (20, "Failed")] {
        argo.sync(minutes_ago, Some(drifted.clone()), &["Running", phase])
            .await;
    }
    argo.sync(1, None, &["Running"]).await;
    let expected = [
        "deploy succeeded",
        "deploy failed",
        "deploy failed",
        "deploy succeeded",
        "config succeeded",
        "deploy running",
    ];
    assert_eq!(deploys(&rig, &["kind", "result"]).await, expected);
}

#[tokio::test]
async fn incident_follows_the_state_hours_after_the_sync() {
    let rig = start().await;
    let mut argo = Controller::new(&rig).await;
    argo.sync(300, None, &["Running", "Succeeded"]).await;
    let incident = open_incident(&rig).await;
    for (sync, health) in [
        ("Synced", "Healthy"),
        ("OutOfSync", "Degraded"),
        ("OutOfSync", "Missing"),
        ("Unknown", "Missing"),
    ] {
        argo.refresh(sync, health).await;
        assert_shown(&rig, incident, ["Application docs", sync, health]).await;
    }
    assert_eq!(deploys(&rig, &["result"]).await, ["succeeded"]);
}

//! Every channel type, from a stopped server to its receiver. The submodules test the senders
//! without a coordinator.

mod errors;
mod fixtures;
mod gateway;
mod hostile;
mod mail;
mod mail_server;
mod messages;
mod postfix;
mod proxy;
mod real;
mod replies;
mod services;
mod smtp;
mod threads;

use std::path::Path;

use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::{ALLOW, Rig};
use testbed::receivers::{Receiver, Request, Service, WEBHOOK_SECRET};

use self::fixtures::{SERVICES, until};
use self::real::{Alertmanager, Mailpit, Ntfy, Security};

/// One receiver of each kind.
struct Receivers {
    hosted: Vec<(Service, Receiver)>,
    mailpit: Mailpit,
    ntfy: Ntfy,
    alertmanager: Alertmanager,
}

impl Receivers {
    async fn start(real: &Path) -> Self {
        let mut hosted = Vec::new();
        for service in SERVICES {
            hosted.push((service, Receiver::start(service).await.unwrap()));
        }
        Self {
            hosted,
            mailpit: Mailpit::start(real, Security::StartTls, &[]).await,
            ntfy: Ntfy::start(real),
            alertmanager: Alertmanager::start().await,
        }
    }

    fn channels(&self) -> Vec<Value> {
        let hosted = self.hosted.iter().map(|(_, receiver)| receiver.channel());
        let real = [
            self.mailpit.channel(),
            self.ntfy.channel(),
            Alertmanager::channel(&[&self.alertmanager]),
        ];
        hosted.chain(real).collect()
    }

    fn messages(&self, service: Service) -> Vec<Request> {
        let found = self.hosted.iter().find(|(own, _)| *own == service);
        found.unwrap().1.messages()
    }

    /// Returns each receiver's name and the first line of each of its messages.
    async fn headlines(&self) -> Vec<(String, Vec<String>)> {
        let mut all = Vec::new();
        for (service, receiver) in &self.hosted {
            assert_eq!(receiver.problems(), [""; 0], "{service:?}");
            let lines = receiver.messages().iter().map(Request::headline).collect();
            all.push((format!("{service:?}"), lines));
        }
        for (name, items, pointer) in [
            ("mailpit", self.mailpit.messages().await, "/Subject"),
            ("ntfy", self.ntfy.messages().await, "/message"),
            (
                "Alertmanager",
                self.alertmanager.notified(),
                "/annotations/summary",
            ),
        ] {
            let line = |item: &Value| item.pointer(pointer).unwrap().as_str().unwrap().to_owned();
            all.push((name.to_owned(), items.iter().map(line).collect()));
        }
        all
    }

    async fn until_each_has(&self, count: usize) {
        let is_done = |all: &Vec<(String, Vec<String>)>| all.iter().all(|it| it.1.len() >= count);
        until(180, async || self.headlines().await, is_done).await;
    }
}

#[tokio::test]
async fn a_stopped_server_opens_and_resolves_once_on_every_channel() {
    let Some(real) = real::installed() else {
        return;
    };
    let receivers = Receivers::start(&real).await;
    let roots = receivers.mailpit.certificate();
    let link = ["--external-url", "https://mesh.example.com"];
    let trust = ["--extra-roots", roots.to_str().unwrap()];
    let mut rig = Rig::start(&[ALLOW, link, trust].concat()).await;
    for (index, channel) in receivers.channels().iter().enumerate() {
        let response = rig
            .call("PUT", &format!("channels/c{index}"), channel)
            .await;
        assert_eq!(response.status, 201, "{}", response.body);
    }
    let mut agents = Vec::new();
    for (name, place) in [("a", "ap/linode"), ("b", "eu/hetzner"), ("c", "us/vultr")] {
        agents.push(
            rig.agent(name, place, &[ALLOW[0], ALLOW[1], "--canaries="])
                .await,
        );
    }
    rig.put(json!({
        "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "owner": "Docs team", "runbook": "https://wiki.example.com/docs",
    }))
    .await;
    rig.until_status(|status| status["witnesses"]["independent_ok"] == 3)
        .await;

    rig.server.kill();
    receivers.until_each_has(1).await;
    let address = rig.url.split('/').nth(2).unwrap();
    let log = rig.folder.path().join("restarted.log");
    rig.server = Daemon::start(
        "parallax-testbed",
        &["serve", "dual", "--listen", address],
        &log,
    );
    receivers.until_each_has(2).await;
    let is_idle = |body: &Value| body["deliveries"] == json!([]);
    rig.until("deliveries?state=pending", 30, is_idle).await;

    for (name, lines) in receivers.headlines().await {
        let down = "CRITICAL: docs is down: connection refused";
        let expected = match name.as_str() {
            "Webhook" => ["incident.opened", "incident.resolved"],
            "PagerDuty" => [down, "resolve"],
            _ => [down, "RESOLVED: docs is down"],
        };
        assert_eq!(lines.len(), 2, "{name}: {lines:#?}");
        let matches = lines
            .iter()
            .zip(expected)
            .all(|(line, it)| line.contains(it));
        assert!(matches, "{name}: {lines:#?}");
    }
    let mail = receivers.mailpit.messages().await[0]["Text"].to_string();
    for part in [
        "Next step: Check that the server is running",
        "From: ",
        // The agents have no canaries.
        "Weak evidence: ",
        "Owner: Docs team",
        "Runbook: https://wiki.example.com/docs",
        "Details: https://mesh.example.com/",
    ] {
        assert!(mail.contains(part), "{part}: {mail}");
    }
    real::verify_webhooks(&real, WEBHOOK_SECRET, &receivers.messages(Service::Webhook)).unwrap();
    for service in [Service::Slack, Service::SlackApi] {
        real::verify_slack(&real, &receivers.messages(service)).unwrap();
    }
}

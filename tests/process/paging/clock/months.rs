//! A mesh lives through 14 months, with the clock wrong once in each direction.

use std::time::Duration;

use support::process::Daemon;
use testbed::server::{Dialect, Options, Server};

use super::*;
use crate::paging::pager::Pager;

const AGENT: [&str; 3] = [ALLOW[0], ALLOW[1], "--canaries="];

struct Life {
    rig: Rig,
    agents: Vec<Daemon>,
    server: Server,
    pager: Pager,
    /// The clock's offset, in days.
    day: i64,
    /// When the server began to fail, and when it recovered.
    outages: Vec<[Timestamp; 2]>,
}

impl Life {
    async fn start(rig: Rig) -> Self {
        let agents = vec![
            rig.agent("a", "eu/a", &AGENT).await,
            rig.agent("b", "us/b", &AGENT).await,
        ];
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        rig.put(json!({ "url": server.url(), "interval": "10s" }))
            .await;

        let pager = Pager::start("pager").await;
        for (route, spec) in [
            ("channels/pager", pager.receiver.channel()),
            (
                "routes/docs",
                json!({ "match": { "monitors": ["docs"] }, "channels": ["pager"] }),
            ),
            (
                "status-pages/main",
                json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": ["docs"] }] }),
            ),
        ] {
            let response = rig.call("PUT", route, &spec).await;
            assert_eq!(response.status, 201, "{}", response.body);
        }
        Self {
            rig,
            agents,
            server,
            pager,
            day: 0,
            outages: Vec::new(),
        }
    }

    fn now(&self) -> Timestamp {
        telemetry::clock::wall() + SignedDuration::from_hours(24 * self.day)
    }

    /// Stops the mesh, and starts the coordinator on another day.
    async fn start_coordinator_on(&mut self, day: i64) {
        for daemon in self
            .rig
            .coordinator
            .take()
            .into_iter()
            .chain(self.agents.drain(..))
        {
            assert!(daemon.terminate().await.success());
        }

        self.day = day;
        std::fs::write(self.rig.path("clock"), format!("{day:+}d")).unwrap();
        self.rig.start_coordinator(&ALLOW).await;
    }

    async fn start_on(&mut self, day: i64) {
        self.start_coordinator_on(day).await;
        for name in ["a", "b"] {
            self.agents.push(self.rig.start_agent(name, &AGENT).await);
        }
    }

    async fn have_outage(&mut self) {
        tokio::time::sleep(Duration::from_secs(20)).await;
        self.rig.until_up().await;

        let began = self.now();
        let earlier = vec![Resolved; self.outages.len()];
        self.server.script(|script| script.status = Some(500));
        self.pager
            .until(PAGE_SECONDS, &[&earlier[..], &[Triggered]].concat())
            .await;

        self.outages.push([began, self.now()]);
        self.server.script(|script| script.status = None);
        self.pager
            .until(150, &[&earlier[..], &[Resolved]].concat())
            .await;
    }

    /// Checks that each outage so far is in its month's report, and has its incident.
    async fn assert_history(&self) {
        let is_near = |time: &Value, expected: &Timestamp| {
            let time: Timestamp = time.as_str().unwrap().parse().unwrap();
            time.duration_since(*expected).abs() < SignedDuration::from_secs(40)
        };
        let incidents = self
            .rig
            .get("incidents?search=docs&severity=critical")
            .await;
        let incidents = incidents["incidents"].as_array().unwrap();
        assert_eq!(
            incidents.len(),
            self.outages.len(),
            "day {}: {incidents:#?}",
            self.day
        );

        for ([began, ended], incident) in self.outages.iter().rev().zip(incidents) {
            assert!(
                is_near(&incident["since"], began) && incident["state"] == "resolved",
                "{began}: {incident:#}"
            );

            let report = self
                .rig
                .get(&format!("report?month={}", began.strftime("%Y-%m")))
                .await;
            let outages = report["monitors"][0]["outages"].as_array().unwrap();
            let is_right = matches!(&outages[..], [only] if is_near(&only["from"], began) && is_near(&only["to"], ended));
            assert!(is_right, "day {}, {began} to {ended}: {report:#}", self.day);
        }

        let page = self.rig.get("status-pages/main/status").await;
        assert!(
            page["components"][0]["uptime"]
                .as_f64()
                .is_some_and(|uptime| (30.0..99.0).contains(&uptime)),
            "{page:#}"
        );
    }
}

#[tokio::test]
async fn outages_page_and_stay_on_record() {
    let Some(rig) = rig_with_clock().await else {
        return;
    };
    let mut life = Life::start(rig).await;
    life.have_outage().await;
    life.assert_history().await;

    // A dead battery. The agents cannot connect, because their certificates are not valid yet.
    life.start_coordinator_on(-300).await;
    tokio::time::sleep(Duration::from_secs(15)).await;
    life.start_on(35).await;
    life.have_outage().await;
    life.assert_history().await;

    // This is long enough for the first deletion of old incidents.
    life.start_on(765).await;
    tokio::time::sleep(Duration::from_secs(80)).await;
    for day in [100, 430] {
        life.start_on(day).await;
        life.have_outage().await;
        life.assert_history().await;
    }
}

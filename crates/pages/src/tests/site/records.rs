//! Renders the pages of incidents, deploys, gates, SLOs and the mesh.

use api_types::Lenient;
use api_types::deliveries::{ChannelHealth, Delivery};
use api_types::deploys::{DeployDetail, DeployList};
use api_types::gate_evidence::Decision;
use api_types::gates::{Gate, GateOverride, OwnDecision};
use api_types::incidents::Incident;
use api_types::slos::{SloFigures, SloStatus};
use serde_json::json;

use super::Site;
use crate::tests::blank;
use crate::tests::sample;
use crate::*;

impl Site {
    pub(super) fn add_incidents(&mut self) {
        let (decoder, frame, incidents) =
            (self.decoder, self.frame(false), &self.incidents.clone());
        self.add(
            "incidents",
            &IncidentsPage {
                next: Some("38"),
                ..blank::incidents(frame, incidents)
            },
        );
        self.add(
            "incidents-empty",
            &IncidentsPage {
                monitor: decoder.suffix,
                ..blank::incidents(self.frame(true), &[])
            },
        );
        let deliveries: &Vec<Delivery> = &decoder.decode(sample::deliveries());
        let status = decoder.decode(sample::status("docs", "outage", 254));
        let deploy = self.deploys[1].clone();
        let page = IncidentPage {
            deliveries,
            status: Some(&status),
            deploy: Some(&deploy),
            ..blank::incident(frame, &incidents[0])
        };
        self.add("incident", &page);
        let (status, trace) = (
            decoder.decode(sample::status("tickets", "regional", 566)),
            decoder.decode(sample::trace()),
        );
        let frame = Frame {
            notice: Some(Notice::Done("The incident was acknowledged.")),
            ..frame
        };
        let regional = IncidentPage {
            deliveries: &deliveries[1..2],
            status: Some(&status),
            trace: Some(&trace),
            ..blank::incident(frame, &incidents[1])
        };
        self.add("incident-regional", &regional);
        self.add_paths(regional);
        let incident = &Incident {
            evidence: None,
            members: Vec::new(),
            ..incidents[2].clone()
        };
        self.add(
            "incident-empty",
            &IncidentPage {
                incident,
                deliveries: &[],
                status: None,
                deploy: None,
                ..page
            },
        );
    }

    fn add_paths(&mut self, page: IncidentPage<'_>) {
        let other = "10.0.0.1 192.0.2.129 * 198.51.100.9=7 198.51.100.34=8 203.0.113.80=9";
        let slow = "10.0.0.1 192.0.2.9=9 192.0.2.77=409 198.51.100.9=415 198.51.100.34=418 203.0.113.80=420";
        let long = Vec::from_iter((0..30).map(|hop| format!("192.0.2.{}", hop % 28))).join(" ");
        let traces = |end, hops| sample::comparison("203.0.113.80", end, hops, other);
        for (name, agents, reason, trace) in [
            ("paths-2", 2, "latency", traces("reached", slow)),
            ("paths-12", 12, "tcp_timeout", sample::trace()),
            ("paths-30-hops", 2, "tcp_timeout", traces("loop", &long)),
            ("paths-untraced", 4, "tcp_timeout", json!(null)),
        ] {
            let witnesses = (0..agents).map(|index| {
                let (region, provider) = (["eu", "us", "ap", "sa"][index % 4], ["hetzner", "aws", "vultr"][index / 4]);
                let state = if region == "eu" { "failing" } else { "ok" };
                json!({"agent": format!("{region}-{}", index / 4 + 1), "region": region, "provider": provider, "state": state})
            });
            let mut incident = page.incident.clone();
            incident.reason = Some(reason.to_owned());
            incident.evidence.as_mut().unwrap().witnesses =
                self.decoder.decode(witnesses.collect());
            let trace: Option<_> = self.decoder.decode(trace);
            self.add(
                name,
                &IncidentPage {
                    incident: &incident,
                    trace: trace.as_ref(),
                    ..page
                },
            );
        }
    }

    pub(super) fn add_deploys(&mut self) {
        let (frame, incidents) = (self.frame(false), &self.incidents.clone());
        let gates: &Vec<Gate> = &self.decoder.decode(sample::gates());
        let list = &DeployList {
            deploys: self.deploys.clone(),
            next_after: Some(2),
        };
        self.add(
            "deploys",
            &DeploysPage {
                frame,
                list,
                latest: gates,
                gates,
                monitor: "",
            },
        );
        let list = &DeployList {
            deploys: Vec::new(),
            next_after: None,
        };
        self.add(
            "deploys-empty",
            &DeploysPage {
                frame: self.frame(true),
                list,
                latest: &[],
                gates: &[],
                monitor: self.decoder.suffix,
            },
        );
        self.add(
            "deploy",
            &DeployPage {
                frame,
                detail: &self.decoder.decode(sample::deploy_detail()),
                gates,
                incidents,
                false_alarms: &[],
            },
        );
        let detail = &DeployDetail {
            deploy: self.deploys[2].clone(),
            comparison: Vec::new(),
        };
        self.add(
            "deploy-empty",
            &DeployPage {
                frame,
                detail,
                gates,
                incidents,
                false_alarms: &[],
            },
        );
    }

    pub(super) fn add_gates(&mut self) {
        let frame = self.frame(false);
        let gates: &Vec<Gate> = &self.decoder.decode(sample::gates());
        self.add(
            "gate",
            &GatePage {
                frame,
                gate: &gates[0],
            },
        );
        self.add(
            "gate-rollback",
            &GatePage {
                frame,
                gate: &Gate { findings: self.decoder.decode(json!({
                    "versions": [
                        { "version": "1.5.1", "probes": 90, "share": 0.6 },
                        { "version": "1.4.2", "probes": 60, "share": 0.4 },
                    ],
                    "baseline": { "release": "1.4.2", "from": frame.now, "until": frame.now },
                    "latency": [{ "agent": "fra-1", "region": "eu", "p95_ms": 850, "limit_ms": 325 }],
                    "degraded": 3,
                })), ..gates[1].clone() },
            },
        );
        // A decision that only a newer coordinator knows.
        let decision = Lenient::Unknown(json!(format!("held{}", self.decoder.suffix)));
        self.add(
            "gate-empty",
            &GatePage {
                frame,
                gate: &Gate {
                    decision,
                    ..Gate::new(1, "docs", frame.now)
                },
            },
        );
    }

    pub(super) fn add_overridden_gates(&mut self) {
        let frame = self.frame(false);
        let gates: Vec<Gate> = self.decoder.decode(sample::gates());
        let decided = &gates[1];
        let own = OwnDecision {
            decision: decided.decision.clone(),
            why: decided.why.clone(),
            decided_at: decided.decided_at,
        };
        for (name, own) in [("gate-override", Some(own)), ("gate-old-override", None)] {
            let mut gate = decided.clone();
            gate.decision = Decision::Promote.into();
            gate.decided_at = Some(frame.now);
            gate.overridden = Some(GateOverride {
                actor: format!("ann{}", self.decoder.suffix),
                reason: format!("Expected{}", self.decoder.suffix),
                previous: decided.decision.clone(),
                own,
            });
            self.add(name, &GatePage { frame, gate: &gate });
        }
    }

    pub(super) fn add_slos_and_mesh(&mut self) {
        let (decoder, frame, slos) = (self.decoder, self.frame(false), &self.slos.clone());
        self.add("slos", &SlosPage { frame, slos });
        self.add(
            "slos-empty",
            &SlosPage {
                frame: self.frame(true),
                slos: &[],
            },
        );
        self.add(
            "slo",
            &SloPage {
                frame,
                slo: &slos[1],
                login_only: &[],
            },
        );
        let figures: SloFigures = decoder.decode(json!({"total": 0, "good": 0, "failed": 0, "slow": 0, "budget_minutes": 43.2, "excluded": {}}));
        let slo = &SloStatus {
            figures,
            burn_rates: Vec::new(),
            burn_down: Vec::new(),
            report: None,
            ..slos[0].clone()
        };
        self.add(
            "slo-empty",
            &SloPage {
                frame,
                slo,
                login_only: &[],
            },
        );

        let channels: Vec<ChannelHealth> = decoder.decode(sample::channels());
        let deliveries: Vec<Delivery> = decoder.decode(sample::deliveries());
        let (agents, peers) = (
            &decoder.decode::<Vec<_>>(sample::agents()),
            &decoder.decode(sample::peers()),
        );
        self.add(
            "mesh",
            &MeshPage {
                agents,
                channels: Some(&channels),
                dead_letters: &deliveries[..1],
                ..blank::mesh(frame, peers)
            },
        );
        let page = MeshPage {
            agents,
            independent: Some(2),
            ..blank::mesh(frame, peers)
        };
        self.add("mesh-shared-network", &page);
        let peers = &decoder.decode(json!({"as_of": frame.now, "agents": []}));
        self.add(
            "mesh-empty",
            &MeshPage {
                channels: Some(&[]),
                ..blank::mesh(self.frame(true), peers)
            },
        );
    }
}

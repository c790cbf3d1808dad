//! The warnings that a monitor ignores.

mod slowness;
mod widgets;

use std::ops::RangeInclusive;

use api_types::incidents::{Incident, IncidentSeverity};
use api_types::member_facts::MonitorEdit;
use api_types::{Time, is_closed_without_recovery};
use assessment::{Concern, Credential, Symptom, access};
use model::monitor::WarningKind;
use verdict::{Evidence, FindingList, RuleId};

use super::*;
use crate::Preferences;
use crate::{Expiries, ExpiryCheck, NetworkState, ToolList, WidgetCheck};

const SCAN: Ms = 2000;
const HOUR: Ms = 60 * MINUTE;

/// The monitor `docs`.
#[derive(Default)]
struct Docs {
    elapsed: Ms,
    preferences: Preferences,
    rejects_tools: bool,
    is_recovering: bool,
    latest: Option<Transition>,
    findings: FindingList,
    expiries: Option<Expiries>,
    tools: Option<ToolList>,
    widgets: Option<WidgetCheck>,
}

impl Facts<()> for Docs {
    fn now(&self) -> Ms {
        START + self.elapsed
    }
    fn state(&self, name: &str) -> Option<MonitorState> {
        Monitors(&["docs"], 0).state(name)
    }
    fn has_slo(&self, _: &str) -> bool {
        false
    }
    fn location(&self, _: &str) -> Option<(String, String)> {
        None
    }
    fn preferences(&self, _: &str) -> Preferences {
        self.preferences.clone()
    }
    fn rejects_tools(&self, _: &str) -> bool {
        self.rejects_tools
    }
    fn is_recovering(&self, _: &str) -> bool {
        self.is_recovering
    }
    fn latest_edit(&self, _: &str, _: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        Some(MonitorEdit::new(
            Time::from_unix_ms(self.now()),
            Some("ana".into()),
        ))
    }
    async fn monitor_info(&self, _: &str) -> Answer<MonitorInfo> {
        Ok(Some(MonitorInfo::default()))
    }
    async fn latest_deploy(&self, _: &str, _: Ms) -> Answer<IncidentDeploy> {
        Ok(None)
    }
    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(None)
    }
    async fn latest_transition(&self, _: &str) -> Answer<Transition> {
        Ok(self.latest.clone())
    }
    async fn diagnose(&self, _: &str, transition: &Transition, _: Known) -> Answer<Diagnosis> {
        Ok(Some(Diagnosis {
            monitor: MonitorInfo::default(),
            access: access(transition, &[], Credential::Absent, false),
            cause: None,
            issuer: None,
            era: None,
            failed_addresses: Vec::new(),
            address_change: None,
            interval: 60_000,
        }))
    }
}

#[derive(Default)]
struct World {
    tracker: Tracker,
    docs: Docs,
}

fn run(future: impl Future<Output = Result<(), ()>>) {
    let polled = std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(polled, Poll::Ready(Ok(())));
}

impl World {
    fn ignoring(kinds: &[WarningKind]) -> Self {
        let mut world = Self::default();
        world.docs.preferences.ignore_warnings.extend(kinds);
        world
    }

    /// Scans for a while, and returns the incidents that are then open.
    fn wait(&mut self, duration: Ms) -> Vec<Incident> {
        for _ in 0..duration / SCAN {
            self.docs.elapsed += SCAN;
            let mut findings = Findings::default();
            let network = NetworkState {
                findings: self.docs.findings.clone(),
                ..NetworkState::default()
            };
            findings.inputs.network.insert("docs".into(), network);
            findings
                .inputs
                .expiries
                .extend(self.docs.expiries.map(|expiries| ("docs".into(), expiries)));
            if let Some(tools) = self.docs.tools.clone() {
                findings.inputs.contracts.insert("docs".into(), tools);
            }
            if let Some(widgets) = self.docs.widgets.clone() {
                findings.inputs.widgets.insert("docs".into(), widgets);
            }
            run(self.tracker.handle_scan(&self.docs, findings));
            self.tracker.handle_timeout(START - HOUR, self.docs.now());
        }
        let all = self
            .tracker
            .engine
            .records()
            .map(|record| record.render(|_| true));
        all.filter(|incident| !incident.is_resolved()).collect()
    }

    fn find(&mut self, symptom: Symptom, is_critical: bool) {
        let finding = json!({
            "symptom": symptom, "since": START, "place": "everywhere", "agents": ["eu", "us"],
            "unaffected": [], "independent": [2, 2, 0], "addresses": ["192.0.2.1"],
            "is_critical": is_critical, "is_harmful": false, "summary": "Figures",
        });
        self.docs.findings.open.push(from_value(finding).unwrap());
    }

    fn judge(&mut self, verdict: Verdict, reason: &str, scope: Option<&str>) {
        let mut evidence = Evidence::default();
        if verdict == Verdict::Partial {
            evidence.rule = "4c".into();
            assert!(RuleId::BadAddress.decided(&evidence));
        }
        self.judge_by(evidence, verdict, reason, scope);
    }

    fn judge_by(
        &mut self,
        evidence: Evidence,
        verdict: Verdict,
        reason: &str,
        scope: Option<&str>,
    ) {
        let transition = Transition {
            at: self.docs.now(),
            since: self.docs.now(),
            previous: Verdict::Up,
            verdict,
            scope: scope.map(str::to_owned),
            reason: Some(reason.into()),
            flags: Vec::new(),
            why: String::new(),
            page: verdict == Verdict::Outage,
            evidence,
            place: None,
        };
        run(self
            .tracker
            .handle_transition(&self.docs, "docs", &transition));
        self.docs.latest = Some(transition);
    }

    fn is_first_closed(&self) -> bool {
        is_closed_without_recovery(&self.tracker.engine.record(1).unwrap().render(|_| true))
    }

    /// Asserts that only `kind` closes the one warning, which returns when the setting is removed.
    fn assert_ignored_by(mut self, kind: WarningKind) {
        assert_eq!(self.wait(15 * MINUTE).len(), 1, "{kind}");

        self.docs.preferences.ignore_warnings.insert(kind);
        assert_eq!(self.wait(2 * SCAN), [], "{kind}");
        assert!(self.is_first_closed(), "{kind}");
        let detail = self
            .tracker
            .engine
            .record(1)
            .unwrap()
            .render_detail(|_| true);
        assert_eq!(
            detail.facts["docs"]
                .ignored
                .as_ref()
                .unwrap()
                .actor
                .as_deref(),
            Some("ana")
        );

        self.wait(HOUR);
        assert_eq!(self.tracker.engine.last_id(), 1, "{kind}");

        self.docs.preferences.ignore_warnings.remove(&kind);
        assert_eq!(self.wait(10 * MINUTE).len(), 1, "{kind}");
    }
}

#[test]
fn each_finding_is_ignored_by_its_own_kind() {
    for symptom in Symptom::ALL {
        let kind = Concern::Network(symptom).warning_kind().unwrap();
        let mut world = World::ignoring(WarningKind::ALL);
        world.docs.preferences.ignore_warnings.remove(&kind);
        world.find(symptom, false);
        world.assert_ignored_by(kind);
    }
}

#[test]
fn a_verdict_about_the_same_problem_is_ignored_too() {
    for (verdict, reason, scope, kind) in [
        (Verdict::Degraded, "latency", None, WarningKind::SlowServer),
        (
            Verdict::Degraded,
            "checks",
            Some("certificate"),
            WarningKind::Certificate,
        ),
        (
            Verdict::Partial,
            "tcp_refused",
            Some("edge:192.0.2.1"),
            WarningKind::Addresses,
        ),
        (
            Verdict::Partial,
            "tcp_refused",
            Some("edge:2001:db8::1"),
            WarningKind::Ipv6,
        ),
    ] {
        let mut world = World::default();
        world.judge(verdict, reason, scope);
        world.assert_ignored_by(kind);
    }
}

#[test]
fn a_monitor_that_ignores_everything_pages_and_recovers() {
    let mut world = World::ignoring(WarningKind::ALL);
    world.judge(Verdict::Degraded, "latency", None);
    assert_eq!(world.wait(HOUR), []);

    world.judge(Verdict::Outage, "server_5xx", Some("protocol"));
    assert_eq!(world.wait(0)[0].severity, IncidentSeverity::Critical);
    assert_eq!(world.wait(HOUR).len(), 1);

    world.judge(Verdict::Degraded, "latency", None);
    assert_eq!(world.wait(HOUR), []);
    assert!(!world.is_first_closed());

    world.find(Symptom::Ipv4Broken, true);
    assert_eq!(world.wait(MINUTE)[0].severity, IncidentSeverity::Critical);
}

#[test]
fn an_ignored_certificate_does_not_hide_the_credential() {
    let mut world = World::default();
    world.docs.expiries = Some(Expiries {
        login_lifetime: None,
        certificate: Some(3600),
        certificate_lifetime: None,
        check: ExpiryCheck::Default,
        credential: Some(7200),
        verdict: Verdict::Up,
        is_probed: true,
        wall: jiff::Timestamp::UNIX_EPOCH,
    });
    assert_eq!(
        world.wait(MINUTE)[0].reason.as_deref(),
        Some("certificate_expiry")
    );

    world
        .docs
        .preferences
        .ignore_warnings
        .insert(WarningKind::Certificate);
    assert_eq!(
        world.wait(MINUTE)[0].reason.as_deref(),
        Some("credential_expiry")
    );
    assert!(world.is_first_closed());
}

#[test]
fn ignored_tool_changes_do_not_hide_a_violated_requirement() {
    let mut world = World::ignoring(&[WarningKind::ToolChanges]);
    world.judge(Verdict::Degraded, "checks", Some("contract"));
    assert_eq!(world.wait(HOUR), []);

    world.docs.rejects_tools = true;
    assert_eq!(world.wait(10 * MINUTE).len(), 1);
}

#[test]
fn ignored_loss_does_not_hide_failed_probes() {
    let mut world = World::default();
    world.find(Symptom::Loss, false);
    world.wait(MINUTE);
    world.judge(Verdict::Degraded, "tcp_timeout", None);
    assert_eq!(world.wait(HOUR).len(), 1);

    world
        .docs
        .preferences
        .ignore_warnings
        .insert(WarningKind::PacketLoss);
    assert_eq!(
        world.wait(6 * MINUTE)[0].reason.as_deref(),
        Some("tcp_timeout")
    );
}

#[test]
fn turning_address_checks_off_closes_their_warning_at_once() {
    let mut world = World::default();
    world.find(Symptom::Ipv6Broken, false);
    assert_eq!(world.wait(5 * MINUTE).len(), 1);

    world.docs.preferences.address_checks = false;
    world.docs.findings.open.clear();
    world.docs.findings.edited.push(Symptom::Ipv6Broken);
    assert_eq!(world.wait(SCAN), []);
    assert!(world.is_first_closed());
}

#[test]
fn an_approval_closes_a_tool_change_and_a_rollback_recovers() {
    for (approved_at, is_approved) in [(START + 6 * MINUTE, true), (START, false)] {
        let mut world = World::default();
        world.docs.tools = Some(ToolList::Undescribed(None));
        assert_eq!(world.wait(6 * MINUTE).len(), 1);
        world.docs.tools = None;
        assert_eq!(world.wait(2 * MINUTE).len(), 1);

        world.docs.tools = Some(ToolList::Approved("ana".into(), approved_at));
        assert_eq!(world.wait(2 * MINUTE), []);
        let record = world.tracker.engine.records().next().unwrap();
        let incident = record.render(|_| true);
        let has = |text: &str| incident.timeline.iter().any(|entry| entry.text == text);
        assert_eq!(has("Approved by ana"), is_approved);
        assert_eq!(has("The problem has ended"), !is_approved);
        assert!(!is_closed_without_recovery(&incident) && !incident.summary.contains("edited"));
    }
}

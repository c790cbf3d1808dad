//! The list of deploys and the page of one deploy.

use api_types::deploys::{
    Deploy, DeployComparison, DeployDetail, DeployKind, DeployList, DeployResult,
};
use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::incidents::Incident;
use askama::Template;

use crate::format::{MISSING, Moment as _, Number as _, Text as _, decimal};
use crate::incidents::Recovery;
use crate::state::{State, Stateful as _, Tone, states};
use crate::{Frame, Notice};

states! {
    DeployResult {
        Self::Running => Unknown "Running",
        Self::Succeeded => Up "Succeeded",
        Self::Failed => Down "Failed",
    }
}

/// How a deploy is described.
pub(crate) trait Named {
    /// Returns the version, or the kind if there is no version.
    fn name(&self) -> String;
    /// Returns the kind and version, such as `Deploy 1.5.0`.
    fn heading(&self) -> String;
    /// Returns the sync and health status that a GitOps controller reported, each with its name.
    fn gitops(&self) -> Vec<(&'static str, State)>;
}

impl Named for Deploy {
    fn name(&self) -> String {
        if self.version.is_empty() {
            self.kind.to_string()
        } else {
            self.version.clone()
        }
    }

    fn heading(&self) -> String {
        let kinds = [
            DeployKind::Config,
            DeployKind::Secret,
            DeployKind::Infrastructure,
        ];
        if self.version.is_empty() && kinds.into_iter().any(|kind| self.kind == kind) {
            return format!("{} change", self.kind).capitalized();
        }
        self.title().capitalized()
    }

    fn gitops(&self) -> Vec<(&'static str, State)> {
        gitops_badges(self.sync.as_deref(), self.health.as_deref())
    }
}

/// Returns the sync and health status that are known, each with its name.
pub(crate) fn gitops_badges(
    sync: Option<&str>,
    health: Option<&str>,
) -> Vec<(&'static str, State)> {
    let state = |status: &str| {
        let tone = match status.to_ascii_lowercase().as_str() {
            "synced" | "healthy" | "ready" => Tone::Up,
            "outofsync" | "missing" => Tone::Warn,
            "degraded" | "failed" => Tone::Down,
            "suspended" => Tone::Paused,
            _ => Tone::Unknown,
        };
        tone.named(status.cut(24))
    };
    let reported = [("Sync", sync), ("Health", health)].into_iter();
    reported
        .filter_map(|(name, status)| Some((name, state(status?))))
        .collect()
}

/// `GET /ui/deploys?monitor=NAME&after=ID`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "deploys.html")]
pub struct DeploysPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// One page of deploys.
    pub list: &'a DeployList,
    /// The latest gates, newest first.
    pub latest: &'a [Gate],
    /// The gates of the listed deploys, newest first.
    pub gates: &'a [Gate],
    /// The `monitor` parameter, or an empty string.
    pub monitor: &'a str,
}

impl DeploysPage<'_> {
    /// Returns the five latest gates, with the pending ones first.
    fn latest_gates(&self) -> Vec<&Gate> {
        let mut gates: Vec<_> = self.latest.iter().collect();
        gates.sort_by_key(|gate| gate.decision != Decision::Pending);
        gates.truncate(5);
        gates
    }
}

/// `GET /ui/deploys/{id}`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "deploy.html")]
pub struct DeployPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The deploy.
    pub detail: &'a DeployDetail,
    /// Gates. Those that judge this deploy are shown.
    pub gates: &'a [Gate],
    /// Incidents. Those that name this deploy are shown.
    pub incidents: &'a [Incident],
    /// The IDs of the incidents that are false alarms.
    pub false_alarms: &'a [u64],
}

impl DeployPage<'_> {
    fn is_false_alarm(&self, incident: &Incident) -> bool {
        self.false_alarms.contains(&incident.id)
    }

    fn own_gates(&self) -> Vec<&Gate> {
        gates_of(self.gates, &self.detail.deploy)
    }

    fn recovery(&self, incident: &Incident) -> Option<Recovery> {
        Recovery::of(incident, None, self.frame.now)
    }

    fn own_incidents(&self) -> Vec<&Incident> {
        let id = Some(self.detail.deploy.id);
        self.incidents
            .iter()
            .filter(|incident| incident.deploy.as_ref().map(|d| d.id) == id)
            .collect()
    }
}

/// Returns the gates that judge a deploy, with the worst decision first.
fn gates_of<'a>(gates: &'a [Gate], deploy: &Deploy) -> Vec<&'a Gate> {
    let mut own = Vec::from_iter(gates.iter().filter(|gate| gate.deploy == Some(deploy.id)));
    own.sort_by_key(|gate| gate.rank());
    own
}

/// Summarises a comparison. The limits are a gate's defaults, but this is not a statistical test.
fn change(row: &DeployComparison) -> State {
    let (Some(before), Some(after)) = (row.before.error_rate, row.after.error_rate) else {
        return Tone::Unknown.named("No data");
    };
    let latencies = row
        .before
        .p95_ms
        .zip(row.after.p95_ms)
        .filter(|(before, _)| *before > 0.0);
    match latencies.map(|(before, after)| (after / before, (after - before).abs())) {
        _ if after - before >= 0.05 => Tone::Down.named("More errors"),
        _ if after - before >= 0.01 => Tone::Warn.named("More errors"),
        Some((factor @ 1.3.., 20.0..)) => {
            Tone::Degraded.named(format!("{}× slower", decimal(factor, 1)))
        }
        _ if before - after >= 0.01 => Tone::Up.named("Fewer errors"),
        _ if after >= 0.05 => Tone::Down.named("Still failing"),
        Some((..0.77, 20.0..)) => Tone::Up.named("Faster"),
        Some(_) | None => Tone::Up.named("Similar"),
    }
}

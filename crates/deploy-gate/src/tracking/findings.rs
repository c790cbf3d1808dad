//! Counts the versions and the degraded probes that a gate sees, and puts its findings into words.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_types::gates::Gate;
use api_types::{GateBaseline, GateFindings, GateLatency, GateVersion};
use assessment::names;
use model::CheckId;
use serde::{Deserialize, Serialize};

use crate::former_versions::without_prefix;
use crate::text;

/// A server can report a new version in every response.
const MAX_VERSIONS: usize = 8;
const MAX_CHANGED_TOOLS: usize = 16;
const MAX_TOOL_CHARS: usize = 64;
/// Number of versions that a sentence names.
const MAX_NAMED_VERSIONS: usize = 3;

/// What a gate has seen since its warm-up, apart from the results that its tests count.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tally {
    /// The revision of the gate's deploy, which a server may report as its version.
    pub(super) revision: Option<String>,
    pub(super) baseline: Option<GateBaseline>,
    /// The number of probes for each version, and for all versions.
    versions: BTreeMap<String, u64>,
    answers: u64,
    has_own_answer: bool,
    degraded: u64,
    degraded_checks: BTreeSet<CheckId>,
    /// The tools whose change has rolled the release back. It is `Some` even if none is known.
    changed_tools: Option<Vec<String>>,
}

impl Tally {
    /// Counts a probe that received `version`. The gate's release has these `names`.
    pub(super) fn add_answer<'a>(
        &'a mut self,
        version: &str,
        names: impl Iterator<Item = &'a String>,
    ) {
        let is_own = names
            .chain(&self.revision)
            .any(|name| is_version_of(version, name));
        self.has_own_answer |= is_own;
        self.answers += 1;

        let version = text::version(version);
        if self.versions.len() < MAX_VERSIONS || self.versions.contains_key(&version) {
            *self.versions.entry(version).or_default() += 1;
        }
    }

    pub(super) fn add_degraded(&mut self, checks: &[CheckId]) {
        self.degraded += 1;
        self.degraded_checks.extend(checks);
    }

    pub(super) fn set_changed_tools(&mut self, tools: &[String]) {
        let tools = tools.iter().take(MAX_CHANGED_TOOLS);
        self.changed_tools = Some(
            tools
                .map(|tool| model::text::line(tool, MAX_TOOL_CHARS))
                .collect(),
        );
    }

    pub(super) const fn has_changed_tools(&self) -> bool {
        self.changed_tools.is_some()
    }

    /// Deletes the counts, because the gate starts again.
    pub(super) fn restart(&mut self) {
        *self = Self {
            revision: self.revision.take(),
            baseline: self.baseline.take(),
            ..Self::default()
        };
    }

    pub(super) fn findings(&self, has_version: bool, latency: Vec<GateLatency>) -> GateFindings {
        let mut versions =
            Vec::from_iter(self.versions.iter().map(|(version, probes)| GateVersion {
                version: version.clone(),
                probes: *probes,
                share: (1e4 * *probes as f64 / self.answers as f64).round() / 1e4,
            }));
        versions.sort_by_key(|version| Reverse(version.probes));

        GateFindings {
            versions,
            version_answered: (has_version && self.answers > 0).then_some(self.has_own_answer),
            baseline: self.baseline.clone(),
            latency,
            degraded: self.degraded,
            degraded_checks: self
                .degraded_checks
                .iter()
                .map(CheckId::to_string)
                .collect(),
            changed_tools: self.changed_tools.clone().unwrap_or_default(),
        }
    }
}

/// Returns whether a server that reports `version` runs the release `name`. A controller can write
/// `1.5` as `docs:v1.5`, and a server as `1.5+9f8d111`.
pub(super) fn is_version_of(version: &str, name: &str) -> bool {
    let plain = |text: &'_ str| -> String {
        let tag = text.rsplit_once(':').map_or(text, |(_, tag)| tag);
        let tag = without_prefix(tag);
        tag.split_once('+')
            .map_or(tag, |(release, _)| release)
            .to_owned()
    };
    plain(version) == plain(name)
}

/// Returns the sentences that follow the reason for a gate's decision.
pub(super) fn describe(gate: &Gate) -> Vec<String> {
    let (findings, version) = (&gate.findings, gate.version.as_deref());
    let degraded = (findings.degraded > 0).then(|| {
        let checks = Vec::from_iter(
            findings
                .degraded_checks
                .iter()
                .map(|check| format!("`{check}`")),
        );
        let probes = if findings.degraded == 1 {
            "probe was"
        } else {
            "probes were"
        };
        format!(
            "{} {probes} degraded by {}.",
            findings.degraded,
            names(&checks, "checks")
        )
    });
    let tools = Vec::from_iter(
        findings
            .changed_tools
            .iter()
            .map(|tool| format!("`{tool}`")),
    );
    let tools =
        (!tools.is_empty()).then(|| format!("The change affects {}.", names(&tools, "tools")));

    let typical = typical_latency(&findings.latency);
    let latency = typical.map(|latency| {
        format!(
            "The p95 in {} was {} ms, and its limit is {} ms.",
            latency.region, latency.p95_ms, latency.limit_ms
        )
    });
    // A baseline with too few probes for the test of latency can still show a changed tool.
    let was_compared = gate.evidence.latency.is_some() || tools.is_some();
    let baseline = findings.baseline.as_ref().filter(|_| was_compared);
    let baseline = baseline.and_then(|baseline| describe_baseline(baseline, typical));
    let left_out = findings.baseline.as_ref().and_then(|it| it.left_out_ms);
    let step = left_out.map(|left_out| {
        format!(
            "The baseline leaves out its last {}, in which probes were already slow or failing, \
             because the release may have begun before its marker.",
            text::duration(left_out)
        )
    });

    let sentences = [
        tools,
        degraded,
        latency,
        baseline,
        step,
        describe_versions(findings, version),
    ];
    sentences.into_iter().flatten().collect()
}

/// Returns the agent in the middle by how close it is to its limit, because one agent cannot decide.
fn typical_latency(agents: &[GateLatency]) -> Option<&GateLatency> {
    let mut sorted = Vec::from_iter(agents);
    sorted.sort_by_key(|latency| latency.p95_ms.saturating_mul(1000) / latency.limit_ms.max(1));
    sorted.get(sorted.len() / 2).copied()
}

fn describe_baseline(baseline: &GateBaseline, latency: Option<&GateLatency>) -> Option<String> {
    let p95_ms = latency.and_then(|latency| latency.baseline_p95_ms);
    let subject = match (&baseline.monitor, &baseline.release) {
        (Some(monitor), _) => format!("the monitor {monitor}"),
        (None, Some(release)) => format!("release {release}"),
        (None, None) if p95_ms.is_some() => "an earlier release without a version".to_owned(),
        (None, None) => return None,
    };
    let measured = p95_ms.map(|p95_ms| format!(", with {p95_ms} ms"));
    Some(format!(
        "The baseline is {subject}{}.",
        measured.unwrap_or_default()
    ))
}

fn describe_versions(findings: &GateFindings, own: Option<&str>) -> Option<String> {
    let reported = match &findings.versions[..] {
        [] => return None,
        [only] => format!("version {}", only.version),
        several => {
            let named = several.iter().take(MAX_NAMED_VERSIONS);
            let mut parts = Vec::from_iter(named.map(|seen| {
                let percent = (seen.share * 100.0).round_ties_even().clamp(1.0, 99.0);
                format!("{} ({percent}%)", seen.version)
            }));
            if several.len() > MAX_NAMED_VERSIONS {
                parts.push("others".to_owned());
            }
            let last = parts.pop()?;
            format!("the versions {} and {last}", parts.join(", "))
        }
    };

    Some(match (own, findings.version_answered) {
        (Some(own), Some(false)) => {
            format!(
                "The server reported {reported}; version {} never answered.",
                text::version(own)
            )
        }
        (None, _) | (_, Some(true) | None) => format!("The server reported {reported}."),
    })
}

//! Findings: the list of problems behind the GitHub, GitLab and SARIF formats.

use contract::rule_id;
use model::{CheckId, Outcome, Report, Severity, WIDGET_BROKEN, WidgetReport};

use super::{Location, Run};
use crate::exit;
use crate::results::RepeatSummary;

/// Severity of a finding. A run has an `Error` finding if and only if its exit status is not 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// The finding fails the run.
    Error,
    /// The finding may affect users.
    Warning,
    /// A deviation with no practical effect.
    Note,
}

/// One problem. Text from the server has been sanitized by [`model::text::line`], but each format
/// must still escape it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    /// A failure reason, check ID or threshold name. Published IDs never change.
    pub(crate) id: &'static str,
    pub(crate) level: Level,
    /// The requirement that was violated, or the kind of problem.
    pub(crate) title: String,
    /// What the probe observed.
    pub(crate) message: String,
    /// The specification that defines the rule, or empty if there is none.
    pub(crate) source: String,
    /// The `region/agent` that reported the finding, or empty for this host.
    pub(crate) from: String,
}

impl Finding {
    /// Returns the `from region/agent: ` prefix for the message, or an empty string for this host.
    pub(crate) fn origin_prefix(&self) -> String {
        if self.from.is_empty() {
            String::new()
        } else {
            format!("from {}: ", self.from)
        }
    }
}

/// The findings of a run, with the context that the formats need.
#[derive(Debug)]
pub(crate) struct Findings<'a> {
    pub(crate) url: &'a str,
    pub(crate) location: Option<&'a Location>,
    pub(crate) code: u8,
    pub(crate) started_at: &'a str,
    /// Whether the run produced any conclusion about the target.
    pub(crate) is_conclusive: bool,
    /// The verdict in one line.
    pub(crate) line: String,
    pub(crate) findings: Vec<Finding>,
}

/// A run that has findings: a local run or a run from the mesh.
pub(crate) trait HasFindings {
    fn findings(&self) -> Findings<'_>;
}

impl HasFindings for Run {
    fn findings(&self) -> Findings<'_> {
        let report = &self.document.report;
        Findings {
            url: report.url.as_url().as_str(),
            location: self.location.as_ref(),
            code: self.code,
            started_at: &report.started_at,
            is_conclusive: !matches!(report.outcome, Outcome::Inconclusive { .. }),
            line: self.line(),
            findings: collect_findings(self),
        }
    }
}

/// Returns the findings of a run, most severe first.
pub(crate) fn collect_findings(run: &Run) -> Vec<Finding> {
    let report = &run.document.report;
    let mut all: Vec<Finding> = Vec::new();
    all.extend(failure(report));
    for check in report.violations() {
        let cause = report.failed_step().and_then(|step| step.detail.as_ref());
        if check.severity == Severity::Fail && check.detail.as_ref() == cause {
            continue; // This check caused the failure, which is already listed.
        }
        all.push(Finding {
            id: check.id.as_str(),
            level: level(check.severity, run),
            title: check.id.rule().demand.to_owned(),
            message: check.detail.clone().unwrap_or_default(),
            source: check.source.clone(),
            from: String::new(),
        });
    }
    let reviewed = run.document.tool_review.iter().flat_map(|it| &it.findings);
    all.extend(reviewed.map(|it| Finding {
        id: rule_id(&it.rule).unwrap_or("tools"),
        level: level(it.severity, run),
        title: it.effect.clone(),
        message: it.sentence(usize::MAX),
        source: it.source.clone(),
        from: String::new(),
    }));
    let broken = run.document.widgets.iter().flat_map(WidgetReport::broken);
    all.extend(broken.map(|widget| Finding {
        id: WIDGET_BROKEN,
        level: level(Severity::Degrade, run),
        title: "widgets and their assets load".to_owned(),
        message: widget.sentence(),
        source: "MCP Apps".to_owned(),
        from: String::new(),
    }));
    all.extend(series_findings(run));
    // A run that succeeded has no errors, even if a probe of its series failed.
    if run.code == exit::HEALTHY {
        for finding in &mut all {
            finding.level = finding.level.max(Level::Warning);
        }
    } else if !all.iter().any(|finding| finding.level == Level::Error) {
        all.push(Finding {
            id: "run",
            level: Level::Error,
            title: "the run must succeed".to_owned(),
            message: run.line(),
            source: String::new(),
            from: String::new(),
        });
    }
    all.sort_by_key(|finding| finding.level);
    all
}

const fn level(severity: Severity, run: &Run) -> Level {
    match severity {
        Severity::Fail => Level::Error,
        Severity::Degrade if run.fail_on_degraded => Level::Error,
        Severity::Degrade => Level::Warning,
        Severity::Note => Level::Note,
    }
}

fn failure(report: &Report) -> Option<Finding> {
    let reason = report.outcome.reason()?;
    let rule = report.failed_step().and_then(|step| {
        let is_cause = |check: &&model::report::CheckReport| check.detail == step.detail;
        report.violations().into_iter().find(is_cause)
    });
    let title = match (&report.outcome, rule) {
        (_, Some(check)) => check.id.rule().demand.to_owned(),
        (Outcome::Inconclusive { .. }, None) => "the probe was inconclusive".to_owned(),
        (_, None) => "the MCP server must be usable".to_owned(),
    };
    Some(Finding {
        id: reason.as_str(),
        level: Level::Error,
        title,
        message: report.summary.clone(),
        source: rule.map(|check| check.source.clone()).unwrap_or_default(),
        from: String::new(),
    })
}

/// Returns the findings that only a series of probes can produce.
fn series_findings(run: &Run) -> Vec<Finding> {
    let mut all = Vec::new();
    let wait = run.document.wait.as_ref();
    if let Some(wait) = wait.filter(|_| run.missed_consecutive()) {
        all.push(Finding {
            id: "wait.consecutive",
            level: Level::Error,
            title: "the server must stay healthy".to_owned(),
            message: wait.sentence(),
            source: String::new(),
            from: String::new(),
        });
    }
    let repeat = run.document.repeat.as_ref();
    let is_reported = |id: CheckId| {
        let mut violated = run.document.report.violations().into_iter();
        violated.any(|check| check.id == id)
    };
    let id = CheckId::ServerUniform;
    if let Some(message) = repeat
        .and_then(RepeatSummary::describe_mixed_rollout)
        .filter(|_| !is_reported(id))
    {
        all.push(Finding {
            id: id.as_str(),
            level: Level::Note,
            title: id.rule().demand.to_owned(),
            message,
            source: id.rule().source.to_owned(),
            from: String::new(),
        });
    }
    let load = run.document.load.as_ref();
    for threshold in load.into_iter().flat_map(|load| &load.thresholds) {
        if !threshold.held {
            all.push(Finding {
                id: threshold.name.id(),
                level: Level::Error,
                title: "the threshold must hold under load".to_owned(),
                message: threshold.sentence(),
                source: String::new(),
                from: String::new(),
            });
        }
    }
    all
}

/// Returns a fingerprint that is stable across runs. It hashes the target, the finding's ID and,
/// for a run from the mesh, the region and agent.
pub(crate) fn fingerprint(url: &str, finding: &Finding) -> String {
    let mut text = format!("{url}\n{}", finding.id);
    if !finding.from.is_empty() {
        text.push('\n');
        text.push_str(&finding.from);
    }
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(text.as_bytes()))
}

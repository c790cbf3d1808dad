//! The result of a run from several regions, and the rules that determine its exit status.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use model::regional::{Absence, NoReport, RegionalProbe, RegionalResult};
use model::report::SCHEMA_VERSION;
use model::{Reason, Report};
use schemars::JsonSchema;
use serde::Serialize;

use super::finding::{self, Finding, Findings, HasFindings, Level};
use crate::exit;
use crate::output::{Document, Location, Run};
use crate::results::{End, Observation, WaitSummary};

/// Exit statuses from most to least severe. A broken server ranks above a broken network path.
const BY_SEVERITY: [u8; 9] = [
    exit::INTERNAL,
    exit::CONFIG,
    exit::USAGE,
    exit::UNHEALTHY,
    exit::UNREACHABLE,
    exit::TIMEOUT,
    exit::REFUSED,
    exit::DEGRADED,
    exit::HEALTHY,
];

/// The output of `parallax probe --regions … --output json`. Within a `schema_version`, fields are
/// only added.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Regional {
    /// Schema version, which is the same as that of the reports.
    pub(crate) schema_version: u32,
    /// The overall result: `healthy`, `degraded`, `unhealthy` or `inconclusive`.
    pub(crate) verdict: String,
    /// The overall result as a sentence.
    pub(crate) summary: String,
    #[serde(flatten)]
    pub(crate) probe: RegionalProbe,
    /// Whether each region is healthy, which requires a healthy result from every agent that probed
    /// there.
    pub(crate) regions: BTreeMap<String, bool>,
    /// Summary of `--wait`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait: Option<WaitSummary>,
}

/// The settings that turn regional results into an exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Evaluator {
    pub(crate) fail_on_degraded: bool,
    /// Number of regions that must be healthy. `None` requires all of them.
    pub(crate) min_regions_ok: Option<NonZeroU32>,
}

/// A result document with the settings needed to render it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RegionalRun {
    pub(crate) document: Regional,
    /// The exit status, one of [`crate::exit`].
    pub(crate) code: u8,
    pub(crate) evaluator: Evaluator,
    /// The file and line that findings are attached to.
    pub(crate) location: Option<Location>,
}

impl Evaluator {
    /// Returns the exit status for one agent's result.
    pub(crate) fn code(self, result: &RegionalResult) -> u8 {
        match (&result.report, &result.no_report) {
            (Some(report), _) => exit::for_outcome(&report.outcome, self.fail_on_degraded),
            (None, Some(no_report)) => absence_exit_code(no_report.reason),
            (None, None) => exit::INTERNAL,
        }
    }

    /// Returns the overall exit status and the result document.
    pub(crate) fn evaluate(self, probe: RegionalProbe) -> (u8, Regional) {
        let mut regions: BTreeMap<String, bool> = BTreeMap::new();
        for result in &probe.results {
            let is_ok = self.code(result) == exit::HEALTHY;
            *regions.entry(result.region.clone()).or_insert(true) &= is_ok;
        }
        let healthy = regions.values().filter(|is_ok| **is_ok).count();
        let required = self.required(regions.len());
        let codes = probe.results.iter().map(|result| self.code(result));
        let rank = |code: &u8| BY_SEVERITY.iter().position(|known| known == code);
        let worst = codes.min_by_key(rank).unwrap_or(exit::INTERNAL);
        let code = match worst {
            _ if healthy >= required && healthy > 0 => exit::HEALTHY,
            // Every region is healthy, but `--min-regions-ok` exceeds the number of regions.
            exit::HEALTHY => exit::UNHEALTHY,
            worst => worst,
        };
        let verdict = self.result_keyword(&probe, code).to_owned();
        let mut summary = format!("{verdict}: {healthy} of {} regions healthy", regions.len());
        let bad = probe
            .results
            .iter()
            .filter(|result| self.code(result) != exit::HEALTHY);
        for result in bad {
            summary.push_str(&format!("; {}: {}", from(result), describe(result)));
        }
        let regional = Regional {
            schema_version: SCHEMA_VERSION,
            verdict,
            summary,
            probe,
            regions,
            wait: None,
        };
        (code, regional)
    }

    fn result_keyword(self, probe: &RegionalProbe, code: u8) -> &'static str {
        let mut reports = probe
            .results
            .iter()
            .filter_map(|result| result.report.as_ref());
        let is = |word: &str| reports.any(|report| report.outcome.as_str() == word);
        if code == exit::HEALTHY {
            return if { is }("degraded") {
                "degraded"
            } else {
                "healthy"
            };
        }
        let has_failure = probe.results.iter().any(|result| {
            let outcome = result.report.as_ref().map(|report| report.outcome.as_str());
            matches!(outcome, Some("failed" | "degraded")) && self.code(result) != exit::HEALTHY
        });
        if has_failure {
            "unhealthy"
        } else {
            "inconclusive"
        }
    }
}

/// Returns the exit status for a missing report. Only `Held` (the target asked for a pause) is
/// caused by the target.
const fn absence_exit_code(reason: Absence) -> u8 {
    match reason {
        Absence::NoAgent | Absence::Busy | Absence::Draining | Absence::AgentLost => {
            exit::UNREACHABLE
        }
        Absence::Timeout => exit::TIMEOUT,
        Absence::Held => exit::REFUSED,
        Absence::NotSupported => exit::CONFIG,
        Absence::Rejected => exit::USAGE,
        Absence::BadReport => exit::INTERNAL,
    }
}

/// Returns `region/agent`, or only the region if no agent ran the probe.
pub(super) fn from(result: &RegionalResult) -> String {
    let region = model::text::line(&result.region, 64);
    match &result.agent {
        Some(agent) => format!("{region}/{}", model::text::line(agent, 64)),
        None => region,
    }
}

/// Returns the report's summary, or the reason why there is no report.
pub(super) fn describe(result: &RegionalResult) -> String {
    match (&result.report, &result.no_report) {
        (Some(report), _) => report.summary.clone(),
        (
            None,
            Some(NoReport {
                reason,
                detail,
                retry_after_seconds,
            }),
        ) => {
            let retry = retry_after_seconds.map(|seconds| format!("; retry in {seconds} s"));
            format!("{reason}: {detail}{}", retry.unwrap_or_default())
        }
        (None, None) => "the coordinator returned no report and no reason".to_owned(),
    }
}

impl Evaluator {
    /// Summarizes the results for `--wait`: whether enough regions can still become healthy, and
    /// how long it is until that many can be probed again.
    pub(crate) fn observe(self, regional: &Regional, code: u8) -> Observation {
        let is_healthy = code == exit::HEALTHY;
        let mut pauses: BTreeMap<&str, Option<Duration>> = BTreeMap::new();
        let mut labels = Vec::new();
        let mut recoverable: BTreeMap<&str, bool> = BTreeMap::new();
        for result in &regional.probe.results {
            let (word, is_recoverable, pause) = match (&result.report, &result.no_report) {
                (Some(report), _) => {
                    let observation = Observation::from_report(report, is_healthy);
                    (
                        observation.result,
                        observation.is_recoverable,
                        observation.retry_after,
                    )
                }
                (None, Some(no_report)) => {
                    let pause = no_report.retry_after_seconds.map(Duration::from_secs);
                    let is_recoverable = is_recoverable_absence(no_report.reason);
                    (no_report.reason.to_string(), is_recoverable, pause)
                }
                (None, None) => ("no_report".to_owned(), true, None),
            };
            let region_pause = pauses.entry(&result.region).or_default();
            *region_pause = (*region_pause).max(pause);
            *recoverable.entry(&result.region).or_insert(true) &= is_recoverable;
            labels.push(format!("{} {word}", from(result)));
        }
        // Ignore the pauses of regions that have failed permanently.
        pauses.retain(|region, _| recoverable.get(region) == Some(&true));
        let recoverable = recoverable
            .values()
            .filter(|is_recoverable| **is_recoverable)
            .count();
        let needed = self.required(regional.regions.len());
        let mut pauses: Vec<Option<Duration>> = pauses.into_values().collect();
        pauses.sort_unstable();
        let last = needed.min(pauses.len()).checked_sub(1);
        let is_faulty = |report: &Report| {
            exit::for_outcome(&report.outcome, self.fail_on_degraded) != exit::HEALTHY
                && report.outcome.reason() != Some(Reason::RateLimited)
        };
        let mut reports = regional.probe.results.iter().flat_map(|it| &it.report);
        Observation {
            is_postponed: !reports.any(is_faulty),
            result: model::text::line(&labels.join(", "), 300),
            is_healthy,
            is_interrupted: false,
            is_recoverable: recoverable >= needed,
            retry_after: last.and_then(|at| pauses.get(at).copied().flatten()),
        }
    }

    /// Returns how many regions must be healthy, given the total number.
    fn required(self, regions: usize) -> usize {
        let configured = self.min_regions_ok.map(NonZeroU32::get);
        configured.map_or(regions, |n| usize::try_from(n).unwrap_or(usize::MAX))
    }
}

const fn is_recoverable_absence(reason: Absence) -> bool {
    match reason {
        Absence::NotSupported | Absence::Rejected | Absence::BadReport => false,
        Absence::NoAgent
        | Absence::Busy
        | Absence::Held
        | Absence::Draining
        | Absence::AgentLost
        | Absence::Timeout => true,
    }
}

impl RegionalRun {
    /// Returns the verdict as one word.
    pub(crate) fn result_keyword(&self) -> &str {
        match self.code {
            exit::INTERRUPTED => "interrupted",
            // The target was healthy, but `--consecutive` was not reached.
            exit::TIMEOUT if self.missed_consecutive() => "unhealthy",
            _ => &self.document.verdict,
        }
    }

    /// Returns the verdict, the target and the summary as one line, without a newline.
    pub(crate) fn line(&self) -> String {
        let Regional {
            probe,
            summary,
            wait,
            ..
        } = &self.document;
        let wait = wait.as_ref().map(|wait| format!("; {}", wait.sentence()));
        format!(
            "{}: {}: {summary}{}",
            self.result_keyword(),
            probe.url,
            wait.unwrap_or_default()
        )
    }

    /// Returns the first failure reason among the unhealthy results, or an empty string.
    pub(crate) fn reason(&self) -> String {
        let bad = self.document.probe.results.iter();
        let mut bad = bad.filter(|result| self.evaluator.code(result) != exit::HEALTHY);
        let reason = bad.find_map(|result| match (&result.report, &result.no_report) {
            (Some(report), _) => report.outcome.reason().map(|reason| reason.to_string()),
            (None, no_report) => no_report.as_ref().map(|it| it.reason.to_string()),
        });
        reason.unwrap_or_default()
    }

    /// Converts one agent's result to a single run. Returns `None` if it has no report.
    pub(super) fn run_of(&self, result: &RegionalResult) -> Option<Run> {
        Some(Run {
            document: Document::new(result.report.clone()?),
            code: self.evaluator.code(result),
            fail_on_degraded: self.evaluator.fail_on_degraded,
            location: self.location.clone(),
        })
    }

    fn missed_consecutive(&self) -> bool {
        let wait = self.document.wait.as_ref();
        self.code == exit::TIMEOUT
            && wait.is_some_and(|wait| wait.end == End::TimeUp && wait.streak > 0)
    }

    fn collect_findings(&self) -> Vec<Finding> {
        let mut all = Vec::new();
        for result in &self.document.probe.results {
            let from = from(result);
            let found = match (self.run_of(result), &result.no_report) {
                (Some(run), _) => finding::collect_findings(&run),
                (None, Some(no_report)) => vec![absent(no_report, describe(result))],
                (None, None) => Vec::new(),
            };
            all.extend(found.into_iter().map(|finding| Finding {
                from: from.clone(),
                ..finding
            }));
        }
        if self.code == exit::HEALTHY {
            // Enough regions are healthy, so failures in the others are only warnings.
            for finding in &mut all {
                finding.level = finding.level.max(Level::Warning);
            }
        } else if !all.iter().any(|finding| finding.level == Level::Error) {
            all.push(Finding {
                id: if self.missed_consecutive() {
                    "wait.consecutive"
                } else {
                    "run"
                },
                level: Level::Error,
                title: "the server must be healthy from enough regions".to_owned(),
                message: self.line(),
                source: String::new(),
                from: String::new(),
            });
        }
        all.sort_by_key(|finding| finding.level);
        all
    }
}

fn absent(no_report: &NoReport, message: String) -> Finding {
    Finding {
        id: no_report.reason.as_str(),
        level: Level::Error,
        title: "an agent in the region must return a report".to_owned(),
        message,
        source: String::new(),
        from: String::new(),
    }
}

impl HasFindings for RegionalRun {
    fn findings(&self) -> Findings<'_> {
        let probe = &self.document.probe;
        let mut reports = probe
            .results
            .iter()
            .filter_map(|result| result.report.as_ref());
        Findings {
            url: probe.url.as_url().as_str(),
            location: self.location.as_ref(),
            code: self.code,
            started_at: &probe.started_at,
            is_conclusive: reports.any(|report| report.outcome.as_str() != "inconclusive"),
            line: self.line(),
            findings: self.collect_findings(),
        }
    }
}

/// Returns the total duration of the run, including any wait.
pub(super) fn elapsed_us(run: &RegionalRun) -> u64 {
    let wait = run.document.wait.as_ref();
    wait.map_or(run.document.probe.elapsed_us, |wait| wait.elapsed_us)
}

//! `--baseline FILE` and `--write-baseline FILE`: compare a server's tools with a lock file, or
//! write one. Each tool list is also reviewed here.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use contract::{
    Lock, LockError, Seen, Surface, add_growth, diff_with_findings, review, with_requirements,
};
use mcp::{ListWait, Listing};
use model::contract::{BaselineReport, ContractReport, Drift};
use model::login::is_only_login;
use model::report::CheckReport;
use model::{
    CheckId, Failure, Outcome, Phase, Reason, Report, Severity, Step, ToolReview, ToolRules,
};
use xxhash_rust::xxh3::xxh3_64;

use super::atomic_file::replace;
use crate::{exit, output, style};

/// Error from reading or writing a baseline.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BaselineError {
    /// The file cannot be read.
    #[error(
        "--baseline {0}: {1}; create it by probing a server that you trust with \
         --write-baseline {0}"
    )]
    Read(String, std::io::Error),
    /// The file is not a lock file of a supported version, or it was edited.
    #[error("--baseline {0}: {1}; {2}")]
    Damaged(String, LockError, &'static str),
    /// The new file cannot be written.
    #[error("--write-baseline {0}: {1}; choose a file in a writable directory")]
    Write(String, std::io::Error),
    /// The tool list is too large for a lock file.
    #[error("--write-baseline {0}: the file was not written: {1}")]
    TooLarge(String, LockError),
    /// The probe did not obtain a complete, valid tool list.
    #[error("--write-baseline {0}: the file was not written: {1}")]
    NoToolList(String, String),
}

impl BaselineError {
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::Read(..) | Self::Damaged(..) | Self::Write(..) => exit::CONFIG,
            Self::TooLarge(..) | Self::NoToolList(..) => exit::UNHEALTHY,
        }
    }
}

/// Hashes tools in the form that a lock file stores.
fn canonical_hash(tools: &[serde_json::Value]) -> u64 {
    Surface::new(tools, None).map_or(0, |surface| xxh3_64(surface.fingerprint().as_bytes()))
}

/// The baseline to compare with, and the most recent tool list for `--write-baseline`.
#[derive(Debug)]
pub(crate) struct Baseline {
    expected: Option<Lock>,
    severity: Option<Severity>,
    write: Option<PathBuf>,
    tool_rules: ToolRules,
    /// The review of each tool list so far, by fingerprint.
    reviews: BTreeMap<String, ToolReview>,
    /// The lock file to write, or the reason why the last probe produced none.
    seen: Option<Result<Lock, String>>,
}

impl Baseline {
    /// Reads the baseline, before any request is sent. If `severity` is set, it applies to every
    /// class of change.
    pub(crate) fn open(
        compare: Option<&Path>,
        write: Option<&Path>,
        severity: Option<Severity>,
        tool_rules: ToolRules,
    ) -> Result<Self, BaselineError> {
        Ok(Self {
            expected: compare.map(read).transpose()?,
            severity,
            write: write.map(Path::to_owned),
            tool_rules,
            reviews: BTreeMap::new(),
            seen: None,
        })
    }

    /// Returns when a probe waits for the server to replace its tool list.
    pub(crate) fn list_wait(&self) -> ListWait {
        match (&self.expected, &self.write) {
            (Some(lock), _) => ListWait {
                hash: canonical_hash,
                // The probe waits only on a list that would otherwise fail it.
                time_shares: 2,
                ..ListWait::until(Some(canonical_hash(lock.surface.tools())))
            },
            (None, Some(_)) => ListWait::until(None),
            (None, None) => ListWait::NEVER,
        }
    }

    /// Adds the tool list's fingerprint and the result of the baseline comparison to the report.
    ///
    /// An earlier failure remains the outcome. The changes are still reported because they may
    /// explain it.
    pub(crate) fn record(&mut self, report: &mut Report, listing: Option<Listing>) {
        let seen = match listing {
            None => Err("the probe did not receive the complete tool list".to_owned()),
            Some(Listing::TooLarge) => Err(contract::ToolListError::TooLarge.to_string()),
            Some(Listing::Whole {
                tools,
                instructions,
            }) => Surface::new(&tools, instructions.as_deref()).map_err(|unfit| unfit.to_string()),
        };
        let surface = match seen {
            Ok(surface) => surface,
            Err(problem) => {
                self.explain_missing_list(report, &problem);
                self.seen = Some(Err(problem));
                return;
            }
        };
        let mut contract = ContractReport {
            fingerprint: surface.fingerprint().to_owned(),
            tools: u32::try_from(surface.tools().len()).unwrap_or(u32::MAX),
            baseline: None,
        };
        let tokens = self.review(report, &surface);
        let drift = self.expected.as_ref().map(|expected| {
            (
                diff_with_findings(&expected.surface, &surface, &self.tool_rules),
                expected,
            )
        });
        if let Some((mut drift, expected)) = drift {
            let before = review(&expected.surface, tokens::estimate).tokens;
            add_growth(&mut drift, before, tokens, &self.tool_rules);
            self.apply_drift(report, &drift);
            contract.baseline = Some(BaselineReport {
                fingerprint: expected.surface.fingerprint().to_owned(),
                drift,
            });
        }
        report.contract = Some(contract);
        self.seen = Some(Ok(Lock {
            surface,
            seen: Seen {
                era: report.era.map(|era| era.to_string()),
                protocol_version: report.protocol_version.map(|revision| revision.to_string()),
                server: report.server.clone(),
            },
        }));
    }

    /// Says which option could not be applied. A failed probe already explains why it has no tool list.
    fn explain_missing_list(&self, report: &mut Report, problem: &str) {
        if report.outcome.reason().is_some() {
            return;
        }
        let reason = Reason::CheckViolated;

        if self.expected.is_some() || self.write.is_some() {
            let detail = format!("the tools cannot be compared: {problem}");
            record_violation(
                report,
                CheckId::ContractBaseline,
                Severity::Fail,
                reason,
                &detail,
            );
        } else if self.tool_rules.has_requirements() {
            let (severity, problem) = if is_only_login(report) {
                (Severity::Note, "listing them needs a credential")
            } else {
                (Severity::Fail, problem)
            };
            violate_requirement(
                report,
                severity,
                &format!("the tools were not judged: {problem}"),
            );
        }
    }

    /// Reviews a list, and degrades the report if it violates a requirement. Returns its tokens.
    fn review(&mut self, report: &mut Report, surface: &Surface) -> u32 {
        let entry = self.reviews.entry(surface.fingerprint().to_owned());
        let found = entry.or_insert_with(|| {
            with_requirements(review(surface, tokens::estimate), &self.tool_rules)
        });
        let id = CheckId::ListExpected;
        let is_violated = report
            .checks
            .iter()
            .any(|it| it.id == id && !it.passed && it.severity != Severity::Note);
        if let Some(finding) = found.violation().filter(|_| !is_violated) {
            let detail = format!("the tools break the required rule {}", finding.rule);
            violate_requirement(report, Severity::Degrade, &detail);
        }
        found.tokens
    }

    /// Returns the review of a report's tool list.
    pub(crate) fn review_of(&self, report: &Report) -> Option<ToolReview> {
        self.reviews
            .get(&report.contract.as_ref()?.fingerprint)
            .cloned()
    }

    fn apply_drift(&self, report: &mut Report, drift: &Drift) {
        let Some(worst) = drift.worst() else {
            let severity = CheckId::ContractBaseline.rule().severity;
            record_check(
                report,
                CheckId::ContractBaseline,
                self.severity.unwrap_or(severity),
                None,
            );
            let list = report.steps.iter_mut().rev();
            for step in list.filter(|step| step.step == Step::ToolsList && step.reason.is_none()) {
                let listed = step.detail.take().unwrap_or_default();
                step.detail = Some(format!("{listed} = baseline"));
            }
            report.summary = probe::summary(report);
            return;
        };
        let severity = self.severity.unwrap_or_else(|| worst.severity());
        let detail = format!("changed since the baseline: {}", drift.counts());
        record_violation(
            report,
            CheckId::ContractBaseline,
            severity,
            Reason::ContractDrift,
            &detail,
        );
    }

    /// Writes the `--write-baseline` file, if requested. Takes the probe's exit status and returns
    /// the command's.
    pub(crate) fn write(&self, code: u8, is_quiet: bool) -> Result<u8, BaselineError> {
        match self.write_file() {
            Ok(Some(message)) if !is_quiet => style::eprint(&message),
            Ok(_) => {}
            // Keep the probe's own failure status, which explains why there is nothing to write.
            Err(error) if code != exit::HEALTHY && error.exit_code() == exit::UNHEALTHY => {
                style::eprint(&output::escape_message(format!("parallax: {error}\n")));
            }
            Err(error) => return Err(error),
        }
        Ok(code)
    }

    fn write_file(&self) -> Result<Option<String>, BaselineError> {
        let (Some(path), Some(seen)) = (&self.write, &self.seen) else {
            return Ok(None);
        };
        let shown = shown(path);
        let lock = match seen {
            Ok(lock) => lock,
            Err(problem) => return Err(BaselineError::NoToolList(shown, problem.clone())),
        };
        let text = match lock.write() {
            Ok(text) => text,
            Err(error) => return Err(BaselineError::TooLarge(shown, error)),
        };
        if let Err(error) = replace(path, &text) {
            return Err(BaselineError::Write(shown, error));
        }
        let count = lock.surface.tools().len();
        let plural = if count == 1 { "" } else { "s" };
        let fingerprint = lock.surface.fingerprint();
        Ok(Some(format!(
            "{shown}: wrote {count} tool{plural}, {fingerprint}\n"
        )))
    }
}

fn read(path: &Path) -> Result<Lock, BaselineError> {
    let text = match input::file::text(path, contract::limits::MAX_LOCK_BYTES) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == std::io::ErrorKind::FileTooLarge => Err(LockError::TooLarge),
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => {
            Err(LockError::Syntax(error.to_string()))
        }
        Err(error) => return Err(BaselineError::Read(shown(path), error)),
    };
    text.and_then(|text| Lock::read(&text)).map_err(|damaged| {
        let hint = match &damaged {
            LockError::Version(_) => {
                "use the version of parallax that wrote it, or regenerate it with \
                 --write-baseline"
            }
            LockError::Fingerprint(_) => {
                "regenerate it with --write-baseline or, if the edit was intended, put \
                 that fingerprint in the file"
            }
            LockError::Syntax(_)
            | LockError::Member(..)
            | LockError::Unfit(_)
            | LockError::TooLarge => "restore it, or regenerate it with --write-baseline",
        };
        BaselineError::Damaged(shown(path), damaged, hint)
    })
}

fn shown(path: &Path) -> String {
    model::text::line(&path.to_string_lossy(), 200)
}

fn violate_requirement(report: &mut Report, severity: Severity, detail: &str) {
    let id = CheckId::ListExpected;
    record_violation(report, id, severity, Reason::CheckViolated, detail);
    for check in report.checks.iter_mut().filter(|check| check.id == id) {
        "--require-client, --max-tool-tokens".clone_into(&mut check.source);
    }
}

/// Records a check in the report. It is a violation if `detail` is set.
fn record_check(report: &mut Report, id: CheckId, severity: Severity, detail: Option<String>) {
    report.checks.retain(|check| check.id != id);
    report.checks.push(CheckReport {
        id,
        passed: detail.is_none(),
        severity,
        source: id.rule().source.to_owned(),
        detail,
    });
    report.checks.sort_by_key(|check| check.id);
}

/// Records a violation, and changes the outcome as its severity requires.
pub(super) fn record_violation(
    report: &mut Report,
    id: CheckId,
    severity: Severity,
    reason: Reason,
    detail: &str,
) {
    record_check(report, id, severity, Some(detail.to_owned()));
    match (severity, &mut report.outcome) {
        (Severity::Fail, Outcome::Ok | Outcome::Degraded { .. }) => fail(report, reason, detail),
        (Severity::Degrade, outcome @ Outcome::Ok) => {
            *outcome = Outcome::Degraded { checks: vec![id] };
        }
        (Severity::Degrade, Outcome::Degraded { checks }) => {
            checks.push(id);
            checks.sort_unstable();
            checks.dedup();
        }
        (Severity::Note, _) | (_, Outcome::Failed(_) | Outcome::Inconclusive { .. }) => {}
    }
    report.summary = probe::summary(report);
}

/// Marks the `tools_list` step as failed. If the server has no tools and that step did not run,
/// marks the `discover` or `initialize` step instead.
fn fail(report: &mut Report, reason: Reason, detail: &str) {
    let position = |wanted: &[Step]| {
        let mut steps = report.steps.iter();
        steps.rposition(|step| wanted.contains(&step.step))
    };
    let position =
        position(&[Step::ToolsList]).or_else(|| position(&[Step::Discover, Step::Initialize]));
    let mut failure = Failure {
        step: Step::ToolsList,
        phase: Phase::Receive,
        reason,
    };
    if let Some(step) = position.and_then(|at| report.steps.get_mut(at)) {
        failure.step = step.step;
        step.reason = Some(reason);
        step.failed_phase = Some(failure.phase);
        step.detail = Some(detail.to_owned());
    }
    report.outcome = Outcome::of_failure(failure);
}

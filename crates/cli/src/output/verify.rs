//! The result of `parallax verify`.

mod printer;

use api_types::gates::Gate;
use model::monitor::FieldChange;
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use printer::{Destinations, Printer};

use super::{Probed, gate};
use crate::table::text;
use crate::{api, exit};

/// A step of the command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Probe,
    Register,
    Mark,
    Gate,
}

impl Step {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Probe => "probe",
            Self::Register => "register",
            Self::Mark => "mark",
            Self::Gate => "gate",
        }
    }
}

/// What a step did to a record in the coordinator, or would do in a dry run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Effect {
    Created,
    Changed,
    Unchanged,
    /// The monitor was not changed, because the coordinator reads it from a file.
    ManagedByFile,
}

impl Effect {
    const fn phrase(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Unchanged => "unchanged",
            Self::ManagedByFile => "managed by a file",
        }
    }
}

/// The result of the register step.
#[derive(Debug, Serialize)]
pub(crate) struct Registered {
    pub(crate) id: String,
    pub(crate) result: Effect,
    pub(crate) changes: Vec<FieldChange>,
    #[serde(skip)]
    pub(crate) warnings: Vec<String>,
}

/// The result of the mark step.
#[derive(Debug, Serialize)]
pub(crate) struct Marked {
    /// `None` if a dry run would create the marker.
    pub(crate) id: Option<u64>,
    pub(crate) version: String,
    pub(crate) result: Effect,
}

#[derive(Debug)]
struct Failure {
    step: Step,
    code: u8,
    message: String,
    /// Whether the step could not finish, so that no report or gate describes the failure.
    is_error: bool,
}

/// The results of the steps that have run.
#[derive(Debug, Default)]
pub(crate) struct Verification {
    dry_run: bool,
    probe: Option<Probed>,
    pub(crate) monitor: Option<Registered>,
    pub(crate) deploy: Option<Marked>,
    gate: Option<Gate>,
    pub(crate) warnings: Vec<String>,
    /// The first failure.
    failure: Option<Failure>,
}

impl Verification {
    pub(crate) fn new(dry_run: bool) -> Self {
        Self {
            dry_run,
            ..Self::default()
        }
    }

    pub(crate) fn set_probe(&mut self, probed: Probed) {
        self.conclude(Step::Probe, probed.code(), probed.line(), false);
        self.probe = Some(probed);
    }

    pub(crate) const fn has_probe(&self) -> bool {
        self.probe.is_some()
    }

    pub(crate) fn set_gate(&mut self, decided: Gate) {
        let code = gate::exit_code(gate::overall(std::slice::from_ref(&decided)));
        self.conclude(Step::Gate, code, gate::text::headline(&decided), false);
        self.gate = Some(decided);
    }

    /// Records that a step could not finish.
    pub(crate) fn fail(&mut self, step: Step, code: u8, problem: &str) {
        self.conclude(step, code, api::redact_keys(problem), true);
    }

    pub(crate) fn interrupt(&mut self, step: Step) {
        self.fail(step, exit::INTERRUPTED, "interrupted by a signal");
    }

    fn conclude(&mut self, step: Step, code: u8, message: String, is_error: bool) {
        if code != exit::HEALTHY {
            self.failure.get_or_insert(Failure {
                step,
                code,
                message,
                is_error,
            });
        }
    }

    /// Returns the exit status.
    pub(crate) fn code(&self) -> u8 {
        self.failure.as_ref().map_or(exit::HEALTHY, |it| it.code)
    }

    fn failed_step(&self) -> Option<&'static str> {
        self.failure.as_ref().map(|failure| failure.step.as_str())
    }

    fn error(&self) -> Option<&Failure> {
        self.failure.as_ref().filter(|failure| failure.is_error)
    }

    /// Returns whether the monitor or the marker was written. A probe or gate is not a change.
    fn is_changed(&self) -> bool {
        let monitor = self.monitor.as_ref().map(|monitor| monitor.result);
        let deploy = self.deploy.as_ref().map(|deploy| deploy.result);
        let mut effects = monitor.into_iter().chain(deploy);
        effects.any(|effect| matches!(effect, Effect::Created | Effect::Changed))
    }

    /// Returns a line for the monitor and one for the marker, if those steps ran.
    fn records(&self) -> Vec<String> {
        let monitor = self.monitor.as_ref();
        let monitor = monitor.map(|it| format!("monitor {}: {}", it.id, it.result.phrase()));
        let deploy = self.deploy.as_ref().map(|it| {
            let (version, phrase) = (text(&it.version), it.result.phrase());
            let is_failed = self.failed_step() == Some(Step::Probe.as_str());
            let noun = if is_failed { "failed deploy" } else { "deploy" };
            format!("marker for {noun} {version}: {phrase}")
        });
        let dry_run = self.dry_run.then(|| "dry run".to_owned());
        dry_run.into_iter().chain(monitor).chain(deploy).collect()
    }

    /// Returns the failure, or else the result of every step, as one line.
    fn message(&self) -> String {
        if let Some(failure) = &self.failure {
            return model::text::line(&failure.message, 2000);
        }
        let probe = self.probe.iter().map(Probed::line);
        let gate = self.gate.iter().map(gate::text::headline);
        let parts: Vec<_> = probe.chain(self.records()).chain(gate).collect();
        model::text::line(&parts.join("; "), 2000)
    }

    fn document(&self) -> Value {
        json!({
            "passed": self.failure.is_none(),
            "exit_code": self.code(),
            "failed_step": self.failed_step(),
            "message": self.message(),
            "changed": self.is_changed(),
            "dry_run": self.dry_run,
            "warnings": self.warnings,
            "probe": self.probe,
            "monitor": self.monitor,
            "deploy": self.deploy,
            "gate": self.gate,
        })
    }
}

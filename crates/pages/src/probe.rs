//! Probes on demand, and the form that adds a monitor after a trial probe.

use api_types::FieldError;
use api_types::probes::RegionalProbe;
use askama::Template;
use askama::filters::HtmlSafe;
use model::report::StepReport;
use model::{Phase, Report};
use serde::Deserialize;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::monitor::{PHASES, phase_group};
use crate::state::{Stateful as _, Tone};
use crate::{Frame, Notice};

/// The fields of the form that adds a monitor, as they were typed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct MonitorForm {
    /// URL of the target.
    pub url: String,
    /// Name of the monitor. Empty derives it from the URL.
    pub name: String,
    /// Probe interval, such as `30s`. Empty selects the default.
    pub interval: String,
    /// Labels as `NAME=VALUE`, separated by commas.
    pub labels: String,
    /// The button that was pressed: `probe` or `save`.
    pub action: String,
}

/// A form for a monitor without a credential. It posts a [`MonitorForm`] to `/ui/add`, and needs the `write` scope. A
/// trial probe or an error is answered with this page again. The page never refreshes.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "add.html")]
pub struct AddMonitorPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The values of the fields.
    pub form: &'a MonitorForm,
    /// What is wrong with them. An error whose pointer starts with `/url`, `/name`, `/interval` or
    /// `/labels` is shown at that field, and any other above the form.
    pub errors: &'a [FieldError],
    /// The result of the trial probe.
    pub trial: Option<&'a RegionalProbe>,
}

impl AddMonitorPage<'_> {
    /// Returns the errors of a field. The empty name returns those that belong to no field.
    fn errors_of(&self, field: &str) -> String {
        let errors = self.errors.iter().filter(|error| {
            let name = error.pointer.split('/').nth(1);
            name.filter(|name| ["url", "name", "interval", "labels"].contains(name))
                .unwrap_or("")
                == field
        });
        errors
            .map(|error| &*error.detail)
            .collect::<Vec<_>>()
            .join("; ")
    }

    fn results(&self) -> Option<Results<'_>> {
        self.trial.map(Results)
    }
}

/// The response to `POST /ui/monitors/{name}/probe`. The page never refreshes.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "probe.html")]
pub struct ProbePage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// Name of the monitor.
    pub monitor: &'a str,
    /// The result.
    pub probe: &'a RegionalProbe,
}

impl ProbePage<'_> {
    const fn results(&self) -> Results<'_> {
        Results(self.probe)
    }
}

/// Each agent's outcome and waterfall.
#[derive(Template)]
#[template(path = "parts/probe.html")]
pub(crate) struct Results<'a>(pub(crate) &'a RegionalProbe);

impl HtmlSafe for Results<'_> {}

/// A phase in a waterfall. `start` and `width` are shares of the waterfall's width.
pub(crate) struct Segment {
    pub(crate) class: &'static str,
    pub(crate) title: String,
    pub(crate) start: f64,
    pub(crate) width: f64,
}

impl Segment {
    /// Places a phase in a waterfall that is `scale_ms` wide.
    pub(crate) fn new(phase: Phase, start_ms: f64, ms: f64, scale_ms: f64) -> Self {
        let (class, group) = PHASES[phase_group(phase)];
        let name = if matches!(phase, Phase::Send | Phase::Receive) {
            phase.as_str().capitalized()
        } else {
            group.to_owned()
        };
        Self {
            class,
            title: format!("{name} {}", ms.ms()),
            start: start_ms / scale_ms,
            width: ms / scale_ms,
        }
    }
}

/// Returns the words for a report's failure.
fn problem(report: &Report, failure: &model::Failure) -> String {
    let status = report.failed_step().and_then(|step| step.http_status);
    model::internal::failure(failure.reason, status, Some(failure.step))
}

impl Results<'_> {
    fn reports(&self) -> impl Iterator<Item = &Report> {
        self.0
            .results
            .iter()
            .filter_map(|result| result.report.as_ref())
    }

    /// Returns whether a report starts expanded, which is true for the first of the worst outcome.
    fn is_expanded(&self, report: &Report) -> bool {
        let worst = self.reports().min_by_key(|report| report.outcome.tone());
        worst.is_some_and(|worst| std::ptr::eq(worst, report))
    }

    /// Returns each step with its phases. All reports use the same scale.
    fn waterfall<'r>(&self, report: &'r Report) -> Vec<(&'r StepReport, Vec<Segment>)> {
        let total = |report: &Report| {
            let phases = report.steps.iter().flat_map(|step| step.phases_us.values());
            phases.fold(0_u64, |sum, us| sum.saturating_add(*us))
        };
        let scale = self.reports().map(total).max().unwrap_or_default();
        let mut elapsed = 0_u64;
        let steps = report.steps.iter().map(|step| {
            let segments = step.phases_us.iter().map(|(phase, us)| {
                let start = elapsed;
                elapsed = elapsed.saturating_add(*us);
                let ms = |us: u64| us as f64 / 1000.0;
                Segment::new(*phase, ms(start), ms(*us), ms(scale))
            });
            (step, segments.collect())
        });
        steps.collect()
    }
}

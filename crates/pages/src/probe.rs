//! Probes on demand, and the form that adds a monitor after a trial probe.

use api_types::FieldError;
use api_types::probes::RegionalProbe;
use askama::Template;
use askama::filters::HtmlSafe;
use model::report::StepReport;
use model::{Phase, Reason, Report, StepTime, failure as failure_phrase};
use serde::Deserialize;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::monitor::{PHASES, phase_group};
use crate::state::{Stateful as _, Tone};
use crate::{Frame, Notice};

/// The CSS class and name of each part of a step whose server time is known.
const SPLIT_PHASES: [(&str, &str); 6] = [
    PHASES[0],
    PHASES[1],
    PHASES[2],
    ("network", "Network"),
    ("server", "Server"),
    ("transfer", "Transfer"),
];

/// A CSS class and a name, with a duration in milliseconds.
type Part = ((&'static str, &'static str), f64);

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
        self.trial.map(Results::new)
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
        Results::new(self.probe)
    }
}

/// Each agent's outcome and waterfall.
#[derive(Template)]
#[template(path = "parts/probe.html")]
pub(crate) struct Results<'a> {
    probe: &'a RegionalProbe,
    /// Whether the page shows [`Self::banner`], which has the first error.
    has_banner: bool,
}

impl HtmlSafe for Results<'_> {}

/// A phase in a waterfall. `start` and `width` are shares of the waterfall's width.
pub(crate) struct Segment {
    pub(crate) class: &'static str,
    pub(crate) title: String,
    pub(crate) start: f64,
    pub(crate) width: f64,
}

impl Segment {
    /// Places a step's parts in a waterfall that is `scale_ms` wide, and advances `elapsed_ms`.
    pub(crate) fn place(parts: &[Part], elapsed_ms: &mut f64, scale_ms: f64) -> Vec<Self> {
        let groups = parts.chunk_by(|first, second| first.0 == second.0);
        let segments = groups.map(|group| {
            let (class, name) = group[0].0;
            let ms: f64 = group.iter().map(|(_, ms)| ms).sum();
            let start = *elapsed_ms / scale_ms;
            *elapsed_ms += ms;
            Self {
                class,
                title: format!("{name} {}", ms.ms()),
                start,
                width: ms / scale_ms,
            }
        });
        segments.collect()
    }
}

fn millis(us: u64) -> f64 {
    us as f64 / 1000.0
}

/// Returns a step's parts, with the network and the server apart if they can be measured.
fn parts(report: &Report, step: &StepReport) -> Vec<Part> {
    let part = |(phase, us): (&Phase, &u64)| (PHASES[phase_group(*phase)], millis(*us));
    let Some(time) = StepTime::of(report, step) else {
        return step.phases_us.iter().map(part).collect();
    };

    let [.., network, server, transfer] = SPLIT_PHASES;
    let request = [
        (network, millis(time.network)),
        (server, millis(time.server)),
        (transfer, millis(time.transfer)),
    ];
    step.phases_us
        .range(..Phase::Send)
        .map(part)
        .chain(request)
        .collect()
}

/// Returns why a probe did not succeed. A tool's own words come first.
fn problem(report: &Report) -> Option<String> {
    let reason = report.outcome.reason()?;
    let step = report.failed_step();
    let status = step.and_then(|step| step.http_status);
    let phrase = failure_phrase(reason, status, step.map(|step| step.step));
    let detail = step.and_then(|step| step.detail.as_deref());
    Some(match (detail, step.and_then(|step| step.tool.as_ref())) {
        (Some(detail), Some(tool)) if reason == Reason::ToolError => {
            let words = step
                .and_then(|step| step.quote.as_deref())
                .unwrap_or(detail);
            format!("“{words}”, answered the tool {tool}")
        }
        (Some(detail), _) if reason != Reason::AuthRequired => {
            format!("{}: {detail}", phrase.capitalized())
        }
        _ => phrase.capitalized(),
    })
}

impl<'a> Results<'a> {
    const fn new(probe: &'a RegionalProbe) -> Self {
        Self {
            probe,
            has_banner: false,
        }
    }

    pub(crate) const fn below_banner(probe: &'a RegionalProbe) -> Self {
        Self {
            probe,
            has_banner: true,
        }
    }

    /// Returns the tone of a trial, its result, and where that result applies.
    pub(crate) fn banner(&self) -> (Tone, String, String) {
        let all = self.probe.results.len();
        let place = |count: usize| match (count, all) {
            (1, 1) => self.probe.results[0].region.clone(),
            _ if count == all => format!("all {all} agents"),
            _ => format!("{count} of {all} agents"),
        };
        let reasons = Vec::from_iter(self.reports().filter_map(|report| report.outcome.reason()));
        let reports = self.reports().count();
        match self.reports().find_map(problem) {
            Some(_) if reasons.iter().all(|reason| *reason == Reason::AuthRequired) => (
                Tone::Warn,
                "The server needs a credential".to_owned(),
                "Log in below, or enter it and try again.".to_owned(),
            ),
            Some(problem) => (
                Tone::Down,
                problem,
                format!("The trial failed from {}.", place(reasons.len())),
            ),
            None if reports == 0 => (
                Tone::Unknown,
                "No agent ran the trial".to_owned(),
                String::new(),
            ),
            None => (
                Tone::Up,
                "The server works".to_owned(),
                format!("The trial succeeded from {}.", place(reports)),
            ),
        }
    }

    /// Returns a report's error, unless the page has shown it already.
    fn new_problem(&self, report: &Report) -> Option<String> {
        let own = problem(report)?;
        let earlier = self
            .reports()
            .take_while(|other| !std::ptr::eq(*other, report));
        let mut earlier = earlier.filter_map(problem).peekable();
        let is_in_banner = self.has_banner && earlier.peek().is_none();
        // After a different error, silence would suggest the wrong one.
        (!is_in_banner && earlier.last().as_ref() != Some(&own)).then_some(own)
    }

    fn reports(&self) -> impl Iterator<Item = &Report> {
        self.probe
            .results
            .iter()
            .filter_map(|result| result.report.as_ref())
    }

    /// Returns whether a report starts expanded, which is true for the first of the worst outcome.
    fn is_expanded(&self, report: &Report) -> bool {
        let worst = self.reports().min_by_key(|report| report.outcome.tone());
        !self.has_banner && worst.is_some_and(|worst| std::ptr::eq(worst, report))
    }

    /// Returns each step with its phases. All reports use the same scale.
    fn waterfall<'r>(&self, report: &'r Report) -> Vec<(&'r StepReport, Vec<Segment>)> {
        let total = |report: &Report| {
            let phases = report.steps.iter().flat_map(|step| step.phases_us.values());
            phases.fold(0_u64, |sum, us| sum.saturating_add(*us))
        };
        let scale = self.reports().map(total).max().unwrap_or_default();
        let mut elapsed = 0.0;
        let steps = report.steps.iter().map(|step| {
            let segments = Segment::place(&parts(report, step), &mut elapsed, millis(scale));
            (step, segments)
        });
        steps.collect()
    }
}

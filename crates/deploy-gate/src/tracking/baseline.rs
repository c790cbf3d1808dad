//! What a gate compares its release with: the probes of the last accepted release.
//!
//! `tenures` decides which releases were accepted, `plan` turns them into periods, and `reader` asks
//! the caller for their probes. The versions in those probes can shorten a period (`samples`).

mod errors;
mod naming;
mod plan;
mod reader;
mod replaced;
mod samples;
mod step;
mod tenures;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::GateBaseline;
use model::CheckId;
use serde::{Deserialize, Serialize};

pub(super) use errors::Errors;
pub use reader::BaselineReader;
use replaced::Replaced;
pub use samples::PastProbe;
pub(super) use samples::{Sample, Samples};

use super::harms::usual_harms;
use super::refusals::usual_refusals;
use super::watch::arrival::WithStep;
use super::widgets::UsualWidgets;
use crate::statistics::p95;
use crate::{MIN_BASELINE_PROBES, Ms};

/// The result of a [`BaselineReader`].
#[derive(Debug, Clone, Default)]
pub struct Baseline {
    pub(super) usual: Usual,
    pub(super) origin: Option<GateBaseline>,
    pub(super) tools: AcceptedTools,
    pub(super) replaced: Option<Replaced>,
    /// The tool lists that agents have seen between the baseline and the deploy.
    pub(super) replaced_lists: BTreeSet<String>,
    /// Whether the latest gate of the same release did not promote it.
    pub(super) is_retry: bool,
    /// The versions that the server has taken with earlier deploys.
    pub(super) outdated_versions: Vec<String>,
    /// What the baseline would be with the step that was left out of it.
    pub(super) with_step: Option<WithStep>,
}

impl Baseline {
    /// Returns the baseline without its latencies, for probes that were not timed.
    #[must_use]
    pub fn without_latencies(mut self) -> Self {
        self.usual.p95s.clear();
        self.with_step = None;
        self
    }

    /// Takes the usual probes from the baseline of another `monitor`. The tools and the errors stay
    /// those of this one.
    #[must_use]
    pub fn with_probes_of(self, monitor: &str, other: Self) -> Self {
        Self {
            usual: Usual {
                errors: self.usual.errors,
                ..other.usual
            },
            with_step: None,
            origin: other.origin.map(|origin| GateBaseline {
                monitor: Some(monitor.to_owned()),
                ..origin
            }),
            ..self
        }
    }
}

/// The tools of the accepted release.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct AcceptedTools {
    /// When the release stopped serving.
    pub(super) until: Ms,
    /// The fingerprint of the list that its agents saw steadily at the end.
    pub(super) list: Option<String>,
}

/// How probes usually end.
#[derive(Debug, Clone, Default)]
pub(super) struct Usual {
    /// The p95 of each agent that has enough successes.
    pub(super) p95s: BTreeMap<String, Duration>,
    /// The server's own errors among each agent's probes, however few those are.
    pub(super) errors: Errors,
    /// The share of refused probes.
    pub(super) refusals: f64,
    /// The checks that already showed a harm.
    pub(super) harms: BTreeSet<CheckId>,
    pub(super) widgets: UsualWidgets,
}

impl Usual {
    /// The first of the `periods` is the baseline. The others only make up for missing probes.
    pub(super) fn of(periods: &[&Samples]) -> Self {
        Self::of_at_least(periods, MIN_BASELINE_PROBES)
    }

    /// Like [`Self::of`], but an agent needs only `min_probes` successes for a p95.
    fn of_at_least(periods: &[&Samples], min_probes: u64) -> Self {
        let Some((newest, earlier)) = periods.split_first() else {
            return Self::default();
        };

        let mut successes = newest.successes();
        for (agent, durations) in earlier.iter().flat_map(|samples| samples.successes()) {
            let known = successes.entry(agent).or_default();
            let missing = (0..)
                .take_while(|added| !has_enough(known.len() + added))
                .count();
            known.extend(durations.into_iter().rev().take(missing));
        }
        successes.retain(|_, durations| durations.len() as u64 >= min_probes);
        let p95s = successes.into_iter();

        let mut widgets = UsualWidgets::default();
        for probe in &newest.probes {
            if let Some((began, report)) = &probe.widgets {
                widgets.add(probe.started, *began, report);
            }
        }

        let harms = usual_harms(&newest.probes);
        Self {
            errors: errors::overall(&newest.probes, &harms),
            p95s: p95s
                .filter_map(|(agent, durations)| Some((agent.to_owned(), p95(durations)?)))
                .collect(),
            refusals: usual_refusals(periods.iter().map(|samples| &samples.probes[..])),
            harms,
            widgets,
        }
    }
}

const fn has_enough(probes: usize) -> bool {
    probes as u64 >= MIN_BASELINE_PROBES
}

//! Explains from stored facts why people were, or were not, alerted at a past time.
//!
//! Nothing is evaluated again. If the facts prove no reason, the answer says so.

mod episode;
mod incidents;
#[cfg(test)]
mod tests;

use std::ops::{Range, RangeInclusive};

use api_types::{AlertReason, PastRegion, PastStatus, PastVerdict, Time};
use assessment::{Alert, Assessment, names};
use incident::Ms;
use model::verdict::Verdict;
use model::{long_duration, verdict_name};
use verdict::Transition;

use episode::Episode;
pub use episode::PastProbe;
pub use incidents::RoutedIncident;

/// A reason and its sentences.
type Answer = (AlertReason, String);

/// What is stored about a monitor around one time.
#[derive(Debug, Default)]
pub struct PastFacts {
    /// Name of the monitor.
    pub monitor: String,
    /// The time in question.
    pub at: Ms,
    /// The time around `at` in which a failure is looked for.
    pub window: Range<Ms>,
    /// The probes of the window and a margin around it, oldest first.
    pub probes: Vec<PastProbe>,
    /// Whether the single probes have been deleted.
    pub details_expired: bool,
    /// The counts of the window.
    pub regions: Vec<PastRegion>,
    /// The transitions since the last one before the window, oldest first.
    pub transitions: Vec<Transition>,
    /// Whether earlier transitions have been evicted.
    pub transitions_evicted: bool,
    /// The state at `at`, if the record has another source for it than the transitions.
    pub recorded: Option<PastVerdict>,
    /// Whether the failure at `at` is marked as a false alarm.
    pub is_false_alarm: bool,
    /// The times around `at` in which no verdict was evaluated.
    pub gaps: Vec<Range<Ms>>,
    /// The monitor's incidents that overlap the window.
    pub incidents: Vec<RoutedIncident>,
    /// How long failures must last for an outage, by the monitor's present settings.
    pub outage_span: Ms,
}

/// The part of a failure that an answer is about.
struct Focus {
    /// The moment of the failure that is nearest to the time in question.
    at: Ms,
    /// When the failure began.
    onset: Ms,
    /// From `at` to the end of the failure, or until it would have been confirmed.
    period: RangeInclusive<Ms>,
}

fn duration(ms: Ms) -> String {
    long_duration((ms / 1000).cast_signed())
}

fn alert(transition: &Transition) -> Alert {
    Assessment::of(transition).response().alert
}

impl PastFacts {
    /// Returns the answer with its evidence.
    #[must_use]
    pub fn explain(self) -> PastStatus {
        let episode = Episode::nearest(&self.probes, self.at, &self.window);
        let focus = self.focus(episode.as_ref());
        let (reason, mut why) = self.answer(&focus, episode.as_ref());
        if focus.at.abs_diff(self.at) >= 1000 {
            let side = if focus.at < self.at {
                "earlier"
            } else {
                "later"
            };
            why = format!(
                "The nearest failure was {} {side}. {why}",
                duration(focus.at.abs_diff(self.at))
            );
        }
        if self.is_false_alarm {
            why += " The incident was later marked as a false alarm.";
        }

        PastStatus {
            at: Time::from_unix_ms(self.at),
            reason: reason.into(),
            why,
            verdict: self.recorded.clone().or_else(|| {
                self.transition_at(self.at).map(|transition| PastVerdict {
                    verdict: transition.verdict.into(),
                    since: Time::from_unix_ms(transition.since),
                    why: transition.why.clone(),
                })
            }),
            is_false_alarm: self.is_false_alarm,
            failure: episode.as_ref().map(Episode::summary),
            from: Time::from_unix_ms(self.window.start),
            to: Time::from_unix_ms(self.window.end),
            details_expired: self.details_expired,
            incidents: self
                .incidents_in(&focus)
                .map(|incident| incident.summary(&focus))
                .collect(),
            regions: self.regions,
            monitor: self.monitor,
        }
    }

    /// Returns the transition whose verdict held at a time. None does during a gap.
    fn transition_at(&self, at: Ms) -> Option<&Transition> {
        if self.is_in_gap(at) {
            return None;
        }
        self.transitions
            .iter()
            .rfind(|transition| transition.at <= at)
    }

    fn is_in_gap(&self, at: Ms) -> bool {
        self.gaps.iter().any(|gap| gap.contains(&at))
    }

    fn incidents_in(&self, focus: &Focus) -> impl Iterator<Item = &RoutedIncident> {
        self.incidents
            .iter()
            .filter(|incident| incident.overlaps(&focus.period))
    }

    fn focus(&self, episode: Option<&Episode<'_>>) -> Focus {
        let is_problem = |transition: &&Transition| {
            matches!(alert(transition), Alert::Critical | Alert::Warning)
        };
        let (at, end) = match episode {
            Some(episode) => (self.at.clamp(episode.first, episode.end), episode.end),
            None => {
                // Without single probes, only a verdict shows a failure nearby.
                let problems = self
                    .transitions
                    .iter()
                    .filter(is_problem)
                    .filter(|transition| transition.verdict != Verdict::Unknown);
                let ongoing = self
                    .transition_at(self.at)
                    .filter(is_problem)
                    .map(|_| self.at);
                let times = problems
                    .map(|transition| transition.at)
                    .filter(|at| self.window.contains(at))
                    .chain(ongoing);
                let nearest = times
                    .min_by_key(|at| at.abs_diff(self.at))
                    .unwrap_or(self.at);
                (nearest, nearest)
            }
        };

        // The last failed probe, unlike the success after it, is certain to be inside the incident.
        let start = episode.map_or(at, |episode| at.min(episode.last));
        let declared = self
            .transition_at(start)
            .filter(is_problem)
            .map(|transition| transition.since);
        Focus {
            at,
            onset: declared
                .or(episode.map(|episode| episode.first))
                .unwrap_or(at),
            period: start..=end.min(at + self.outage_span + incident::MINUTE),
        }
    }

    fn answer(&self, focus: &Focus, episode: Option<&Episode<'_>>) -> Answer {
        let standing = self.transition_at(*focus.period.start());
        let is_planned = self.is_in_gap(focus.at)
            && self
                .recorded
                .as_ref()
                .is_some_and(|it| it.verdict == Verdict::Maintenance);
        match standing.map(alert).or(is_planned.then_some(Alert::Muted)) {
            Some(Alert::Muted) => {
                return (
                    AlertReason::Maintenance,
                    "Nobody was alerted at this time, because the monitor was in maintenance."
                        .into(),
                );
            }
            Some(Alert::Closed) => {
                return (
                    AlertReason::Paused,
                    "Nobody was alerted, because the monitor was paused.".into(),
                );
            }
            Some(Alert::Critical | Alert::Warning | Alert::Clear) | None => {}
        }

        let later = self
            .transitions
            .iter()
            .filter(|transition| focus.period.contains(&transition.at));
        let worst = standing.into_iter().chain(later).max_by_key(|transition| {
            (
                alert(transition) == Alert::Critical,
                alert(transition) == Alert::Warning,
            )
        });
        let incident = self
            .incidents_in(focus)
            .filter(|incident| incident.is_about_probes())
            .max_by_key(|incident| incident.was_critical());
        if let Some(incident) = incident {
            return incident.answer(focus, worst);
        }
        if self.is_in_gap(focus.at) {
            return (AlertReason::NotObserved, "Nobody was alerted, because the coordinator was not running or had no results yet.".into());
        }
        if self.transitions_evicted && standing.is_none() && episode.is_some() {
            return (AlertReason::Expired, "No incident about this failure is stored. The verdicts of that time have expired, so the reason is not known.".into());
        }

        worst
            .and_then(|transition| self.answer_by_verdict(transition))
            .or_else(|| Some(episode?.answer(self.outage_span, worst)))
            .unwrap_or_else(|| self.answer_without_failure())
    }

    /// Explains a verdict that shows a problem but has no incident.
    fn answer_by_verdict(&self, transition: &Transition) -> Option<Answer> {
        let response = Assessment::of(transition).response();
        if !matches!(response.alert, Alert::Critical | Alert::Warning)
            || transition.verdict == Verdict::Unknown
        {
            return None;
        }

        let name = verdict_name(transition.verdict);
        let next = self
            .transitions
            .iter()
            .find(|next| next.at > transition.at && next.verdict != transition.verdict);
        let lasted = next.map(|next| next.at.saturating_sub(transition.since));
        Some(if transition.verdict == Verdict::Regional {
            regional(transition)
        } else if let Some(lasted) = lasted.filter(|lasted| *lasted < response.delay) {
            (
                AlertReason::TooShort,
                format!(
                    "Nobody was alerted, because the problem was too short. The verdict was {name} for {}, and a warning needs {}.",
                    duration(lasted),
                    duration(response.delay)
                ),
            )
        } else {
            (
                AlertReason::Unknown,
                format!(
                    "The verdict was {name}, but no incident is stored for it. The reason is not recorded."
                ),
            )
        })
    }

    fn answer_without_failure(&self) -> Answer {
        if let Some(first) = self.transitions.first()
            && !self.transitions_evicted
            && self.regions.is_empty()
            && first.at > self.window.end
        {
            let later = duration(first.at.saturating_sub(self.at));
            let why = format!(
                "The monitor did not exist yet, or had only just been added. Its first verdict came {later} later."
            );
            return (AlertReason::NotObserved, why);
        }

        let has_failures = self.regions.iter().any(|region| region.failed > 0);
        let (reason, why) = if self.details_expired && (has_failures || self.regions.is_empty()) {
            (
                AlertReason::Expired,
                "No incident about a failure is stored. The single probes have expired, so the reason is not known.",
            )
        } else if self.regions.is_empty() {
            (
                AlertReason::NotObserved,
                "No agent reported a result around this time.",
            )
        } else {
            (
                AlertReason::NoFailure,
                "No probe failed around this time. A failure between two probes is not seen.",
            )
        };
        (reason, why.to_owned())
    }
}

fn regional(transition: &Transition) -> Answer {
    let regions = Vec::from_iter(Assessment::of(transition).place.regions);
    too_few_regions(&regions)
}

fn too_few_regions(regions: &[String]) -> Answer {
    (
        AlertReason::TooFewRegions,
        format!(
            "Nobody was paged, because too few regions failed. Probes failed only from {}, while other agents reached the server.",
            names(regions, "regions")
        ),
    )
}

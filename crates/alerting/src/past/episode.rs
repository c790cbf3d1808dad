//! Groups a monitor's stored probes into failures.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::{AlertReason, PastFailure, Time};
use incident::Ms;
use model::Reason;
use verdict::Transition;

use super::{Answer, duration, too_few_regions};

/// A scheduled probe or a confirmation that succeeded or failed.
#[derive(Debug, Clone)]
pub struct PastProbe {
    /// When it started.
    pub at: Ms,
    /// Name of the agent.
    pub agent: String,
    /// The agent's region.
    pub region: String,
    /// `None` if it succeeded.
    pub failure: Option<Reason>,
}

/// The probes from a first failure until every failing agent has succeeded or stopped reporting.
pub(super) struct Episode<'a> {
    probes: &'a [PastProbe],
    /// The first and the last failed probe.
    pub(super) first: Ms,
    pub(super) last: Ms,
    /// The first success after `last`, or `last` itself if there is none.
    pub(super) end: Ms,
}

impl<'a> Episode<'a> {
    /// Returns the episode in `window` that is nearest to `at`.
    pub(super) fn nearest(probes: &'a [PastProbe], at: Ms, window: &Range<Ms>) -> Option<Self> {
        let final_probes = BTreeMap::from_iter(
            probes
                .iter()
                .enumerate()
                .map(|(index, probe)| (&probe.agent, index)),
        );
        let mut episodes = Vec::new();
        let mut failing = BTreeSet::new();
        let mut start = 0;
        for (index, probe) in probes.iter().enumerate() {
            if probe.failure.is_some() && final_probes[&probe.agent] != index {
                failing.insert(&probe.agent);
            } else {
                failing.remove(&probe.agent);
            }
            if failing.is_empty() {
                episodes.extend(Self::new(&probes[start..=index]));
                start = index + 1;
            }
        }

        episodes
            .into_iter()
            .filter(|episode| episode.first < window.end && episode.end >= window.start)
            .min_by_key(|episode| at.clamp(episode.first, episode.end).abs_diff(at))
    }

    fn new(probes: &'a [PastProbe]) -> Option<Self> {
        let last = probes.iter().rposition(|probe| probe.failure.is_some())?;
        Some(Self {
            probes: &probes[..=last],
            first: probes[0].at,
            last: probes[last].at,
            end: probes.get(last + 1).unwrap_or(&probes[last]).at,
        })
    }

    fn failed(&self) -> impl Iterator<Item = &PastProbe> {
        self.probes.iter().filter(|probe| probe.failure.is_some())
    }

    fn regions(&self) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(
            self.failed().map(|probe| probe.region.clone()),
        ))
    }

    pub(super) fn summary(&self) -> PastFailure {
        PastFailure {
            from: Time::from_unix_ms(self.first),
            to: Time::from_unix_ms(self.last),
            probes: self.failed().count(),
            regions: self.regions(),
        }
    }

    /// Explains an episode that left the verdict as it was.
    pub(super) fn answer(&self, outage_span: Ms, verdict: Option<&Transition>) -> Answer {
        let regions = self.regions();
        let quorum = verdict
            .map(|transition| transition.evidence.quorum as usize)
            .filter(|quorum| *quorum > 0)
            .unwrap_or(2);
        if regions.len() < quorum
            && self
                .probes
                .iter()
                .any(|probe| !regions.contains(&probe.region))
        {
            return too_few_regions(&regions);
        }

        let span = self.last - self.first;
        let failed = match self.failed().count() {
            1 => "One probe failed".to_owned(),
            count => format!("{count} probes failed over {}", duration(span)),
        };
        if span < outage_span && self.end > self.last {
            (
                AlertReason::TooShort,
                format!(
                    "Nobody was alerted, because the failure was too short. {failed}. With the monitor's present settings, a page needs {} of failures.",
                    duration(outage_span)
                ),
            )
        } else {
            (
                AlertReason::Unknown,
                format!(
                    "{failed}, but no outage has been confirmed for them. The reason is not recorded."
                ),
            )
        }
    }
}

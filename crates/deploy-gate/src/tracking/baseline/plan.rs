//! Decides from a monitor's markers and gates which periods can be a gate's baseline.

use std::collections::BTreeSet;
use std::ops::Range;

use api_types::gate_evidence::Decision;
use assessment::MAX_DEPLOY_DURATION;

use super::naming::Naming;
use super::tenures::{ACCEPTED_AFTER, Attempt, Tenures, is_promoted_by_hand};
use crate::former_versions::without_prefix;
use crate::tracking::{History, Watch, unix_ms};
use crate::{Ms, ms};

/// Maximum number of accepted releases that are read to find enough probes.
const MAX_PERIODS: usize = 12;

/// The time in which an accepted release served.
#[derive(Debug, Clone, Default)]
pub(super) struct Period {
    /// The release's version, if it has a marker or a gate with one.
    pub(super) release: Option<String>,
    /// The time of each attempt after its warm-up, oldest first.
    pub(super) spans: Vec<Range<Ms>>,
    pub(super) end: Ms,
    /// Whether the next release is known to have begun only at `end`.
    pub(super) is_end_exact: bool,
    /// The names of the release, and those that only later releases have.
    pub(super) names: BTreeSet<String>,
    pub(super) later_names: BTreeSet<String>,
    /// When the release began to replace one that was not accepted.
    pub(super) replaced_rejected_at: Option<Ms>,
}

impl Period {
    pub(super) fn limits(&self) -> (Ms, Ms) {
        (
            self.spans.first().map_or(self.end, |span| span.start),
            self.end,
        )
    }

    /// Returns the time before a deploy, except for that of the gates that rolled back.
    pub(super) fn before(deployed: Ms, history: &History) -> Self {
        let gates = history.gates.iter();
        let mut skipped: Vec<Range<Ms>> = gates
            .filter(|gate| gate.decision == Decision::Rollback)
            .filter_map(|gate| Some(unix_ms(gate.started_at)..unix_ms(gate.decided_at?) + 1))
            .collect();
        skipped.sort_by_key(|span| span.start);

        let mut spans = Vec::new();
        let mut start = 0;
        for span in skipped {
            spans.push(start..span.start.min(deployed));
            start = start.max(span.end);
        }
        spans.push(start..deployed);
        spans.retain(|span| !span.is_empty());
        Self {
            spans,
            end: deployed,
            ..Self::default()
        }
    }
}

/// What the markers and gates show about the time before a gate.
#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    /// The accepted releases, in the order in which the baseline uses them.
    pub(super) periods: Vec<Period>,
    /// The release that the gate's own withdraws, if it was accepted until then.
    pub(super) withdrawn: Option<Period>,
    /// The latest release whose gate was inconclusive. It supplies the latency if no accepted one can.
    pub(super) undecided: Option<Period>,
    pub(super) deployed: Ms,
    /// When the first attempt of the gate's release began.
    pub(super) own_start: Ms,
    pub(super) own_names: BTreeSet<String>,
    /// The names of the releases before the gate's own, with the end of each.
    pub(super) earlier_names: Vec<(Ms, BTreeSet<String>)>,
    /// When the previous gate started, and the versions that it saw.
    pub(super) previous_gate: Option<(Ms, BTreeSet<String>)>,
    /// Whether the gate's release restores an earlier one.
    pub(super) is_return: bool,
    /// Whether the latest gate of the same release did not promote it.
    pub(super) is_retry: bool,
    pub(super) naming: Naming,
}

impl Plan {
    pub(super) fn new(history: &History, watch: &Watch) -> Self {
        let tenures = Tenures::before(&watch.gate, history);
        let own = tenures.0.len() - 1;
        let own_tenure = &tenures.0[own];
        let mut own_names = own_tenure.names();
        let expected = watch.gate.expect_version.as_deref();
        own_names.extend(expected.map(|version| without_prefix(version).to_owned()));

        let planner = Planner {
            withdrawn: tenures.withdrawn(),
            tenures: &tenures,
            own_names: &own_names,
            deployed: watch.deployed_ms,
            warmup: ms(watch.core.spec().effective_warmup()),
        };
        // A release that returns is compared with its own earlier time first.
        let mut order = Vec::from_iter((0..=own).rev());
        order.sort_by_key(|index| !tenures.0[*index].is_same_release(own_tenure));
        let periods = order
            .into_iter()
            .filter_map(|index| planner.accepted_period(index));
        let mut periods = Vec::from_iter(periods.take(MAX_PERIODS));
        periods.extend(planner.earlier_builds());

        let earlier_gates = history.gates.iter().filter(|gate| gate.id < watch.gate.id);
        let previous_gate = earlier_gates.max_by_key(|gate| gate.id).map(|gate| {
            let seen = gate.findings.versions.iter();
            let versions = seen.map(|seen| without_prefix(&seen.version).to_owned());
            (unix_ms(gate.started_at), versions.collect())
        });

        let earlier = tenures.0[..own].iter();
        Self {
            periods,
            withdrawn: planner.period_before_return(),
            undecided: planner.undecided_period(),
            deployed: watch.deployed_ms,
            own_start: own_tenure.start().min(watch.deployed_ms),
            earlier_names: earlier
                .map(|tenure| (tenure.end(), tenure.names()))
                .collect(),
            previous_gate,
            naming: Naming::new(&tenures, history),
            is_return: tenures.is_return(own),
            is_retry: own_tenure
                .latest_gate()
                .is_some_and(|gate| gate.decision != Decision::Promote),
            own_names,
        }
    }
}

struct Planner<'a> {
    tenures: &'a Tenures<'a>,
    withdrawn: Vec<bool>,
    own_names: &'a BTreeSet<String>,
    deployed: Ms,
    /// The warm-up of a release that had no gate.
    warmup: Ms,
}

impl Planner<'_> {
    /// Returns the period of the tenure at `index`, unless it is not accepted.
    fn accepted_period(&self, index: usize) -> Option<Period> {
        self.period(index, self.accepted_spans(index))
    }

    /// Returns the promoted attempts of the gate's own release, as a last resort. A pipeline may
    /// give every build the same name, and its latency would otherwise go untested.
    fn earlier_builds(&self) -> Option<Period> {
        let own = self.tenures.0.len() - 1;
        if !self.accepted_spans(own).is_empty() {
            return None;
        }
        self.period(
            own,
            self.spans(own, self.deployed, |attempt| attempt.is_promoted()),
        )
    }

    fn period_before_return(&self) -> Option<Period> {
        let own = self.tenures.0.len() - 1;
        let previous = own.checked_sub(1).filter(|previous| {
            self.tenures.is_return(own)
                && (self.tenures.is_approved(*previous) || self.tenures.has_served_a_day(*previous))
        })?;
        self.period(previous, self.spans(previous, self.deployed, |_| true))
    }

    fn undecided_period(&self) -> Option<Period> {
        let own = self.tenures.0.len() - 1;
        let is_undecided = |index: &usize| {
            let gate = self.tenures.0[*index].latest_gate();
            !self.withdrawn[*index]
                && gate.is_some_and(|gate| gate.decision == Decision::Inconclusive)
        };

        let mut undecided = (0..own).rev().filter(is_undecided);
        undecided.find_map(|index| self.period(index, self.spans(index, self.deployed, |_| true)))
    }

    fn period(&self, index: usize, spans: Vec<Range<Ms>>) -> Option<Period> {
        let tenure = &self.tenures.0[index];
        let end = spans.last()?.end;

        let names = tenure.names();
        let next = self.tenures.0.get(index + 1);
        let mut later_names = next.map(|next| next.names()).unwrap_or_default();
        later_names.extend(self.own_names.iter().cloned());
        later_names.retain(|name| !names.contains(name));

        let follows_rejected = index > 0 && self.accepted_spans(index - 1).is_empty();
        Some(Period {
            release: tenure.title(),
            spans,
            end,
            is_end_exact: self.tenures.is_rollout_start(end),
            names,
            later_names,
            replaced_rejected_at: follows_rejected.then(|| tenure.start()),
        })
    }

    fn accepted_spans(&self, index: usize) -> Vec<Range<Ms>> {
        let tenure = &self.tenures.0[index];
        let is_own = index == self.tenures.0.len() - 1;
        // A person who promotes a release also accepts it for its next gate.
        let is_promoted_by_hand = tenure.latest_gate().is_some_and(is_promoted_by_hand);
        let (is_approved, until) = match (is_own, is_promoted_by_hand) {
            (true, true) => (true, tenure.end()),
            (true, false) => (false, self.deployed),
            (false, _) => (self.tenures.is_approved(index), self.deployed),
        };
        // A name such as `latest` can stand for many builds, so each attempt then counts by itself.
        let has_served_a_day = tenure.end().min(until) >= tenure.start() + ACCEPTED_AFTER;
        let has_several_builds = is_own && tenure.attempts.iter().any(Attempt::may_be_own_build);

        self.spans(index, until, |attempt| {
            let counts_alone =
                (has_served_a_day || has_several_builds) && attempt.is_accepted_alone();
            !self.withdrawn[index] && (is_approved || counts_alone)
        })
    }

    fn spans(
        &self,
        index: usize,
        until: Ms,
        is_used: impl Fn(&Attempt<'_>) -> bool,
    ) -> Vec<Range<Ms>> {
        let attempts = self.tenures.0[index]
            .attempts
            .iter()
            .filter(|attempt| is_used(attempt));
        let spans = attempts.map(|attempt| self.settled_at(index, attempt)..attempt.end.min(until));
        spans
            .filter(|span| index == 0 || !span.is_empty())
            .collect()
    }

    /// Returns the end of an attempt's warm-up.
    fn settled_at(&self, index: usize, attempt: &Attempt<'_>) -> Ms {
        let gates = attempt.gates.iter();
        match gates.map(|gate| unix_ms(gate.evidence.warmup_until)).min() {
            Some(warmup_until) => warmup_until.max(attempt.start),
            None if index == 0 => 0,
            // Nothing records when a rollback has finished, and its release has an earlier period.
            None if self.tenures.is_return(index) => attempt.start + MAX_DEPLOY_DURATION,
            None => attempt.start + self.warmup,
        }
    }
}

//! Applies a failure to a member, and decides whether it is news.

use api_types::incidents::{IncidentSeverity, MemberState};
use assessment::{Impact, is_refusal, rank};
use model::verdict::Verdict;

use super::{Member, WHOLE, is_recent, scope};
use crate::problem::Problem;
use crate::update::Update;
use crate::{Condition, FLAP_HOLD, Header, MIN_FLAP, MINUTE, Ms, Observation, RESPONSE_TIMEOUT};

/// How long the first relapse must last to page. Each further one doubles this, up to [`FLAP_HOLD`].
const FIRST_RELAPSE: Ms = 2 * MINUTE;

/// How a failing observation relates to what a member has already reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Onset {
    /// The failure is known.
    Continues,
    /// A known failure is back while its alert is still open.
    Returns,
    /// The failure is new, more severe or wider.
    New,
}

impl Member {
    /// Returns the row of a member after a failing observation.
    pub(crate) fn failing(
        previous: Option<&Self>,
        update: &Update,
        condition: &Condition,
        header: Option<&Header>,
    ) -> (Self, Onset) {
        let (seen, mut problem) = (&update.observation, update.problem(condition));
        let active = previous.filter(|member| member.is_active());
        let mut member = active.cloned().unwrap_or_else(|| Self {
            improved: previous.and_then(|member| member.improved),
            ..Self::new(condition.severity, condition.since)
        });
        let was_flapping = member.is_flapping;
        // An unknown verdict has no evidence that would describe the problem better.
        let is_unknown = update.lacks_evidence() && condition.severity < IncidentSeverity::Critical;
        // A credential shares its subject with the certificate, but each needs its own alert.
        let is_other_expiry =
            member.details().is_certificate_expiry() != condition.details.is_certificate_expiry();
        let is_worse = condition.severity > member.severity
            || seen.verdict == Some(Verdict::Outage) && member.has_only_been_refused(seen.at);
        let onset = if active.is_none() || is_other_expiry || is_worse {
            member.begin(condition, &problem, seen.at);
            Onset::New
        } else if condition.severity < member.severity
            && (!condition.keeps_severity || !is_unknown && member.awaits_flap(seen.at))
        {
            member.observed_severity = condition.severity;
            member.improve(seen.at);
            Onset::Continues
        } else if condition.severity < member.severity || is_unknown {
            member.hold();
            Onset::Continues
        } else {
            member.persist(condition, &problem, seen, header)
        };

        if previous.is_some_and(|previous| !is_same_fault(&previous.problems.present, &problem)) {
            member.is_flapping &= was_flapping;
        }
        let is_present = active.is_none() || !is_unknown || member.verdict == seen.verdict;

        member.local_fault = member.next_local_fault(&problem, condition.since);
        member.monitor.clone_from(&seen.monitor);
        (member.state, member.until) = (MemberState::Failing, None);
        (member.verdict, member.observed_at) = (seen.verdict, seen.at);
        member.adopt_local_start();

        problem.follow(&member.problems.present, onset, member.since);
        if member.is_worst(&problem, condition.severity) {
            member.problems.worst = problem.clone();
        } else if member.problems.worst.details == problem.details {
            member.problems.worst.facts.clone_from(&problem.facts);
        }
        if is_present {
            member.problems.present = problem;
        }
        (member, onset)
    }

    /// Returns whether a problem should describe the member once it has ended.
    fn is_worst(&self, problem: &Problem, severity: IncidentSeverity) -> bool {
        let worst = &self.problems.worst;
        // A lockout and a mere refusal share a verdict, and differ in severity.
        let weight = (rank(problem.verdict), severity);
        let worst_weight = (rank(worst.verdict), self.severity);
        // The end of an episode is described with its widest place.
        let is_narrower = matches!(problem.verdict, Some(Verdict::Regional | Verdict::Partial))
            && problem.details.regions.len() < worst.details.regions.len();

        self.closure().is_some() || weight > worst_weight || weight == worst_weight && !is_narrower
    }

    /// Returns whether the member's alert stands for a refusal that users do not notice, and so cannot
    /// announce an outage. It is critical with `page_on_refusal`, or if it has followed an earlier outage.
    fn has_only_been_refused(&self, now: Ms) -> bool {
        // Without facts, a lockout looks like any other refusal.
        let is_unseen = self.verdict.is_some_and(is_refusal)
            && self.problems.present.facts.is_some()
            && self.assessment().impact == Impact::Unseen;

        // A gateway in front of a dead server alternates between refusals and errors.
        let is_apart = self.problems.worst.verdict != Some(Verdict::Outage)
            || self.observed_at + FLAP_HOLD <= now;
        self.state == MemberState::Failing && is_unseen && is_apart
    }

    /// Starts a failure that is new or more severe.
    fn begin(&mut self, condition: &Condition, problem: &Problem, at: Ms) {
        let improved = self
            .improved
            .take_if(|(_, from)| *from <= condition.severity);
        // A problem that remained when another ended is not a return of that one.
        self.is_flapping = improved.is_some_and(|(then, from)| {
            from == condition.severity && condition.since != then && is_recent(then, at)
        });
        self.severity = condition.severity;
        self.announced = Some([topic(problem)].into());
        (self.since, self.relapse) = (condition.since, None);
        self.hold();
    }

    /// Applies a failure of the member's own severity. One that follows an improvement or is wider
    /// starts a new episode.
    fn persist(
        &mut self,
        condition: &Condition,
        problem: &Problem,
        seen: &Observation,
        header: Option<&Header>,
    ) -> Onset {
        self.hold();
        let (known, current) = (scope(&self.problems.present), scope(problem));
        let improved = self
            .improved
            .take_if(|(_, from)| *from == condition.severity);
        self.is_flapping |= improved.is_some_and(|(at, _)| at + MIN_FLAP <= seen.at);
        // Narrowing to one part, or to a slow or lossy path, was an improvement too.
        let is_wider = known != WHOLE && current == WHOLE
            || self.details().is_path() && !condition.details.is_path();
        let narrowed_at = is_wider.then_some(self.observed_at);
        let better_since = improved.map(|(at, _)| at).or(narrowed_at);
        let is_receding = self.recedes_to(problem);
        let announced = self
            .announced
            .get_or_insert_with(|| [topic(&self.problems.present)].into());
        let is_unannounced = !announced.contains(WHOLE)
            && !announced.contains(current)
            && announced.insert(topic(problem))
            && !is_receding;
        if better_since.is_some() || known != current {
            self.relapse = None;
        }
        if is_unannounced || better_since.is_some_and(|at| self.needs_attention(at, seen, header)) {
            // A failure that has outlasted maintenance is still the same episode.
            if better_since.is_some() || known != current {
                self.since = condition.since;
            }
            self.announced = self.announced.take().filter(|_| is_unannounced);
            return Onset::New;
        }
        let Some(better_since) = better_since else {
            return Onset::Continues;
        };
        let mut delay = FLAP_HOLD;
        if improved.is_some_and(|(at, _)| at + RESPONSE_TIMEOUT <= seen.at)
            && !self.is_silenced(header)
        {
            delay = delay
                .min(FIRST_RELAPSE.saturating_mul(Ms::saturating_pow(2, self.relapses.into())));
            self.relapses = self.relapses.saturating_add(1);
            // If this episode becomes wider, that is news even if an earlier one was as wide.
            self.announced = None;
        }
        // Parallax cannot see an acknowledgement in a pager, so that silence needs an end too.
        if (self.is_flapping || narrowed_at.is_some())
            && self.severity == IncidentSeverity::Critical
        {
            self.relapse = Some((condition.since, seen.at + delay));
        }
        if seen.at < better_since + MIN_FLAP {
            return Onset::Continues;
        }
        self.since = condition.since;
        Onset::Returns
    }

    /// Returns whether the alert of the last episode cannot stand for the one that `seen` starts.
    fn needs_attention(
        &self,
        better_since: Ms,
        seen: &Observation,
        header: Option<&Header>,
    ) -> bool {
        let pause = seen.at.saturating_sub(better_since);
        let is_expected = self.is_flap_snoozed && self.is_snoozed(header);
        let has_deploy = seen
            .deploy
            .as_ref()
            .is_some_and(|it| it.at.unix_ms() > better_since);
        let has_expired = self.is_silenced(header) && pause >= RESPONSE_TIMEOUT;
        pause >= FLAP_HOLD || !is_expected && (has_deploy || has_expired)
    }
}

/// Returns what an alert announces. A path finding does not cover a failure of the same scope.
fn topic(problem: &Problem) -> String {
    let prefix = if problem.details.is_path() {
        "path "
    } else {
        ""
    };
    format!("{prefix}{}", scope(problem))
}

/// Returns whether two problems are alike enough for the second to be a return of the first.
fn is_same_fault(first: &Problem, second: &Problem) -> bool {
    let (old, new) = (&first.details, &second.details);
    let are_whole = scope(first) == WHOLE && scope(second) == WHOLE;

    old.regions
        .iter()
        .any(|region| new.regions.contains(region))
        || old.scope == new.scope && (old.scope.is_some() || old.reason == new.reason)
        || are_whole && first.assessment.is_like(&second.assessment)
}

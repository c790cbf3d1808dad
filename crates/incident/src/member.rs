//! The life of one subject in an incident: when its failure is news, and when it is over.

use std::collections::BTreeSet;

use api_types::incidents::{IncidentSeverity, MemberState};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::audience::Joining;
use crate::engine::facts::StoredFacts;
use crate::engine::responses::Response;
use crate::render::unix_ms;
use crate::verdicts::rank;
use crate::{
    Condition, Details, FLAP_HOLD, FLAP_WINDOW, Header, MIN_FLAP, MINUTE, MonitorInfo, Ms,
    Observation, RESPONSE_TIMEOUT, SETTLE_DELAY,
};

/// The scope of a problem that affects the whole subject. It includes every other scope.
const WHOLE: &str = "protocol";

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

/// A subject in an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `None` for a part of the mesh.
    pub monitor: Option<MonitorInfo>,
    pub(crate) state: MemberState,
    pub(crate) severity: IncidentSeverity,
    /// The severity of the latest condition, to which `severity` falls at `settles_at`.
    pub(crate) observed_severity: IncidentSeverity,
    /// When a recovery or a lower severity takes effect.
    pub(crate) settles_at: Option<Ms>,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) details: Details,
    /// The most serious verdict and its description.
    pub(crate) worst: (Option<Verdict>, Details),
    #[serde(default)]
    pub(crate) facts: StoredFacts,
    pub(crate) since: Ms,
    pub(crate) until: Option<Ms>,
    pub(crate) observed_at: Ms,
    /// The scopes that have been announced at `severity`. `None` stands for that of `details`.
    announced: Option<BTreeSet<String>>,
    /// When the problem last improved, and from which severity, unless it has returned since.
    improved: Option<(Ms, IncidentSeverity)>,
    #[serde(default)]
    pub(crate) is_flapping: bool,
    /// Whether the member was flapping when a user last snoozed its incident.
    #[serde(default)]
    pub(crate) is_flap_snoozed: bool,
    /// The start of a failure that returned unannounced, and when it is announced if it lasts.
    pub(crate) relapse: Option<(Ms, Ms)>,
    /// How often the failure has returned after [`RESPONSE_TIMEOUT`] while the alert stayed open.
    #[serde(default)]
    relapses: u8,
    /// Whether the subject has recovered and has a later row in another incident.
    #[serde(default)]
    pub(crate) is_superseded: bool,
    /// The keys of the latest changes to the tools, ending with the present one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) changes: Vec<String>,
    /// `None` in the rows of releases up to 0.6.0.
    pub(crate) joining: Option<Joining>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<Response>,
}

impl Member {
    pub(crate) fn new(severity: IncidentSeverity, since: Ms) -> Self {
        Self {
            monitor: None,
            state: MemberState::Failing,
            severity,
            observed_severity: severity,
            settles_at: None,
            verdict: None,
            details: Details::default(),
            worst: (None, Details::default()),
            facts: StoredFacts::default(),
            since,
            until: None,
            observed_at: since,
            announced: Some(BTreeSet::new()),
            improved: None,
            is_flapping: false,
            is_flap_snoozed: false,
            relapse: None,
            relapses: 0,
            is_superseded: false,
            changes: Vec::new(),
            joining: None,
            response: None,
        }
    }

    /// Returns whether the member keeps its incident open.
    pub(crate) const fn is_active(&self) -> bool {
        match self.state {
            MemberState::Failing | MemberState::Muted => true,
            MemberState::Recovered => self.settles_at.is_some(),
            MemberState::Paused | MemberState::Deleted | MemberState::Moved => false,
        }
    }

    /// Returns whether the last episode is over, so that the alert stays open only for a further flap.
    pub(crate) fn awaits_flap(&self, now: Ms) -> bool {
        self.settles_at.is_some()
            && self
                .improved
                .is_some_and(|(at, _)| at + SETTLE_DELAY <= now)
    }

    pub(crate) const fn has_left(&self) -> bool {
        matches!(
            self.state,
            MemberState::Paused | MemberState::Deleted | MemberState::Moved
        )
    }

    /// Returns whether only a part, such as one tool or one region, is known to fail at the
    /// member's severity.
    pub(crate) fn is_narrow(&self) -> bool {
        let is_partial = |scopes: &BTreeSet<String>| !scopes.is_empty() && !scopes.contains(WHOLE);
        scope(&self.details) != WHOLE || self.announced.as_ref().is_some_and(is_partial)
    }

    /// Returns when [`Self::settle`] is due.
    pub(crate) fn deadline(&self) -> Option<Ms> {
        self.settles_at.or(self.relapse.map(|(_, due)| due))
    }

    /// Returns every time and deadline.
    pub(crate) fn times(&mut self) -> impl Iterator<Item = &mut Ms> {
        let relapse = self
            .relapse
            .iter_mut()
            .flat_map(|(since, due)| [since, due]);
        [&mut self.since, &mut self.observed_at]
            .into_iter()
            .chain(&mut self.until)
            .chain(&mut self.settles_at)
            .chain(self.improved.iter_mut().map(|(at, _)| at))
            .chain(relapse)
    }

    /// Returns the row of a member after a failing observation.
    pub(crate) fn failing(
        previous: Option<&Self>,
        seen: &Observation,
        condition: &Condition,
        header: Option<&Header>,
    ) -> (Self, Onset) {
        let active = previous.filter(|member| member.is_active());
        let mut member = active.cloned().unwrap_or_else(|| Self {
            improved: previous.and_then(|member| member.improved),
            ..Self::new(condition.severity, condition.since)
        });
        // An unknown verdict has no evidence that would describe the problem better.
        let is_unknown = seen.lacks_evidence() && condition.severity < IncidentSeverity::Critical;
        // A credential shares its subject with the certificate, but each needs its own alert.
        let is_other_expiry =
            member.details.is_certificate_expiry() != condition.details.is_certificate_expiry();
        let onset = if active.is_none() || is_other_expiry || condition.severity > member.severity {
            member.begin(condition, seen.at);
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
            member.persist(condition, seen, header)
        };
        if active.is_none() || !is_unknown || member.verdict == seen.verdict {
            member.details = condition.details.clone();
        }
        // A lockout and a mere refusal share a verdict, and differ in severity.
        if member.closure().is_some()
            || (rank(seen.verdict), condition.severity) >= (rank(member.worst.0), member.severity)
        {
            member.worst = (seen.verdict, condition.details.clone());
        }
        member.monitor.clone_from(&seen.monitor);
        (member.state, member.until) = (MemberState::Failing, None);
        (member.verdict, member.observed_at) = (seen.verdict, seen.at);
        (member, onset)
    }

    /// Starts a failure that is new or more severe.
    fn begin(&mut self, condition: &Condition, at: Ms) {
        let improved = self
            .improved
            .take_if(|(_, from)| *from <= condition.severity);
        // A problem that remained when another ended is not a return of that one.
        self.is_flapping = improved.is_some_and(|(then, from)| {
            from == condition.severity && condition.since != then && is_recent(then, at)
        });
        self.severity = condition.severity;
        self.announced = Some([topic(&condition.details)].into());
        (self.since, self.relapse) = (condition.since, None);
        self.hold();
    }

    /// Applies a failure of the member's own severity. One that follows an improvement or is wider
    /// starts a new episode.
    fn persist(
        &mut self,
        condition: &Condition,
        seen: &Observation,
        header: Option<&Header>,
    ) -> Onset {
        self.hold();
        let (known, current) = (scope(&self.details), scope(&condition.details));
        let improved = self
            .improved
            .take_if(|(_, from)| *from == condition.severity);
        self.is_flapping |= improved.is_some_and(|(at, _)| at + MIN_FLAP <= seen.at);
        // Narrowing to one part, or to a slow or lossy path, was an improvement too.
        let is_wider = known != WHOLE && current == WHOLE
            || self.details.is_path() && !condition.details.is_path();
        let narrowed_at = is_wider.then_some(self.observed_at);
        let better_since = improved.map(|(at, _)| at).or(narrowed_at);
        let announced = self
            .announced
            .get_or_insert_with(|| [topic(&self.details)].into());
        let is_unannounced = !announced.contains(WHOLE)
            && !announced.contains(current)
            && announced.insert(topic(&condition.details));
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
            .is_some_and(|it| unix_ms(it.at) > better_since);
        let has_expired = self.is_silenced(header) && pause >= RESPONSE_TIMEOUT;
        pause >= FLAP_HOLD || !is_expected && (has_deploy || has_expired)
    }

    /// Keeps the member failing at its severity, and cancels any improvement that has not settled.
    pub(crate) fn hold(&mut self) {
        (self.state, self.observed_severity) = (MemberState::Failing, self.severity);
        (self.until, self.settles_at) = (None, None);
    }

    /// Starts the wait for an improvement to settle, unless it is running.
    fn improve(&mut self, at: Ms) {
        let is_remembered = |(then, from)| from > self.severity && is_recent(then, at);
        if self.settles_at.is_none() && !self.improved.is_some_and(is_remembered) {
            self.improved = Some((at, self.severity));
        }
        let delay = if self.is_flapping {
            FLAP_HOLD
        } else {
            SETTLE_DELAY
        };
        self.settles_at.get_or_insert(at + delay);
        self.relapse = None;
    }

    pub(crate) fn recover(&mut self, at: Ms) {
        self.improve(at);
        self.settles_at = self.settles_at.max(Some(at + SETTLE_DELAY));
        (self.state, self.until) = (MemberState::Recovered, Some(at));
    }

    /// Starts maintenance. A failure that outlasts it is announced again.
    pub(crate) fn mute(&mut self) {
        (self.state, self.announced) = (MemberState::Muted, Some(BTreeSet::new()));
        (self.settles_at, self.relapse, self.until) = (None, None, None);
    }

    /// Ends the member's part in its incident at once.
    pub(crate) fn leave(&mut self, state: MemberState, at: Ms) {
        (self.state, self.settles_at, self.relapse) = (state, None, None);
        self.until.get_or_insert(at);
    }

    /// Makes a failure that returned unannounced the member's present one. Returns `false` if there
    /// is none.
    pub(crate) fn take_relapse(&mut self) -> bool {
        let relapse = self.relapse.take();
        relapse.inspect(|(since, _)| self.since = *since).is_some()
    }

    /// Makes a failure that returned unannounced due at `now`. Returns `false` if there is none.
    pub(crate) fn hasten_relapse(&mut self, now: Ms) -> bool {
        self.relapse = self.relapse.map(|(since, _)| (since, now));
        self.relapse.is_some()
    }

    /// Records that a user has seen the present failure. A relapse then pages only if it outlasts a flap.
    pub(crate) fn handle_response(&mut self) {
        self.relapse = self
            .relapse
            .map(|(since, due)| (since, due.max(since + FLAP_HOLD)));
    }

    /// Applies the change that is due at [`Self::deadline`]. Returns `true` if a failure that
    /// returned has lasted long enough to be announced.
    pub(crate) fn settle(&mut self) -> bool {
        if self.take_relapse() {
            return true;
        }
        (self.settles_at, self.is_flapping) = (None, false);
        self.relapses = 0;
        if self.state == MemberState::Failing {
            (self.severity, self.announced) = (self.observed_severity, None);
        }
        false
    }
}

fn scope(details: &Details) -> &str {
    if details.is_about_issuer() {
        return model::internal::login::SCOPE;
    }
    details
        .scope
        .as_deref()
        .filter(|it| *it != assessment::internal::WHOLE_MESH)
        .unwrap_or(WHOLE)
}

/// Returns what an alert announces. A path finding does not cover a failure of the same scope.
fn topic(details: &Details) -> String {
    let prefix = if details.is_path() { "path " } else { "" };
    format!("{prefix}{}", scope(details))
}

/// Returns whether a problem that improved at `then` and returns at `now` is flapping.
const fn is_recent(then: Ms, now: Ms) -> bool {
    now < then + SETTLE_DELAY + FLAP_WINDOW
}

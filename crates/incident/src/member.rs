//! The life of one subject in an incident: when its failure is news, and when it is over.

mod history;
mod onset;

use std::collections::BTreeSet;

use api_types::incidents::{IncidentSeverity, MemberState};
use assessment::{Assessment, WHOLE_MESH};
use model::login;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::audience::Joining;
use crate::engine::joiners::Joiner;
use crate::engine::responses::Response;
use crate::local_fault::LocalFault;
use crate::problem::{Problem, Problems};
use crate::{Details, FLAP_HOLD, FLAP_WINDOW, MonitorInfo, Ms, SETTLE_DELAY};
use history::History;
pub(crate) use onset::Onset;

/// The scope of a problem that affects the whole subject. It includes every other scope.
const WHOLE: &str = "protocol";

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
    /// The latest verdict, which can follow the end of the problem.
    pub(crate) verdict: Option<Verdict>,
    #[serde(flatten)]
    pub(crate) problems: Problems,
    pub(crate) since: Ms,
    pub(crate) until: Option<Ms>,
    pub(crate) observed_at: Ms,
    /// The scopes that have been announced at `severity`. `None` stands for that of the present problem.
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
    /// How often the failure has returned after `RESPONSE_TIMEOUT` while the alert stayed open.
    #[serde(default)]
    relapses: u8,
    /// Whether the subject has recovered, and its later observations belong to another row.
    #[serde(default)]
    pub(crate) is_superseded: bool,
    /// The keys of the latest changes to the tools, ending with the present one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) changes: Vec<String>,
    /// `None` until the member is part of an incident.
    pub(crate) joining: Option<Joining>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<Response>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) joiner: Option<Joiner>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) local_fault: Option<LocalFault>,
    #[serde(default, skip_serializing_if = "History::is_empty")]
    pub(crate) history: History,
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
            problems: Problems::new(None, Details::default()),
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
            joiner: None,
            local_fault: None,
            history: History::default(),
        }
    }

    /// Returns the description of the present problem.
    pub(crate) const fn details(&self) -> &Details {
        &self.problems.present.details
    }

    /// Returns the assessment of the present problem.
    pub(crate) const fn assessment(&self) -> &Assessment {
        &self.problems.present.assessment
    }

    /// Returns whether the member keeps its incident open.
    pub(crate) const fn is_active(&self) -> bool {
        match self.state {
            MemberState::Failing | MemberState::Muted => true,
            MemberState::Recovered => self.settles_at.is_some(),
            MemberState::Paused | MemberState::Deleted | MemberState::Moved => false,
        }
    }

    /// Returns the severity of the present problem, unless it has ended or is muted.
    pub(crate) fn failing_severity(&self) -> Option<IncidentSeverity> {
        (self.state == MemberState::Failing).then_some(self.observed_severity)
    }

    /// Returns whether the last episode is over, so that the alert stays open only for a further flap.
    pub(crate) fn awaits_flap(&self, now: Ms) -> bool {
        self.settles_at.is_some()
            && self
                .improved
                .is_some_and(|(at, _)| at + SETTLE_DELAY <= now)
    }

    /// Returns whether the problem has ended. The gap between two flaps is not yet a recovery.
    pub(crate) fn has_recovered(&self, now: Ms) -> bool {
        self.state == MemberState::Recovered && (!self.is_flapping || self.awaits_flap(now))
    }

    /// Returns whether the problem continues, or its end was seen less than `lag` ago.
    pub(crate) fn is_recent(&self, lag: Ms, now: Ms) -> bool {
        self.until
            .is_none_or(|end| now < end.max(self.observed_at) + lag)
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
        scope(&self.problems.present) != WHOLE || self.announced.as_ref().is_some_and(is_partial)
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
            .chain(self.local_fault.iter_mut().map(|fault| &mut fault.since))
            .chain(self.history.times())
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
        self.local_fault = None;
        self.improve(at);
        self.settles_at = self.settles_at.max(Some(at + SETTLE_DELAY));
        (self.state, self.until) = (MemberState::Recovered, Some(at));
    }

    /// Starts maintenance. A failure that outlasts it is announced again.
    pub(crate) fn mute(&mut self) {
        (self.state, self.announced) = (MemberState::Muted, Some(BTreeSet::new()));
        (self.settles_at, self.relapse, self.until) = (None, None, None);
        self.local_fault = None;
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

    /// Makes a failure that returned unannounced due at `now`.
    pub(crate) fn hasten_relapse(&mut self, now: Ms) {
        self.relapse = self.relapse.map(|(since, _)| (since, now));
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
            self.adopt_local_start();
        }
        false
    }
}

fn scope(problem: &Problem) -> &str {
    if problem.assessment.is_issuer_down() {
        return login::SCOPE;
    }
    let scope = problem.details.scope.as_deref();
    scope.filter(|it| *it != WHOLE_MESH).unwrap_or(WHOLE)
}

/// Returns whether a problem that improved at `then` and returns at `now` is flapping.
const fn is_recent(then: Ms, now: Ms) -> bool {
    now < then + SETTLE_DELAY + FLAP_WINDOW
}

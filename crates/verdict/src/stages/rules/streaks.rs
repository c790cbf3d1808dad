//! Follows each agent's latest errors, however late they arrive, to date the start and the end of an episode.
//!
//! Votes cannot do that, because an expired result casts none.

mod streak;

use model::verdict::Verdict;
use model::{Class, Reason};

use super::majority::is_most;
use crate::agent_set::AgentSet;
use crate::current::implies_success;
use crate::excuse::{Canaries, Examination, HostFacts};
use crate::labels::{RuleId, VerdictCause};
use crate::stages::evidence::{FAILURE_MEMORY, classify};
use crate::stages::view::View;
use crate::transition::episode_times::Recovery;
use crate::transition::lateness::is_late;
use crate::types::PROTOCOL;
use crate::{Ms, Policy, ProbeResult, Transition};
use streak::{Error, Kind, LASTING_SUCCESS, Streak};

/// Fewer late errors in a row than this do not reopen an episode that has ended.
const MIN_RELAPSE_ERRORS: u8 = 3;

/// At most one streak of each kind for each agent. There is none while the target is healthy.
#[derive(Debug, Default)]
pub(crate) struct Streaks {
    streaks: Vec<Streak>,
    /// What a transition has reported, if none has reported its end.
    open: Option<Kind>,
    /// The agents that the latest transition about a failure has listed.
    listed: Vec<String>,
    /// The latest recovery that a transition has reported.
    recovered_at: Option<Ms>,
}

impl Streaks {
    /// Records a result, however old it is.
    pub(crate) fn track(&mut self, view: &View, index: usize, seen: &ProbeResult, host: HostFacts) {
        let reason = seen.outcome.reason();
        if reason.is_none() && self.streaks.is_empty() {
            return;
        }

        let (agent, max_gap) = (&view.panel.witnesses()[index].agent, view.policy.ttl());
        let found = classify(view.policy, seen).unwrap_or_default();
        let blocked = (reason == Some(Reason::DnsBlockedAddr)).then_some(Error {
            level: PROTOCOL,
            reason: Reason::DnsBlockedAddr,
            is_failure: true,
        });
        let error = found.iter().enumerate().find_map(|(level, observation)| {
            Some(Error {
                level,
                reason: (*observation)?.error()?.1,
                is_failure: (*observation)?.is_fail(),
            })
        });
        let error = error.or(blocked);

        for kind in [Kind::Failures, Kind::Errors] {
            match error.filter(|error| error.is_failure || kind == Kind::Errors) {
                Some(error) => self.add_error(view, agent, kind, seen, (error, host)),
                None if found.is_empty() => {}
                None => {
                    // A confirmation without tool calls does not show that a tool has recovered.
                    let has_reached = |level| found.get(level).is_none_or(Option::is_some);
                    if let Some(streak) = self.find(agent, kind)
                        && (error.is_some() || has_reached(streak.latest.0.level))
                    {
                        streak.add_answer(seen.began, error, max_gap);
                    }
                }
            }
        }
    }

    fn find(&mut self, agent: &str, kind: Kind) -> Option<&mut Streak> {
        let mut streaks = self.streaks.iter_mut();
        streaks.find(|streak| streak.agent == agent && streak.kind == kind)
    }

    fn add_error(
        &mut self,
        view: &View,
        agent: &str,
        kind: Kind,
        seen: &ProbeResult,
        latest: (Error, HostFacts),
    ) {
        let (error, host) = latest;
        if host.canaries == Canaries::Failed && error.reason.class() == Class::Network {
            return;
        }

        let (began, is_late) = (seen.began, is_late(seen, view.now));
        let new = Streak {
            agent: agent.to_owned(),
            kind,
            first: began,
            last: began,
            ended: began + seen.took,
            last_prompt: if is_late { 0 } else { began },
            lacks_votes: is_late,
            is_reported: false,
            latest,
            seqs: (seen.seq, seen.seq),
            answers: None,
            strays: None,
        };
        match self.find(agent, kind) {
            None => self.streaks.push(new),
            Some(streak) if streak.is_continued_by(error, began, view.policy.ttl()) => {
                streak.first = streak.first.min(began);
                streak.last = streak.last.max(began);
                streak.ended = streak.ended.max(new.ended);
                streak.last_prompt = streak.last_prompt.max(new.last_prompt);
                streak.lacks_votes |= is_late;
                streak.latest = latest;
                streak.seqs.1 = streak.seqs.1.max(seen.seq);
            }
            Some(streak) if streak.is_resumed_by(error, began, view.policy.ttl()) => {
                *streak = Streak {
                    first: streak.first,
                    lacks_votes: true,
                    ..new
                };
            }
            // No rule judges the errors of a backlog, and a stray one must not move the end.
            Some(streak) if is_late && streak.has_ended_for_good() => {
                let (first, count) = streak.strays.get_or_insert((began, 0));
                *count += 1;
                if *count >= MIN_RELAPSE_ERRORS {
                    *streak = Streak {
                        first: *first,
                        ..new
                    };
                }
            }
            Some(streak) if began >= streak.last => {
                let strays = streak.strays.filter(|(first, _)| *first <= began);
                *streak = Streak {
                    first: strays.map_or(began, |(first, _)| first),
                    lacks_votes: is_late || strays.is_some(),
                    ..new
                };
            }
            Some(_) => {}
        }
    }

    /// Drops a streak with a failure that the agent's own fault explains.
    pub(crate) fn handle_self_test(&mut self, agent: &str, of_seq: u64, test: Examination) {
        self.streaks.retain(|streak| {
            let (error, host) = &streak.latest;
            let is_tested =
                streak.agent == agent && (streak.seqs.0..=streak.seqs.1).contains(&of_seq);
            !(is_tested && test.excuse(error.reason, host).is_some())
        });
    }

    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        for change in past.iter().rev() {
            self.handle_transition(change);
        }
    }

    pub(crate) fn handle_transition(&mut self, change: &Transition) {
        self.open = open_after(self.open, change);
        for streak in &mut self.streaks {
            streak.is_reported |= self.open == Some(Kind::Failures);
        }
        if self.open.is_none() || !change.evidence.failing.is_empty() {
            let failing = change.evidence.failing.iter();
            self.listed = failing.map(|said| said.agent.clone()).collect();
        }
        if let Some(recovery) = Recovery::of(change) {
            self.recovered_at = Some(recovery.at);
        }
    }

    /// Returns whether the fault may be back although no verdict says so yet. Either no probe has run
    /// since the recovery became lasting, or new failures are still being confirmed.
    pub(crate) fn may_have_relapsed(&self, policy: &Policy, verdict: Verdict, now: Ms) -> bool {
        let Some(recovered_at) = self.recovered_at else {
            return false;
        };
        let lasting_at = recovered_at + LASTING_SUCCESS;
        let failures = || {
            self.streaks
                .iter()
                .filter(|streak| streak.kind == Kind::Failures)
        };

        let mut answers = self.streaks.iter().filter_map(|streak| streak.answers);
        let awaits_probe = policy.interval <= LASTING_SUCCESS
            && now < lasting_at + policy.ttl()
            && !self.streaks.is_empty()
            && answers.all(|answers| answers.last < lasting_at);
        let is_unconfirmed = |streak: &Streak| {
            streak.answers.is_none()
                && (recovered_at..lasting_at + policy.ttl()).contains(&streak.first)
                && now < streak.first + policy.span + policy.ttl()
        };
        let is_lesser_fault = self.open.is_some() && implies_success(verdict);
        awaits_probe || !is_lesser_fault && failures().any(is_unconfirmed)
    }

    /// Frees the streaks that no episode can need any more.
    pub(crate) fn release(&mut self, now: Ms) {
        if self.open.is_none() {
            self.streaks
                .retain(|streak| now <= streak.last + FAILURE_MEMORY);
            self.streaks.shrink_to_fit();
        }
    }

    fn of(&self, view: &View, kind: Kind, agents: AgentSet) -> Vec<&Streak> {
        let streaks = self.streaks.iter().filter(|streak| streak.kind == kind);
        let is_selected =
            |streak: &&Streak| view.named(std::iter::once(&streak.agent)).overlaps(agents);
        streaks.filter(is_selected).collect()
    }

    /// Returns the first error of the fault that a transition reports, if some of its errors cast no vote.
    pub(crate) fn first_error(&self, view: &View, change: &Transition) -> Option<Ms> {
        let evidence = &change.evidence;
        let is_blocked = evidence.is_by(RuleId::BlockedAddress);
        let failing = view.named(evidence.failing.iter().map(|said| &said.agent));
        let mut streaks = match change.verdict {
            Verdict::Outage | Verdict::Regional | Verdict::Partial => {
                self.of(view, Kind::Failures, failing)
            }
            Verdict::Unknown if is_blocked => self.of(view, Kind::Failures, view.panel.agents()),
            Verdict::Up
            | Verdict::Degraded
            | Verdict::AuthWalled
            | Verdict::RateLimited
            | Verdict::Maintenance
            | Verdict::Unknown => return None,
        };
        streaks.retain(|streak| streak.answers.is_none());

        // An agent that failed long before the others had another fault.
        let latest_start = streaks.iter().map(|streak| streak.first).max()?;
        streaks.retain(|streak| streak.first + view.policy.ttl() >= latest_start);
        streaks.retain(|streak| streak.lacks_votes || is_blocked);
        streaks.iter().map(|streak| streak.first).min()
    }

    /// Returns when denied handshakes first worked again, if a limit on calls has followed them.
    fn readmission(&self, view: &View, change: &Transition) -> Option<Recovery> {
        let was_denied =
            change.previous == Verdict::AuthWalled && view.current.evidence.level == PROTOCOL;
        if !was_denied
            || change.verdict != Verdict::RateLimited
            || change.evidence.level == PROTOCOL
        {
            return None;
        }

        let streaks = self.of(view, Kind::Errors, view.panel.agents()).into_iter();
        let at_calls = streaks.filter(|streak| streak.latest.0.level != PROTOCOL);
        let starts = at_calls.map(|streak| streak.first);
        let at = starts.filter(|first| *first >= view.current.since).min()?;
        Some(Recovery {
            at,
            failed_since: None,
            unprobed_since: None,
            served_since: at,
        })
    }

    /// Returns when the errors ended, if a transition reports that they have.
    pub(crate) fn recovery(&self, view: &View, change: &Transition) -> Option<Recovery> {
        if let Some(recovery) = self.readmission(view, change) {
            return Some(recovery);
        }

        let is_served = implies_success(change.verdict) || is_repaired(change);
        let is_refused = matches!(change.verdict, Verdict::AuthWalled | Verdict::RateLimited);
        let open = self.open?;
        let has_ended = is_served || is_refused && open == Kind::Failures;
        if !has_ended || change.verdict == change.previous && !is_repaired(change) {
            return None;
        }

        // The agents that a lesser fault still affects have no part in the recovery.
        let failing = change.evidence.failing.iter().map(|said| &said.agent);
        let remaining = if is_served {
            view.named(failing)
        } else {
            AgentSet::NONE
        };
        let agents = view
            .panel
            .agents()
            .without(remaining)
            .without(view.witnesses.blocked)
            .without(view.quarantined());
        let kind = if is_served {
            Kind::Errors
        } else {
            Kind::Failures
        };
        let streaks = self.of(view, kind, agents);

        // An agent that has left, or has lost its vote, may have failed until then.
        let has_recovered = |streak: &&Streak| {
            !view
                .named(std::iter::once(&streak.agent))
                .overlaps(remaining)
        };
        let reported = self
            .streaks
            .iter()
            .filter(|streak| streak.kind == kind && self.listed.contains(&streak.agent));
        let failed_until = reported
            .filter(has_recovered)
            .chain(streaks.iter().copied())
            .map(|streak| streak.last_prompt)
            .max()?;

        // A backlog may also hold a fault of a few agents, which no verdict has reported.
        let is_over = |at: &Ms| {
            let later = streaks.iter().filter(|streak| streak.last > *at);
            failed_until <= *at && !is_most(later.count(), agents.len() as usize)
        };
        let answers = streaks.iter().filter_map(|streak| streak.answers);
        let at = answers
            .clone()
            .map(|answers| answers.first)
            .filter(is_over)
            .min()?;
        let running = answers.filter(|answers| view.now <= answers.last + view.policy.ttl());
        let resumed = running
            .map(|answers| answers.resumed)
            .min()
            .unwrap_or(view.now);

        let ends = streaks.iter().map(|streak| streak.ended);
        let next_due = ends.max().map(|ended| ended + view.policy.interval);
        let failures = self.of(view, Kind::Failures, agents).into_iter();
        let until_end =
            failures.filter(|streak| streak.first < at && at <= streak.last + view.policy.ttl());
        Some(Recovery {
            at,
            failed_since: until_end.map(|streak| streak.first).min(),
            unprobed_since: next_due.filter(|due| *due < at),
            served_since: resumed.max(at),
        })
    }
}

fn is_repaired(change: &Transition) -> bool {
    VerdictCause::of(change.reason.as_deref()) == Some(VerdictCause::Recovered)
}

fn open_after(open: Option<Kind>, change: &Transition) -> Option<Kind> {
    let evidence = &change.evidence;
    match change.verdict {
        // Address checks keep this fault open, while probes may use another address.
        _ if evidence.is_by(RuleId::BadAddress) => None,
        Verdict::Outage | Verdict::Regional | Verdict::Partial => Some(Kind::Failures),
        Verdict::Degraded
            if evidence.is_by(RuleId::Intermittent) && evidence.rhythm_ms.is_none() =>
        {
            Some(Kind::Failures)
        }
        Verdict::Unknown if evidence.is_by(RuleId::BlockedAddress) => Some(Kind::Failures),
        Verdict::AuthWalled | Verdict::RateLimited => Some(Kind::Errors),
        Verdict::Unknown => open,
        Verdict::Maintenance if !is_repaired(change) => open,
        Verdict::Up | Verdict::Degraded | Verdict::Maintenance => None,
    }
}

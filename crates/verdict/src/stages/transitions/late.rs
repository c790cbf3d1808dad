//! Handles failures that arrive late, after the coordinator or an agent's connection was down.
//!
//! An agent uploads its backlog oldest first, so a late failure may be followed at once by the
//! recovery. The evaluator waits for the rest of the backlog. Failures that the backlog itself ends
//! do not affect the verdict, and are reported once as a past outage if a quorum saw them.

use model::verdict::Verdict;
use model::{Outcome, Reason, Step};

use crate::excuse::{Examination, HostFacts};
use crate::stages::evidence::classify;
use crate::stages::view::View;
use crate::transition::Said;
use crate::transition::lateness::{is_late, is_past_outage, past_outage};
use crate::{Ms, ProbeResult, Transition};

/// How long a late failure postpones the evaluation.
const BACKLOG_WAIT: Ms = 2000;
/// How long a run of late failures waits for those of other agents.
const RUN_MEMORY: Ms = 600_000;
/// A run needs three failures, or two that are this far apart.
const LONG_RUN: Ms = 30_000;

/// Consecutive failures of one agent, of which the first arrived late.
#[derive(Debug)]
struct Run {
    agent: String,
    /// The starts of the first and the last failed probe.
    began: (Ms, Ms),
    /// The sequence numbers of those probes.
    seqs: (u64, u64),
    failures: u32,
    error: (Step, Reason),
    /// The reason and the facts of the last failed probe, which the next self-test is about.
    latest: (Reason, HostFacts),
    is_fully_attested: bool,
    /// The start of the successful probe that ended the run.
    ended: Option<Ms>,
    received: Ms,
}

impl Run {
    const fn is_long(&self) -> bool {
        self.failures >= 3 || self.began.1 >= self.began.0 + LONG_RUN
    }
}

#[derive(Debug, Default)]
struct Backlog {
    /// No evaluation takes place before this time.
    wait_until: Option<Ms>,
    /// The agents whose late failures caused that wait.
    senders: Vec<String>,
    /// For each agent, at most one run that has ended and one that has not.
    runs: Vec<Run>,
}

/// The late failures of one monitor.
#[derive(Debug, Default)]
pub(crate) struct Late {
    backlog: Option<Box<Backlog>>,
    /// Failures that began before this time were reported, or fell into maintenance.
    reported_until: Ms,
}

impl Late {
    pub(crate) fn clear(&mut self) {
        self.backlog = None;
    }

    /// Restores what has been reported from the stored transitions, newest first.
    pub(crate) fn restore(&mut self, past: &[Transition], now: Ms) {
        let covers = |transition: &&Transition| {
            is_past_outage(transition) || covers_failures(transition.previous)
        };
        self.reported_until = past
            .iter()
            .find(covers)
            .map_or(0, |transition| transition.at.min(now));
    }

    /// Records the verdict that has held until `now`.
    pub(crate) const fn handle_verdict(&mut self, verdict: Verdict, now: Ms) {
        if covers_failures(verdict) {
            self.reported_until = now;
        }
    }

    /// Returns when the wait for a backlog ends, or `None` if an evaluation may take place.
    pub(crate) fn wait(&mut self, now: Ms) -> Option<Ms> {
        let backlog = self.backlog.as_mut()?;
        if backlog.wait_until.take_if(|until| *until <= now).is_some() {
            backlog.senders.clear();
        }
        backlog.wait_until
    }

    /// Drops a run with a failure that the agent's own fault explains.
    pub(crate) fn handle_self_test(&mut self, agent: &str, of_seq: u64, test: Examination) {
        let Some(backlog) = &mut self.backlog else {
            return;
        };
        backlog.runs.retain_mut(|run| {
            let is_tested = run.agent == agent && (run.seqs.0..=run.seqs.1).contains(&of_seq);
            let (reason, host) = &run.latest;
            run.is_fully_attested |= is_tested && test.attests_fully(*reason, host);
            !(is_tested && test.excuse(*reason, host).is_some())
        });
    }
}

const fn covers_failures(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Outage | Verdict::Maintenance)
}

impl Backlog {
    fn open_run(&mut self, agent: &str) -> Option<&mut Run> {
        let mut runs = self.runs.iter_mut();
        runs.find(|run| run.agent == agent && run.ended.is_none())
    }

    fn add_failure(
        &mut self,
        agent: &str,
        seen: &ProbeResult,
        error: (Step, Reason),
        host: HostFacts,
        now: Ms,
    ) {
        let latest = (error.1, host);
        if let Some(run) = self.open_run(agent) {
            run.latest = latest;
            (run.began.1, run.seqs.1) = (run.began.1.max(seen.began), seen.seq);
            (run.failures, run.received) = (run.failures.saturating_add(1), now);
        } else if self.senders.iter().any(|sender| sender == agent) {
            self.runs.push(Run {
                agent: agent.to_owned(),
                began: (seen.began, seen.began),
                seqs: (seen.seq, seen.seq),
                failures: 1,
                error,
                latest,
                is_fully_attested: false,
                ended: None,
                received: now,
            });
        }
    }

    /// Ends an agent's run, and keeps it if it is the agent's longest.
    fn add_success(&mut self, agent: &str, began: Ms) {
        let Some(run) = self.open_run(agent) else {
            return;
        };
        run.ended = Some(began);
        let own = self.runs.iter().filter(|run| run.agent == agent);
        let longest = own.max_by_key(|run| run.failures).map(|run| run.seqs);
        self.runs
            .retain(|run| run.agent != agent || (run.is_long() && Some(run.seqs) == longest));
    }
}

impl Late {
    /// Follows the late failures. Call this for every result, before it becomes a vote. Moves `next`,
    /// the next evaluation, earlier. Returns `true` if the agent's failures so far must be discarded.
    pub(crate) fn track(
        &mut self,
        view: &View,
        index: usize,
        seen: &ProbeResult,
        host: HostFacts,
        next: &mut Ms,
    ) -> bool {
        let now = view.now;
        let is_late = is_late(seen, now);
        let is_late_error = is_late && matches!(seen.outcome, Outcome::Failed(_));
        if self.backlog.is_none() && !is_late_error {
            return false;
        }
        let Some(observations) = classify(view.policy, seen) else {
            return false;
        };
        let agent = &view.panel.witnesses()[index].agent;
        let backlog = self.backlog.get_or_insert_default();
        let is_waiting = backlog.wait_until.is_some_and(|until| now < until);
        let is_sender = backlog.senders.contains(agent);
        let error = observations
            .iter()
            .flatten()
            .find(|observation| !observation.is_ok());
        if let Some(observation) = error {
            if is_late {
                let until = *backlog.wait_until.get_or_insert(now + BACKLOG_WAIT);
                backlog.senders.extend((!is_sender).then(|| agent.clone()));
                *next = (*next).min(until);
            }
            if let Some(error) = observation.error().filter(|_| observation.is_fail()) {
                backlog.add_failure(agent, seen, error, host, now);
            }
            return false;
        }
        // A confirmation without tool calls does not show that a tool has recovered.
        if seen.confirms == Some(false) && !view.policy.calls.is_empty() {
            return false;
        }
        backlog.add_success(agent, seen.began);
        *next = (*next).min(backlog.wait_until.unwrap_or(now));
        // A fault that has been reported needs its failures, so that it does not end too soon.
        let is_unreported = view.current.is_faultless();
        let is_over = is_waiting && is_sender && is_unreported;
        backlog.senders.retain(|sender| !is_over || sender != agent);
        is_over
    }

    /// Returns a transition if the target is up, and late results show an outage that has ended.
    pub(crate) fn report(&mut self, view: &View) -> Option<Transition> {
        let backlog = self.backlog.as_mut()?;
        let reported_until = self.reported_until;
        let is_news =
            |run: &Run| run.began.0 >= reported_until && view.now < run.received + RUN_MEMORY;
        backlog.runs.retain(is_news);
        if backlog.runs.is_empty() {
            self.clear();
        }
        let is_up = view.current.verdict == Verdict::Up || view.current.is_about_paths();
        let transition = is_up.then(|| self.past_outage(view))??;
        self.reported_until = view.now;
        self.clear();
        Some(transition)
    }

    fn past_outage(&self, view: &View) -> Option<Transition> {
        let healthy = view.panel.agents().without(view.faulty());
        let index = |run: &Run| view.panel.find(&run.agent);
        let runs = self.backlog.as_ref()?.runs.iter();
        let runs = runs.filter(|run| index(run).is_some_and(|index| healthy.contains(index)));
        let independent = |runs: &[&Run]| {
            let indices = runs.iter().filter_map(|run| index(run));
            view.panel.independent_in(indices.collect())
        };
        let failing_at = |at: Ms| -> Vec<&Run> {
            let covers = |run: &&Run| run.began.0 <= at && Some(at) < run.ended;
            runs.clone().filter(covers).collect()
        };
        let candidates = runs.clone().map(|run| failing_at(run.began.0));
        let failing = candidates.max_by_key(|runs| independent(runs))?;
        let agents = healthy.len() as usize;
        // An agent that had lost its own network uploads the same backlog, unless it has canaries.
        let is_only_witness = view.allows_weak_evidence()
            && view.panel.independent_in(healthy) == 1
            && failing.len() == agents
            && failing.iter().any(|run| run.is_fully_attested);
        let count = independent(&failing);
        let is_quorum = count >= view.quorum() && failing.len() * 2 > agents;
        if !is_quorum && !is_only_witness {
            return None;
        }
        let first = failing.iter().map(|run| run.began.0).min()?;
        let last = failing.iter().map(|run| run.began.1).max()?;
        if last < first + view.span_of(failing.iter().map(|run| run.error)) {
            return None;
        }
        let ended = failing.iter().filter_map(|run| run.ended).min()?;
        let said = failing.iter().filter_map(|run| {
            let witness = &view.panel.witnesses()[index(run)?];
            let error = Some(run.error);
            Some(Said::new(witness, error, run.began.1, run.failures))
        });
        let mut transition = past_outage(said.collect(), first..ended, view.now)?;
        transition.previous = view.current.verdict;
        transition.evidence.quorum = view.quorum();
        transition.evidence.independent = view.panel.independent_in(view.panel.agents());
        transition.evidence.independent_failing = count;
        transition.evidence.ttl_ms = view.policy.ttl();
        Some(transition)
    }
}

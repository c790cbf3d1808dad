//! Counts probes for the SLO and evaluates its alerts, as `slos::counter` does.

use std::collections::VecDeque;

use alerting::{
    MAX_LEAD_IN, Origin, SloAlerts, Tracker, apply_grade, has_led_to_outage, lead_in, period,
};
use model::Outcome;
use slo::{
    Alerts, Counts, Criteria, Grade, Objective, Period, Probe, Sample, Series, Timing, Witness,
    count, is_countable, mark_paged, staleness,
};
use verdict::ProbeResult;

use super::verdicts::{AGENTS, Verdicts};
use crate::history::Slo;
use crate::oracle::SloFigures;
use crate::truth::Truth;
use crate::{MINUTE, Ms, SECOND};

const OBJECTIVE: Objective = Objective {
    percent: 99.9,
    window_days: 30,
};

/// Evidence is counted this long after it arrived.
const SETTLE_DELAY: Ms = 9 * SECOND;

/// How often the alerts are evaluated. The coordinator does it three times as often, which would
/// dominate the cost of a history.
const EVALUATION_INTERVAL: Ms = 15 * SECOND;

#[derive(Debug)]
struct StoredProbe {
    monitor: usize,
    agent: usize,
    probe: Probe,
    at: Ms,
    received_at: Ms,
}

impl StoredProbe {
    fn timing(&self, truth: &Truth) -> Timing {
        Timing {
            at: self.at / SECOND,
            received_at: self.received_at / SECOND,
            interval: truth.interval() / SECOND,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct SloCounter {
    is_defined: bool,
    is_single_witness: bool,
    has_bad_probes: bool,
    series: Series,
    /// The successes that were counted before the history began.
    earlier: u64,
    alerts: Alerts,
    uncounted: VecDeque<StoredProbe>,
    /// The bad probes that were counted outside an outage.
    recent: Vec<StoredProbe>,
    /// `None` until the first evaluation after a start.
    pub(super) found: Option<SloAlerts>,
}

impl SloCounter {
    pub(super) fn new(truth: &Truth, now: Ms) -> Self {
        let setup = truth.setup;
        let mut counter = Self {
            is_defined: setup.slo != Slo::None,
            is_single_witness: setup.agents == 1,
            ..Self::default()
        };
        if setup.slo == Slo::Established {
            let (probe, mut counts) = (counter.probe(0, Outcome::Ok), Counts::default());
            for _ in 0..(setup.monitors * setup.agents) as u64 * 60 / setup.interval {
                Criteria::default().count(&probe, &mut counts);
                counter.earlier += 60;
            }
            for minute in 1..=60 {
                counter
                    .series
                    .add((now - minute * MINUTE) / SECOND, &counts);
            }
        }
        counter
    }

    fn probe(&self, agent: usize, outcome: Outcome) -> Probe {
        let (_, region, provider) = AGENTS[agent];
        Probe {
            outcome,
            duration_us: 0,
            witness: Witness {
                region: region.to_owned(),
                provider: provider.to_owned(),
            },
            has_vote: true,
            is_single_witness: self.is_single_witness,
            period: Period::Normal,
        }
    }

    /// Discards what is not stored.
    pub(super) fn start(&mut self) {
        self.alerts = Alerts::restore(self.alerts.open(), self.alerts.recoveries().clone());
        (self.recent, self.found) = (Vec::new(), None);
    }

    pub(super) fn handle_result(
        &mut self,
        monitor: usize,
        agent: usize,
        seen: &ProbeResult,
        now: Ms,
    ) {
        if self.is_defined && seen.confirms.is_none() {
            self.uncounted.push_back(StoredProbe {
                monitor,
                agent,
                probe: Probe {
                    duration_us: seen.took * 1000,
                    ..self.probe(agent, seen.outcome.clone())
                },
                at: seen.began,
                received_at: now,
            });
        }
    }

    pub(super) fn tick(&mut self, truth: &Truth, verdicts: &Verdicts, tracker: &Tracker, now: Ms) {
        let is_settled = |it: &mut StoredProbe| it.received_at + SETTLE_DELAY <= now;
        while let Some(mut it) = self.uncounted.pop_front_if(is_settled) {
            let (name, at) = (&truth.monitors[it.monitor].name, it.at / SECOND);
            let origin = Origin {
                agent: AGENTS[it.agent].0,
                witness: &it.probe.witness,
                at: it.at,
                received_at: it.received_at,
            };
            it.probe.period = period(verdicts.transitions(it.monitor), now, origin);
            apply_grade(tracker.histories.get(name), &mut it.probe, it.at);
            let mut counts = Counts::default();
            let timing = it.timing(truth);
            let grade = count(Criteria::default(), name, &it.probe, timing, &mut counts);
            self.series.add(at, &counts);
            self.alerts
                .handle_probe(name, Sample::new(&it.probe, timing, grade));
            if grade == Grade::Bad && it.probe.period != Period::PagedOutage {
                self.has_bad_probes = true;
                self.recent.push(it);
            }
        }
        self.recent.retain(|it| {
            let is_paged = (verdicts.transitions(it.monitor).first()).is_some_and(|latest| {
                has_led_to_outage(
                    it.at,
                    latest.verdict,
                    latest.since,
                    lead_in(&latest.evidence),
                )
            });
            if is_paged {
                let (name, mut counts) = (&truth.monitors[it.monitor].name, Counts::default());
                let timing = it.timing(truth);
                mark_paged(Criteria::default(), name, &it.probe, timing, &mut counts);
                self.series.add(it.at / SECOND, &counts);
            }
            !is_paged && it.at + MAX_LEAD_IN >= now
        });
        if self.has_bad_probes && now.is_multiple_of(EVALUATION_INTERVAL) {
            self.evaluate(truth, now);
        }
    }

    /// Returns whether the SLO exists and calls its figures current, as `slos::summarise` does.
    pub(super) fn is_current(&self, truth: &Truth, verdicts: &Verdicts, now: Ms) -> bool {
        let mut monitors = truth.monitors.iter().enumerate();
        let has_monitor = monitors.any(|(index, monitor)| {
            let verdict = verdicts.verdict(index);
            verdict.is_some_and(|verdict| is_countable(verdict, monitor.is_paused))
        });
        self.is_defined && staleness(&self.series, has_monitor, now / SECOND).is_none()
    }

    pub(super) fn figures(&self, now: Ms) -> Option<SloFigures> {
        let window = OBJECTIVE.window(&self.series, now / SECOND);
        self.is_defined.then(|| SloFigures {
            good: window.good - self.earlier,
            bad: window.total - window.good,
        })
    }

    fn evaluate(&mut self, truth: &Truth, now: Ms) {
        let selected = truth.monitors.iter().filter(|it| it.exists);
        let selected: Vec<String> = selected.map(|it| it.name.clone()).collect();
        let (found, alerts) = (self.found.insert(SloAlerts::default()), &mut self.alerts);
        found.evaluate("shop", OBJECTIVE, &self.series, &selected, alerts, now);
    }
}

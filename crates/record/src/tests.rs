//! Drives the core with scripted transitions and probes.

mod backlogs;
mod clock;
mod layers;
mod rows;

use std::ops::Range;

use model::verdict::Verdict::{self, Degraded, Maintenance, Outage, Regional, Unknown, Up};
use verdict::{Evidence, Ms, Transition};

use crate::*;

const START: Ms = 20_000 * DAY;
const INTERVAL: Ms = 30_000;
const AGENTS: [[&str; 3]; 3] = [["a", "eu", "one"], ["b", "us", "two"], ["c", "ap", "three"]];

fn at(minute: Ms) -> Ms {
    START + minute * MINUTE
}

fn minutes(period: Range<Ms>) -> Range<Ms> {
    at(period.start)..at(period.end)
}

fn transition(at: Ms, verdict: Verdict, reason: &str) -> Transition {
    Transition {
        at,
        since: at,
        previous: Unknown,
        verdict,
        scope: None,
        reason: Some(reason.to_owned()),
        flags: Vec::new(),
        why: String::new(),
        page: false,
        evidence: Evidence::default(),
        place: None,
    }
}

/// One monitor, which has been up since the start.
#[derive(Default)]
struct World {
    log: Log,
    gaps: Gaps,
    annotations: Annotations,
    probes: Vec<Probe<'static>>,
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        world.set(0, Up, "");
        world
    }

    fn set(&mut self, minute: Ms, verdict: Verdict, reason: &str) -> &mut Self {
        self.log
            .handle_transition(&transition(at(minute), verdict, reason));
        self
    }

    fn stop(&mut self, period: Range<Ms>) -> &mut Self {
        self.gaps.handle_evaluation(false, at(period.start));
        self.gaps.handle_evaluation(true, at(period.end));
        self
    }

    /// Adds an agent's probes. `sighting` gets the minute and the number of each.
    fn probe(
        &mut self,
        agent: usize,
        period: Range<Ms>,
        mut sighting: impl FnMut(Ms, usize) -> Sighting,
    ) -> &mut Self {
        let [name, region, provider] = AGENTS[agent];
        let first = at(period.start) + agent as Ms * INTERVAL / 3;
        for (number, start) in (first..at(period.end))
            .step_by(INTERVAL as usize)
            .enumerate()
        {
            self.probes.push(Probe {
                agent: name,
                region,
                provider,
                at: start,
                duration: 100,
                interval: INTERVAL,
                is_late: self.gaps.all(Ms::MAX).any(|gap| gap.contains(&start)),
                sighting: sighting((start - START) / MINUTE, number),
            });
        }
        self
    }

    fn read<T>(&self, read: impl FnOnce(&Log, Context<'_>) -> T) -> T {
        let context = Context {
            gaps: &[&self.gaps],
            annotations: &self.annotations,
            verdict: None,
            access: None,
            now: at(120),
        };
        read(&self.log, context)
    }

    fn measure(&mut self, period: Range<Ms>) -> &mut Self {
        let quorum = Quorum {
            agents: 2,
            is_strict: false,
            span: 9000,
        };
        let period = minutes(period);
        let found = measure(
            &self.read(Timeline::of_verdicts),
            &self.probes,
            quorum,
            &period,
        );
        self.log.handle_measurements(&period, &found, period.end);
        self
    }

    fn timeline(&self) -> Timeline {
        self.read(Timeline::new)
    }

    /// Returns the figures of the first 100 minutes.
    fn totals(&self) -> Totals {
        self.timeline().totals(&minutes(0..100))
    }

    /// Returns the first and last minute of each outage, and its regions if it is partial.
    fn outages(&self) -> Vec<(Range<Ms>, String)> {
        let minute = |at: Ms| (at - START + INTERVAL) / MINUTE;
        let outages = self.timeline().outages(&minutes(0..100)).into_iter();
        let outages = outages.map(|it| {
            (
                minute(it.period.start)..minute(it.period.end),
                Vec::from_iter(it.regions).join(" "),
            )
        });
        outages.collect()
    }
}

fn full(period: Range<Ms>) -> (Range<Ms>, String) {
    (period, String::new())
}

fn fails(is_failing: bool, failure: Sighting) -> Sighting {
    if is_failing {
        failure
    } else {
        Sighting::Served
    }
}

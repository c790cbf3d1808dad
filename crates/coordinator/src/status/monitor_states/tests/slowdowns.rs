//! The table of slowdowns: each shape meets each event, and is judged by its true delays.

mod cases;
mod world;

use assessment::{Assessment, Cause, Closure};
use model::verdict::Verdict;

use cases::{Case, Delays, EVENT_DURATION, Event, MINUTE, Shape};
use world::World;

const WARNING_DELAY: i64 = 10 * MINUTE;

/// A transition, as a user learns of it.
#[derive(Debug)]
struct Change {
    at: i64,
    since: i64,
    verdict: Verdict,
    why: String,
    is_slow: bool,
    closure: Option<Closure>,
}

struct Oracle {
    case: Case,
    world: World,
    changes: Vec<Change>,
}

type Judgement = Result<(), String>;

fn require(holds: bool, fault: impl Into<String>) -> Judgement {
    if holds { Ok(()) } else { Err(fault.into()) }
}

impl Oracle {
    async fn of(case: Case) -> Self {
        let world = World::play(case).await;
        let changes = Vec::from_iter(world.transitions.iter().map(|transition| {
            let assessment = Assessment::of(transition);
            Change {
                at: world.second_of(transition.at),
                since: world.second_of(assessment.since),
                verdict: transition.verdict,
                why: transition.why.clone(),
                is_slow: assessment.cause == Cause::Latency,
                closure: assessment.closure,
            }
        }));
        Self {
            case,
            world,
            changes,
        }
    }

    fn judge(&self) -> Judgement {
        let Case { shape, event, .. } = self.case;
        if let Event::OtherWork(..) = event {
            return self.judge_other_work();
        }

        match shape {
            Shape::Step | Shape::Tool => self.judge_lasting("server"),
            Shape::Handshake => self.judge_lasting("TLS"),
            Shape::Ramp => self.judge_lasting("server"),
            Shape::SmallStep => self.judge_accepted(),
            Shape::Passing => self.judge_passing(),
            Shape::OneRegion => self.judge_region(),
            Shape::Tail(35..) => self.judge_steady(),
            Shape::Tail(_)
            | Shape::Jitter
            | Shape::Shift
            | Shape::ColdStart
            | Shape::ThreeMinutes => {
                self.judge_steady()?;
                require(self.warned_at().is_none(), "it warns")
            }
        }
    }

    /// Returns the first minute at which the verdict has been slow for long enough, and probes still are.
    fn warned_at(&self) -> Option<i64> {
        let readings = self
            .world
            .readings
            .iter()
            .filter(|reading| !reading.is_recovering);
        readings.map(|reading| reading.second).find(|second| {
            let current = self.changes.iter().rfind(|change| change.at <= *second);
            current.is_some_and(|change| change.is_slow && change.since + WARNING_DELAY <= *second)
        })
    }

    /// Returns the first return to `up` after the verdict was slow.
    fn ending(&self) -> Option<&Change> {
        let mut later = self.changes.iter().skip_while(|change| !change.is_slow);
        later.find(|change| change.verdict == Verdict::Up)
    }

    fn require_warning(&self) -> Judgement {
        let Case {
            shape,
            event,
            event_at,
            interval,
        } = self.case;
        // The ramp reaches three times the usual after 8 minutes.
        let mut start = if shape == Shape::Ramp { 8 * MINUTE } else { 0 };
        if matches!(event, Event::Pause | Event::Maintenance | Event::Outage) {
            start = start.max(event_at + EVENT_DURATION) + interval;
        }

        let due = start + interval + WARNING_DELAY + MINUTE;
        let warned_at = self.warned_at().ok_or("it never warns")?;
        require(
            (WARNING_DELAY..=due).contains(&warned_at),
            format!("it warns after {warned_at} s"),
        )
    }

    /// Checks a slow region's figures and state at the end of the case.
    fn require_figures(&self) -> Judgement {
        let last = self.world.readings.last().unwrap();
        let slow = last.slow_regions.get("eu").ok_or("eu has no figures")?;
        let truth = self.case.shape.delays("eu", last.second);
        let is_near =
            |stated: f64, delays: Delays| (stated / f64::from(delays.total()) - 1.0).abs() <= 0.2;

        let are_true = is_near(slow.current_ms, truth) && is_near(slow.usual_ms, Delays::USUAL);
        require(are_true, format!("the figures are {slow:?}"))?;
        require(
            last.degraded_regions.contains(&"eu".to_owned()),
            "eu is not degraded",
        )?;

        let mut early = self
            .world
            .readings
            .iter()
            .filter(|reading| reading.second < 5 * MINUTE);
        require(
            early.all(|reading| reading.degraded_regions.is_empty()),
            "a region is degraded too soon",
        )
    }

    fn judge_lasting(&self, part: &str) -> Judgement {
        require(self.ending().is_none(), "it is up while slow")?;
        self.require_warning()?;
        self.require_figures()?;

        let last = self.world.readings.last().unwrap();
        let current = format!("{} ms", self.case.shape.delays("eu", last.second).total());
        let is_true = last.sentence.contains(&current) && last.sentence.contains(part);
        require(is_true, format!("the sentence is {:?}", last.sentence))
    }

    fn judge_accepted(&self) -> Judgement {
        self.require_warning()?;
        let ending = self.ending().ok_or("it never becomes usual")?;
        require(
            ending.closure == Some(Closure::NewBaseline),
            "it is called a recovery",
        )?;
        require(
            ending.at >= self.case.acceptance(),
            "it becomes usual too soon",
        )?;
        require(
            self.changes.last().unwrap().at == ending.at,
            "it changes afterwards",
        )
    }

    fn judge_passing(&self) -> Judgement {
        self.require_warning()?;
        let ending = self.ending().ok_or("it never recovers")?;
        let recovery = 20 * MINUTE..=20 * MINUTE + 4 * self.case.interval;
        require(
            recovery.contains(&ending.at) && ending.closure.is_none(),
            "its recovery is wrong",
        )?;

        let after = &self.world.readings[21];
        let is_over = ending.at <= after.second || after.is_recovering;
        require(
            is_over && after.slow_regions.is_empty(),
            "it is not shown as recovering",
        )
    }

    fn judge_region(&self) -> Judgement {
        self.require_figures()?;
        let last = self.world.readings.last().unwrap();
        require(
            last.slow_regions.len() == 1 && last.degraded_regions.len() == 1,
            "other regions are slow",
        )?;
        require(self.warned_at().is_none(), "the whole server is blamed")
    }

    /// An event can interrupt the verdict, but slowness may start from `up` only once for each set of agents.
    fn judge_steady(&self) -> Judgement {
        let pairs = self.changes.windows(2);
        let starts = pairs
            .filter(|pair| pair[0].verdict == Verdict::Up && pair[1].is_slow)
            .count();
        let has_new_agent = matches!(self.case.event, Event::AgentJoins | Event::AgentReplaced);
        require(
            starts <= 1 + usize::from(has_new_agent),
            format!("it becomes slow {starts} times"),
        )
    }

    /// The earlier figures say nothing about other work, so they cannot show a recovery either.
    fn judge_other_work(&self) -> Judgement {
        let edited_at = self.case.event_at;
        let before = self.changes.iter().rfind(|change| change.at < edited_at);
        if !before.is_some_and(|change| change.is_slow) {
            return Ok(());
        }

        let next = self.changes.iter().find(|change| change.at >= edited_at);
        let next = next.ok_or("it keeps the usual latency of other work")?;
        require(
            next.closure == Some(Closure::Edited),
            "it does not end as edited",
        )
    }
}

async fn assert_table(cases: impl Iterator<Item = Case>) {
    let (mut faults, mut count) = (Vec::new(), 0);
    for case in cases {
        let oracle = Oracle::of(case).await;
        count += 1;
        if let Err(fault) = oracle.judge() {
            let changes = oracle
                .changes
                .iter()
                .map(|change| format!("{} {} {}", change.at, change.verdict, change.why));
            faults.push(format!(
                "{case:?}: {fault}: {}",
                Vec::from_iter(changes).join(", ")
            ));
        }
    }
    assert!(
        faults.is_empty(),
        "{} of {count} cases fail:\n{}",
        faults.len(),
        faults.join("\n")
    );
}

#[tokio::test]
async fn every_slowdown_is_judged_truly() {
    // The step shares no factor with the table's dimensions, so each shape, event and timing occurs.
    assert_table(Case::all().step_by(11)).await;
}

#[tokio::test]
async fn every_slowdown_is_judged_truly_at_full_size() {
    assert_table(Case::all()).await;
}

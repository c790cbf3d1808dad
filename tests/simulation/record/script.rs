//! Generates a history from a seed: what the server does, and what happens to the mesh.

use std::fmt;
use std::ops::Range;

use fastrand::Rng;

/// Seconds since the Unix epoch.
pub(super) type Time = i64;
pub(super) type Span = Range<Time>;

pub(super) const DAY: Time = 86_400;
/// The number of agents. Each has its own region and provider.
pub(super) const AGENTS: usize = 4;
/// The agent whose region has the regional faults.
pub(super) const FAULTY_REGION: usize = 0;
/// 1 April 2026. Every history has a visit across this midnight.
const MONTH_END: Time = 1_775_001_600;
pub(super) const INTERVALS: [Time; 3] = [20, 30, 60];
/// How long the coordinator runs after a fault, a backlog or an edit.
const SETTLING_TIME: Time = 130;
/// The additional time that a `degraded` verdict needs to end.
const SHARE_RECOVERY_TIME: Time = 200;

/// How a probe fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Error {
    /// The server's own error, a complete response with a 5xx status.
    Answered,
    /// A refused connection.
    Unanswered,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    /// Every probe fails.
    Outage(Error),
    /// This share of the probes gets the server's own error, at random.
    Share(f64),
    /// Every probe from [`FAULTY_REGION`] fails.
    Regional(Error),
}

/// Something that interrupts probes or their delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interruption {
    /// The coordinator is stopped, and the agents spool.
    CoordinatorStop,
    /// The same, and every agent restarts halfway through.
    CoordinatorStopWithAgentRestart,
    /// The coordinator and all agents are stopped.
    FullStop,
    /// This many agents are stopped.
    AgentStop(usize),
    /// This many agents cannot reach the coordinator, and spool.
    Disconnection(usize),
    Pause,
}

/// A change through the API after the faults of a visit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edit {
    /// The monitor is deleted, and created again when the edit ends.
    RecreateMonitor,
    DeletePage,
    /// The visit's outage is marked as a false alarm.
    FalseAlarm,
}

/// A period in which the mesh runs. Everything is stopped between two visits.
#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub(super) span: Span,
    /// The monitor's interval at the start.
    pub(super) interval: Time,
    /// When the interval changes, and its new value.
    pub(super) new_interval: Option<(Time, Time)>,
    pub(super) faults: Vec<(Span, Fault)>,
    pub(super) interruption: Option<(Span, Interruption)>,
    pub(super) maintenance: Option<Span>,
    pub(super) edit: Option<(Span, Edit)>,
}

/// Which events a history can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Outages and regional faults without an answer, but no interruption, maintenance or edit.
    Undisturbed,
    Everything,
}

#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) seed: u64,
    /// Whether the status page exists from the start. Otherwise it is created for the final reading.
    pub(super) has_page: bool,
    pub(super) visits: Vec<Visit>,
}

impl Script {
    pub(super) fn new(seed: u64, mode: Mode) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut interval = rng.choice(INTERVALS).unwrap();
        let days = [-rng.i64(3..45), 0, rng.i64(3..45)];
        let visits = days.map(|day| {
            let midnight = MONTH_END + day * DAY;
            let start = if day == 0 || rng.bool() {
                midnight - rng.i64(150..450)
            } else {
                midnight + rng.i64(0..DAY - 3600)
            };
            let visit = Visit::new(&mut rng, mode, start, interval);
            interval = visit.new_interval.map_or(interval, |(_, new)| new);
            visit
        });
        Self {
            seed,
            has_page: rng.u8(..4) > 0,
            visits: visits.to_vec(),
        }
    }
}

impl Visit {
    fn new(rng: &mut Rng, mode: Mode, start: Time, interval: Time) -> Self {
        let is_disturbed = mode == Mode::Everything;
        let mut visit = Self {
            span: start..start,
            interval,
            new_interval: None,
            faults: Vec::new(),
            interruption: None,
            maintenance: None,
            edit: None,
        };
        if is_disturbed && rng.u8(..4) == 0 {
            let others: Vec<_> = INTERVALS.into_iter().filter(|i| *i != interval).collect();
            visit.new_interval = Some((start + 100, rng.choice(others).unwrap()));
        }
        let first_failure = start + rng.i64(180..240);
        visit.faults = faults(rng, mode, first_failure, visit.longest_interval());
        let faulty = visit.faulty_span();
        let (_, fault) = visit.faults[0];

        if is_disturbed && rng.u8(..3) > 0 {
            visit.interruption = Some((span_near(rng, &faulty), interruption(rng)));
        }
        // The design does not say whether a paused monitor can be in maintenance.
        let is_paused = matches!(visit.interruption, Some((_, Interruption::Pause)));
        if is_disturbed && !is_paused && rng.u8(..3) == 0 {
            visit.maintenance = Some(span_near(rng, &faulty));
        }
        let interrupted = visit.interruption.iter().map(|(span, _)| span);
        let ends = interrupted.chain(&visit.maintenance).map(|span| span.end);
        let mut end = ends.fold(faulty.end, Time::max) + SETTLING_TIME;
        if let Fault::Share(_) = fault {
            end = end.max(faulty.end + SETTLING_TIME + SHARE_RECOVERY_TIME);
        }

        let has_one_incident = matches!(visit.faults[..], [(_, Fault::Outage(_))])
            && visit.interruption.is_none()
            && visit.maintenance.is_none();
        let edit = match rng.u8(..8) {
            _ if !is_disturbed => None,
            0 => Some(Edit::RecreateMonitor),
            1 => Some(Edit::DeletePage),
            2..7 if has_one_incident => Some(Edit::FalseAlarm),
            _ => None,
        };
        if let Some(edit) = edit {
            let span = end..end + rng.i64(1..90);
            end = span.end + SETTLING_TIME;
            visit.edit = Some((span, edit));
        }
        visit.span.end = end;
        visit
    }

    pub(super) fn longest_interval(&self) -> Time {
        let new = self.new_interval.map_or(0, |(_, new)| new);
        self.interval.max(new)
    }

    /// Returns the time from the start of the first fault to the end of the last.
    pub(super) fn faulty_span(&self) -> Span {
        self.faults[0].0.start..self.faults[self.faults.len() - 1].0.end
    }

    pub(super) fn fault_at(&self, at: Time) -> Option<Fault> {
        let mut faults = self.faults.iter();
        faults.find_map(|(span, fault)| span.contains(&at).then_some(*fault))
    }
}

fn faults(rng: &mut Rng, mode: Mode, start: Time, interval: Time) -> Vec<(Span, Fault)> {
    let error = rng.choice([Error::Answered, Error::Unanswered]).unwrap();
    let outage = |rng: &mut Rng, start: Time| {
        let span = start..start + 2 * interval + rng.i64(0..180);
        (span, Fault::Outage(error))
    };
    let regional = start..start + 4 * interval + rng.i64(60..180);
    match (rng.u8(..8), mode) {
        (0, Mode::Everything) => {
            let share = f64::from(rng.u8(25..=35)) / 100.0;
            vec![(start..start + 6 * interval + 240, Fault::Share(share))]
        }
        (1 | 2, Mode::Everything) => vec![(regional, Fault::Regional(error))],
        (1 | 2, Mode::Undisturbed) => vec![(regional, Fault::Regional(Error::Unanswered))],
        (3 | 4, _) => {
            let first = outage(rng, start);
            let second_start = first.0.end + 2 * interval + rng.i64(30..90);
            vec![first, outage(rng, second_start)]
        }
        _ => vec![outage(rng, start)],
    }
}

fn interruption(rng: &mut Rng) -> Interruption {
    let count = rng.choice([1, AGENTS]).unwrap();
    match rng.u8(..10) {
        0..3 => Interruption::CoordinatorStop,
        3 | 4 => Interruption::CoordinatorStopWithAgentRestart,
        5 => Interruption::FullStop,
        6 => Interruption::AgentStop(count),
        7 | 8 => Interruption::Disconnection(count),
        _ => Interruption::Pause,
    }
}

/// Returns a span that begins before or during `faulty`, and ends during or after it.
fn span_near(rng: &mut Rng, faulty: &Span) -> Span {
    let start = if rng.bool() {
        faulty.start - rng.i64(10..60)
    } else {
        rng.i64(faulty.clone())
    };
    let end = if rng.u8(..3) > 0 {
        faulty.end + rng.i64(10..120)
    } else {
        rng.i64(faulty.clone())
    };
    start..end.max(start + 60)
}

pub(super) fn timestamp(at: Time) -> jiff::Timestamp {
    jiff::Timestamp::from_second(at).unwrap()
}

/// Formats a span as times of day.
pub(super) fn clock_times(span: &Span) -> String {
    let [start, end] = [span.start, span.end].map(|at| timestamp(at).strftime("%T"));
    format!("{start}..{end}")
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}, has_page: {}", self.seed, self.has_page)?;
        for visit in &self.visits {
            let date = timestamp(visit.span.start).strftime("%F");
            let times = clock_times(&visit.span);
            writeln!(f, "  {date} {times}, every {} s", visit.interval)?;
            if let Some((at, interval)) = visit.new_interval {
                let at = timestamp(at).strftime("%T");
                writeln!(f, "    {at} the interval becomes {interval} s")?;
            }
            for (span, fault) in &visit.faults {
                writeln!(f, "    {} {fault:?}", clock_times(span))?;
            }
            if let Some((span, interruption)) = &visit.interruption {
                writeln!(f, "    {} {interruption:?}", clock_times(span))?;
            }
            if let Some(span) = &visit.maintenance {
                writeln!(f, "    {} Maintenance", clock_times(span))?;
            }
            if let Some((span, edit)) = &visit.edit {
                writeln!(f, "    {} {edit:?}", clock_times(span))?;
            }
        }
        Ok(())
    }
}

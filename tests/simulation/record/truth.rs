//! What the record must say, derived from the script and from the probes that were really made.
//!
//! Probes locate a change only to within one interval. A second is therefore *certainly* in a state
//! if the state holds for one interval before and after it, and *possibly* if it holds anywhere in
//! that time. Every figure must lie between the two. Maintenance has exact times.

use std::ops::RangeInclusive;

use super::agent::Probe;
use super::script::{
    AGENTS, Edit, Error, FAULTY_REGION, Fault, Interruption, Script, Span, Time, Visit,
};

/// The allowance for times that are rounded to seconds.
pub(super) const ROUNDING: Time = 1;
/// The sampling error of a share, in standard deviations.
const DEVIATIONS: f64 = 2.5;

pub(super) type Bounds = RangeInclusive<f64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unobserved,
    Maintenance,
    Up,
    Down,
    /// One region fails.
    Regional,
    /// A share of the probes fails.
    Erratic,
}

/// The states that the record may give to one second, as a bit mask.
#[derive(Debug, Clone, Copy)]
pub(super) struct States(u8);

impl States {
    fn of(states: &[State]) -> Self {
        Self(
            states
                .iter()
                .fold(0, |mask, state| mask | 1 << *state as u8),
        )
    }

    pub(super) fn is_certainly(self, states: &[State]) -> bool {
        self.0 & !Self::of(states).0 == 0
    }

    pub(super) fn is_possibly(self, states: &[State]) -> bool {
        self.0 & Self::of(states).0 != 0
    }
}

pub(super) struct Truth<'a> {
    script: &'a Script,
    /// Every second that is possibly observed, in order.
    seconds: Vec<(Time, States)>,
}

impl<'a> Truth<'a> {
    pub(super) fn new(script: &'a Script) -> Self {
        let mut seconds = Vec::new();
        for visit in &script.visits {
            let margin = visit.longest_interval() + ROUNDING;
            // A state can be new only where an event begins or ends.
            let edges = edges(visit);
            for at in visit.span.start - margin..visit.span.end + margin {
                let nearby = edges
                    .iter()
                    .filter(|edge| (-margin..=margin).contains(&(**edge - at)));
                let times = nearby.copied().chain([at - margin]);
                let mut states: Vec<_> = times.map(|time| measured(visit, time)).collect();
                if is_unnoticed_silence(visit, at) {
                    states.push(State::Up);
                }
                match is_in_maintenance(visit, at) {
                    Some(true) => states = vec![State::Maintenance],
                    None => states.push(State::Maintenance),
                    Some(false) => {}
                }
                seconds.push((at, States::of(&states)));
            }
        }
        Self { script, seconds }
    }

    /// Returns the possibly observed seconds of a period.
    pub(super) fn seconds(&self, period: &Span) -> &[(Time, States)] {
        let index = |time: Time| self.seconds.partition_point(|(at, _)| *at < time);
        &self.seconds[index(period.start)..index(period.end)]
    }

    /// Returns how many seconds of a period were in one of `states`, which must be observed ones.
    pub(super) fn duration(&self, period: &Span, states: &[State]) -> Bounds {
        let (mut least, mut most) = (0.0, 0.0);
        for (_, second) in self.seconds(period) {
            least += f64::from(second.is_certainly(states));
            most += f64::from(second.is_possibly(states));
        }
        least..=most
    }

    /// Returns how many seconds of uptime a visit loses: all of an outage, and the share of probes
    /// that got the server's own error during any other fault.
    pub(super) fn lost_uptime(&self, visit: &Visit, probes: &[Probe]) -> Bounds {
        let (state, variance) = match visit.faults[0].1 {
            Fault::Outage(_) => return self.duration(&visit.span, &[State::Down]),
            Fault::Regional(Error::Unanswered) => return 0.0..=0.0,
            Fault::Regional(Error::Answered) => (State::Regional, 0.0),
            Fault::Share(share) => (State::Erratic, share * (1.0 - share)),
        };
        let agents = match visit.interruption {
            Some((_, Interruption::AgentStop(1) | Interruption::Disconnection(1))) => AGENTS - 1,
            _ => AGENTS,
        };
        let (mut least, mut most, mut count) = (0.0, 0.0, 0.0);
        for probe in probes.iter().filter(|probe| visit.span.contains(&probe.at)) {
            let (_, states) = self.seconds(&(probe.at..probe.at + 1))[0];
            count += f64::from(states.is_possibly(&[state]));
            if probe.has_failed {
                let interval = probe.interval as f64;
                least += f64::from(states.is_certainly(&[state])) * interval / AGENTS as f64;
                most += f64::from(states.is_possibly(&[state])) * interval / agents as f64;
            }
        }
        // A share is a whole number of probes, so it can also be wrong by one probe at each end.
        let error_in_probes = 2.0 + DEVIATIONS * f64::sqrt(count * variance);
        let error = error_in_probes * visit.longest_interval() as f64 / agents as f64;
        least - error..=most + error
    }

    /// Returns the SLO's indicator for a period in percent, or `None` if no probe certainly counts.
    pub(super) fn indicator(&self, period: &Span, probes: &[Probe]) -> Option<Bounds> {
        // The weights of the probes that certainly count, and of those that possibly do.
        let (mut good, mut bad) = ([0.0; 2], [0.0; 2]);
        let widened = period.start - ROUNDING..period.end + ROUNDING;
        for probe in probes.iter().filter(|probe| widened.contains(&probe.at)) {
            let mut visits = self.script.visits.iter();
            let visit = visits.rfind(|visit| visit.span.start <= probe.at).unwrap();
            let counts = counts_in_slo(visit, probe);
            let is_certain =
                counts == Some(true) && contains(period, probe.at, ROUNDING) == Some(true);
            let weights = if probe.has_failed {
                &mut bad
            } else {
                &mut good
            };
            weights[0] += f64::from(is_certain) * probe.interval as f64;
            weights[1] += f64::from(counts != Some(false)) * probe.interval as f64;
        }
        let percent = |good: f64, bad: f64| 100.0 * good / (good + bad);
        (good[0] + bad[0] > 0.0).then(|| percent(good[0], bad[1])..=percent(good[1], bad[0]))
    }
}

/// Returns whether `span` contains `at`, or `None` if `at` is within `margin` of one of its ends.
fn contains(span: &Span, at: Time, margin: Time) -> Option<bool> {
    let is_near = |edge: Time| (edge - margin..edge + margin).contains(&at);
    (!is_near(span.start) && !is_near(span.end)).then(|| span.contains(&at))
}

fn is_in_maintenance(visit: &Visit, at: Time) -> Option<bool> {
    let maintenance = visit.maintenance.as_ref();
    maintenance.map_or(Some(false), |span| contains(span, at, ROUNDING))
}

/// Returns whether all agents of a working server have stopped so shortly before maintenance that they do
/// not count as silent yet. The verdict then stays.
fn is_unnoticed_silence(visit: &Visit, at: Time) -> bool {
    /// Three heartbeats, and their delivery.
    const SILENCE_TIMEOUT: Time = 47;
    let (Some((stop, Interruption::AgentStop(AGENTS))), Some(maintenance)) =
        (&visit.interruption, &visit.maintenance)
    else {
        return false;
    };
    (stop.start..maintenance.start).contains(&at)
        && maintenance.start <= stop.start + SILENCE_TIMEOUT
        && visit.fault_at(stop.start).is_none()
}

/// Returns the times at which [`measured`] can change.
fn edges(visit: &Visit) -> Vec<Time> {
    let faults = visit.faults.iter().map(|(span, _)| span);
    let interruption = visit.interruption.iter().map(|(span, _)| span);
    let edit = visit.edit.iter().map(|(span, _)| span);
    let spans = faults.chain(interruption).chain(edit).chain([&visit.span]);
    spans.flat_map(|span| [span.start, span.end]).collect()
}

/// Returns what continuous probes would have measured, without regard to maintenance.
fn measured(visit: &Visit, at: Time) -> State {
    use Interruption::{AgentStop, FullStop, Pause};
    let is_unprobed = !visit.span.contains(&at)
        || matches!(&visit.interruption, Some((span, FullStop | AgentStop(AGENTS) | Pause)) if span.contains(&at))
        || matches!(&visit.edit, Some((span, Edit::RecreateMonitor)) if span.contains(&at));
    let is_false_alarm = matches!(visit.edit, Some((_, Edit::FalseAlarm)));
    match visit.fault_at(at) {
        _ if is_unprobed => State::Unobserved,
        Some(_) if is_false_alarm => State::Unobserved,
        Some(Fault::Outage(_)) => State::Down,
        Some(Fault::Regional(_)) => State::Regional,
        Some(Fault::Share(_)) => State::Erratic,
        None => State::Up,
    }
}

/// Returns whether a probe counts in the SLO, or `None` if either is right.
fn counts_in_slo(visit: &Visit, probe: &Probe) -> Option<bool> {
    /// An SLO counts a result at most this many seconds after it arrives.
    const COUNTING_DELAY: Time = 20;
    let is_withdrawn = match visit.faults[0].1 {
        Fault::Regional(Error::Unanswered) => probe.agent == FAULTY_REGION,
        Fault::Outage(_) | Fault::Share(_) | Fault::Regional(_) => {
            matches!(visit.edit, Some((_, Edit::FalseAlarm)))
        }
    };
    let margin = visit.longest_interval() + ROUNDING;
    let is_excluded = match contains(&visit.faulty_span(), probe.at, margin) {
        _ if !is_withdrawn => Some(false),
        // A regional fault that is only partly observed may be too short for a verdict.
        Some(true) if measured(visit, probe.at - margin) != measured(visit, probe.at + margin) => {
            None
        }
        is_in_fault => is_in_fault,
    };
    let is_in_flight = probe.at >= visit.span.end - COUNTING_DELAY
        || matches!(&visit.edit, Some((span, Edit::RecreateMonitor)) if (span.start - COUNTING_DELAY..span.end + ROUNDING).contains(&probe.at));
    match (is_in_maintenance(visit, probe.at), is_excluded) {
        (Some(true), _) | (_, Some(true)) => Some(false),
        (Some(false), Some(false)) if !is_in_flight => Some(true),
        _ => None,
    }
}

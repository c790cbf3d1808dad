//! Counts the pages that each step can justify.

use crate::history::{Step, Target};
use crate::truth::{SHORT_RESTART, Truth};

const fn pages_for(target: Target, interval: u64) -> u32 {
    match target {
        Target::Healthy
        | Target::Slow
        | Target::LegacyBroken
        | Target::LegacyFailing(..100)
        | Target::SignUpBroken
        | Target::Unprotected
        | Target::Reworded
        | Target::Forbidding
        | Target::RateLimiting
        | Target::Refusing(_)
        | Target::Failing(..=40)
        | Target::Flapping(..=SHORT_RESTART, _) => 0,
        // Probes miss some of these flaps, so the others can be far enough apart to be new outages.
        Target::Flapping(down, up) if down < interval + 30 || up + interval > 300 => 10,
        // Relapses that follow 2 healthy minutes page after 2 minutes, and then after 4.
        Target::Flapping(down, up) if down + interval >= 120 && up + interval + 30 >= 120 => {
            if down + interval >= 240 { 4 } else { 3 }
        }
        Target::Failing(_) | Target::Flapping(..) => 2,
        Target::Stopped
        | Target::Hanging
        | Target::LoginFailing
        | Target::Erroring
        | Target::Unavailable
        | Target::LockedOut(_)
        | Target::ToolFailing
        | Target::LegacyFailing(_)
        | Target::Regional => 1,
    }
}

/// Returns how many more pages one channel may receive after a step.
pub(super) fn page_budget(step: Step, truth: &Truth) -> u32 {
    let (monitors, interval) = (truth.monitors.len() as u32, truth.setup.interval);
    let is_regional = truth
        .monitors
        .iter()
        .any(|it| it.target == Target::Regional);
    match step {
        Step::Set(_, target) | Step::Release(_, _, target) => pages_for(target, interval),
        Step::SetAll(target) => pages_for(target, interval) * monitors,
        // One page for each team, whose alerts can share a channel.
        Step::Issuer(works) => {
            if works {
                0
            } else {
                monitors.min(2)
            }
        }
        Step::Maintenance(..) | Step::Pause(..) | Step::Create(_) | Step::Relabel(_) => 1,
        Step::Resolve(_)
        | Step::Snooze(..)
        | Step::Point(..)
        | Step::DeleteChannel(_)
        | Step::SetRoute(..) => monitors,
        // The next flap is a new episode.
        Step::Deploy(_) | Step::Withdraw(_) | Step::Acknowledge(_) => {
            u32::from(truth.has_flapped) * monitors
        }
        // An agent cannot know that a fault is regional until another has succeeded during it.
        Step::StopAgent(_) | Step::Disconnect(_) | Step::Return(_) | Step::Restart(_) => {
            monitors * u32::from(is_regional)
        }
        Step::Delete(_)
        | Step::Edit(_)
        | Step::SetFlaw(..)
        | Step::SetFlaws(_)
        | Step::Block(..)
        | Step::Disallow(..)
        | Step::RetryAfter(_)
        | Step::Announce(_)
        | Step::AcknowledgeAtPager(_)
        | Step::Answer(..)
        | Step::StopAgents
        | Step::ReplaceAgents => 0,
    }
}

//! The pairs that should hold, and do not yet. Each fails the test as soon as it holds.

use super::distractions::Distraction;
use super::{Fault, Order, Pair};
use crate::hosts::Breakage;
use crate::truth::Obstacle;

#[expect(clippy::wildcard_enum_match_arm, reason = "the other pairs must hold")]
pub(super) fn contains(pair: &Pair) -> bool {
    let Some(fault) = pair.fault else {
        return false;
    };
    let is_timeout = matches!(fault, Fault::Hang | Fault::Broken(Breakage::SiteCutOff));

    match pair.distraction {
        // A limit on calls pauses the handshake too.
        Distraction::Obstacle(Obstacle::CallQuota) => fault != Fault::ToolError,
        // The backlog does not fill the outage's time without data.
        Distraction::CoordinatorCutOff => {
            pair.order == Order::During && pair.agents == 1 && is_timeout
        }
        _ => false,
    }
}

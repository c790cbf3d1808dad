//! The pairs that should hold, and do not yet. Each fails the test as soon as it holds.

use super::distractions::Distraction;
use super::{Fault, Pair};
use crate::truth::Obstacle;

pub(super) fn contains(pair: &Pair) -> bool {
    // A limit on calls pauses the handshake too.
    pair.distraction == Distraction::Obstacle(Obstacle::CallQuota)
        && pair.fault.is_some_and(|fault| fault != Fault::ToolError)
}

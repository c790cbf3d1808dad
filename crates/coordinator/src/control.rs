//! Loops and operations that coordinate several of the lower layers.

pub(crate) mod ca_rotation;
pub(crate) mod changes;
pub(crate) mod checkpoints;
pub(crate) mod evaluation;
pub(crate) mod feed;
pub(crate) mod liveness;
pub(crate) mod replay;
pub(crate) mod requests;
pub(crate) mod revocation;
pub(crate) mod transitions;
pub(crate) mod upgrades;
pub(crate) mod voters;

//! Small utilities that every other layer may use.

pub(crate) mod burst_queue;
pub(crate) mod client_addr;
pub(crate) mod clock;
pub(crate) mod eras;
pub(crate) mod external_url;
pub(crate) mod gate_slots;
pub(crate) mod latencies;
pub(crate) mod limits;
pub(crate) mod log_cap;
pub(crate) mod public_names;
pub(crate) mod retry;
pub(crate) mod sync;
pub(crate) mod table;
pub(crate) mod tasks;
pub(crate) mod token_hash;
pub(crate) mod upkeep;

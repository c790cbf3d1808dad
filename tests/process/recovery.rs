//! What survives a restart, a restore or a fault of Parallax's own hosts.

mod restore;
mod round_trip;

//! Connected agents: their streams, failure domains and peers, and the commands sent to them.

pub(crate) mod capabilities;
mod clocks;
pub(crate) mod commands;
pub(crate) mod connections;
pub(crate) mod contacts;
mod copies;
pub(crate) mod egress;
pub(crate) mod failure_domains;
pub(crate) mod peering;
pub(crate) mod regions;
pub(crate) mod reports;
pub(crate) mod requests;

//! Rollups of stored evidence, and the deletion of expired data.

pub(crate) mod aging;
pub(crate) mod cleanup;
pub(crate) mod grades;
pub(crate) mod probes;
pub(crate) mod retention;
pub(crate) mod rollups;
pub(crate) mod tools;

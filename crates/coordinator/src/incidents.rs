//! Opens, updates and resolves incidents.

/// Opens, updates and resolves incidents.
#[derive(Debug, Default)]
pub(crate) struct Incidents {}

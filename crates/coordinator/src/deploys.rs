//! Deploy markers and gates.

/// Deploy markers and gates.
#[derive(Debug, Default)]
pub(crate) struct Deploys {}

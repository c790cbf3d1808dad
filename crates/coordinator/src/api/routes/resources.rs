//! The operations for channels, routes, SLOs and status pages.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

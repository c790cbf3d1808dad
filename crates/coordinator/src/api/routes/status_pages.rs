//! The operations for the state of status pages.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

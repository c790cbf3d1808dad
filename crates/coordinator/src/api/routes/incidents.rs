//! The operations for incidents.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

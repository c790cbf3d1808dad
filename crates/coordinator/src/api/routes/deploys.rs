//! The operations for deploy markers and gates.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

//! The operations for the status and reports of SLOs.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

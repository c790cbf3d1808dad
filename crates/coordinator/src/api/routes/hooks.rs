//! The operations for the hooks of deployment controllers.

use crate::api::operation::Operation;

pub(super) fn operations() -> Vec<Operation> {
    Vec::new()
}

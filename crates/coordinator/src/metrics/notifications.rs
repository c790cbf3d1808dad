//! The metrics of notifications.

use prometheus_client::encoding::DescriptorEncoder;

use super::Result;
use crate::notifications::Notifier;

/// The values for one scrape.
#[derive(Debug, Default)]
pub(super) struct Values {}

impl Values {
    pub(super) fn of(_service: &Notifier) -> Self {
        Self {}
    }

    /// Returns values with which every metric appears, for the reference page.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn example() -> Self {
        Self {}
    }

    pub(super) fn encode(&self, _out: &mut DescriptorEncoder<'_>) -> Result {
        Ok(())
    }
}

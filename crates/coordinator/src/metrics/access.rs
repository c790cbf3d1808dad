//! Metrics for rejected API requests.

use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;

use super::Result;
use super::control_plane::ControlValues;

impl ControlValues {
    pub(super) fn access(&self, out: &mut DescriptorEncoder<'_>) -> Result {
        let name = "parallax_coordinator_api_rejected";
        let help = "Number of API requests and connections that were rejected without being processed, by reason.";
        let mut family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (reason, count) in &self.api_rejections {
            let labels = [("reason", *reason)];
            ConstCounter::new(*count).encode(family.encode_family(&labels)?)?;
        }
        let name = "parallax_coordinator_refused_logins";
        let help = "Number of failed authentication attempts with an API key or OIDC ID token.";
        let family = out.encode_descriptor(name, help, None, MetricType::Counter)?;
        ConstCounter::new(self.refused_logins).encode(family)
    }
}

//! Metrics for rejected API requests.

use super::Result;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};

impl ControlValues {
    pub(super) fn access(&self, out: &mut dyn Sink) -> Result {
        let name = "parallax_coordinator_api_rejected";
        let help = "Number of API requests and connections that were rejected without being processed, by reason.";
        out.family(Kind::Counter, name, help)?;
        for (reason, count) in &self.api_rejections {
            let labels = [("reason", *reason)];
            out.count(&labels, *count)?;
        }
        let name = "parallax_coordinator_refused_logins";
        let help = "Number of failed authentication attempts with an API key or OIDC ID token.";
        out.family(Kind::Counter, name, help)?;
        out.count(&[], self.refused_logins)
    }
}

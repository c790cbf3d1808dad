//! Monitor specs: which target to probe, how to probe it and what to expect.

mod authorization;
mod call;
mod call_secrets;
pub(crate) mod capabilities;
mod certificate;
mod contract;
mod definition;
pub(crate) mod diff;
mod export;
pub(crate) mod gate;
mod id;
mod ignored;
pub(crate) mod limits;
pub(crate) mod load;
mod maintenance;
pub(crate) mod minimal;
mod network;
mod options;
pub(crate) mod policy;
pub(crate) mod secret;
mod stored_secrets;
mod timeouts;
mod tool_rules;
pub(crate) mod url_secrets;
pub(crate) mod usage;
pub(crate) mod validation;
mod warnings;

use schemars::JsonSchema;
use serde::Serialize;

pub use authorization::{Authorization, Grant};
pub use call::CallSpec;
pub use call_secrets::CallSecret;
pub use contract::{ContractPin, ContractSpec};
pub use definition::MonitorDefinition;
pub use diff::FieldChange;
pub use gate::{ErrorRateSpec, GateSpec, HistoryCheckSpec, PromqlSpec, ThresholdSpec};
pub use id::{LANES, MonitorId, MonitorIdError, SHARDS};
pub use ignored::WarningKind;
pub use maintenance::{WindowSpec, length_problem, reason_problem};
pub use options::{OPTIONS, PromptSpec};
pub use policy::{OutageRule, PolicySpec, Preset};
pub use secret::Secret;
pub use stored_secrets::restore_secrets;
pub use timeouts::{TOTAL_WITH_CALLS, Timeout};
pub use tool_rules::ToolRules;
pub use validation::{FieldError, MAX_REQUESTS_PER_MINUTE, call_problems, is_id, label_problems};
pub(crate) use warnings::is_variable_name;
pub use warnings::metric_label_name;

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

const fn default_true() -> bool {
    true
}

crate::closed_words! {
    /// The IP address family that a probe connects with.
    pub enum AddressFamily ("address family") {
        /// IPv4 and IPv6, like an ordinary client.
        Any = "any",
        /// IPv4 only.
        Ipv4 = "ipv4",
        /// IPv6 only.
        Ipv6 = "ipv6",
    }
}

crate::closed_words! {
    /// The HTTP versions that a probe offers.
    #[derive(Default)]
    pub enum HttpVersions ("HTTP version") {
        /// HTTP/2, falling back to HTTP/1.1.
        #[default]
        Any = "any",
        /// HTTP/1.1 only.
        Http1 = "1.1",
        /// HTTP/3 only.
        Http3 = "3",
    }
}

/// A registered monitor.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct Monitor {
    /// Name of the monitor, which is also its ID.
    pub id: MonitorId,
    /// Version of the spec. It increases whenever the meaning of the spec changes.
    pub generation: u64,
    /// Configuration of the monitor.
    pub spec: MonitorDefinition,
}

crate::closed_words! {
    /// The state of a target as seen by the agents in one region.
    pub enum RegionState ("region state") {
        /// All agents that are eligible to vote can reach the target.
        Ok = "ok",
        /// The target violates checks of severity `degrade`, or only some agents can reach it.
        Degraded = "degraded",
        /// All agents that are eligible to vote had two consecutive failed probes.
        Failing = "failing",
        /// The server rejects the region's agents.
        Blocked = "blocked",
        /// No agent is eligible to vote.
        Unknown = "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Period;

    #[test]
    fn applies_defaults_and_rejects_invalid_fields() {
        let spec: MonitorDefinition = serde_json::from_str(r#"{"url":"https://x/mcp"}"#).unwrap();
        assert_eq!(spec.interval, Period::seconds(60));
        assert_eq!(spec.problems(), []);
        let error =
            serde_json::from_str::<MonitorDefinition>(r#"{"url":"https://x/","intervall":"60s"}"#);
        assert!(
            error
                .unwrap_err()
                .to_string()
                .contains("unknown field `intervall`")
        );
        let spec = r#"{"url":"https://x/","interval":"5s","severities":{"rpc.id":"note"}}"#;
        let spec: MonitorDefinition = serde_json::from_str(spec).unwrap();
        let pointers: Vec<_> = spec.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(pointers, ["/interval", "/severities/rpc.id"]);
        let spec = r#"{"url":"https://x/","headers":{"Origin":"https://a"},
            "expect":{"origin":{"accepted":["https://b"],"refused":["https://b"]}},
            "severities":{"origin.expected":"note"}}"#;
        let spec: MonitorDefinition = serde_json::from_str(spec).unwrap();
        let pointers: Vec<_> = spec.problems().into_iter().map(|p| p.pointer).collect();
        assert_eq!(pointers, ["/expect/origin/refused/0", "/headers/Origin"]);
    }
}

//! The permissions of API keys.

use std::collections::BTreeSet;

use http::Method;
use serde::{Deserialize, Serialize};

/// A permission of an API key. Every key has read access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Scope {
    /// Read everything except the audit log and secrets. No scope can read secrets.
    Read,
    /// Run probes on demand.
    Probe,
    /// Create, update and delete monitors, and their credentials, maintenance windows and pinned
    /// contracts. Also create, update and delete SLOs.
    Write,
    /// Enrol and revoke agents.
    Agents,
    /// Full access, including key management and the audit log.
    Admin,
    /// Acknowledge, annotate, open and resolve incidents, and override gates.
    Respond,
    /// Record deploys and run gates.
    Deploy,
}

impl Scope {
    /// Returns the scope that a request needs. Changes to unlisted paths need `admin`.
    pub(crate) fn required_for(method: &Method, path: &str) -> Self {
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        let kind = path.strip_prefix("/api/v1/").unwrap_or_default();
        match kind.split('/').next().unwrap_or_default() {
            "audit" | "deliveries" => Self::Admin,
            _ if is_read => Self::Read,
            "login-links" => Self::Read,
            "incidents" => Self::Respond,
            "gates" if kind.split('/').nth(2) == Some("override") => Self::Respond,
            "deploys" | "gates" | "hooks" => Self::Deploy,
            "probes" => Self::Probe,
            "monitors" if kind.split('/').nth(2) == Some("probe") => Self::Probe,
            "monitors" | "apply" | "slos" => Self::Write,
            "agents" | "tokens" => Self::Agents,
            _ => Self::Admin,
        }
    }

    /// Returns whether a key with `scopes` may make a request that needs this scope.
    pub(crate) fn is_granted_by(self, scopes: &BTreeSet<Self>) -> bool {
        self == Self::Read || scopes.contains(&self) || scopes.contains(&Self::Admin)
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Probe => "probe",
            Self::Write => "write",
            Self::Agents => "agents",
            Self::Admin => "admin",
            Self::Respond => "respond",
            Self::Deploy => "deploy",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_needs_one_scope_and_admin_has_all() {
        let table = [
            ("GET", "/api/v1/monitors", Scope::Read),
            ("GET", "/metrics", Scope::Read),
            ("GET", "/api/v1/keys", Scope::Read),
            ("GET", "/api/v1/audit", Scope::Admin),
            ("HEAD", "/api/v1/audit", Scope::Admin),
            ("POST", "/api/v1/probes", Scope::Probe),
            ("POST", "/api/v1/monitors/docs/probe", Scope::Probe),
            ("PUT", "/api/v1/monitors/probe", Scope::Write),
            (
                "POST",
                "/api/v1/monitors/docs/contract/approve",
                Scope::Write,
            ),
            ("POST", "/api/v1/tokens", Scope::Agents),
            ("POST", "/api/v1/agents/eu-1/revoke", Scope::Agents),
            ("POST", "/api/v1/keys", Scope::Admin),
            ("POST", "/api/v1/something/new", Scope::Admin),
            ("DELETE", "/", Scope::Admin),
            ("GET", "/api/v1/channels", Scope::Read),
            ("PUT", "/api/v1/channels/ops", Scope::Admin),
            ("POST", "/api/v1/channels/ops/test", Scope::Admin),
            ("DELETE", "/api/v1/routes/all", Scope::Admin),
            ("PUT", "/api/v1/status-pages/main", Scope::Admin),
            ("GET", "/api/v1/status-pages/main/status", Scope::Read),
            ("PUT", "/api/v1/slos/docs", Scope::Write),
            ("GET", "/api/v1/slos/docs/status", Scope::Read),
            ("GET", "/api/v1/deliveries", Scope::Admin),
            ("POST", "/api/v1/deliveries/1/retry", Scope::Admin),
            ("GET", "/api/v1/incidents/1", Scope::Read),
            ("POST", "/api/v1/incidents", Scope::Respond),
            ("POST", "/api/v1/incidents/1/ack", Scope::Respond),
            ("GET", "/api/v1/deploys", Scope::Read),
            ("POST", "/api/v1/deploys", Scope::Deploy),
            ("POST", "/api/v1/gates", Scope::Deploy),
            ("POST", "/api/v1/gates/1/override", Scope::Respond),
            ("POST", "/api/v1/hooks/flagger/start", Scope::Deploy),
            ("POST", "/api/v1/login-links", Scope::Read),
        ];
        for (method, path, needed) in table {
            let method = method.parse().unwrap();
            assert_eq!(
                Scope::required_for(&method, path),
                needed,
                "{method} {path}"
            );
            assert!(needed.is_granted_by(&BTreeSet::from([Scope::Admin])));
            let is_open = needed == Scope::Read;
            assert_eq!(
                needed.is_granted_by(&BTreeSet::from([Scope::Read])),
                is_open
            );
        }
        assert!(!Scope::Write.is_granted_by(&BTreeSet::from([Scope::Probe, Scope::Agents])));
    }
}

//! Applies the address policy to the candidate addresses of an endpoint.

use std::net::IpAddr;

use model::Reason;

use super::Dialer;
use crate::address::{self, Origin};
use crate::endpoint::Endpoint;
use crate::error::DialError;
use crate::own::is_own;

/// The error for a blocked `http` URL. It mentions the agent, so notifications replace it.
pub const PLAIN_HTTP_BLOCKED: &str =
    "plain http is allowed only for targets on this agent's allow list";
/// The end of the error for a blocked address. It mentions the agent, so notifications remove it.
pub const NOT_ON_ALLOW_LIST: &str = "; it is not on this agent's allow list";

impl Dialer {
    /// Returns the candidates that may be connected to. Fails if all of them are blocked.
    pub(super) fn filter_allowed(
        &self,
        candidates: &[IpAddr],
        endpoint: &Endpoint,
        origin: Origin,
    ) -> Result<Vec<IpAddr>, DialError> {
        let (_, port) = endpoint.hop();
        if origin == Origin::Remote && address::is_other_service(port) {
            let is_listed = candidates.iter().any(|ip| self.policy.allows(*ip, port));
            if !is_listed {
                let detail = format!("port {port} is blocked: it belongs to a non-HTTP service");
                return Err(DialError::new(Reason::DnsBlockedAddr, detail));
            }
        }
        let mut allowed = Vec::with_capacity(candidates.len());
        let mut blocked = None;
        let target_is_local = self.policy.led_from().is_some_and(is_own);
        for ip in candidates {
            let is_untrusted = origin == Origin::Remote && !self.policy.allows(*ip, port);
            match self.policy.admit(*ip, port, origin) {
                // A service on this host's public address may trust local clients more than others.
                // Port 443 is exempt, because it is meant to be public.
                Ok(()) if is_untrusted && port != 443 && !target_is_local && is_own(*ip) => {
                    blocked = Some((*ip, "an address of this host"));
                }
                Ok(()) => allowed.push(*ip),
                Err(range) => blocked = Some((*ip, range)),
            }
        }
        if origin == Origin::Remote && !endpoint.is_https() {
            allowed.retain(|ip| self.policy.allows(*ip, port));
            if allowed.is_empty() {
                return Err(DialError::new(Reason::DnsBlockedAddr, PLAIN_HTTP_BLOCKED));
            }
        }
        match blocked {
            Some((ip, range)) if allowed.is_empty() => Err(DialError::new(
                Reason::DnsBlockedAddr,
                format!("{ip} is blocked: {range}{NOT_ON_ALLOW_LIST}"),
            )),
            _ => Ok(allowed),
        }
    }
}

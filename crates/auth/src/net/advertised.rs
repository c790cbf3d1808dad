//! Tells an address that a server advertises by mistake from one that only this agent may not reach.

use std::net::IpAddr;

use dial::{AddressPolicy, DialError, EgressProxy, Endpoint, Origin};
use model::Reason;
use url::Url;

use super::{Fault, Net};

/// The reason of a request that was not sent, because the target's users cannot reach its address.
pub(crate) const INTERNAL_ADDRESS: Reason = Reason::McpSchemaViolation;

impl Net {
    pub(crate) const fn has_egress_proxy(&self) -> bool {
        EgressProxy::is_attached(&self.dialer)
    }

    /// Lets the proxy, if there is one, reach an endpoint of an issuer that the operator has chosen.
    /// Only the proxy sees the address, so the endpoint must prove its name with a certificate.
    pub(crate) fn allow_through_proxy(&mut self, url: Url) {
        if self.home.proxy.is_some() && url.scheme() == "https" {
            self.home.typed.push(url);
        }
    }

    /// Converts a failed connection. A login check blames the server for an internal address.
    pub(super) async fn dial_fault(
        &self,
        url: &Url,
        endpoint: &Endpoint,
        error: DialError,
    ) -> Fault {
        if self.sharing.is_some()
            && error.reason == Reason::DnsBlockedAddr
            && !self.is_target_origin(url)
            && let Some(target) = self.home.address
            // This only resolves the name, and connects to nothing.
            && let Ok(found) = self.dialer.addresses(&endpoint.clone().through(None), Origin::Operator).await
            && let Some(first) = found.addresses.first()
            && found.addresses.iter().all(|it| is_internal(*it, target))
        {
            let detail = format!(
                "users cannot reach the internal address {first}; advertise the public URL"
            );
            return Fault::new(INTERNAL_ADDRESS, detail);
        }
        Fault::new(error.reason, error.detail)
    }
}

pub(super) fn is_private(ip: IpAddr) -> bool {
    AddressPolicy::default()
        .admit(ip, 443, Origin::Remote)
        .is_err()
}

/// Returns whether the users of a server at `target` cannot reach `ip`. The users of a private server
/// may well reach a private issuer.
fn is_internal(ip: IpAddr, target: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let is_local = ip.is_loopback() || ip.is_unspecified();
    ip != target.to_canonical() && (is_local || is_private(ip) && !is_private(target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_private_server_may_have_a_private_issuer() {
        for (ip, target, expected) in [
            ("10.0.0.2", "8.8.8.8", true),
            ("::1", "8.8.8.8", true),
            ("127.0.0.1", "10.0.0.1", true),
            ("0.0.0.0", "10.0.0.1", true),
            ("10.0.0.2", "10.0.0.1", false),
            ("10.0.0.2", "100.64.0.1", false),
            ("127.0.0.1", "127.0.0.1", false),
            ("8.8.4.4", "8.8.8.8", false),
        ] {
            let found = is_internal(ip.parse().unwrap(), target.parse().unwrap());
            assert_eq!(found, expected, "{ip} from {target}");
        }
    }
}

//! The next step after a redirect that clients do not follow.

use url::{Host, Position, Url};

use super::{Circumstances, is_exposed};

const FORWARDED: &str = "make the server trust the proxy's X-Forwarded-Proto header";

/// Returns the step after a probe of `probed` was redirected.
pub(super) fn next_step(probed: &Url, given: &Circumstances) -> String {
    let Some(target) = &given.redirect else {
        return "if the redirect leads to an https URL of this server, probe that; otherwise correct the redirect".to_owned();
    };

    let is_same_host = target.host() == probed.host();
    if !is_same_host && is_internal(target) && !is_internal(probed) {
        return "the redirect names the address behind the proxy; make the proxy pass the Host header on, and the server use it".to_owned();
    }
    if probed.scheme() == "https" && target.scheme() != "https" {
        let cause = "the redirect leaves HTTPS, probably because the server ignores the proxy's forwarded headers";
        if !is_same_host || target.path() == probed.path() {
            return format!("{cause}; {FORWARDED}");
        }
        let secure = probed.origin().ascii_serialization() + &target[Position::BeforePath..];
        return format!("{cause}; probe {secure} instead, or {FORWARDED}");
    }

    if target.origin() == probed.origin() && target.path() == probed.path() {
        format!(
            "the redirect leads back to this URL; check for rules that add and remove a final slash or, if a proxy handles TLS, {FORWARDED}"
        )
    } else if given.has_credential && is_exposed(target) {
        "correct the redirect, because a credential must not be sent over plain HTTP".to_owned()
    } else if given.has_credential && !is_same_host {
        format!("if that host may have your credential, probe {target}")
    } else {
        format!("probe {target}")
    }
}

/// Returns whether only the proxy in front of a server is likely to reach a URL.
fn is_internal(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => !name.contains('.'),
        Some(Host::Ipv4(address)) => {
            address.is_loopback() || address.is_private() || address.is_unspecified()
        }
        Some(Host::Ipv6(address)) => address.is_loopback() || address.is_unique_local(),
        None => false,
    }
}

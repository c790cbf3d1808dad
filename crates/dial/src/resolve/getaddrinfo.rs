//! Resolves names with the system's resolver. It hides TTLs, and the records of an address family
//! that this host cannot use.

use std::net::IpAddr;

use dns_lookup::{LookupError, LookupErrorKind as Kind};
use model::Reason;

use super::{DnsFacts, MAX_ADDRESSES, Resolution, is_localhost, search_list_use};
use crate::error::DialError;

pub(super) async fn resolve(
    name: &str,
    is_wanted: impl Fn(&IpAddr) -> bool,
) -> Result<Resolution, DialError> {
    let shown = model::text::line(name, 80);
    let query = query_name(name);
    let found = in_thread(move || dns_lookup::lookup_host(&query).map(Vec::from_iter)).await;
    let mut addresses = found.map_err(|error| classify(&shown, &error))?;

    addresses.retain(is_wanted);
    addresses.dedup();
    addresses.truncate(MAX_ADDRESSES);
    if addresses.is_empty() {
        return Err(DialError::new(
            Reason::DnsNoData,
            format!("{shown} has no address"),
        ));
    }

    Ok(Resolution {
        addresses,
        ttl: None,
        resolver: vec!["system resolver".to_owned()],
    })
}

pub(super) async fn facts(name: &str) -> Option<DnsFacts> {
    let found = resolve(name, |_| true).await.ok()?;
    // Only a default route leads to this documentation address. Nothing is sent.
    let has_ipv4 = crate::has_route(IpAddr::from([203, 0, 113, 1]));
    facts_of(&found.addresses, has_ipv4)
}

/// Returns `None` if the system may have hidden the A records.
fn facts_of(addresses: &[IpAddr], has_ipv4: bool) -> Option<DnsFacts> {
    (has_ipv4 || addresses.iter().any(IpAddr::is_ipv4)).then(|| DnsFacts::of(addresses))
}

pub(super) async fn reverse(address: IpAddr) -> Option<String> {
    in_thread(move || dns_lookup::lookup_addr(&address))
        .await
        .ok()
}

/// A final dot keeps the system from applying its search list.
fn query_name(name: &str) -> String {
    let (is_searched, _) = search_list_use(name, 1);
    if is_localhost(name) {
        "localhost".to_owned()
    } else if is_searched || name.ends_with('.') {
        name.to_owned()
    } else {
        format!("{name}.")
    }
}

/// A lookup cannot be cancelled. In Tokio's blocking pool, slow ones would delay file writes and the
/// program's exit.
async fn in_thread<T: Send + 'static>(
    lookup: impl FnOnce() -> Result<T, LookupError> + Send + 'static,
) -> Result<T, LookupError> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(lookup())))?;
    receiver.await.map_err(std::io::Error::other)?
}

fn classify(name: &str, error: &LookupError) -> DialError {
    let (reason, problem) = match error.kind() {
        Kind::NoName => (Reason::DnsNxdomain, "is unknown to the system's resolver"),
        Kind::NoData => (Reason::DnsNoData, "has no address"),
        Kind::Again | Kind::Fail => (Reason::DnsServfail, "got no usable response from DNS"),
        Kind::Badflags
        | Kind::Family
        | Kind::Socktype
        | Kind::Service
        | Kind::Memory
        | Kind::System
        | Kind::Unknown
        | Kind::IO => {
            return DialError::new(Reason::ProberInternal, format!("{name}: {error}"));
        }
    };
    DialError::new(reason, format!("{name} {problem}"))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use super::*;
    use crate::fallback::Fallback;
    use crate::resolve::{NameResolver, Sources, Wait};

    #[tokio::test]
    async fn other_systems_resolve_without_resolv_conf_and_invent_no_facts() {
        let etc = tempfile::tempdir().unwrap();
        let servers = crate::portable::default_servers(etc.path()).unwrap();
        let names = NameResolver {
            sources: Arc::new(Sources::with(etc.path(), servers).unwrap()),
            has_v4: true,
            has_v6: false,
            initial_servers: Arc::default(),
        };
        let recorder = Fallback::default();

        let found = names
            .resolve("app.localhost", Wait::Both, Some(&recorder))
            .await
            .unwrap();

        assert_eq!(found.addresses, [Ipv4Addr::LOCALHOST]);
        assert_eq!(found.resolver, ["system resolver"]);
        assert_eq!(found.ttl, None);
        assert_eq!(recorder.log().dns_facts, None);
        assert!(names.current_servers().is_empty());
    }

    #[tokio::test]
    async fn addresses_of_the_wrong_family_are_no_result() {
        let error = resolve("localhost", |_| false).await.unwrap_err();
        assert_eq!(error.reason, Reason::DnsNoData);
    }

    #[test]
    fn a_missing_a_record_counts_only_on_a_host_with_ipv4() {
        let addresses = ["2606:4700::1".parse().unwrap()];
        assert_eq!(facts_of(&addresses, false), None);

        let facts = facts_of(&addresses, true).unwrap();
        assert!(facts.has_public_ipv6 && !facts.has_public_ipv4);
    }

    #[test]
    fn only_short_names_reach_the_search_list() {
        for (name, query) in [
            ("mcp", "mcp"),
            ("mcp.dev.svc", "mcp.dev.svc"),
            ("mcp.example.com", "mcp.example.com."),
            ("mcp.example.com.", "mcp.example.com."),
        ] {
            assert_eq!(query_name(name), query);
        }
    }

    /// The meanings of the codes are from getaddrinfo(3).
    #[test]
    fn a_local_failure_is_not_blamed_on_the_name() {
        for (code, reason) in [
            (libc::EAI_NONAME, Reason::DnsNxdomain),
            (libc::EAI_NODATA, Reason::DnsNoData),
            (libc::EAI_AGAIN, Reason::DnsServfail),
            (libc::EAI_MEMORY, Reason::ProberInternal),
            (libc::EAI_SYSTEM, Reason::ProberInternal),
        ] {
            assert_eq!(classify("mcp", &LookupError::new(code)).reason, reason);
        }
    }
}

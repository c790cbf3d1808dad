//! The host names at which the API's listener serves only status pages.

use std::net::IpAddr;
use std::sync::Arc;

use resource::{Resource, ResourceSet, StatusPageSpec};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// A page and its domain, as they were stored before pages could share the API's port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OlderPage {
    pub(crate) created_at_ms: u64,
    pub(crate) domain: String,
}

/// The names that keep the API and the web UI, even if a page has one as its `domain`.
#[derive(Debug, Clone)]
pub(crate) enum PrivateNames {
    /// `localhost`, IP addresses and these.
    Own {
        /// The coordinator's own name, if that is known.
        name: Option<String>,
        /// Clients may be using the API at the domains of these pages.
        older_pages: Vec<OlderPage>,
    },
    /// Pages have their own port.
    All,
}

impl PrivateNames {
    /// Returns whether `domain` is private as the domain of `page`, which is `None` for a new page.
    pub(crate) fn contains(&self, domain: &str, page: Option<&Resource<StatusPageSpec>>) -> bool {
        let Self::Own { name, older_pages } = self else {
            return true;
        };
        let is_same_page = |older: &OlderPage| {
            page.is_some_and(|page| page.created_at_ms == older.created_at_ms)
                && is_same_host(&older.domain, domain)
        };

        name.as_deref().is_some_and(|own| is_same_host(own, domain))
            || is_same_host("localhost", domain)
            || domain.parse::<IpAddr>().is_ok()
            || older_pages.iter().any(is_same_page)
    }
}

/// The current domains of the status pages, without the private names.
#[derive(Debug, Clone)]
pub(crate) struct PublicNames {
    pub(crate) private: PrivateNames,
    pub(crate) resources: watch::Receiver<Arc<ResourceSet>>,
}

impl PublicNames {
    /// Returns whether a host name, without a port, is public.
    pub(crate) fn contains(&self, name: &str) -> bool {
        let resources = self.resources.borrow();
        resources.status_pages.values().any(|page| {
            let domain = page.spec.domain.as_deref();
            domain.is_some_and(|domain| is_same_host(domain, name))
                && !self.private.contains(name, Some(page))
        })
    }
}

/// Compares host names, ignoring case and a final dot.
pub(crate) fn is_same_host(one: &str, other: &str) -> bool {
    one.trim_end_matches('.')
        .eq_ignore_ascii_case(other.trim_end_matches('.'))
}

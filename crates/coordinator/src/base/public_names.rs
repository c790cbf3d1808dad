//! The host names at which the API's listener serves only status pages.

use std::net::IpAddr;
use std::sync::Arc;

use resource::ResourceSet;
use tokio::sync::watch;

/// The names that keep the API and the web UI, even if a page has one as its `domain`.
#[derive(Debug, Clone)]
pub(crate) enum PrivateNames {
    /// `localhost`, IP addresses and the coordinator's own name, if that is known.
    Own(Option<String>),
    /// Pages have their own port, and the API may be using any of their names.
    All,
}

impl PrivateNames {
    fn contains(&self, name: &str) -> bool {
        match self {
            Self::Own(own) => {
                own.as_deref().is_some_and(|own| is_same_host(own, name))
                    || is_same_host("localhost", name)
                    || name.parse::<IpAddr>().is_ok()
            }
            Self::All => true,
        }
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
        let pages = resources.status_pages.values();
        let mut domains = pages.filter_map(|page| page.spec.domain.as_deref());
        domains.any(|domain| is_same_host(domain, name)) && !self.private.contains(name)
    }
}

/// Compares host names, ignoring case and a final dot.
pub(crate) fn is_same_host(one: &str, other: &str) -> bool {
    one.trim_end_matches('.')
        .eq_ignore_ascii_case(other.trim_end_matches('.'))
}

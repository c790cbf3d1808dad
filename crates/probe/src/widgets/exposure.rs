//! Classifies a server by its address, which decides where its users can load assets from.

use std::net::IpAddr;

use dial::{AddressPolicy, Origin};
use url::{Host, Url};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exposure {
    Public,
    Private,
    /// Only a proxy knows the server's address.
    Unknown,
}

impl Exposure {
    pub(super) fn of(server: &Url, address: Option<IpAddr>) -> Self {
        match address.or_else(|| literal_address(server)) {
            Some(ip) if is_public(ip) => Self::Public,
            Some(_) => Self::Private,
            None => Self::Unknown,
        }
    }

    /// Returns whether the URL alone shows that the server's users cannot reach an asset.
    pub(super) fn excludes(self, asset: &Url) -> bool {
        literal_address(asset).is_some_and(|ip| match self {
            Self::Public => !is_public(ip),
            Self::Private => false,
            Self::Unknown => ip.is_loopback(),
        })
    }
}

fn is_public(ip: IpAddr) -> bool {
    AddressPolicy::default()
        .admit(ip, 443, Origin::Remote)
        .is_ok()
}

fn literal_address(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Domain(name) => {
            let last_label = name.trim_end_matches('.').rsplit('.').next()?;
            (last_label == "localhost").then_some(IpAddr::from([127, 0, 0, 1]))
        }
        Host::Ipv4(ip) => Some(ip.into()),
        Host::Ipv6(ip) => Some(ip.into()),
    }
}

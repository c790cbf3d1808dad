//! What agents report about the addresses of a target, and what is concluded about each.

use std::net::IpAddr;

use model::Reason;

use crate::Ms;

/// How an agent tried an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttemptKind {
    /// A check of TCP and TLS alone.
    Handshake,
    /// A check with MCP requests.
    Request,
    /// A probe, which is also a vote.
    Probe,
}

/// One agent's attempt at one address.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// The address.
    pub address: IpAddr,
    /// What the agent tried.
    pub kind: AttemptKind,
    /// Why it failed, if it did.
    pub error: Option<Reason>,
    /// When it started.
    pub began: Ms,
}

/// The kinds of address in a complete DNS answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DnsFacts {
    /// Whether it has a public IPv4 address.
    pub has_public_ipv4: bool,
    /// Whether it has a public IPv6 address.
    pub has_public_ipv6: bool,
    /// One of its other addresses.
    pub private_address: Option<IpAddr>,
}

impl DnsFacts {
    /// Returns whether the name has only IPv6 addresses, public or not.
    pub(crate) fn lacks_ipv4(self) -> bool {
        // Agents report a private IPv4 address in preference to a private IPv6 address.
        !self.has_public_ipv4
            && self
                .private_address
                .map_or(self.has_public_ipv6, |address| address.is_ipv6())
    }
}

/// Whether an address works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressState {
    /// No agent's latest attempt has failed.
    Ok,
    /// Attempts fail, but the address is not known to be the cause.
    Suspect,
    /// It fails for agents that succeed at another address.
    Bad,
}

impl AddressState {
    /// Returns the word in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Suspect => "suspect",
            Self::Bad => "bad",
        }
    }
}

/// The state of one address of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressView {
    /// The address.
    pub address: IpAddr,
    /// Whether it works.
    pub state: AddressState,
    /// Its latest error, unless it works.
    pub reason: Option<Reason>,
    /// When it began to fail.
    pub since: Option<Ms>,
    /// The agents whose latest attempt succeeded.
    pub ok: Vec<String>,
    /// The agents whose latest attempt failed.
    pub failing: Vec<String>,
}

/// Where an agent's probes last reached the target.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ProbedPath {
    /// The agent's name.
    pub agent: String,
    /// The address.
    pub address: IpAddr,
    /// The usual round trip. `None` while it rises, or while probes fail or lose packets.
    pub steady_ms: Option<u16>,
}

//! Selects the issuers that discovery tries, and restricts its result to a pinned one.

use std::collections::VecDeque;

use url::Url;

use super::Discovery;
use crate::authorizer::is_same_issuer;
use crate::place;

/// The maximum number of a resource's authorization servers that are tried. More are unusual.
const MAX_SERVERS: usize = 3;

/// Parses an issuer, which uses https and has no query or fragment (RFC 8414 §2).
pub(super) fn issuer_url(issuer: &str) -> Option<Url> {
    Url::parse(issuer).ok().filter(|url| {
        place::is_secure_transport(url) && url.query().is_none() && url.fragment().is_none()
    })
}

impl Discovery {
    /// Restricts the result to one issuer, at any position in the target's list.
    #[must_use]
    pub(crate) fn pinned_to(self, pinned: Option<String>) -> Self {
        Self { pinned, ..self }
    }

    /// Returns the issuers to try. No other issuer stands in for a pinned one that is down.
    pub(super) fn candidates(&self, listed: &[String]) -> VecDeque<String> {
        match listed.iter().find(|issuer| self.is_pinned(issuer)) {
            Some(pinned) => VecDeque::from([pinned.clone()]),
            None => listed.iter().take(MAX_SERVERS).cloned().collect(),
        }
    }

    /// Moves an issuer that is not the pinned one from `server` to `other_issuer`. An issuer whose
    /// metadata is unavailable counts if the target lists it instead of the pinned one.
    pub(super) fn enforce_pin(&mut self) {
        let resource = self.found.resource.as_ref();
        let listed = resource.map_or(&[][..], |(_, metadata)| &metadata.authorization_servers);
        if self.pinned.is_none() || listed.iter().any(|issuer| self.is_pinned(issuer)) {
            return;
        }

        let found = self.found.server.as_ref().map(|(_, server)| &server.issuer);
        let named = found.or_else(|| listed.iter().find(|issuer| issuer_url(issuer).is_some()));
        if let Some(other) = named.filter(|issuer| !self.is_pinned(issuer)).cloned() {
            self.found.other_issuer = Some(other);
            self.found.server = None;
        }
    }

    fn is_pinned(&self, issuer: &str) -> bool {
        let pinned = self.pinned.as_deref();
        pinned.is_some_and(|pinned| is_same_issuer(pinned, issuer))
    }
}

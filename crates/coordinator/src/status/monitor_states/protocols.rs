//! The protocol versions, cryptography and certificate expiry that a region's agents last observed.

use std::collections::BTreeSet;
use std::time::Duration;

use model::report::Cryptography;
use model::{Era, Revision, Transport};

use super::probes::Probe;
use super::region::Region;

/// A probe is ignored if it is this much older than the region's newest. Its agent may have left.
const MAX_PROBE_AGE: Duration = Duration::from_secs(3600);

/// The protocol that a server uses. All fields are enums, so they are safe as metric labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServerProtocol {
    pub(crate) era: Era,
    pub(crate) revision: Revision,
    pub(crate) transport: Option<Transport>,
}

impl Region {
    /// Returns the latest probe of each agent that is still probing.
    fn active_probes(&self) -> impl Iterator<Item = &Probe> {
        let newest = self.probes.iter().map(|probe| probe.observed).max();
        let all = self.probes.iter();
        all.filter(move |probe| {
            newest.is_some_and(|newest| newest - probe.observed < MAX_PROBE_AGE)
        })
    }

    /// Returns the earliest expiry among the certificates that clients in this region depend on.
    pub(crate) fn certificate_expires_at(&self) -> Option<jiff::Timestamp> {
        let responders = self
            .active_probes()
            .filter_map(|probe| probe.responder.as_ref());
        responders
            .filter_map(|responder| responder.certificate_expires_at)
            .min()
    }

    /// Returns the lifetime in seconds of the certificate that expires first.
    pub(crate) fn certificate_lifetime(&self) -> Option<u32> {
        let expiry = self.certificate_expires_at()?;
        self.active_probes()
            .filter_map(|probe| probe.responder.as_ref())
            .filter(|responder| responder.certificate_expires_at == Some(expiry))
            .find_map(|responder| responder.certificate_lifetime)
    }

    /// Returns the algorithms of each agent's latest handshake.
    pub(crate) fn cryptography(&self) -> BTreeSet<Cryptography> {
        self.active_probes()
            .filter_map(|probe| probe.responder.as_ref()?.cryptography)
            .collect()
    }

    /// Returns the protocols that the server uses for this region. There can be several if its
    /// instances run different versions.
    pub(crate) fn protocols(&self) -> BTreeSet<ServerProtocol> {
        let parse = |probe: &Probe| {
            let (era, revision) = probe.protocol.negotiated.as_ref()?;
            let responder = probe.responder.as_ref();
            Some(ServerProtocol {
                era: era.parse().ok()?,
                revision: revision.parse().ok()?,
                transport: responder.and_then(|responder| responder.transport),
            })
        };
        self.active_probes().filter_map(parse).collect()
    }
}

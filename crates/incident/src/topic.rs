//! The typed form of a [`Subject`]. No other module takes a subject's name apart.
//!
//! A concern with a prefix is stored as `PREFIX MONITOR`, and a monitor's name has no space. A release
//! that does not know the prefix takes the whole name for a deleted monitor, and closes its incident.

use api_types::incidents::IncidentKind;
use assessment::{Concern, Symptom};

use crate::{Record, Subject};

/// Something that can have a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic<'a> {
    /// One concern of a monitor.
    Monitor(&'a str, Concern),
    /// A part of the mesh, such as `agent eu-1`. Its name must have a space.
    MeshPart(&'a str),
}

impl<'a> Topic<'a> {
    /// Reads a subject.
    #[must_use]
    pub fn of(subject: &'a Subject) -> Self {
        Self::parse(subject.kind, &subject.name)
    }

    /// Reads the first member of an incident. All members have the same concern.
    #[must_use]
    pub fn of_first_member(record: &'a Record) -> Option<Self> {
        Some(Self::parse(
            record.header.kind,
            record.members.keys().next()?,
        ))
    }

    pub(crate) fn parse(kind: IncidentKind, name: &'a str) -> Self {
        let plain = Self::Monitor(name, Concern::plain(kind));
        let Some((prefix, monitor)) = name.split_once(' ') else {
            return plain;
        };

        let is_named =
            |concern: &Concern| concern.kind() == kind && concern.prefix() == Some(prefix);
        match Concern::prefixed().find(is_named) {
            Some(concern) => Self::Monitor(monitor, concern),
            None if kind == IncidentKind::Mesh => Self::MeshPart(name),
            None => plain,
        }
    }

    /// Returns the form that is stored.
    #[must_use]
    pub fn subject(self) -> Subject {
        match self {
            Self::Monitor(monitor, concern) => match concern.prefix() {
                Some(prefix) => {
                    debug_assert!(
                        Concern::prefixed().any(|known| known == concern),
                        "add {concern:?} to Concern::prefixed"
                    );
                    Subject::new(concern.kind(), format!("{prefix} {monitor}"))
                }
                None => Subject::new(concern.kind(), monitor),
            },
            Self::MeshPart(name) => Subject::new(IncidentKind::Mesh, name),
        }
    }

    /// Returns the monitor's name, or `None` for a part of the mesh.
    #[must_use]
    pub const fn monitor(self) -> Option<&'a str> {
        match self {
            Self::Monitor(monitor, _) => Some(monitor),
            Self::MeshPart(_) => None,
        }
    }

    /// Returns the concern, or `None` for a part of the mesh.
    #[must_use]
    pub const fn concern(self) -> Option<Concern> {
        match self {
            Self::Monitor(_, concern) => Some(concern),
            Self::MeshPart(_) => None,
        }
    }

    /// Returns whether this is `concern` of any monitor.
    #[must_use]
    pub fn is(self, concern: Concern) -> bool {
        self.concern() == Some(concern)
    }

    /// Returns the symptom of a network finding.
    #[must_use]
    pub const fn symptom(self) -> Option<Symptom> {
        if let Self::Monitor(_, Concern::Network(symptom)) = self {
            Some(symptom)
        } else {
            None
        }
    }
}

/// Returns the name that users see for a member's row. Those of the mesh keep their whole name.
#[must_use]
pub fn member_name(name: &str) -> &str {
    let shown = name.split_once(' ').filter(|(prefix, _)| {
        Concern::prefixed()
            .any(|concern| concern.kind() != IncidentKind::Mesh && concern.prefix() == Some(prefix))
    });
    shown.map_or(name, |(_, monitor)| monitor)
}

impl Subject {
    pub(crate) fn member_name(&self) -> &str {
        member_name(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use IncidentKind::{Availability, Contract, Expiry, Manual, Mesh, Slo};

    #[test]
    fn every_spelling_that_releases_have_stored_survives_a_round_trip() {
        let docs = |concern| Topic::Monitor("docs", concern);
        let finding = |symptom| docs(Concern::Network(symptom));
        for (kind, name, topic) in [
            (Availability, "docs", docs(Concern::Verdict)),
            (Availability, "widgets docs", docs(Concern::Widgets)),
            (Availability, "loss docs", finding(Symptom::Loss)),
            (
                Availability,
                "slow_network docs",
                finding(Symptom::SlowNetwork),
            ),
            (
                Availability,
                "slow_server docs",
                finding(Symptom::SlowServer),
            ),
            (Availability, "over_limit docs", finding(Symptom::OverLimit)),
            (
                Availability,
                "bad_address docs",
                finding(Symptom::BadAddress),
            ),
            (
                Availability,
                "ipv4_broken docs",
                finding(Symptom::Ipv4Broken),
            ),
            (
                Availability,
                "ipv6_broken docs",
                finding(Symptom::Ipv6Broken),
            ),
            (Availability, "no_ipv4 docs", finding(Symptom::NoIpv4)),
            (
                Availability,
                "private_address docs",
                finding(Symptom::PrivateAddress),
            ),
            (Contract, "docs", docs(Concern::Contract)),
            (Expiry, "docs", docs(Concern::Expiry)),
            (Slo, "docs", docs(Concern::Slo)),
            (Manual, "docs", docs(Concern::Manual)),
            (Mesh, "docs", docs(Concern::Gap)),
            (Mesh, "anomaly docs", docs(Concern::Anomaly)),
            (Mesh, "agent eu-1", Topic::MeshPart("agent eu-1")),
            (Mesh, "the cluster", Topic::MeshPart("the cluster")),
        ] {
            let subject = Subject::new(kind, name);
            assert_eq!(Topic::of(&subject), topic);
            assert_eq!(topic.subject(), subject);
            assert_eq!(member_name(name), if kind == Mesh { name } else { "docs" });
        }
    }

    #[test]
    fn a_bare_or_unknown_prefix_belongs_to_the_monitors_name() {
        for name in ["widgets", "loss", "future docs"] {
            let subject = Subject::new(Availability, name);
            assert_eq!(Topic::of(&subject), Topic::Monitor(name, Concern::Verdict));
        }
    }
}

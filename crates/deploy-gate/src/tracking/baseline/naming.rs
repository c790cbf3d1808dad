//! Decides whether the server's version follows the deploys, so that an old one shows a missing release.

use std::collections::BTreeMap;

use api_types::gate_evidence::Decision;

use super::tenures::{Tenures, is_promoted_by_hand};
use crate::Ms;
use crate::former_versions::without_prefix;
use crate::tracking::findings::is_version_of;
use crate::tracking::{History, unix_ms};

/// A server can report a new version in every response.
const MAX_VERSIONS: usize = 64;

/// A name of a release that the gate's own replaces.
#[derive(Debug, Clone)]
struct FormerName {
    name: String,
    deployed: Ms,
    /// Whether it is the last accepted release, and another marker precedes it.
    may_have_followed: bool,
}

/// The names of earlier releases, and the versions that the server has reported.
#[derive(Debug, Clone, Default)]
pub(super) struct Naming {
    former: Vec<FormerName>,
    /// When each version was first seen.
    reported: BTreeMap<String, Ms>,
}

impl Naming {
    pub(super) fn new(tenures: &Tenures<'_>, history: &History) -> Self {
        let mut naming = Self::default();
        for gate in &history.gates {
            for seen in &gate.findings.versions {
                naming.add_version(&seen.version, unix_ms(gate.started_at));
            }
        }

        let Some((own, earlier)) = tenures.0.split_last() else {
            return naming;
        };
        let (own_names, mut is_replaced) = (own.names(), false);
        for (index, tenure) in earlier.iter().enumerate().rev() {
            let (gate, names) = (tenure.latest_gate(), tenure.names_like(own));
            let decision = gate.map(|gate| &gate.decision);
            // A fix may keep the version of a rejected release. Its probes show whether it has arrived.
            let is_rejected = decision.is_some_and(|it| *it == Decision::Rollback);
            if is_rejected || names.is_empty() && !gate.is_some_and(is_promoted_by_hand) {
                continue;
            }
            let is_own = |name: &String| own_names.iter().any(|own| may_report(own, name));
            let names = names.into_iter().filter(|name| !is_own(name));
            naming.former.extend(names.map(|name| FormerName {
                name,
                deployed: tenure.start(),
                may_have_followed: index > 1 && !is_replaced,
            }));

            // A promotion has settled what the server reported, also if that was an older name.
            if decision.is_some_and(|it| *it == Decision::Promote) {
                break;
            }
            is_replaced |= tenures.is_approved(index);
        }
        naming
    }

    pub(super) fn add_version(&mut self, version: &str, at: Ms) {
        if let Some(first) = self.reported.get_mut(version) {
            *first = at.min(*first);
        } else if self.reported.len() < MAX_VERSIONS {
            self.reported.insert(version.to_owned(), at);
        }
    }

    /// Returns the names that the server has taken with an earlier deploy.
    ///
    /// A server whose version never changes can have the name of one release too. The version must
    /// therefore have changed, unless nothing is known from before that release.
    pub(super) fn followed(&self) -> Vec<String> {
        let is_followed = |former: &&FormerName| {
            let mut reported = self.reported.iter();
            let own = reported.find(|(version, _)| is_version_of(version, &former.name));
            own.is_some_and(|(_, first)| {
                self.reported.len() > 1 || former.may_have_followed && *first >= former.deployed
            })
        };
        let followed = self.former.iter().filter(is_followed);
        followed.map(|former| former.name.clone()).collect()
    }
}

/// Returns whether the release `name` may report `version`. `git describe` calls a later commit
/// `v1.5-3-g9f8d111`, while the server still says `1.5`.
fn may_report(name: &str, version: &str) -> bool {
    let rest = without_prefix(name).strip_prefix(without_prefix(version));
    is_version_of(version, name) || rest.is_some_and(|rest| rest.starts_with('-'))
}

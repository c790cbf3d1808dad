//! Shares the facts that cross shards with the other replicas of a cluster.
//!
//! Each replica describes its own monitors in a [`Digest`], and stores the latest digest of every
//! other replica. A digest holds state rather than events, so it can be repeated or withdrawn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use verdict::Ms;

use super::disagreement::Counts;
use super::{MonitorEntry, MonitorStates, State, TwinState};

/// Maximum number of twins that a digest asks for, and that it describes.
const MAX_TWINS: usize = 512;
/// How often a digest's disagreement counts are updated. They change with almost every result.
const DISAGREEMENT_INTERVAL: Ms = 5000;

/// What the other replicas need to know about one replica's monitors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Digest {
    mesh: verdict::mesh::Digest,
    disagreements: BTreeMap<String, Counts>,
    /// The twins on other replicas whose state is needed, each with the start of the latest
    /// suspicion against a monitor that names it. A later suspicion makes the twin probe.
    wanted_twins: BTreeMap<String, Option<Ms>>,
    /// The state of the twins on this replica that other replicas want.
    twins: BTreeMap<String, TwinState>,
}

/// The state that only a replica of a cluster has.
#[derive(Debug, Default)]
pub(super) struct Cluster {
    /// The digests of the other replicas, without the part that the mesh stores.
    others: BTreeMap<String, Digest>,
    /// The monitors that may need the state of a twin on another replica.
    comparing: BTreeSet<Arc<str>>,
    /// The disagreement counts in this replica's digest, and when to update them.
    disagreements: BTreeMap<String, Counts>,
    disagreements_due: Ms,
}

impl Cluster {
    /// Returns the state of a wanted twin, once its replica has sent it.
    pub(super) fn twin(&self, twin: &str) -> Option<TwinState> {
        let mut digests = self.others.values();
        digests.find_map(|digest| digest.twins.get(twin).copied())
    }

    /// Returns an agent's disagreement counts on each of the other replicas.
    pub(super) fn disagreements(&self, agent: &str) -> impl Iterator<Item = Counts> {
        let digests = self.others.values();
        digests.filter_map(move |digest| digest.disagreements.get(agent).copied())
    }
}

impl MonitorEntry {
    /// Returns whether a transition is likely, or is still waiting for its explanation.
    fn needs_twin(&self) -> bool {
        let verdict = self.evaluator.standing().verdict;
        let is_settled = matches!(verdict, Verdict::Up | Verdict::Maintenance)
            && self.evaluator.suspected_since().is_none()
            && self.backlog.is_empty();
        !is_settled && !self.is_paused
    }
}

impl State {
    /// Adds a monitor's twin to the digest, if it is needed and not on this replica.
    pub(super) fn want_twin(&mut self, monitor: &str) {
        if let Some(cluster) = &mut self.cluster
            && let Some(entry) = self.monitors.get(monitor)
            && let Some(twin) = &entry.twin
            && entry.needs_twin()
            && !self.monitors.contains_key(twin.as_str())
        {
            cluster.comparing.insert(Arc::clone(&entry.name));
        }
    }

    /// Returns the twins that are still needed, and drops the monitors that no longer need theirs.
    fn wanted_twins(&self, comparing: &mut BTreeSet<Arc<str>>) -> BTreeMap<String, Option<Ms>> {
        let (mut wanted, mut settled) = (BTreeMap::new(), Vec::new());
        for monitor in comparing.iter().take(MAX_TWINS) {
            let entry = self.monitors.get(monitor).filter(|it| it.needs_twin());
            if let Some(entry) = entry
                && let Some(twin) = &entry.twin
            {
                let latest: &mut Option<Ms> = wanted.entry(twin.to_string()).or_default();
                *latest = entry.evaluator.suspected_since().max(*latest);
            } else {
                settled.push(Arc::clone(monitor));
            }
        }
        for monitor in settled {
            comparing.remove(&monitor);
        }
        wanted
    }

    fn set_digest(&mut self, replica: &str, mut digest: Option<Digest>, now: Ms) {
        let mesh = digest.as_mut().map(|it| std::mem::take(&mut it.mesh));
        self.mesh.handle_digest(replica, mesh, now);
        let before = self.cluster.get_or_insert_default().others.remove(replica);
        let Some(digest) = digest else {
            return;
        };
        let asked = before.map(|it| it.wanted_twins).unwrap_or_default();
        for (twin, suspected) in &digest.wanted_twins {
            if *suspected > asked.get(twin).copied().flatten() {
                self.probe_twin(twin);
            }
        }
        let cluster = self.cluster.get_or_insert_default();
        cluster.others.insert(replica.to_owned(), digest);
    }
}

impl MonitorStates {
    /// Returns this replica's digest. The first call must precede the first monitor.
    pub(crate) fn digest(&self, now: Instant) -> Digest {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let mut cluster = state.cluster.take().unwrap_or_default();
        if cluster.disagreements_due <= at {
            cluster.disagreements_due = at + DISAGREEMENT_INTERVAL;
            cluster.disagreements = state.disagreements.all(at);
        }
        let wanted = cluster
            .others
            .values()
            .flat_map(|it| it.wanted_twins.keys());
        let twins = wanted.filter_map(|twin| {
            let inside = state.local_twin(twin, at)?;
            Some((twin.clone(), inside))
        });
        let twins = twins.take(MAX_TWINS).collect();
        let digest = Digest {
            mesh: state.mesh.digest(at),
            disagreements: cluster.disagreements.clone(),
            wanted_twins: state.wanted_twins(&mut cluster.comparing),
            twins,
        };
        state.cluster = Some(cluster);
        digest
    }

    /// Replaces another replica's digest, or withdraws it if `digest` is `None`.
    pub(crate) fn apply_digest(&self, replica: &str, digest: Option<Digest>, now: Instant) {
        self.update_mesh(now, |state, at| state.set_digest(replica, digest, at));
    }

    /// Withdraws the digests of all other replicas.
    pub(crate) fn withdraw_digests(&self, now: Instant) {
        self.update_mesh(now, |state, at| {
            let replicas = state.cluster.iter().flat_map(|it| it.others.keys());
            let replicas: Vec<String> = replicas.cloned().collect();
            for replica in replicas {
                state.set_digest(&replica, None, at);
            }
        });
    }
}

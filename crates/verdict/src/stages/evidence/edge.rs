//! Attributes failures to an edge (the address or CDN location that serves an agent) or to a server
//! instance behind it.

use model::Reason;

use crate::agent_set::AgentSet;
use crate::labels::Scope;
use crate::witness::MAX_WITNESSES;
use crate::{Ms, ProbeResult};

/// Maximum number of tracked edges, and of tracked instances. Further ones are treated as unknown.
const MAX_NAMES: usize = 16;
/// Longer names are ignored.
const MAX_NAME_BYTES: usize = 64;
/// An instance is dropped when it has not responded for this long.
const INSTANCE_TTL: Ms = 300_000;
/// To blame an edge, fewer than one in this many failing agents may use an edge that works for
/// others.
const OUTLIER_RATIO: usize = 4;
/// Responses needed before an instance counts as broken or healthy.
const MIN_RESPONSES: u32 = 3;
/// After this many consecutive successes or failures, the count of the opposite kind is reset.
const DECISIVE_STREAK: u32 = 5;

/// Returns whether a probe got no address to try. The edge of its agent's earlier probes is then not to blame.
pub(crate) const fn is_lookup_failure(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::DnsNxdomain
            | Reason::DnsNoData
            | Reason::DnsTimeout
            | Reason::DnsServfail
            | Reason::DnsBlockedAddr
    )
}

/// Recent results from one server instance.
#[derive(Debug)]
struct Instance {
    name: String,
    oks: u32,
    fails: u32,
    /// Number of consecutive responses with the same result as the last one.
    streak: u32,
    was_ok: bool,
    last_seen: Ms,
}

impl Instance {
    fn record(&mut self, is_ok: bool, now: Ms) {
        let streak = if self.was_ok == is_ok { self.streak } else { 0 };
        self.streak = streak.saturating_add(1);
        (self.was_ok, self.last_seen) = (is_ok, now);
        let (same, other) = if is_ok {
            (&mut self.oks, &mut self.fails)
        } else {
            (&mut self.fails, &mut self.oks)
        };
        *same = same.saturating_add(1);
        if self.streak >= DECISIVE_STREAK {
            *other = 0;
        }
    }
}

/// The edge that serves each agent, and the recently seen instances.
#[derive(Debug, Default)]
pub(crate) struct Edges {
    names: Vec<String>,
    /// For each agent, the one-based index of its edge in `names`, or 0 if unknown.
    by_agent: Vec<u8>,
    instances: Vec<Instance>,
}

impl Edges {
    /// Records the edge and the instance that served a probe.
    pub(crate) fn record(&mut self, index: usize, seen: &ProbeResult, now: Ms) {
        if let Some(edge) = &seen.edge {
            let edge = self.intern(edge);
            if self.by_agent.len() <= index {
                self.by_agent.resize((index + 1).min(MAX_WITNESSES), 0);
            }
            if let Some(slot) = self.by_agent.get_mut(index) {
                *slot = edge;
            }
        }

        self.instances
            .retain(|known| now.saturating_sub(known.last_seen) <= INSTANCE_TTL);
        let Some(name) = &seen.instance else { return };
        let is_ok = seen.outcome.reason().is_none();
        let known = self.instances.iter_mut().find(|known| known.name == *name);
        if let Some(known) = known {
            known.record(is_ok, now);
        } else if self.instances.len() < MAX_NAMES && name.len() <= MAX_NAME_BYTES {
            self.instances.push(Instance {
                name: name.clone(),
                oks: u32::from(is_ok),
                fails: u32::from(!is_ok),
                streak: 1,
                was_ok: is_ok,
                last_seen: now,
            });
        }
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>]) {
        let edge =
            |old: &Option<usize>| *old.and_then(|index| self.by_agent.get(index)).unwrap_or(&0);
        self.by_agent = before.iter().map(edge).collect();
    }

    /// Like [`Self::failing`], but only if the edges explain the failures at least as simply as
    /// `faults` regions and providers do. An edge that only one agent uses cannot be distinguished
    /// from that agent's network path.
    pub(crate) fn explanation(
        &self,
        failing: AgentSet,
        ok: AgentSet,
        faults: u32,
    ) -> Option<Scope> {
        let mut edges = self.edges_of(failing)?;
        edges.sort_unstable();
        edges.dedup();
        let count = u32::try_from(edges.len()).unwrap_or(u32::MAX);
        let is_simpler = count <= faults && (faults > 1 || count < failing.len());
        self.failing(failing, ok).filter(|_| is_simpler)
    }

    /// Returns the one-based index of an edge name, adding it if necessary, or 0 if it cannot be
    /// tracked.
    fn intern(&mut self, name: &str) -> u8 {
        let known = self.names.iter().position(|known| known == name);
        let index = known.or_else(|| {
            // Edges change over time, so reuse an entry that no agent refers to any more.
            let is_in_use = |index| {
                self.by_agent
                    .iter()
                    .any(|edge| usize::from(*edge) == index + 1)
            };
            let free =
                (0..MAX_NAMES).find(|index| *index >= self.names.len() || !is_in_use(*index));
            let index = free.filter(|_| name.len() <= MAX_NAME_BYTES)?;
            if index < self.names.len() {
                name.clone_into(&mut self.names[index]);
            } else {
                self.names.push(name.to_owned());
            }
            Some(index)
        });
        index.map_or(0, |index| u8::try_from(index + 1).unwrap_or(0))
    }

    /// Returns the edge of each agent in `set`, or `None` if any of them is unknown.
    fn edges_of(&self, set: AgentSet) -> Option<Vec<u8>> {
        let edge = |index: usize| self.by_agent.get(index).copied().filter(|edge| *edge != 0);
        set.iter().map(edge).collect()
    }

    /// Returns a scope that names the edges used only by failing agents. Returns `None` if too many
    /// failing agents share an edge with an agent that succeeds.
    pub(crate) fn failing(&self, failing: AgentSet, ok: AgentSet) -> Option<Scope> {
        if self.names.len() < 2 || failing.is_empty() || ok.is_empty() {
            return None;
        }
        let (mut failing, ok) = (self.edges_of(failing)?, self.edges_of(ok)?);
        let all = failing.len();
        failing.retain(|edge| !ok.contains(edge));
        if (all - failing.len()) * OUTLIER_RATIO >= all {
            return None;
        }
        failing.sort_unstable();
        failing.dedup();
        let name = |edge: &u8| self.names[usize::from(*edge) - 1].clone();
        Some(Scope::Edges(failing.iter().map(name).collect()))
    }

    /// Returns a scope that names the instances that always fail, provided that the others never
    /// do.
    pub(crate) fn broken_instances(&self) -> Option<Scope> {
        let instances = || self.instances.iter();
        let is_mixed = instances().any(|instance| instance.oks > 0 && instance.fails > 0);
        let has_good =
            instances().any(|instance| instance.fails == 0 && instance.oks >= MIN_RESPONSES);

        let broken =
            instances().filter(|instance| instance.oks == 0 && instance.fails >= MIN_RESPONSES);
        let names = Vec::from_iter(broken.map(|instance| instance.name.clone()));
        let is_conclusive = !names.is_empty() && has_good && !is_mixed;
        is_conclusive.then_some(Scope::Instances(names))
    }
}

//! Compact in-memory copies of the monitors and their ordinals.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Weak};

use model::{Monitor, MonitorDefinition, MonitorId, TargetUrl};

/// Number of recently used templates with which a new spec is compared.
const RECENT_TEMPLATES: usize = 32;

/// All monitors. A spec takes about a kilobyte even if it has only a URL, so specs that differ only
/// in their URL, display name and labels share the other fields in a template.
#[derive(Default)]
pub(crate) struct MonitorCache {
    monitors: BTreeMap<MonitorId, CachedMonitor>,
    /// The stored monitors that could not be decoded.
    pub(crate) unreadable: BTreeSet<MonitorId>,
    /// The most recently used template is first.
    recent: VecDeque<Weak<MonitorDefinition>>,
    /// The URL in every template, which makes templates comparable.
    template_url: Option<TargetUrl>,
}

struct CachedMonitor {
    generation: u64,
    url: Box<TargetUrl>,
    display_name: Option<Box<str>>,
    labels: Box<[(String, String)]>,
    template: Arc<MonitorDefinition>,
}

impl MonitorCache {
    pub(crate) fn contains_key(&self, id: &MonitorId) -> bool {
        self.monitors.contains_key(id)
    }

    pub(crate) fn get(&self, id: &MonitorId) -> Option<Monitor> {
        self.monitors.get_key_value(id).map(expand)
    }

    /// Returns up to `limit` monitors with IDs above `after`, ordered by ID.
    pub(crate) fn page(&self, after: Option<&MonitorId>, limit: usize) -> Vec<Monitor> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let page = self.monitors.range((start, Bound::Unbounded)).take(limit);
        page.map(expand).collect()
    }

    pub(crate) fn insert(&mut self, monitor: Monitor) {
        let mut spec = monitor.spec;
        let template_url = self.template_url.get_or_insert_with(|| spec.url.clone());
        let cached = CachedMonitor {
            generation: monitor.generation,
            url: Box::new(std::mem::replace(&mut spec.url, template_url.clone())),
            display_name: spec.display_name.take().map(Into::into),
            labels: std::mem::take(&mut spec.labels).into_iter().collect(),
            template: self.share(spec),
        };
        self.unreadable.remove(&monitor.id);
        self.monitors.insert(monitor.id, cached);
    }

    pub(crate) fn remove(&mut self, id: &MonitorId) {
        self.unreadable.remove(id);
        self.monitors.remove(id);
    }

    fn share(&mut self, spec: MonitorDefinition) -> Arc<MonitorDefinition> {
        let is_equal =
            |known: &Weak<MonitorDefinition>| known.upgrade().is_some_and(|known| *known == spec);
        let position = self.recent.iter().position(is_equal);
        let known = position.and_then(|at| self.recent.remove(at)?.upgrade());
        let template = known.unwrap_or_else(|| Arc::new(spec));
        self.recent.push_front(Arc::downgrade(&template));
        self.recent.truncate(RECENT_TEMPLATES);
        template
    }
}

fn expand((id, cached): (&MonitorId, &CachedMonitor)) -> Monitor {
    let mut spec = MonitorDefinition::clone(&cached.template);
    spec.url = TargetUrl::clone(&cached.url);
    spec.display_name = cached.display_name.as_deref().map(str::to_owned);
    spec.labels = cached.labels.iter().cloned().collect();
    Monitor {
        id: id.clone(),
        generation: cached.generation,
        spec,
    }
}

/// The ordinals of all monitors. Each agent's name is stored once.
#[derive(Default)]
pub(crate) struct OrdinalCache {
    /// For each monitor, pairs of an index into `agents` and an ordinal.
    monitors: BTreeMap<MonitorId, Vec<(u32, u32)>>,
    agents: Vec<String>,
    indices: BTreeMap<String, u32>,
}

impl OrdinalCache {
    pub(crate) fn get(&self, monitor: &MonitorId, agent: &str) -> Option<u32> {
        let index = self.indices.get(agent)?;
        let mut pairs = self.monitors.get(monitor)?.iter();
        pairs.find(|(other, _)| other == index).map(|pair| pair.1)
    }

    /// Returns the agents of a monitor with their ordinals, ordered by name.
    pub(crate) fn of_monitor(&self, monitor: &MonitorId) -> Vec<(String, u32)> {
        let pairs = self.monitors.get(monitor).into_iter().flatten();
        let named = pairs.map(|(index, ordinal)| (self.agents[*index as usize].clone(), *ordinal));
        let mut named: Vec<(String, u32)> = named.collect();
        named.sort_unstable();
        named
    }

    /// Adds the ordinal of an agent that does not have one for this monitor.
    pub(crate) fn insert(&mut self, monitor: MonitorId, agent: String, ordinal: u32) {
        let next = u32::try_from(self.agents.len()).unwrap_or(u32::MAX);
        let index = *self.indices.entry(agent).or_insert_with_key(|agent| {
            self.agents.push(agent.clone());
            next
        });
        self.monitors
            .entry(monitor)
            .or_default()
            .push((index, ordinal));
    }

    pub(crate) fn remove(&mut self, monitor: &MonitorId) {
        self.monitors.remove(monitor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn specs_that_differ_only_in_url_and_labels_share_a_template() {
        let monitor = |n: u32| {
            let mut spec =
                MonitorDefinition::new(format!("https://{n}.example/mcp").parse().unwrap());
            spec.labels.insert("team".to_owned(), n.to_string());
            spec.max_agents = 1 + n % 2;
            Monitor {
                id: format!("m{n}").parse().unwrap(),
                generation: n.into(),
                spec,
            }
        };
        let monitors: Vec<Monitor> = (0..10).map(monitor).collect();
        let mut cache = MonitorCache::default();
        for monitor in &monitors {
            cache.insert(monitor.clone());
        }
        assert_eq!(cache.page(None, 99), monitors);
        let mut cached = cache.monitors.values();
        assert!(cached.all(|cached| Arc::strong_count(&cached.template) == 5));
    }
}

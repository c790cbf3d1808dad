//! The agent's schedule items, indexed by monitor and by origin.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use super::{Item, Spec, SpecDigest};

/// The schedule. No operation on one item visits the others.
#[derive(Debug, Default)]
pub(crate) struct Items {
    by_monitor: BTreeMap<String, Arc<Item>>,
    /// The number of items for each origin and interval.
    intervals: BTreeMap<(String, Duration), usize>,
    /// Each distinct spec, and the number of items that share it.
    specs: BTreeMap<SpecDigest, (Arc<Spec>, usize)>,
}

impl Items {
    pub(crate) fn get(&self, monitor: &str) -> Option<&Arc<Item>> {
        self.by_monitor.get(monitor)
    }

    pub(crate) fn contains(&self, monitor: &str) -> bool {
        self.by_monitor.contains_key(monitor)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_monitor.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_monitor.is_empty()
    }

    /// Returns the IDs of all monitors.
    pub(crate) fn monitors(&self) -> impl Iterator<Item = &String> {
        self.by_monitor.keys()
    }

    /// Adds an item, or replaces the item of its monitor.
    pub(crate) fn insert(&mut self, mut item: Item) {
        self.remove(&item.monitor);
        let shared = self.specs.entry(item.spec.digest);
        let (spec, users) = shared.or_insert((item.spec, 0));
        *users += 1;
        item.spec = Arc::clone(spec);
        let key = (item.origin.clone(), item.interval);
        *self.intervals.entry(key).or_default() += 1;
        self.by_monitor.insert(item.monitor.clone(), Arc::new(item));
    }

    pub(crate) fn remove(&mut self, monitor: &str) {
        let Some(item) = self.by_monitor.remove(monitor) else {
            return;
        };
        if let Entry::Occupied(mut shared) = self.specs.entry(item.spec.digest) {
            shared.get_mut().1 -= 1;
            if shared.get().1 == 0 {
                shared.remove();
            }
        }
        let key = (item.origin.clone(), item.interval);
        if let Entry::Occupied(mut count) = self.intervals.entry(key) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Returns the distinct intervals of an origin's monitors, in ascending order.
    pub(crate) fn intervals(&self, origin: &str) -> impl DoubleEndedIterator<Item = Duration> {
        let range = (origin.to_owned(), Duration::ZERO)..=(origin.to_owned(), Duration::MAX);
        let found = self.intervals.range(range);
        found.map(|((_, interval), _)| *interval)
    }

    /// Returns `true` if any monitor has another origin than `origin`.
    pub(crate) fn has_other_origin(&self, origin: &str) -> bool {
        let ends = [
            self.intervals.first_key_value(),
            self.intervals.last_key_value(),
        ];
        let mut ends = ends.into_iter().flatten();
        ends.any(|((other, _), _)| other != origin)
    }

    /// Applies `change` to the item of a monitor, which then shares its spec with no other.
    #[cfg(test)]
    pub(crate) fn change(&mut self, monitor: &str, change: impl FnOnce(&mut Item)) {
        let mut item = Item::clone(&self.by_monitor[monitor]);
        change(&mut item);
        fastrand::fill(&mut Arc::make_mut(&mut item.spec).digest.0);
        self.insert(item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::item::read;
    use crate::item::tests::item;

    fn add(items: &mut Items, monitor: &str, url: &str, token: &str, seconds: u32) {
        let mut sent = item();
        (sent.monitor_id, sent.interval_ms) = (monitor.to_owned(), seconds * 1000);
        let probe = sent.probe.as_mut().unwrap();
        (probe.url, probe.access_token) = (url.to_owned(), token.into());
        items.insert(read(&sent).unwrap());
    }

    #[test]
    fn monitors_share_a_spec_but_not_their_url_or_credential() {
        let mut items = Items::default();
        add(&mut items, "a", "https://a/mcp", "one", 60);
        add(&mut items, "b", "https://b/mcp", "one", 60);
        add(&mut items, "c", "https://a/mcp", "two", 60);
        let [a, b, c] = ["a", "b", "c"].map(|name| Arc::clone(items.get(name).unwrap()));
        assert!(Arc::ptr_eq(&a.spec, &b.spec));
        assert_eq!(b.plan().url.to_string(), "https://b/mcp");
        assert_eq!(c.spec.template.headers()["authorization"], "Bearer two");
        add(&mut items, "c", "https://a/mcp", "one", 60);
        assert_eq!(items.specs.len(), 1, "the old credential is dropped");
        ["a", "b", "c"].iter().for_each(|name| items.remove(name));
        assert!(items.specs.is_empty() && items.intervals.is_empty());
    }

    #[test]
    fn index_by_origin_follows_changes() {
        let mut items = Items::default();
        let seconds = |items: &Items| -> Vec<u64> {
            let intervals = items.intervals("https://a");
            intervals.map(|interval| interval.as_secs()).collect()
        };
        add(&mut items, "a", "https://a/1", "", 60);
        add(&mut items, "b", "https://a/2", "", 10);
        add(&mut items, "c", "https://a/3", "", 10);
        assert_eq!(seconds(&items), [10, 60]);
        assert!(!items.has_other_origin("https://a"));
        add(&mut items, "b", "https://b/2", "", 5);
        assert_eq!(seconds(&items), [10, 60]);
        assert!(items.has_other_origin("https://a") && items.has_other_origin("https://b"));
        items.remove("c");
        assert_eq!(seconds(&items), [60]);
    }
}

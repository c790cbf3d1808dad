//! Remembers the URIs of widgets that worked, because hosts cache a server's tool list.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::MAX_WIDGETS;
use probe::WidgetUris;

/// How long a URI is still read after a tool last named it.
const RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The tool of each URI, and the latest check in which that tool named it.
#[derive(Debug, Default)]
pub(super) struct KnownUris(BTreeMap<String, (String, Instant)>);

impl KnownUris {
    /// Records a check. Each tool retains the URIs of its two latest releases.
    pub(super) fn update(&mut self, working: WidgetUris, now: Instant) {
        self.0
            .extend(working.into_iter().map(|(uri, tool)| (uri, (tool, now))));

        let mut newest_first = Vec::from_iter(std::mem::take(&mut self.0));
        newest_first.sort_by_key(|(_, (_, seen))| Reverse(*seen));
        let mut releases: BTreeMap<String, Vec<Instant>> = BTreeMap::new();
        newest_first.retain(|(_, (tool, seen))| {
            let times = releases.entry(tool.clone()).or_default();
            times.push(*seen);
            times.dedup();
            times.len() <= 2
        });

        self.0
            .extend(newest_first.into_iter().take(2 * MAX_WIDGETS));
    }

    pub(super) fn recent(&self, now: Instant) -> WidgetUris {
        let recent = self
            .0
            .iter()
            .filter(|(_, (_, seen))| now < *seen + RETENTION);
        recent
            .map(|(uri, (tool, _))| (uri.clone(), tool.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retains_the_previous_release_for_a_day() {
        let start = tokio::time::Instant::now().into_std();
        let mut known = KnownUris::default();
        for (hour, uri, expected) in [
            (0, "a", "a"),
            (1, "b", "ab"),
            (2, "c", "bc"),
            (24, "c", "bc"),
            (25, "c", "c"),
        ] {
            let now = start + Duration::from_secs(3600 * hour);
            known.update([(uri.to_owned(), "map".to_owned())].into(), now);
            assert_eq!(String::from_iter(known.recent(now).into_keys()), expected);
        }
    }
}

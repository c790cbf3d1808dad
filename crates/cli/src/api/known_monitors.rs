//! The existing monitors, for choosing the name of a URL.

use std::collections::{BTreeMap, BTreeSet};

use api_types::monitors::Monitor;
use api_types::{AliasKind, numbered, short_name};
use model::{MonitorId, TargetUrl};

use super::monitors::{self, Filter};
use super::{Error, Options};

#[derive(Default)]
pub(crate) struct KnownMonitors {
    by_name: BTreeMap<MonitorId, Monitor>,
    by_url: BTreeMap<String, Vec<MonitorId>>,
    /// The short aliases, which a new monitor must not take from their monitors.
    aliases: BTreeSet<MonitorId>,
    /// The untried names for each short name, so that similar URLs do not repeat the search.
    candidates: BTreeMap<String, Box<dyn Iterator<Item = String>>>,
}

impl KnownMonitors {
    pub(crate) async fn read(api: &Options) -> Result<Self, Error> {
        let mut known = Self::default();
        for listed in monitors::list(api, &Filter::default()).await? {
            let monitor = listed.monitor;
            if let Some(spec) = monitor.definition() {
                known
                    .by_url
                    .entry(spec.url.as_url().to_string())
                    .or_default()
                    .push(monitor.id.clone());
                known
                    .aliases
                    .extend(AliasKind::Short.read(&monitor.id, &spec));
            }
            known.by_name.insert(monitor.id.clone(), monitor);
        }
        Ok(known)
    }

    pub(crate) fn get(&self, name: &MonitorId) -> Option<&Monitor> {
        self.by_name.get(name)
    }

    /// Returns the name of a monitor that has this URL, or else a free name. No free name is
    /// returned twice.
    pub(crate) fn name_for(
        &mut self,
        url: &TargetUrl,
        is_reserved: impl Fn(&MonitorId) -> bool,
    ) -> MonitorId {
        let mut same_url = self.by_url.get(url.as_url().as_str()).into_iter().flatten();
        if let Some(existing) = same_url.find(|name| !is_reserved(name)) {
            return existing.clone();
        }

        self.candidates
            .entry(short_name(url))
            .or_insert_with_key(|base| Box::new(numbered(base)))
            .map_while(|name| name.parse().ok())
            .find(|name| {
                !is_reserved(name)
                    && !self.by_name.contains_key(name)
                    && !self.aliases.contains(name)
            })
            .unwrap_or_else(|| MonitorId::of_url(url))
    }
}

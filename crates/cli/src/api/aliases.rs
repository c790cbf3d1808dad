//! Finds a monitor by the hashed name of its URL, such as `docs-example-com-5f1c0e6a9b3d7c42`.
//!
//! When `monitor add` chooses a short name such as `docs`, it stores the hashed name in a label, as
//! the monitor's *alias*. A monitor that a person named has no alias, even with the same URL.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::monitors::Monitor;
use model::MonitorId;

use super::monitors::{self, Filter};
use super::{Error, NO_SUCH_MONITOR, OTHER_MONITOR, Options, Request, monitor_path, statuses};

/// The label that holds the alias.
pub(crate) const LABEL: &str = "hashed_name";
/// For more names than this, listing all monitors replaces one request for each name.
const MAX_SINGLE_LOOKUPS: usize = 5;
/// Limits the delay that a coordinator that does not respond adds to a command.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether a name has the form that [`MonitorId::of_url`] produces.
pub(crate) fn is_hashed(name: &MonitorId) -> bool {
    name.as_str().rsplit_once('-').is_some_and(|(_, hash)| {
        hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// Returns the monitor for each of `names` that is the alias of exactly one monitor, and the name
/// of none. Returns nothing if the API fails, which the command's own request then reports.
pub(crate) async fn find(
    api: &Options,
    mut names: BTreeSet<MonitorId>,
) -> BTreeMap<MonitorId, Monitor> {
    if names.len() <= MAX_SINGLE_LOOKUPS && !is_any_missing(api, &names).await {
        return BTreeMap::new();
    }

    let monitors = visible_monitors(api).await.unwrap_or_default();
    for monitor in &monitors {
        names.remove(&monitor.id);
    }

    let mut found = BTreeMap::new();
    for monitor in monitors {
        if let Some(alias) = alias_of(&monitor).filter(|alias| names.contains(alias))
            && found.insert(alias.clone(), monitor).is_some()
        {
            // The alias is ambiguous.
            found.remove(&alias);
            names.remove(&alias);
        }
    }
    found
}

fn alias_of(monitor: &Monitor) -> Option<MonitorId> {
    monitor.definition()?.labels.get(LABEL)?.parse().ok()
}

async fn is_any_missing(api: &Options, names: &BTreeSet<MonitorId>) -> bool {
    for name in names {
        let request = Request::get(&monitor_path(name.as_str(), "")).timeout(LOOKUP_TIMEOUT);
        if let Err(error) = api.send(&request).await {
            return matches!(error, Error::Refused { kind, .. } if kind == NO_SUCH_MONITOR || kind == OTHER_MONITOR);
        }
    }
    false
}

async fn visible_monitors(api: &Options) -> Result<Vec<Monitor>, Error> {
    match monitors::list(api, &Filter::default()).await {
        Ok(all) => Ok(all.into_iter().map(|listed| listed.monitor).collect()),
        // A restricted key may list only the statuses of its monitors.
        Err(Error::Refused { kind, .. }) if kind == OTHER_MONITOR => {
            let mut own = Vec::new();
            for (name, _) in statuses::pages(api, &Filter::default()).await? {
                own.extend(monitors::find(api, &name).await?);
            }
            Ok(own)
        }
        Err(error) => Err(error),
    }
}

//! Finds monitors by their aliases, which [`AliasKind`] defines.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::AliasKind;
use api_types::monitors::Monitor;
use model::MonitorId;

use super::monitors::{self, Filter};
use super::{Error, NO_SUCH_MONITOR, OTHER_MONITOR, Options, Request, monitor_path, statuses};

/// Up to this many names are first read one by one, which is cheaper than a search by label.
const MAX_SINGLE_LOOKUPS: usize = 5;
/// Limits the delay that a coordinator that does not respond adds to a command.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the monitor for each of `names` that is the alias of exactly one monitor, and the name
/// of none. Returns nothing if the API fails, which the command's own request then reports.
pub(crate) async fn find(
    api: &Options,
    names: BTreeSet<MonitorId>,
) -> BTreeMap<MonitorId, Monitor> {
    if names.len() <= MAX_SINGLE_LOOKUPS && !is_any_missing(api, &names).await {
        return BTreeMap::new();
    }

    let mut candidates = BTreeMap::<MonitorId, Vec<Monitor>>::new();
    for kind in BTreeSet::from_iter(names.iter().map(AliasKind::of)) {
        for monitor in labelled_monitors(api, kind).await.unwrap_or_default() {
            let alias = monitor
                .definition()
                .and_then(|spec| kind.read(&monitor.id, &spec));
            if let Some(alias) = alias.filter(|alias| names.contains(alias)) {
                candidates.entry(alias).or_default().push(monitor);
            }
        }
    }

    let mut found = BTreeMap::new();
    for (alias, monitors) in candidates {
        if let Ok([monitor]) = <[Monitor; 1]>::try_from(monitors)
            && is_any_missing(api, [&alias]).await
        {
            found.insert(alias, monitor);
        }
    }
    found
}

/// Returns `false` if the API fails.
pub(crate) async fn is_any_missing(
    api: &Options,
    names: impl IntoIterator<Item = &MonitorId>,
) -> bool {
    for name in names {
        let request = Request::get(&monitor_path(name.as_str(), "")).timeout(LOOKUP_TIMEOUT);
        if let Err(error) = api.send(&request).await {
            return matches!(error, Error::Refused { kind, .. } if kind == NO_SUCH_MONITOR || kind == OTHER_MONITOR);
        }
    }
    false
}

/// Returns at least the visible monitors that have the label of `kind`.
async fn labelled_monitors(api: &Options, kind: AliasKind) -> Result<Vec<Monitor>, Error> {
    match monitors::list(api, &Filter::of_labels(&[kind.label().to_owned()])).await {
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

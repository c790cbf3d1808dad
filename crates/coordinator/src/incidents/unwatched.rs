//! Finds the monitors that have no live agent.

use std::sync::Arc;
use std::time::Duration;

use model::verdict::Verdict;
use tokio::time::Instant;

use super::Sources;
use crate::control::voters::live_voters;

/// How long a list is used. Making one reads every monitor.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The latest list, and when it was made.
#[derive(Debug, Default)]
pub(super) struct Unwatched(Option<(Instant, Vec<Arc<str>>)>);

impl Unwatched {
    pub(super) fn names(&mut self, sources: &Sources) -> impl Iterator<Item = &str> {
        self.0.take_if(|(at, _)| at.elapsed() >= REFRESH_INTERVAL);
        let (_, names) = self
            .0
            .get_or_insert_with(|| (Instant::now(), find(sources)));
        names.iter().map(|name| &**name)
    }
}

fn find(sources: &Sources) -> Vec<Arc<str>> {
    let Sources { fleet, status, .. } = sources;
    let voters = live_voters(fleet, status);
    let are_all_live = voters.len() == fleet.views(Instant::now().into_std()).len();
    let rows = status.summaries().rows().filter(|row| {
        let is_judged = row.summary.independent > 0 && row.verdict() != Verdict::Unknown;
        if row.monitor.is_paused || are_all_live && is_judged {
            return false;
        }
        let id = row.monitor.name.parse().ok();
        let agents = id.and_then(|id| sources.assignments.watchers(&id));
        !agents.iter().flatten().any(|it| voters.contains(it))
    });
    rows.map(|row| Arc::clone(&row.monitor.name)).collect()
}

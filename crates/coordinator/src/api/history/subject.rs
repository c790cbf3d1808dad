//! Finds the monitor whose past a request reads. It may have been deleted.

use model::monitor::Timeout;
use model::{Monitor, MonitorId};
use store::{Store as _, StoreError};
use verdict::Ms;

use crate::api::keys::Caller;
use crate::base::clock::unix_ms;
use crate::history::grades::Grading;
use crate::record::Audience;
use crate::state::AppState;

/// A name that has a monitor or a log.
pub(in crate::api) struct Subject {
    pub(in crate::api) id: MonitorId,
    /// `None` if it has been deleted.
    pub(in crate::api) monitor: Option<Monitor>,
    /// The caller may see nothing before this time.
    pub(in crate::api) visible_from: Ms,
    pub(in crate::api) grading: Grading,
}

impl Subject {
    pub(in crate::api) async fn find(
        state: &AppState,
        caller: &Caller,
        id: MonitorId,
    ) -> Result<Option<Self>, StoreError> {
        let record = &state.features.record;
        let monitor = state.store.monitor(&id).await?;
        if monitor.is_none() && !record.has_log(&id).await? {
            return Ok(None);
        }

        let now = unix_ms(telemetry::clock::wall());
        let audience = Audience::of_key(caller.monitors.as_ref());
        let visible_from = record.visible_from(&id, audience).await?;
        let timing = monitor.as_ref().map(|Monitor { spec, .. }| {
            let throttled = state.scheduling.budgets.interval(&id);
            let interval = throttled.unwrap_or_else(|| spec.interval.duration());
            (interval, spec.timeout(Timeout::Total).duration())
        });
        let grading = Grading {
            access: state.features.incidents.access_history(id.as_str()),
            lapses: state.monitors.credentials.lapses(&id, now),
            timing,
        };
        Ok(Some(Self {
            id,
            monitor,
            visible_from,
            grading,
        }))
    }
}

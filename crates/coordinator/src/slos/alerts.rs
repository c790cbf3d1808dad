//! Evaluates the burn-rate alerts of each SLO, from which incidents are opened.

use alerting::SloAlerts;
use store::EntryValue;
use verdict::Ms;

use super::{Slos, definition, storage};

impl Slos {
    /// Returns the alerts, or `None` if they have not been evaluated since the start.
    pub(crate) fn alerts(&self) -> Option<SloAlerts> {
        self.alerts.lock().clone()
    }

    /// Updates the alerts from the current counts. Returns the writes that store the changes.
    pub(super) fn evaluate_alerts(&self, now: Ms) -> Vec<EntryValue> {
        let definitions = definition::all(&self.sources.resources);
        let (mut all, mut writes) = (SloAlerts::default(), Vec::new());
        for (name, slo) in &mut self.state.lock().slos {
            let Some(definition) = definitions.get(name) else {
                continue;
            };
            let (objective, pager) = (definition.objective, &mut slo.pager);
            slo.alerts = all.evaluate(name, objective, &slo.series, &slo.monitors, pager, now);
            let open = pager.open();
            if slo.head.alerting != open || slo.head.recoveries != *pager.recoveries() {
                slo.head.alerting = open;
                slo.head.recoveries.clone_from(pager.recoveries());
                writes.push(storage::head(name, Some(&slo.head)));
            }
        }
        *self.alerts.lock() = Some(all);
        writes
    }
}

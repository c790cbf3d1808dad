//! Chooses the optional checks of one probe.

use probe::Job;

use crate::core::{Core, now};
use crate::item::Item;
use crate::record::Cause;

impl Core {
    /// Gives a job what this agent remembers, and only the unusual requests that are due.
    pub(super) fn choose_checks(&mut self, job: &mut Job, item: &Item, cause: &Cause) {
        let uses_cache = matches!(cause, Cause::Slot(_)) && !item.is_gated;
        self.logins.share(job, uses_cache);
        if let Some(login) = job.login_check_mut() {
            login.released_at = self.memory.unusual.released_at(&item.monitor);
        }

        job.plan.paused_calls = self.memory.call_pauses.get(item, now()).cloned();

        let confirms = matches!(cause, Cause::Confirmation { .. });
        let periodic = self
            .memory
            .unusual
            .periodic_checks(&item.monitor, confirms, now());
        job.periodic = if cause.runs_all_checks() {
            periodic
        } else {
            periodic.postponed()
        };

        let clients = self.memory.unusual.client_check(item, now());
        job.clients = clients.filter(|_| cause.runs_all_checks());
        if let Some(clients) = &mut job.clients {
            clients.lacks_legacy_era = self.memory.era_checks.is_absent(&item.monitor);
        }
        let browser = self.memory.unusual.browser_check(item, now());
        job.browser = browser.filter(|_| cause.runs_all_checks());
        if let Some(browser) = &mut job.browser {
            browser.lacks_legacy_era = self.memory.era_checks.is_absent(&item.monitor);
        }
    }
}

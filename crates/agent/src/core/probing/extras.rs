//! Chooses the optional checks of one probe.

use probe::Extras;

use crate::core::{Core, now};
use crate::item::Item;
use crate::record::Cause;

impl Core {
    /// Returns the extras of one probe, with the unusual requests that are due.
    pub(super) fn extras(&mut self, item: &Item, cause: &Cause) -> Extras {
        let uses_cache = matches!(cause, Cause::Slot(_)) && !item.is_gated;
        let mut extras = self.logins.share(&item.spec.template.extras, uses_cache);
        if let Some(login) = extras.login_check_mut() {
            login.released_at = self.memory.unusual.released_at(&item.monitor);
        }

        extras.options.paused_calls = self.memory.call_pauses.get(item, now()).cloned();

        let clients = self.memory.unusual.client_check(item, now());
        extras.clients = clients.filter(|_| cause.runs_all_checks());
        if let Some(clients) = &mut extras.clients {
            clients.lacks_legacy_era = self.memory.era_checks.is_absent(&item.monitor);
        }
        let browser = self.memory.unusual.browser_check(item, now());
        extras.browser = browser.filter(|_| cause.runs_all_checks());
        if let Some(browser) = &mut extras.browser {
            browser.lacks_legacy_era = self.memory.era_checks.is_absent(&item.monitor);
        }
        extras
    }
}

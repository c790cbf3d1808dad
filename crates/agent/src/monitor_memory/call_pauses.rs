//! The monitors whose tool calls are paused, because the server has rate-limited one.

use std::collections::BTreeMap;
use std::time::Instant;

use mcp::PausedCalls;

use crate::item::Item;

#[derive(Debug)]
struct Pause {
    /// An edit ends the pause, because it may have changed the calls or the credential.
    generation: u64,
    until: Instant,
    cause: PausedCalls,
}

#[derive(Debug, Default)]
pub(crate) struct CallPauses(BTreeMap<String, Pause>);

impl CallPauses {
    pub(super) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }

    pub(crate) fn pause(&mut self, item: &Item, cause: PausedCalls, until: Instant) {
        let pause = Pause {
            generation: item.generation,
            until,
            cause,
        };
        self.0.insert(item.monitor.clone(), pause);
    }

    /// Returns why a monitor's calls are paused, if they are.
    pub(crate) fn get(&self, item: &Item, now: Instant) -> Option<&PausedCalls> {
        let pause = self.0.get(&item.monitor)?;
        (pause.generation == item.generation && now < pause.until).then_some(&pause.cause)
    }
}

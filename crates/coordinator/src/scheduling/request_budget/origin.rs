//! The combined load of one origin's monitors, and the factor that throttles them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use schedule::Demand;

use super::{ChangedIntervals, MonitorLoad, State, rounded};

/// Up to this number of monitors, an origin is throttled exactly and all of its intervals change at
/// once. Beyond it, that would make each change slow, so the factor changes in steps.
pub(super) const MAX_EXACT_MONITORS: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Origin {
    pub(super) monitors: BTreeSet<MonitorId>,
    pub(super) load: OriginLoad,
    /// Whether the origin's limit throttles its monitors. Used to log the warning only once.
    is_throttled: bool,
}

/// The demands of an origin's monitors. Monitors with equal demands are counted together, so the
/// cost of each method depends only on the number of different demands.
#[derive(Debug, Clone)]
pub(super) struct OriginLoad {
    /// Each demand with its number of monitors, sorted.
    demands: Vec<(Demand, u32)>,
    monitors: usize,
    factor: f64,
}

impl Default for OriginLoad {
    fn default() -> Self {
        Self {
            demands: Vec::with_capacity(1),
            monitors: 0,
            factor: 1.0,
        }
    }
}

impl OriginLoad {
    pub(super) fn add(&mut self, demand: Demand) {
        self.monitors += 1;
        match self.position(demand) {
            Ok(at) => self.demands[at].1 += 1,
            Err(at) => self.demands.insert(at, (demand, 1)),
        }
    }

    pub(super) fn remove(&mut self, demand: Demand) {
        let Ok(at) = self.position(demand) else {
            return;
        };
        self.monitors -= 1;
        self.demands[at].1 -= 1;
        if self.demands[at].1 == 0 {
            self.demands.remove(at);
        }
    }

    /// Recomputes the factor. Returns `true` if it changed.
    pub(super) fn update_factor(&mut self, cap: u32) -> bool {
        let factor = if self.monitors <= MAX_EXACT_MONITORS {
            schedule::load::factor(&self.demands, cap)
        } else {
            schedule::load::stepped_factor(&self.demands, cap, self.factor)
        };
        std::mem::replace(&mut self.factor, factor)
            .total_cmp(&factor)
            .is_ne()
    }

    /// Returns the different demands.
    pub(super) fn demands(&self) -> impl Iterator<Item = &Demand> {
        self.demands.iter().map(|(demand, _)| demand)
    }

    /// Returns the interval of a monitor with `demand` under the current factor.
    pub(super) fn interval(&self, demand: &Demand) -> Duration {
        demand.throttled_interval(self.factor)
    }

    /// Returns the requests per minute under the current factor, without the extra probes of gates.
    pub(super) fn per_minute(&self) -> f64 {
        self.sum(|demand| self.interval(demand))
    }

    fn sum(&self, interval: impl Fn(&Demand) -> Duration) -> f64 {
        let each = self.demands.iter();
        each.map(|(demand, count)| demand.per_minute(interval(demand)) * f64::from(*count))
            .sum()
    }

    fn position(&self, demand: Demand) -> Result<usize, usize> {
        self.demands
            .binary_search_by_key(&demand, |(known, _)| *known)
    }
}

impl State {
    /// Removes a monitor and marks its origin for recomputation.
    pub(super) fn detach(&mut self, id: &MonitorId) -> Option<MonitorLoad> {
        let monitor = self.monitors.remove(id)?;
        if let Some(origin) = self.origins.get_mut(&monitor.origin) {
            origin.monitors.remove(id);
            origin.load.remove(monitor.demand);
            if origin.monitors.is_empty() {
                self.origins.remove(&monitor.origin);
            } else {
                self.changed.insert(Arc::clone(&monitor.origin));
            }
        }
        Some(monitor)
    }

    /// Recomputes an origin's factor and gate intervals. If the factor changed, updates the
    /// intervals of a small origin, or adds a large one to the backlog.
    pub(super) fn recompute_origin(
        &mut self,
        name: &Arc<str>,
        cap: u32,
        changed: &mut ChangedIntervals,
    ) {
        let Some(origin) = self.origins.get_mut(name) else {
            return;
        };
        let requested = origin.load.sum(|demand| demand.interval);
        let is_throttled = requested > f64::from(cap);
        if is_throttled && !origin.is_throttled {
            tracing::warn!(
                origin = %model::text::line(name, 120),
                requests_per_minute = rounded(requested),
                cap,
                "max-requests-per-minute: the monitors of this origin would exceed the limit, \
                 so all of them are probed less often"
            );
        }
        origin.is_throttled = is_throttled;
        if origin.load.update_factor(cap) {
            if origin.monitors.len() <= MAX_EXACT_MONITORS {
                for id in origin.monitors.clone() {
                    self.update_interval(id, changed);
                }
            } else {
                self.backlog.insert(Arc::clone(name), None);
            }
        }
        self.share_among_gates(name, cap, changed);
    }

    /// Applies its origin's current factor to a monitor, and ends a gate interval that is no longer
    /// requested.
    pub(super) fn update_interval(&mut self, id: MonitorId, changed: &mut ChangedIntervals) {
        if let Some(monitor) = self.monitors.get_mut(&id)
            && let Some(origin) = self.origins.get(&monitor.origin)
        {
            let interval = origin.load.interval(&monitor.demand);
            let has_gate_ended =
                !self.gates.contains_key(&id) && monitor.gate_interval.take().is_some();
            if monitor.interval.replace(interval) != Some(interval) || has_gate_ended {
                changed.push((id, interval));
            }
        }
    }
}

//! Tracks the request rate that the schedule causes at each origin, and throttles monitors to keep
//! it within the limit. See [`schedule::load`].

mod gates;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::monitors::{Load, Throttling};
use model::{MonitorId, MonitorSpec, Period};
use parking_lot::{Mutex, MutexGuard};
use schedule::Demand;

use crate::base::sync::copy_in_batches;

/// The request rates of all monitors, grouped by origin.
#[derive(Debug)]
pub(crate) struct RequestBudgets {
    /// Maximum requests per minute from all monitors of one origin together.
    cap: u32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    monitors: BTreeMap<MonitorId, MonitorLoad>,
    origins: BTreeMap<String, Origin>,
    /// Origins whose intervals must be recomputed.
    changed: BTreeSet<String>,
    /// The probe interval that the running gates of each monitor request.
    gates: BTreeMap<MonitorId, Duration>,
}

#[derive(Debug)]
struct MonitorLoad {
    origin: String,
    demand: Demand,
    /// The effective interval, or `None` until it has been computed.
    interval: Option<Duration>,
    /// The shorter interval that is in effect while a gate runs.
    gate_interval: Option<Duration>,
}

#[derive(Debug, Default)]
struct Origin {
    monitors: BTreeSet<MonitorId>,
    /// Whether the origin's limit throttles its monitors. Used to log the warning only once.
    is_throttled: bool,
    /// The requests per minute of its monitors, if they were summed after the last change.
    load: Option<f64>,
}

impl RequestBudgets {
    /// Creates empty budgets with a limit of `cap` requests per minute for each origin.
    pub(crate) fn new(cap: u32) -> Self {
        Self {
            cap,
            state: Mutex::default(),
        }
    }

    /// Records a monitor's spec and number of agents. Takes effect at the next [`Self::recompute`].
    pub(crate) fn set(&self, id: &MonitorId, spec: &MonitorSpec, agents: usize) {
        let demand = demand(spec, agents);
        let origin = spec.url.origin();
        let mut state = self.lock();
        let monitor = state.monitors.get(id);
        if monitor.is_some_and(|monitor| monitor.demand == demand && monitor.origin == origin) {
            return;
        }
        let interval = monitor.and_then(|monitor| monitor.interval);
        let gate_interval = monitor.and_then(|monitor| monitor.gate_interval);
        state.detach(id);
        state.changed.insert(origin.clone());
        let group = state.origins.entry(origin.clone()).or_default();
        group.monitors.insert(id.clone());
        group.load = None;
        let monitor = MonitorLoad {
            origin,
            demand,
            interval,
            gate_interval,
        };
        state.monitors.insert(id.clone(), monitor);
    }

    /// Removes a deleted monitor.
    pub(crate) fn remove(&self, id: &MonitorId) {
        let mut state = self.lock();
        state.detach(id);
        state.monitors.remove(id);
        state.gates.remove(id);
    }

    /// Recomputes the intervals of changed origins. Returns the monitors whose regular interval or
    /// gate interval changed, each with its regular interval.
    pub(crate) fn recompute(&self) -> Vec<(MonitorId, Duration)> {
        let mut state = self.lock();
        let mut changed_intervals = Vec::new();
        for name in std::mem::take(&mut state.changed) {
            let State {
                monitors, origins, ..
            } = &mut *state;
            let Some(origin) = origins.get_mut(&name) else {
                continue;
            };
            let ids: Vec<&MonitorId> = origin.monitors.iter().collect();
            let demands: Vec<Demand> = ids
                .iter()
                .filter_map(|id| Some(monitors.get(*id)?.demand))
                .collect();
            let intervals = schedule::thin(&demands, self.cap);
            for (id, interval) in ids.into_iter().zip(intervals) {
                if let Some(monitor) = monitors.get_mut(id)
                    && monitor.interval.replace(interval) != Some(interval)
                {
                    changed_intervals.push((id.clone(), interval));
                }
            }
            let requested = total(&demands, |demand| demand.interval);
            let is_throttled = requested > f64::from(self.cap);
            if is_throttled && !origin.is_throttled {
                tracing::warn!(
                    origin = %model::text::line(&name, 120),
                    requests_per_minute = rounded(requested),
                    cap = self.cap,
                    "max-requests-per-minute: the monitors of this origin would exceed the limit, \
                     so all of them are probed less often"
                );
            }
            origin.is_throttled = is_throttled;
            origin.load = None;
            changed_intervals.extend(state.share_among_gates(&name, self.cap));
        }
        changed_intervals
    }

    /// Returns a monitor's effective interval, regardless of gates.
    pub(crate) fn interval(&self, id: &MonitorId) -> Option<Duration> {
        self.lock().monitors.get(id)?.interval
    }

    /// Returns a monitor's current load on its target.
    pub(crate) fn load(&self, id: &MonitorId) -> Option<Load> {
        let state = &mut *self.lock();
        let monitor = state.monitors.get(id)?;
        let origin = state.origins.get_mut(&monitor.origin)?;
        let all = origin.monitors.iter();
        let all = all.filter_map(|id| state.monitors.get(id));
        let all = all.map(|monitor| monitor.demand.per_minute(monitor.interval()));
        let all = *origin.load.get_or_insert_with(|| all.sum());
        Some(self.build_load(&monitor.demand, monitor.interval(), all))
    }

    /// Returns the load that a monitor would cause with `spec`, without changing anything.
    pub(crate) fn preview(&self, id: &MonitorId, spec: &MonitorSpec, agents: usize) -> Load {
        let state = self.lock();
        let origin = state.origins.get(&spec.url.origin());
        let others = origin.into_iter().flat_map(|origin| &origin.monitors);
        let others = others.filter(|other| *other != id);
        let others = others.filter_map(|other| Some(state.monitors.get(other)?.demand));
        let mut demands: Vec<Demand> = others.collect();
        let own = demand(spec, agents);
        demands.push(own);
        let intervals = schedule::thin(&demands, self.cap);
        let pairs = demands.iter().zip(&intervals);
        let all = pairs.map(|(demand, interval)| demand.per_minute(*interval));
        let interval = intervals.last().copied().unwrap_or(own.interval);
        self.build_load(&own, interval, all.sum())
    }

    /// Returns each monitor's ID, requests per minute, effective interval and whether it is
    /// throttled.
    pub(crate) fn all(&self) -> Vec<(MonitorId, f64, Duration, bool)> {
        let summary = |id: &MonitorId, monitor: &MonitorLoad| {
            let interval = monitor.interval();
            let load = monitor.requests_per_minute();
            (
                id.clone(),
                load,
                interval,
                interval > monitor.demand.interval,
            )
        };
        copy_in_batches(&self.state, |state| &state.monitors, summary)
    }

    /// Returns an origin's limit and its scheduled load, both in requests per minute. The limit is
    /// the lowest of the coordinator's limit and those of the origin's monitors.
    pub(crate) fn origin_budget(&self, origin: &str) -> (u32, u32) {
        let state = self.lock();
        let ids = state.origins.get(origin).into_iter();
        let ids = ids.flat_map(|origin| &origin.monitors);
        let monitor = ids.filter_map(|id| state.monitors.get(id));
        let (mut cap, mut all) = (self.cap, 0.0);
        for monitor in monitor {
            cap = monitor.demand.cap.map_or(cap, |own| own.min(cap));
            all += monitor.requests_per_minute();
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a sum of non-negative rates that is far below u32::MAX"
        )]
        let all = all.ceil() as u32;
        (cap, all)
    }

    /// Returns a monitor's origin and all monitors of that origin.
    pub(crate) fn origin_of(&self, id: &MonitorId) -> Option<(String, Vec<MonitorId>)> {
        let state = self.lock();
        let origin = &state.monitors.get(id)?.origin;
        let monitors = &state.origins.get(origin)?.monitors;
        Some((origin.clone(), monitors.iter().cloned().collect()))
    }

    fn build_load(&self, demand: &Demand, interval: Duration, all: f64) -> Load {
        let thinned = (interval > demand.interval).then(|| Throttling {
            interval: Period::seconds(interval.as_secs()),
            from: Period::seconds(demand.interval.as_secs()),
        });
        Load {
            requests_per_minute: rounded(demand.per_minute(interval)),
            agents: demand.agents,
            requests_per_probe: demand.requests,
            origin_requests_per_minute: rounded(all),
            cap: demand.cap.map_or(self.cap, |own| own.min(self.cap)),
            thinned,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Detaches a monitor from its origin, and marks the origin's other monitors for recomputation.
    fn detach(&mut self, id: &MonitorId) {
        let Some(monitor) = self.monitors.get(id) else {
            return;
        };
        let name = monitor.origin.clone();
        if let Some(origin) = self.origins.get_mut(&name) {
            origin.monitors.remove(id);
            origin.load = None;
            if origin.monitors.is_empty() {
                self.origins.remove(&name);
            } else {
                self.changed.insert(name);
            }
        }
    }
}

impl MonitorLoad {
    fn interval(&self) -> Duration {
        self.interval.unwrap_or(self.demand.interval)
    }

    /// Returns the current load, including a gate's extra probes.
    fn requests_per_minute(&self) -> f64 {
        let interval = self.gate_interval.unwrap_or(self.interval());
        self.demand.per_minute(interval)
    }
}

fn demand(spec: &MonitorSpec, agents: usize) -> Demand {
    Demand {
        interval: spec.interval.duration(),
        agents: u32::try_from(agents).unwrap_or(u32::MAX),
        requests: spec.requests_per_probe(),
        cap: spec.max_requests_per_minute,
    }
}

fn total(demands: &[Demand], interval: impl Fn(&Demand) -> Duration) -> f64 {
    let each = demands.iter();
    each.map(|demand| demand.per_minute(interval(demand))).sum()
}

/// Rounds to one decimal place, because the load is only an estimate.
fn rounded(load: f64) -> f64 {
    (load * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> MonitorId {
        name.parse().unwrap()
    }

    fn spec(url: &str) -> MonitorSpec {
        let mut spec = MonitorSpec::new(url.parse().unwrap());
        spec.era = model::EraPolicy::Legacy;
        spec
    }

    fn recomputed(budgets: &RequestBudgets) -> Vec<(String, u64)> {
        let changed_intervals = budgets.recompute().into_iter();
        let mut changed_intervals: Vec<_> = changed_intervals
            .map(|(id, interval)| (id.to_string(), interval.as_secs()))
            .collect();
        changed_intervals.sort();
        changed_intervals
    }

    fn named(pairs: &[(&str, u64)]) -> Vec<(String, u64)> {
        let pairs = pairs.iter();
        pairs
            .map(|(id, seconds)| ((*id).to_owned(), *seconds))
            .collect()
    }

    #[test]
    fn load_of_an_origin_follows_each_change() {
        let budgets = RequestBudgets::new(100);
        let total = || budgets.load(&id("a")).unwrap().origin_requests_per_minute;
        budgets.set(&id("a"), &spec("https://x/mcp"), 10);
        let mut totals = vec![total()];
        budgets.set(&id("b"), &spec("https://x/sse"), 10);
        totals.push(total());
        budgets.recompute();
        totals.push(total());
        budgets.remove(&id("b"));
        totals.push(total());
        assert_eq!(totals, [60.0, 120.0, 100.0, 50.0]);
    }

    /// Ten agents with a 60 s interval and six requests per probe send 60 requests per minute.
    #[test]
    fn only_monitors_of_the_same_origin_share_a_limit() {
        let budgets = RequestBudgets::new(100);
        budgets.set(&id("a"), &spec("https://x/mcp"), 10);
        budgets.set(&id("c"), &spec("https://y/mcp"), 10);
        assert_eq!(recomputed(&budgets), named(&[("a", 60), ("c", 60)]));
        assert_eq!(budgets.load(&id("a")).unwrap().thinned, None);
        let preview = budgets.preview(&id("b"), &spec("https://x/sse"), 10);
        budgets.set(&id("b"), &spec("https://x/sse"), 10);
        assert_eq!(recomputed(&budgets), named(&[("a", 72), ("b", 72)]));
        let load = budgets.load(&id("b")).unwrap();
        assert_eq!(load, preview, "the load matches the preview");
        let expected = Load {
            requests_per_minute: 50.0,
            agents: 10,
            requests_per_probe: 6,
            origin_requests_per_minute: 100.0,
            cap: 100,
            thinned: Some(Throttling {
                interval: Period::seconds(72),
                from: Period::seconds(60),
            }),
        };
        assert_eq!(load, expected);
        let (origin, all) = budgets.origin_of(&id("a")).unwrap();
        assert_eq!((&origin[..], all), ("https://x", vec![id("a"), id("b")]));
        // An unchanged monitor changes no interval.
        budgets.set(&id("b"), &spec("https://x/sse"), 10);
        assert_eq!(recomputed(&budgets), []);
        budgets.remove(&id("b"));
        assert_eq!(recomputed(&budgets), named(&[("a", 60)]));
        assert_eq!(budgets.interval(&id("b")), None);
        // Move the monitor to another origin.
        budgets.set(&id("a"), &spec("https://y/mcp"), 10);
        assert_eq!(recomputed(&budgets), named(&[("a", 72), ("c", 72)]));
        assert_eq!(budgets.lock().origins.len(), 1);
    }

    #[test]
    fn a_monitors_own_limit_applies_only_if_it_is_lower() {
        let budgets = RequestBudgets::new(600);
        let mut limited = spec("https://x/mcp");
        limited.max_requests_per_minute = Some(20);
        budgets.set(&id("a"), &limited, 10);
        assert_eq!(recomputed(&budgets), named(&[("a", 180)]));
        assert_eq!(budgets.load(&id("a")).unwrap().cap, 20);
        limited.max_requests_per_minute = Some(100_000);
        assert_eq!(budgets.preview(&id("a"), &limited, 200).cap, 600);
    }
}

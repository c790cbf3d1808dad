//! Describes the request load that a monitor puts on its target.

use api_types::monitors::Load;
use model::{Period, probes_per_day};

use crate::table::plural;

/// Describes the request rate and the number of agents.
pub(super) fn describe(load: &Load) -> String {
    if load.agents == 0 {
        return "no agents yet".to_owned();
    }
    let requests = number(load.requests_per_minute);
    let agents = plural(load.agents.into(), "agent", "agents");
    format!("{requests} requests/min from {agents}")
}

/// States the tool calls of a day, because plans limit them. Returns nothing if there are none.
pub(crate) fn daily_calls(load: &Load, calls: usize, interval: Period) -> String {
    let interval = load
        .thinned
        .as_ref()
        .map_or(interval, |throttle| throttle.interval);
    let each = calls as u64 * probes_per_day(interval);
    match u64::from(load.agents) {
        _ if each == 0 => String::new(),
        0 => format!("{:<9}  {each} tool calls per day from each agent\n", ""),
        agents => format!("{:<9}  {} tool calls per day\n", "", each * agents),
    }
}

/// Explains why a monitor is probed less often than configured. Returns `None` if it is not
/// throttled.
pub(super) fn throttle_warning(load: &Load) -> Option<String> {
    let throttle = load.thinned.as_ref()?;
    Some(format!(
        "throttled: each agent probes every {} instead of every {}, because this monitor, \
         or all monitors of its origin together, may send at most {} requests/min; raise \
         interval or max_requests_per_minute, or lower max_agents",
        throttle.interval, throttle.from, load.cap,
    ))
}

/// Formats a rate, with one decimal place if it is fractional and below 10.
fn number(load: f64) -> String {
    if load < 10.0 && load.fract() > 0.0 {
        format!("{load:.1}")
    } else {
        format!("{load:.0}")
    }
}

#[cfg(test)]
mod tests {
    use api_types::monitors::Throttling;

    use super::*;

    #[test]
    fn describes_load_and_throttling() {
        let load = |requests_per_minute, agents| Load {
            requests_per_minute,
            agents,
            requests_per_probe: 1,
            origin_requests_per_minute: requests_per_minute,
            cap: 30,
            thinned: None,
        };
        assert_eq!(describe(&load(60.0, 10)), "60 requests/min from 10 agents");
        assert_eq!(describe(&load(0.6, 1)), "0.6 requests/min from 1 agent");
        assert_eq!(describe(&load(0.0, 0)), "no agents yet");
        let daily = |calls, agents| daily_calls(&load(1.0, agents), calls, Period::seconds(60));
        assert_eq!(daily(1, 2).trim(), "2880 tool calls per day");
        assert_eq!(
            daily(2, 0).trim(),
            "2880 tool calls per day from each agent"
        );
        assert_eq!(daily(0, 2), "");

        let mut slow = load(30.0, 10);
        slow.thinned = Some(Throttling {
            interval: "2m".parse().unwrap(),
            from: "1m".parse().unwrap(),
        });
        let slow = throttle_warning(&slow).unwrap();
        assert!(
            slow.starts_with("throttled: each agent probes every 2m instead of every 1m"),
            "{slow}"
        );
        assert!(slow.contains("may send at most 30 requests/min"), "{slow}");
        assert_eq!(throttle_warning(&load(1.0, 1)), None);
    }
}

//! The timeouts that a monitor can leave unset, and their defaults.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MonitorDefinition;
use crate::Period;

/// The TypeScript SDK waits this long for a result.
const CALL_TIMEOUT: Period = Period::seconds(60);
const TOTAL_WITHOUT_CALLS: Period = Period::seconds(30);
/// One slow call leaves the other steps their usual time.
pub const TOTAL_WITH_CALLS: Period = Period::seconds(90);

/// A timeout that follows a default while it is not set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Timeout {
    /// The timeout for each tool call.
    #[serde(rename = "call_timeout")]
    Call,
    /// The timeout for the whole probe.
    #[serde(rename = "total_timeout")]
    Total,
}

impl Timeout {
    const ALL: [Self; 2] = [Self::Call, Self::Total];

    /// Returns what releases up to 0.10.0 stored if the user had set nothing.
    const fn former_default(self) -> Period {
        match self {
            Self::Call => Period::seconds(10),
            Self::Total => Period::seconds(30),
        }
    }
}

impl MonitorDefinition {
    /// Returns the value that applies: the monitor's own, or the default.
    #[must_use]
    pub fn timeout(&self, timeout: Timeout) -> Period {
        self.timeout_setting(timeout).unwrap_or(match timeout {
            Timeout::Call => CALL_TIMEOUT,
            Timeout::Total if self.calls.is_empty() => TOTAL_WITHOUT_CALLS,
            Timeout::Total => TOTAL_WITH_CALLS,
        })
    }

    const fn timeout_setting(&self, timeout: Timeout) -> Option<Period> {
        match timeout {
            Timeout::Call => self.call_timeout,
            Timeout::Total => self.total_timeout,
        }
    }

    /// Sets a timeout, or lets it follow its default.
    pub const fn set_timeout(&mut self, timeout: Timeout, value: Option<Period>) {
        match timeout {
            Timeout::Call => self.call_timeout = value,
            Timeout::Total => self.total_timeout = value,
        }
    }

    /// Gives up the default's time for calls as far as a probe, with its idle stream, would otherwise
    /// take longer than `limit`. A timeout that is set stays.
    pub fn fit_default_timeout(&mut self, limit: Duration) {
        let idle = self.idle_stream.map_or(Duration::ZERO, Period::duration);
        let left = limit.saturating_sub(idle);
        if self.total_timeout.is_none() && left < self.timeout(Timeout::Total).duration() {
            let seconds = left.max(TOTAL_WITHOUT_CALLS.duration()).as_secs();
            self.total_timeout = Some(Period::seconds(seconds));
        }
    }

    /// Sets each unset timeout to its default, as the API shows it. Returns those timeouts.
    pub fn fill_timeouts(&mut self) -> Vec<Timeout> {
        let mut unset = Timeout::ALL.to_vec();
        unset.retain(|&timeout| self.timeout_setting(timeout).is_none());
        for &timeout in &unset {
            self.set_timeout(timeout, Some(self.timeout(timeout)));
        }
        unset
    }

    /// Takes over which timeouts `stored` leaves unset, if both have the values that the API has shown
    /// for it. Any other spec says what its author wants.
    pub fn keep_default_timeouts(&mut self, stored: &Self) {
        let is_as_shown = |timeout| self.timeout_setting(timeout) == Some(stored.timeout(timeout));
        if Timeout::ALL.into_iter().all(is_as_shown) {
            (self.call_timeout, self.total_timeout) = (stored.call_timeout, stored.total_timeout);
        }
    }

    /// Unsets the timeouts that have the defaults of 0.10.0. Returns whether there were any.
    pub fn unset_former_default_timeouts(&mut self) -> bool {
        let mut is_changed = false;
        for timeout in Timeout::ALL {
            if self.timeout_setting(timeout) == Some(timeout.former_default()) {
                self.set_timeout(timeout, None);
                is_changed = true;
            }
        }
        is_changed
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(mut fields: Value) -> MonitorDefinition {
        fields["url"] = json!("https://h.example/mcp");
        serde_json::from_value(fields).unwrap()
    }

    fn seconds(spec: &MonitorDefinition) -> [u64; 2] {
        Timeout::ALL.map(|timeout| spec.timeout(timeout).duration().as_secs())
    }

    #[test]
    fn a_call_gets_the_time_that_clients_give_it() {
        let calls = json!([{ "name": "search" }]);
        for (fields, expected) in [
            (json!({}), [60, 30]),
            (json!({ "calls": calls }), [60, 90]),
            (json!({ "calls": calls, "step_timeout": "3s" }), [60, 90]),
            (json!({ "calls": calls, "call_timeout": "10s" }), [10, 90]),
            (json!({ "calls": calls, "total_timeout": "30s" }), [60, 30]),
        ] {
            assert_eq!(seconds(&spec(fields.clone())), expected, "{fields}");
        }
    }

    #[test]
    fn only_the_time_for_calls_gives_way_to_an_idle_stream() {
        for (idle, expected) in [("20s", 90), ("60s", 50), ("10m", 30)] {
            let mut spec = spec(json!({ "calls": [{ "name": "search" }], "idle_stream": idle }));
            spec.fit_default_timeout(Duration::from_secs(110));
            assert_eq!(seconds(&spec), [60, expected], "{idle}");
        }
    }

    #[test]
    fn shown_defaults_stay_unset_when_they_are_sent_back() {
        for fields in [
            json!({}),
            json!({ "call_timeout": "60s" }),
            json!({ "total_timeout": "20s" }),
        ] {
            let stored = spec(fields);
            let mut sent = stored.clone();
            sent.fill_timeouts();
            sent.keep_default_timeouts(&stored);
            assert_eq!(sent, stored);
        }
    }

    #[test]
    fn a_first_call_that_is_added_to_a_response_gets_its_time() {
        let mut sent = spec(json!({
            "calls": [{ "name": "search" }], "call_timeout": "60s", "total_timeout": "30s",
        }));
        sent.keep_default_timeouts(&spec(json!({})));
        assert_eq!(seconds(&sent), [60, 90]);
    }

    #[test]
    fn a_written_timeout_stays_although_it_equals_the_default() {
        for (call_timeout, expected) in [(Value::Null, [60, 30]), (json!("20s"), [20, 30])] {
            let mut sent = spec(json!({
                "calls": [{ "name": "search" }], "call_timeout": call_timeout, "total_timeout": "30s",
            }));
            sent.keep_default_timeouts(&spec(json!({})));
            assert_eq!(seconds(&sent), expected);
        }
    }
}

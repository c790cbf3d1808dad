//! Recognises the edits after which a probe does other work. Only those discard the usual latency.

use std::time::Instant;

use aws_lc_rs::digest::{SHA256, digest};
use model::MonitorDefinition;
use model::monitor::OPTIONS;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use verdict::{accept_slowdown, handle_other_work};

use super::MonitorStates;

/// The fields, apart from `calls`, that choose a probe's server, route or steps.
const FIELDS: [&str; 17] = [
    "url",
    "era",
    "lists",
    "subscribe",
    "idle_stream",
    "profile",
    "health",
    "connect_to",
    "sni",
    "host_header",
    "family",
    "http",
    "alt_svc",
    "login_check",
    "read_resources",
    "get_prompts",
    "widgets",
];

/// A hash of what a monitor's probes do. It is stored, so it must not differ between builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Work(u64);

impl Work {
    pub(crate) fn of(spec: &MonitorDefinition) -> Self {
        let ends_at_login = spec.checks_only_login();
        let (written, options) = (json!(spec), spec.probe_options());
        let fields = FIELDS.map(|name| {
            if OPTIONS.contains(&name) {
                options.get(name)
            } else {
                written.get(name)
            }
        });
        let calls = spec
            .calls
            .iter()
            .map(|call| json!([call.name, call.arguments]));

        let text = json!([fields, Value::from_iter(calls), ends_at_login]).to_string();
        let hash = digest(&SHA256, text.as_bytes());
        let bytes = hash.as_ref().iter().take(size_of::<u64>());
        Self(bytes.fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
}

impl MonitorStates {
    /// Sets the work of a monitor's probes. Call this after [`Self::set`].
    pub(crate) fn set_work(&self, monitor: &str, work: Work) {
        let mut state = self.lock();
        let Some(entry) = state.monitors.get_mut(monitor) else {
            return;
        };

        if entry
            .work
            .replace(work)
            .is_some_and(|before| before != work)
        {
            handle_other_work(&mut entry.evaluator);
            state.tool_baselines.remove(monitor);
            state.publish(monitor);
        }
    }

    /// Makes a monitor's present slowdown usual, because a person has accepted it.
    pub(crate) fn accept_slowdown(&self, monitor: &str, now: Instant) {
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            accept_slowdown(&mut entry.evaluator, self.clock.ms(now));
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_credential_changes_the_work_of_a_login_check_but_a_rotation_does_not() {
        let work = |headers: Value| {
            let spec =
                json!({ "url": "https://a.example/mcp", "headers": headers, "login_check": true });
            Work::of(&serde_json::from_value(spec).unwrap())
        };
        let with_token = |token: &str| work(json!({ "authorization": format!("Bearer {token}") }));

        assert_ne!(work(json!({})), with_token("first-token"));
        assert_eq!(with_token("first-token"), with_token("second-token"));
    }

    #[test]
    fn each_field_exists_and_affects_probes() {
        for name in FIELDS {
            assert!(model::affects_result(name), "{name}");
        }
    }
}

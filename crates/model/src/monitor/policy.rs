//! A monitor's settings for when an outage is declared.

mod presets;

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FieldError, MonitorDefinition};
use crate::period::Period;
pub use presets::clear_preset_span;

/// The label with which a monitor chooses to page whenever it is refused.
pub(super) const PAGE_ON_REFUSAL: &str = "page_on_refusal";

/// Returns whether a monitor with these labels pages whenever it is refused.
#[must_use]
pub fn pages_on_refusal(labels: &BTreeMap<String, String>) -> bool {
    let value = labels.get(PAGE_ON_REFUSAL);
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

crate::closed_words! {
    /// The trade-off between detecting outages quickly and paging for short restarts. The values
    /// come from the span benchmark in `benches/README.md`. The name `patient` is read as
    /// [`Self::Cautious`] with a [`PolicySpec::span`] of 45 s.
    #[derive(Default)]
    pub enum Preset ("preset") {
        /// Detects outages four seconds sooner than `balanced`. In the benchmark, two in five short
        /// restarts paged.
        Fast = "fast",
        /// The best trade-off in the benchmark: few restarts paged.
        #[default]
        Balanced = "balanced",
        /// Detects outages one second later than `balanced`. In the benchmark, no restart shorter
        /// than 20 s paged.
        Cautious = "cautious",
    }
}

impl Preset {
    /// Returns how long failures must last to count as an outage.
    #[must_use]
    pub const fn span(self) -> Duration {
        Duration::from_secs(match self {
            Self::Fast => 5,
            Self::Balanced => 9,
            Self::Cautious => 10,
        })
    }
}

crate::closed_words! {
    /// The rule that declares an outage.
    ///
    /// All rules except `quorum` reproduce the behaviour of other monitoring tools. They count
    /// results as they arrive and ignore regional faults and self-tests.
    #[derive(Default)]
    pub enum OutageRule ("outage rule") {
        /// Enough independent agents fail that faults of regions or providers cannot explain it.
        #[default]
        Quorum = "quorum",
        /// Any single agent fails.
        AnyRegion = "any_region",
        /// At least `quorum` agents fail (default: 2).
        KOfN = "k_of_n",
        /// At most 18 % of the agents consider the target healthy. An agent changes its view after
        /// three consecutive results.
        HealthyShare = "healthy_share",
        /// More than half of the agents fail.
        Majority = "majority",
        /// The first agent fails three times in a row.
        Consecutive = "consecutive",
        /// No probe has succeeded for longer than is statistically plausible (phi accrual
        /// detector).
        PhiAccrual = "phi_accrual",
    }
}

/// Settings that control when an outage is declared.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, from = "presets::PolicyInput")]
#[schemars(!from)]
pub struct PolicySpec {
    /// Trade-off between fast detection and paging for short restarts. It sets the default `span`:
    /// 5 s for `fast`, 9 s for `balanced`, 10 s for `cautious` and 45 s for `patient`, which lets a
    /// restart of 30 s pass and is stored as `cautious` with that `span`. Default: `balanced`.
    #[serde(default)]
    #[schemars(with = "presets::PresetName")]
    pub preset: Preset,
    /// Rule that declares an outage. The rules other than `quorum` reproduce the behaviour of other
    /// monitoring tools. Default: `quorum`.
    #[serde(default)]
    pub rule: OutageRule,
    /// Number of independent agents required for an outage, 2 to 64. Default: 3, or 2 if there
    /// are at most 3 independent agents. For the `k_of_n` rule, it is the number of failing
    /// agents, 1 to 64 (default: 2).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<u32>,
    /// Whether every outage needs a quorum. If false, a monitor with at most 3 independent agents
    /// pages on weak evidence when they cannot supply one. Setting `quorum` implies `strict`.
    /// Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// How long failures must last to count as an outage, 4 s to 5 min. Default: set by `preset`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub span: Option<Period>,
    /// Alternative place to set the monitor's `accept_weak`. The two must not conflict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_weak: Option<bool>,
    /// Alternative place to set the monitor's `confirm_calls`. The two must not conflict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm_calls: Option<bool>,
}

/// Allowed range of `span`: from the shortest benchmarked value to the longest that still pages in
/// time.
const SPAN_RANGE: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(300));
/// Maximum number of agents per monitor.
const MAX_AGENTS: u32 = 64;

impl PolicySpec {
    /// Returns how long failures must last to count as an outage.
    #[must_use]
    pub fn least_span(&self) -> Duration {
        self.span.map_or(self.preset.span(), Period::duration)
    }

    /// Returns whether the monitor never decides on weak evidence.
    #[must_use]
    pub const fn is_strict(&self) -> bool {
        self.strict || self.quorum.is_some()
    }

    fn span_problem(&self) -> Option<String> {
        let span = self.span?;
        let is_in_range = (SPAN_RANGE.0..=SPAN_RANGE.1).contains(&span.duration());
        (!is_in_range).then(|| format!("{span} is out of range; it must be between 4s and 5m"))
    }
}

impl MonitorDefinition {
    /// Returns whether an outage can be declared when the agents' self-tests reached too few
    /// canaries to confirm that their own networks work.
    #[must_use]
    pub fn accepts_weak(&self) -> bool {
        self.accept_weak || self.policy.accept_weak == Some(true)
    }

    /// Returns whether confirmation probes repeat idempotent tool calls.
    #[must_use]
    pub fn confirms_calls(&self) -> bool {
        self.confirm_calls && self.policy.confirm_calls != Some(false)
    }

    /// Reports policy settings that are invalid regardless of which agents are enrolled.
    pub(super) fn policy_problems(&self, problems: &mut Vec<FieldError>) {
        let policy = &self.policy;
        let mut problem = |field: &str, detail: String| {
            problems.push(FieldError::new(format!("/policy/{field}"), detail));
        };
        if let Some(detail) = policy.span_problem() {
            problem("span", detail);
        }
        if let Some(detail) = policy.quorum.and_then(|quorum| self.quorum_problem(quorum)) {
            problem("quorum", detail);
        }
        if policy.rule != OutageRule::Quorum {
            let quorum_only_fields = [
                ("preset", policy.preset != Preset::default()),
                ("span", policy.span.is_some()),
                ("strict", policy.strict),
                ("accept_weak", policy.accept_weak.is_some()),
            ];
            for (field, _) in quorum_only_fields.into_iter().filter(|(_, is_set)| *is_set) {
                let rule = policy.rule;
                problem(
                    field,
                    format!("does not apply to the rule `{rule}`; remove it"),
                );
            }
        }
        let conflicts = [
            (
                "accept_weak",
                self.accept_weak && policy.accept_weak == Some(false),
            ),
            (
                "confirm_calls",
                !self.confirm_calls && policy.confirm_calls == Some(true),
            ),
        ];
        for (field, _) in conflicts.into_iter().filter(|(_, differs)| *differs) {
            problem(
                field,
                format!("conflicts with the monitor's top-level `{field}`; remove one of them"),
            );
        }
    }

    fn quorum_problem(&self, quorum: u32) -> Option<String> {
        let policy = &self.policy;
        let min = match policy.rule {
            OutageRule::Quorum => 2,
            OutageRule::KOfN => 1,
            OutageRule::AnyRegion
            | OutageRule::HealthyShare
            | OutageRule::Majority
            | OutageRule::Consecutive
            | OutageRule::PhiAccrual => {
                return Some(format!(
                    "does not apply to the rule `{}`; remove it",
                    policy.rule
                ));
            }
        };
        if quorum < min {
            return Some(
                "is too low, because a single agent can be wrong; use 2 or more, or \
                 `rule: any_region`"
                    .to_owned(),
            );
        }
        if quorum > MAX_AGENTS || quorum > self.max_agents {
            return Some(format!(
                "a quorum of {quorum} can never be reached, because `max_agents` is {}",
                self.max_agents
            ));
        }
        let regions = self.regions.iter().map(|region| region.to_lowercase());
        let regions: std::collections::BTreeSet<String> = regions.collect();
        if regions.contains("all") {
            return None;
        }
        let regions = u32::try_from(regions.len()).unwrap_or(u32::MAX);
        let needs_distinct_regions = policy.rule == OutageRule::Quorum;
        (needs_distinct_regions && regions > 0 && quorum > regions).then(|| {
            format!(
                "a quorum of {quorum} can never be reached, because its agents must be in \
                 different regions and `regions` lists only {regions}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(text: &str) -> Vec<String> {
        let spec = format!(r#"{{"url":"https://x/mcp",{text}}}"#);
        let spec: MonitorDefinition = serde_json::from_str(&spec).unwrap();
        let problems = spec.problems().into_iter();
        problems.map(|problem| problem.pointer).collect()
    }

    #[test]
    fn span_defaults_to_preset_and_can_be_overridden() {
        let policy = |text: &str| serde_json::from_str::<PolicySpec>(text).unwrap();
        assert_eq!(policy("{}"), PolicySpec::default());
        let table = [
            ("{}", 9),
            (r#"{"preset":"fast"}"#, 5),
            (r#"{"preset":"cautious"}"#, 10),
            (r#"{"preset":"patient"}"#, 45),
            (r#"{"preset":"patient","span":"1m"}"#, 60),
            (r#"{"preset":"fast","span":"30s"}"#, 30),
        ];
        for (text, span) in table {
            assert_eq!(
                policy(text).least_span(),
                Duration::from_secs(span),
                "{text}"
            );
        }
    }

    #[test]
    fn rejects_only_impossible_policies() {
        let table: &[(&str, &[&str])] = &[
            (r#""policy":{"quorum":3}"#, &[]),
            (r#""policy":{"quorum":1}"#, &["/policy/quorum"]),
            (
                r#""policy":{"quorum":4},"max_agents":3"#,
                &["/policy/quorum"],
            ),
            (
                r#""policy":{"quorum":3},"regions":["eu","us"]"#,
                &["/policy/quorum"],
            ),
            (r#""policy":{"quorum":2},"regions":["eu","us"]"#, &[]),
            (
                r#""policy":{"quorum":2},"regions":["eu","EU"]"#,
                &["/policy/quorum"],
            ),
            (r#""policy":{"quorum":3},"regions":["all"]"#, &[]),
            (r#""policy":{"strict":true},"regions":["eu"]"#, &[]),
            (
                r#""policy":{"strict":true,"rule":"majority"}"#,
                &["/policy/strict"],
            ),
            (r#""policy":{"span":"3s"}"#, &["/policy/span"]),
            (r#""policy":{"span":"6m"}"#, &["/policy/span"]),
            (r#""policy":{"rule":"k_of_n","quorum":1}"#, &[]),
            (
                r#""policy":{"rule":"k_of_n","quorum":3},"regions":["eu"]"#,
                &[],
            ),
            (
                r#""policy":{"rule":"majority","quorum":2,"span":"9s","preset":"fast"}"#,
                &["/policy/quorum", "/policy/preset", "/policy/span"],
            ),
            (r#""accept_weak":true,"policy":{"accept_weak":true}"#, &[]),
            (
                r#""accept_weak":true,"policy":{"accept_weak":false}"#,
                &["/policy/accept_weak"],
            ),
            (
                r#""confirm_calls":false,"policy":{"confirm_calls":true}"#,
                &["/policy/confirm_calls"],
            ),
        ];
        for (text, expected) in table {
            assert_eq!(problems(text), *expected, "{text}");
        }
    }

    /// Older clients reject unknown fields, so the default must not be written.
    #[test]
    fn strict_is_written_only_if_set_and_is_implied_by_quorum() {
        let table = [
            ("{}", false, false),
            (r#"{"strict":true}"#, true, true),
            (r#"{"quorum":2}"#, true, false),
        ];
        for (text, is_strict, is_written) in table {
            let policy: PolicySpec = serde_json::from_str(text).unwrap();
            assert_eq!(policy.is_strict(), is_strict, "{text}");
            let written = serde_json::to_string(&policy).unwrap();
            assert_eq!(written.contains("strict"), is_written, "{text}");
        }
    }

    #[test]
    fn top_level_and_policy_fields_both_apply() {
        let spec = |text: &str| -> MonitorDefinition {
            serde_json::from_str(&format!(r#"{{"url":"https://x/mcp",{text}}}"#)).unwrap()
        };
        assert!(spec(r#""accept_weak":true"#).accepts_weak());
        assert!(spec(r#""policy":{"accept_weak":true}"#).accepts_weak());
        assert!(!spec(r#""policy":{}"#).accepts_weak());
        assert!(!spec(r#""confirm_calls":false"#).confirms_calls());
        assert!(!spec(r#""policy":{"confirm_calls":false}"#).confirms_calls());
        assert!(spec(r#""policy":{}"#).confirms_calls());
    }
}

//! Compares the agents' checks of a monitor's widgets with those before the deploy.

use std::collections::BTreeMap;

use model::internal::{Widget, WidgetReport, WidgetState};
use serde::{Deserialize, Serialize};

use super::observation::AgentState;
use crate::Ms;

/// The minutes that show whether a widget was already broken. A rollout can precede its marker by a few.
const BASELINE_MINUTES: usize = 10;

/// Returns the keys that identify a widget across releases, which can change its tool or its URI.
fn keys(widget: &Widget) -> [String; 2] {
    [
        format!("tool {}", widget.tool),
        format!("uri {}", widget.uri),
    ]
}

/// How bad the state of a widget is, whether or not its fault is confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Severity {
    Ok,
    Unchecked,
    Transient,
    Lasting,
}

impl Severity {
    const fn of(widget: &Widget) -> Self {
        match widget.state {
            WidgetState::Ok => Self::Ok,
            WidgetState::Unchecked => Self::Unchecked,
            WidgetState::Suspected | WidgetState::Broken if widget.is_transient => Self::Transient,
            WidgetState::Suspected | WidgetState::Broken => Self::Lasting,
        }
    }
}

/// The reports of one minute.
#[derive(Debug, Clone, Default)]
struct Minute {
    reports: usize,
    /// The states other than `Ok` that were reported for each key.
    states: BTreeMap<String, Vec<Severity>>,
}

/// The latest minutes with reports before a deploy.
#[derive(Debug, Clone, Default)]
pub(super) struct UsualWidgets(BTreeMap<Ms, Minute>);

impl UsualWidgets {
    pub(super) fn add(&mut self, started: Ms, report: &WidgetReport) {
        let minute = self.0.entry(started / 60_000).or_default();
        minute.reports += 1;
        for widget in report
            .items
            .iter()
            .filter(|widget| widget.state != WidgetState::Ok)
        {
            for key in keys(widget) {
                minute
                    .states
                    .entry(key)
                    .or_default()
                    .push(Severity::of(widget));
            }
        }
        if self.0.len() > BASELINE_MINUTES {
            self.0.pop_first();
        }
    }
}

/// What the checks mean for a gate.
pub(super) enum Finding {
    Passed,
    /// The reason for a rollback.
    Broken(String),
    /// What a promotion still needs.
    Missing(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Check {
    began: Ms,
    /// The worst of the widgets that are worse than before the deploy.
    regression: Option<Widget>,
}

/// The checks since the warm-up of a gate.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct WidgetChecks {
    /// For each key, the worst state that is not blamed on the deploy.
    excused: BTreeMap<String, Severity>,
    /// The newest check of each agent.
    latest: BTreeMap<String, Check>,
}

impl WidgetChecks {
    pub(super) fn is_empty(&self) -> bool {
        self.excused.is_empty() && self.latest.is_empty()
    }

    /// Excuses the states that widgets had in most reports before the deploy, and still had in the last minute.
    pub(super) fn set_baseline(&mut self, usual: &UsualWidgets) {
        let reports: usize = usual.0.values().map(|minute| minute.reports).sum();
        let Some((_, last)) = usual.0.last_key_value() else {
            return;
        };
        for (key, latest) in &last.states {
            let minutes = usual.0.values().filter_map(|minute| minute.states.get(key));
            let mut states = Vec::from_iter(minutes.flatten());
            states.sort_unstable();
            let median = states.into_iter().nth_back(reports / 2);
            if let Some(excused) = median.min(latest.iter().max()) {
                self.excused.insert(key.clone(), *excused);
            }
        }
    }

    pub(super) fn remove(&mut self, agent: &str) {
        self.latest.remove(agent);
    }

    fn is_regression(&self, widget: &Widget) -> bool {
        let excused = keys(widget)
            .into_iter()
            .filter_map(|key| self.excused.get(&key).copied());
        Severity::of(widget) > excused.max().unwrap_or(Severity::Ok)
    }

    pub(super) fn add(&mut self, agent: &str, began: Ms, report: &WidgetReport) {
        if self
            .latest
            .get(agent)
            .is_none_or(|known| known.began <= began)
        {
            let regressions = report
                .items
                .iter()
                .filter(|widget| self.is_regression(widget));
            let regression = regressions.max_by_key(|widget| widget.state).cloned();
            self.latest
                .insert(agent.to_owned(), Check { began, regression });
        }
    }

    /// Returns what more than half of the `voters` find. `is_of_release` returns whether an agent's
    /// check that began at the given time saw the gate's release.
    pub(super) fn assess(
        &self,
        voters: &[&AgentState],
        is_of_release: impl Fn(&str, Ms) -> bool,
    ) -> Finding {
        let mut passed = 0;
        let mut regressions = Vec::new();
        for (agent, check) in voters
            .iter()
            .filter_map(|agent| self.latest.get_key_value(&agent.name))
        {
            if !is_of_release(agent, check.began) {
                continue;
            }
            match &check.regression {
                Some(widget) => regressions.push(widget),
                None => passed += 1,
            }
        }
        if 2 * passed > voters.len() {
            return Finding::Passed;
        }
        let Some(worst) = regressions.iter().max_by_key(|widget| widget.state) else {
            return Finding::Missing(
                "Too few agents have checked the widgets of this release.".to_owned(),
            );
        };
        let sentence = worst.sentence();
        let broken = regressions
            .iter()
            .filter(|widget| widget.state == WidgetState::Broken);
        if 2 * broken.count() > voters.len() {
            Finding::Broken(format!("The deploy has broken a widget. {sentence}."))
        } else {
            Finding::Missing(format!(
                "Too few agents have found that the widgets work. {sentence}."
            ))
        }
    }
}

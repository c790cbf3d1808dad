//! Compares the agents' checks of a monitor's widgets with those before the deploy.

use std::collections::{BTreeMap, BTreeSet};

use model::{Widget, WidgetReport, WidgetState};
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
            // This must not excuse a later fault in the hosts that can show the widget.
            _ if widget.is_unsupported => Self::Unchecked,
            WidgetState::Ok => Self::Ok,
            WidgetState::Unchecked => Self::Unchecked,
            WidgetState::Suspected | WidgetState::Broken if widget.is_transient => Self::Transient,
            WidgetState::Suspected | WidgetState::Broken => Self::Lasting,
        }
    }
}

/// Returns the widgets that the tools name. A rollback would only replace their URIs once more.
fn current(report: &WidgetReport) -> impl Iterator<Item = &Widget> {
    report.items.iter().filter(|widget| !widget.is_previous)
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
pub(super) struct UsualWidgets {
    minutes: BTreeMap<Ms, Minute>,
    /// The newest check, and when it began.
    newest: Option<(Ms, WidgetReport)>,
    /// The hashes of the external assets that have worked.
    external_assets: BTreeSet<String>,
}

impl UsualWidgets {
    pub(super) fn add(&mut self, started: Ms, began: Ms, report: &WidgetReport) {
        if self
            .newest
            .as_ref()
            .is_none_or(|(newest, _)| *newest < began)
        {
            self.newest = Some((began, report.clone()));
        }
        let working = current(report).filter(|widget| widget.state == WidgetState::Ok);
        self.external_assets
            .extend(working.filter_map(|widget| widget.external_assets.clone()));

        let minute = self.minutes.entry(started / 60_000).or_default();
        minute.reports += 1;
        for widget in current(report).filter(|widget| widget.state != WidgetState::Ok) {
            for key in keys(widget) {
                minute
                    .states
                    .entry(key)
                    .or_default()
                    .push(Severity::of(widget));
            }
        }
        if self.minutes.len() > BASELINE_MINUTES {
            self.minutes.pop_first();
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
    /// Whether the former release has that fault too, so that a rollback would not repair it.
    #[serde(default)]
    is_shared: bool,
}

/// The checks since the warm-up of a gate.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct WidgetChecks {
    /// For each key, the worst state that is not blamed on the deploy.
    excused: BTreeMap<String, Severity>,
    /// The newest check of each agent.
    latest: BTreeMap<String, Check>,
    /// The newest check of the server version that preceded the deploy, and when it began.
    #[serde(default)]
    former: Option<(Ms, WidgetReport)>,
    /// The hashes of the external assets that worked before the deploy.
    #[serde(default)]
    external_assets: BTreeSet<String>,
}

impl WidgetChecks {
    pub(super) fn is_empty(&self) -> bool {
        self.excused.is_empty() && self.latest.is_empty() && self.former.is_none()
    }

    /// Excuses the states that widgets had in most reports before the deploy, and still had in the last minute.
    pub(super) fn set_baseline(&mut self, usual: &UsualWidgets) {
        self.former.clone_from(&usual.newest);
        self.external_assets.clone_from(&usual.external_assets);

        let reports: usize = usual.minutes.values().map(|minute| minute.reports).sum();
        let Some((_, last)) = usual.minutes.last_key_value() else {
            return;
        };
        for (key, latest) in &last.states {
            let minutes = usual
                .minutes
                .values()
                .filter_map(|minute| minute.states.get(key));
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

    /// Records a check if it still saw the former version, as one during the rollout can.
    pub(super) fn update_former(&mut self, began: Ms, report: &WidgetReport) {
        if let Some(former) = &mut self.former
            && former.0 < began
            && former.1.server_version == report.server_version
            // A new URI that keeps the version is already a part of the new release.
            && current(&former.1).map(|widget| &widget.uri).eq(current(report).map(|widget| &widget.uri))
        {
            *former = (began, report.clone());
        }
    }

    /// Returns whether a widget of the server `version` is worse than before the deploy.
    fn is_regression(&self, widget: &Widget, version: &str) -> bool {
        // A tool can have a second widget for ChatGPT, whose fault does not excuse the first.
        let mut former = self.former.iter().flat_map(|(_, report)| current(report));
        let has_same_uri = former.any(|earlier| earlier.uri == widget.uri);
        let [by_tool, by_uri] = keys(widget).map(|key| self.excused.get(&key).copied());
        let usual = if has_same_uri {
            by_uri
        } else {
            by_uri.max(by_tool)
        };

        // The version shows which release returned the resource, but not which one served an asset.
        let is_inherited = widget.url.is_none() && self.former_version_had(widget, version);
        Severity::of(widget) > usual.unwrap_or(Severity::Ok) && !is_inherited
    }

    /// Returns whether the latest check of the version before `version` found the same fault.
    fn former_version_had(&self, widget: &Widget, version: &str) -> bool {
        self.former.as_ref().is_some_and(|(_, report)| {
            let is_same = |earlier: &Widget| {
                earlier.tool == widget.tool
                    && earlier.url == widget.url
                    && Severity::of(earlier) >= Severity::of(widget)
            };
            !report.server_version.is_empty()
                && !version.is_empty()
                && report.server_version != version
                && current(report).any(is_same)
        })
    }

    /// Returns whether the former release loads the same failing asset.
    fn is_shared_fault(&self, widget: &Widget, version: &str) -> bool {
        let has_same_assets = widget
            .external_assets
            .as_ref()
            .is_some_and(|hash| self.external_assets.contains(hash));
        widget.is_external && has_same_assets || self.former_version_had(widget, version)
    }

    pub(super) fn add(&mut self, agent: &str, began: Ms, report: &WidgetReport) {
        if self
            .latest
            .get(agent)
            .is_some_and(|known| known.began > began)
        {
            return;
        }

        let is_shared = |widget: &Widget| self.is_shared_fault(widget, &report.server_version);
        let worst = current(report)
            .filter(|widget| self.is_regression(widget, &report.server_version))
            .max_by_key(|widget| (!is_shared(widget), widget.state));
        let check = Check {
            began,
            regression: worst.cloned(),
            is_shared: worst.is_some_and(is_shared),
        };
        self.latest.insert(agent.to_owned(), check);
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
                Some(widget) => regressions.push((widget, check.is_shared)),
                None => passed += 1,
            }
        }
        if 2 * passed > voters.len() {
            return Finding::Passed;
        }
        let Some((worst, is_shared)) = regressions
            .iter()
            .max_by_key(|(widget, is_shared)| (!is_shared, widget.state))
        else {
            return Finding::Missing(
                "Too few agents have checked the widgets of this release.".to_owned(),
            );
        };
        let sentence = worst.sentence();
        let broken = regressions
            .iter()
            .filter(|(widget, is_shared)| widget.state == WidgetState::Broken && !is_shared);
        if 2 * broken.count() > voters.len() {
            Finding::Broken(format!("The deploy has broken a widget. {sentence}."))
        } else if *is_shared {
            Finding::Missing(format!(
                "An asset fails that the previous release loads too, so the deploy may not be the cause. {sentence}."
            ))
        } else {
            Finding::Missing(format!(
                "Too few agents have found that the widgets work. {sentence}."
            ))
        }
    }
}

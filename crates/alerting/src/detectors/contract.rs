//! Decides which changes of a tool list warn, and when.

use std::collections::BTreeMap;

use api_types::member_facts::MemberFacts;
use api_types::rollout::Rollout;
use api_types::version_change;
use assessment::{Concern, Number, ahead_sentence, behind_headline, names};
use incident::{Condition, Engine, Group, MINUTE, Ms, Signal, Topic};
use model::contract::{ChangeClass, Drift};
use model::report::ServerInfo;
use model::{changed_tools, changes, class_name};
use verdict::{MAX_ROLLOUT_DURATION, VerdictCause};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::shared_warning;

/// How long a change that is not breaking must last to warn, so that a rollout can be approved first.
const DRIFT_DELAY: Ms = 5 * MINUTE;
/// How long the verdict about a stuck rollout lasts before it warns.
const STUCK_ROLLOUT_DELAY: Ms = 10 * MINUTE;
/// If the versions differ too, that verdict gets this long to warn first.
const VERDICT_LEAD: Ms = 3 * MINUTE;

/// How a monitor's tool list compares with its contract.
#[derive(Debug, Clone)]
pub enum ToolList {
    /// It is the pinned one, apart from the tools that were already ignored.
    Pinned,
    /// It is the pinned one, which this user approved at this time.
    Approved(String, Ms),
    /// It differs, and at most the class of the most severe change is known so far.
    Undescribed(Option<ChangeClass>),
    /// It differs in this way.
    Changed(ToolChange),
    /// An edit of `ignore_tools` or `ignore_instructions` has left no change that warns.
    Ignored,
    /// Some regions serve the pinned list, and the others still serve an earlier one.
    Behind(Behind),
}

impl ToolList {
    /// Returns the user who approved the pinned list and the time, if no agent sees a further change.
    pub(crate) fn approval(&self) -> Option<(&str, Ms)> {
        match self {
            Self::Approved(actor, at) => Some((actor, *at)),
            Self::Behind(behind) => behind
                .approval
                .as_ref()
                .map(|(actor, at)| (actor.as_str(), *at)),
            Self::Pinned | Self::Undescribed(_) | Self::Changed(_) | Self::Ignored => None,
        }
    }
}

/// The regions that the pinned list has not reached.
#[derive(Debug, Clone)]
pub struct Behind {
    /// The regions on each side. `None` if no successful probe confirms that any is still behind.
    pub rollout: Option<Rollout>,
    /// When the rollout of the pinned list began.
    pub since: Ms,
    /// The user who approved the pinned list, and the time.
    pub approval: Option<(String, Ms)>,
}

impl Behind {
    /// Warns when a stuck rollout would, unless the verdict already does.
    fn detect(&self, monitor: &str, engine: &Engine, now: Ms) -> Detection {
        let subject = Topic::Monitor(monitor, Concern::Contract).subject();
        let verdict = Topic::Monitor(monitor, Concern::Verdict).subject();
        let warns = |subject| {
            engine.active_incident(subject).is_some()
                && VerdictCause::of(engine.reason(subject)) == Some(VerdictCause::MixedRollout)
        };
        let (is_open, is_reported) = (warns(&subject), warns(&verdict));
        let Some(rollout) = &self.rollout else {
            let signal = if is_open {
                Signal::Unknown
            } else {
                Signal::Clear
            };
            return Detection::new(engine, subject, signal, now);
        };

        let mut due = self.since + MAX_ROLLOUT_DURATION + STUCK_ROLLOUT_DELAY;
        if rollout.version.is_some() {
            due += VERDICT_LEAD;
        }
        if !is_open && (now < due || is_reported) {
            return Detection::new(engine, subject, Signal::Clear, now);
        }

        let mut facts = MemberFacts::with_remark(&ahead_sentence(rollout));
        facts.rollout = Some(rollout.clone());
        let headline = |number| behind_headline(rollout, number);
        let condition = Condition {
            group: Group::Key(format!("behind in {}", rollout.behind.join(" "))),
            ..shared_warning("mixed_rollout", headline, facts.remark.clone(), now)
        };
        let mut detection = Detection::new(engine, subject, Signal::Failing(condition), now);
        detection.update.facts = Some(facts);
        detection
    }
}

#[derive(Debug, Default)]
pub(super) struct ContractDetector;

impl Detector for ContractDetector {
    type Input = ToolList;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, ToolList>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let now = facts.now();
        let detections = inputs.iter().map(|(monitor, list)| {
            let subject = Topic::Monitor(monitor, Concern::Contract).subject();
            let signal = match list {
                ToolList::Pinned | ToolList::Approved(..) | ToolList::Ignored => Signal::Clear,
                ToolList::Behind(behind) => return behind.detect(monitor, engine, now),
                ToolList::Changed(change) => change.signal(now),
                ToolList::Undescribed(Some(ChangeClass::Cosmetic)) => Signal::Unknown,
                // A vague description must not replace a precise one.
                ToolList::Undescribed(_) if engine.has_subject(&subject) => Signal::Unknown,
                ToolList::Undescribed(_) => ToolChange::default().signal(now),
            };
            Detection::new(engine, subject, signal, now)
        });
        detections.collect()
    }
}

/// How a monitor's tools differ from the pinned ones. By default, nothing is known about that.
#[derive(Debug, Clone, Default)]
pub struct ToolChange {
    id: Option<String>,
    class: Option<ChangeClass>,
    tools: Option<String>,
    changes: Option<String>,
    /// The regions that see the change. Empty unless another region is known not to see it.
    regions: Vec<String>,
}

impl ToolChange {
    /// Describes a change. Identical ones share an `id`. `drift` is `None` if the lists cannot be compared.
    #[must_use]
    pub fn new(id: String, drift: Option<&Drift>) -> Self {
        Self {
            id: Some(id),
            class: drift.and_then(Drift::worst),
            tools: drift.and_then(changed_tools),
            changes: drift.map(changes),
            regions: Vec::new(),
        }
    }

    /// Names the only regions that see the change.
    #[must_use]
    pub fn only_in(self, regions: Vec<String>) -> Self {
        Self { regions, ..self }
    }

    /// Starts the description with the server's old and new version, if they differ.
    #[must_use]
    pub fn with_versions(mut self, old: Option<&ServerInfo>, new: Option<&ServerInfo>) -> Self {
        if let Some(versions) = version_change(old, new) {
            let changes = self
                .changes
                .as_deref()
                .unwrap_or("the tool list differs from the contract");
            self.changes = Some(format!("{versions}; {changes}"));
        }
        self
    }

    /// Returns the state of the monitor's contract.
    fn signal(&self, now: Ms) -> Signal {
        let change = match self.class {
            // The status and the contract show it until it is approved.
            Some(ChangeClass::Cosmetic) => return Signal::Clear,
            Some(ChangeClass::Additive) => "an additive change".to_owned(),
            Some(class) => format!("a {} change", class_name(class)),
            None => "a change".to_owned(),
        };
        let place = if self.regions.is_empty() {
            String::new()
        } else {
            format!(" in {}", names(&self.regions, "regions"))
        };
        let headline = |number: Number| {
            let all = number.pick("its tool list", "their tool list");
            let tools = self.tools.as_deref().unwrap_or(all);
            format!("{} {change} to {tools}{place}", number.pick("has", "have"))
        };
        let summary = self
            .changes
            .as_deref()
            .unwrap_or("The tool list differs from the contract");
        let is_breaking = self.class == Some(ChangeClass::Breaking);
        let mut condition = shared_warning("contract_drift", headline, summary, now);
        condition.details.regions.clone_from(&self.regions);
        Signal::Failing(Condition {
            delay: if is_breaking { 0 } else { DRIFT_DELAY },
            group: self
                .id
                .clone()
                .map_or_else(|| Group::Key("undescribed".to_owned()), Group::Lasting),
            ..condition
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_versions_only_if_both_are_known_and_differ() {
        let server = |version: &str| ServerInfo {
            name: "docs".into(),
            version: version.into(),
        };
        for (new, expected) in [("2", "Server version 1 → 2; x"), ("1", "x"), ("", "x")] {
            let change = ToolChange {
                changes: Some("x".into()),
                ..ToolChange::default()
            };
            let change = change.with_versions(Some(&server("1")), Some(&server(new)));
            assert_eq!(change.changes.unwrap(), expected);
        }
    }

    #[test]
    fn a_breaking_change_warns_at_once_and_a_cosmetic_one_never() {
        for class in ChangeClass::ALL.iter().copied().map(Some).chain([None]) {
            let change = ToolChange {
                class,
                ..ToolChange::default()
            };
            let signal = change.signal(0);
            assert_eq!(
                signal == Signal::Clear,
                class == Some(ChangeClass::Cosmetic)
            );
            let is_prompt = matches!(signal, Signal::Failing(it) if it.delay == 0);
            assert_eq!(is_prompt, class == Some(ChangeClass::Breaking));
        }
    }
}

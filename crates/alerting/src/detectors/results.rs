//! Opens and ends the warning about tool results that are plainly errors.

mod history;

use std::collections::BTreeMap;

use assessment::{Assessment, Closure, Concern, Part, names};
use incident::{Engine, MINUTE, Ms, Signal, Subject, Topic};
use model::{ERROR_RESULT, ErrorResult, Reason};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::warning;
pub use history::{ResultHistory, ResultState};

/// How long a warning waits for its page after `fail_on_error_result` was set. It covers the longest span.
const PAGE_WAIT: Ms = 10 * MINUTE;

#[derive(Debug, Default)]
pub(crate) struct ResultDetector {
    /// The open warnings.
    warnings: BTreeMap<Subject, Warning>,
}

#[derive(Debug, Default)]
struct Warning {
    /// The tools that have returned errors. They are unknown if an edit preceded a restart.
    tools: Vec<String>,
    /// When an edit of the monitor was first seen.
    edited_at: Option<Ms>,
}

impl Warning {
    /// Returns whether the monitor's edit has made the same errors fail its probes.
    fn is_replaced_by(&self, problem: &Assessment) -> bool {
        let is_own = match &problem.part {
            Part::Tool(tool) => self.tools.contains(tool),
            // The verdict about some regions names no tool.
            Part::Whole | Part::Login => true,
        };
        let is_result = matches!(
            problem.error,
            Some(Reason::ToolError | Reason::ToolOutputInvalid)
        );
        self.edited_at.is_some() && is_own && is_result
    }
}

impl ResultDetector {
    /// Returns the start of the warning that a monitor's new verdict replaces.
    pub(crate) fn replaced_since(
        &self,
        engine: &Engine,
        monitor: &str,
        problem: &Assessment,
    ) -> Option<Ms> {
        let subject = Topic::Monitor(monitor, Concern::ErrorResults).subject();
        let is_replaced = self.warnings.get(&subject)?.is_replaced_by(problem);
        engine.active_since(&subject).filter(|_| is_replaced)
    }

    fn is_edited(&self, subject: &Subject) -> bool {
        let warning = self.warnings.get(subject);
        warning.is_some_and(|warning| warning.edited_at.is_some())
    }

    /// Ends the warning of an edited monitor, unless its new probes may still page for the same errors.
    fn after_edit<E>(
        &mut self,
        engine: &Engine,
        facts: &impl Facts<E>,
        subject: Subject,
        is_sound: bool,
    ) -> Option<Detection> {
        let now = facts.now();
        let warning = self.warnings.entry(subject.clone()).or_default();
        let edited_at = *warning.edited_at.get_or_insert(now);
        if let Some(id) = engine.replacement(&subject, |page| warning.is_replaced_by(page)) {
            return Some(Detection::replaced(engine, subject, id, now));
        }

        let fails_on_errors = facts
            .preferences(subject.monitor()?)
            .always_fails_on_error_result();
        if fails_on_errors && !is_sound && now < edited_at + PAGE_WAIT {
            return None;
        }
        Detection::ending(engine, facts, subject, Some(Closure::Edited))
    }
}

impl Detector for ResultDetector {
    type Input = ResultState;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, ResultState>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        self.warnings
            .retain(|subject, _| engine.active_incident(subject).is_some());

        let now = facts.now();
        let detections = inputs.iter().filter_map(|(monitor, state)| {
            let subject = Topic::Monitor(monitor, Concern::ErrorResults).subject();
            match state {
                ResultState::Unknown => None,
                ResultState::Errors {
                    may_have_ended: true,
                    ..
                } => Some(Detection::new(engine, subject, Signal::Unknown, now)),
                ResultState::Off => self.after_edit(engine, facts, subject, false),
                ResultState::Sound { .. } if self.is_edited(&subject) => {
                    self.after_edit(engine, facts, subject, true)
                }
                ResultState::Sound { since } => {
                    Some(Detection::ending(engine, facts, subject, None)?.dated(Some(*since)))
                }
                ResultState::Errors { since, errors, .. } => {
                    let tools = Vec::from_iter(errors.iter().map(|error| error.tool.clone()));
                    let headline = format!("returns errors from {}", names(&tools, "tools"));
                    let open = Warning {
                        tools,
                        edited_at: None,
                    };
                    self.warnings.insert(subject.clone(), open);

                    let summary = summary(facts, monitor, errors);
                    let signal = Signal::Failing(warning(ERROR_RESULT, headline, summary, *since));
                    Some(Detection::new(engine, subject, signal, now))
                }
            }
        });
        detections.collect()
    }
}

/// Quotes the errors. The command has no character that a chat service changes.
fn summary<E>(facts: &impl Facts<E>, monitor: &str, errors: &[ErrorResult]) -> String {
    let sentences = errors
        .iter()
        .map(|error| format!("The tool {}. ", error.sentence()));
    let quotes = String::from_iter(sentences);

    let command = format!("run: parallax monitor edit {monitor} --fail-on-error-result");
    let fix = match facts.upgrade_advice(monitor) {
        Some(advice) if facts.preferences(monitor).always_fails_on_error_result() => {
            format!("{advice}.")
        }
        Some(advice) => format!("{advice}. Then {command}"),
        None => command,
    };
    format!("{quotes}To be paged for this, {fix}")
}

#[cfg(test)]
mod tests {
    use model::verdict::Verdict;

    use super::*;

    #[test]
    fn only_the_failure_of_the_same_tool_after_an_edit_replaces_the_warning() {
        for (edited_at, reason, scope, is_replaced) in [
            (Some(1), "tool_error", "tool search", true),
            (Some(1), "tool_error", "tool export", false),
            (Some(1), "server_5xx", "protocol", false),
            (None, "tool_error", "tool search", false),
        ] {
            let tools = vec!["search".to_owned()];
            let page = Assessment::of_verdict(Verdict::Outage, Some(reason), Some(scope), false);
            let warning = Warning { tools, edited_at };
            assert_eq!(
                warning.is_replaced_by(&page),
                is_replaced,
                "{reason} {scope}"
            );
        }
    }
}

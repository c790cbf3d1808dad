//! Opens and ends the warning about tool results that are plainly errors.

mod history;

use std::collections::BTreeMap;

use assessment::internal::{Closure, Concern, names};
use incident::internal::{Engine, Topic};
use incident::{MINUTE, Ms, Signal, Subject};
use model::Reason;
use model::internal::{ERROR_RESULT, ErrorResult};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::warning;
pub use history::{ResultHistory, ResultState};

/// The errors of a probe that a result fails.
const FAILED_RESULT: [Reason; 2] = [Reason::ToolError, Reason::ToolOutputInvalid];
/// How long a warning waits for its page after `fail_on_error_result` was set. It covers the longest span.
const PAGE_WAIT: Ms = 10 * MINUTE;

#[derive(Debug, Default)]
pub(crate) struct ResultDetector {
    /// The open warnings whose monitors have been edited, and when that was first seen.
    edited: BTreeMap<Subject, Ms>,
}

impl ResultDetector {
    /// Returns the start of the warning that a verdict with this error replaces.
    pub(crate) fn replaced_since(
        &self,
        engine: &Engine,
        monitor: &str,
        error: Reason,
    ) -> Option<Ms> {
        let subject = Topic::Monitor(monitor, Concern::ErrorResults).subject();
        let is_replaced = self.edited.contains_key(&subject) && FAILED_RESULT.contains(&error);
        engine.active_since(&subject).filter(|_| is_replaced)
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
        let edited_at = *self.edited.entry(subject.clone()).or_insert(now);
        if let Some(id) = engine.replacement(&subject, &FAILED_RESULT) {
            return Some(Detection::replaced(engine, subject, id, now));
        }

        let fails_on_errors = facts.options(subject.monitor()?).fail_on_error_result;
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
        self.edited
            .retain(|subject, _| engine.active_incident(subject).is_some());

        let detections = inputs.iter().filter_map(|(monitor, state)| {
            let subject = Topic::Monitor(monitor, Concern::ErrorResults).subject();
            match state {
                ResultState::Unknown => None,
                ResultState::Errors {
                    may_have_ended: true,
                    ..
                } => Some(Detection::new(
                    engine,
                    subject,
                    Signal::Unknown,
                    facts.now(),
                )),
                ResultState::Off => self.after_edit(engine, facts, subject, false),
                ResultState::Sound { .. } if self.edited.contains_key(&subject) => {
                    self.after_edit(engine, facts, subject, true)
                }
                ResultState::Sound { since } => {
                    Some(Detection::ending(engine, facts, subject, None)?.dated(Some(*since)))
                }
                ResultState::Errors { since, errors, .. } => {
                    self.edited.remove(&subject);
                    let tools = Vec::from_iter(errors.iter().map(|error| error.tool.clone()));
                    let headline = format!("returns errors from {}", names(&tools, "tools"));
                    let summary = summary(facts, monitor, errors);
                    let condition = warning(ERROR_RESULT, headline, summary, *since);
                    Some(Detection::new(
                        engine,
                        subject,
                        Signal::Failing(condition),
                        facts.now(),
                    ))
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
        Some(advice) if facts.options(monitor).fail_on_error_result => format!("{advice}."),
        Some(advice) => format!("{advice}. Then {command}"),
        None => command,
    };
    format!("{quotes}To be paged for this, {fix}")
}

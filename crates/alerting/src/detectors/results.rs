//! Opens and ends the warning about tool results that are plainly errors.

mod history;

use std::collections::BTreeMap;

use assessment::internal::{Closure, Concern, names};
use incident::Signal;
use incident::internal::{Engine, Topic};
use model::internal::{ERROR_RESULT, ErrorResult};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::warning;
pub use history::{ResultHistory, ResultState};

#[derive(Debug, Default)]
pub(super) struct ResultDetector;

impl Detector for ResultDetector {
    type Input = ResultState;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, ResultState>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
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
                ResultState::Off => {
                    Detection::ending(engine, facts, subject, Some(Closure::Edited))
                }
                ResultState::Sound { since } => {
                    Some(Detection::ending(engine, facts, subject, None)?.dated(Some(*since)))
                }
                ResultState::Errors { since, errors, .. } => {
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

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
                    let condition = warning(ERROR_RESULT, headline, summary(errors), *since);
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

fn summary(errors: &[ErrorResult]) -> String {
    let mut sentences = Vec::from_iter(
        errors
            .iter()
            .map(|error| format!("The tool {}", error.sentence())),
    );
    let concrete = errors.iter().find_map(|error| {
        let assertion = serde_json::to_string(error.assertion.as_ref()?).ok()?;
        Some(format!(
            "To be paged for this, add this assertion to the call of {}: {assertion}",
            error.tool
        ))
    });
    sentences.push(concrete.unwrap_or_else(|| {
        "To be paged for this, add an assertion with text that only a working result has: \
         {\"path\":\"$.content[0].text\",\"contains\":\"TEXT\"}"
            .to_owned()
    }));
    sentences.join(". ")
}

//! Opens and ends the warning about a monitor's widgets.

use std::collections::BTreeMap;

use assessment::internal::{Closure, Concern, names};
use incident::internal::{Engine, Topic};
use incident::{Ms, Signal, Subject};
use model::internal::{WIDGET_BROKEN, Widget, WidgetReport, WidgetState};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::warning;

/// Maximum number of broken widgets that a warning describes.
const MAX_DESCRIBED: usize = 3;

/// What is known about a monitor's widgets.
#[derive(Debug, Clone)]
pub enum WidgetCheck {
    /// The current report.
    Report(WidgetReport),
    /// An edit of the monitor has ended the check.
    Off,
}

/// Remembers the tools that each warning names. They are not stored.
#[derive(Debug, Default)]
pub(super) struct WidgetDetector(BTreeMap<Subject, Vec<String>>);

impl Detector for WidgetDetector {
    type Input = WidgetCheck;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, WidgetCheck>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        self.0
            .retain(|subject, _| engine.is_news(subject, &Signal::Clear));

        let now = facts.now();
        let detections = inputs.iter().filter_map(|(monitor, check)| {
            let subject = Topic::Monitor(monitor, Concern::Widgets).subject();
            match check {
                WidgetCheck::Off => {
                    Detection::ending(engine, facts, subject, Some(Closure::Edited))
                }
                WidgetCheck::Report(report) => {
                    let signal = self.signal(&subject, report, now);
                    Some(Detection::new(engine, subject, signal, now))
                }
            }
        });
        detections.collect()
    }
}

impl WidgetDetector {
    fn signal(&mut self, subject: &Subject, report: &WidgetReport, now: Ms) -> Signal {
        match report.worst() {
            WidgetState::Ok => Signal::Clear,
            WidgetState::Unchecked if self.has_recovered(subject, report) => Signal::Clear,
            WidgetState::Unchecked | WidgetState::Suspected => Signal::Unknown,
            WidgetState::Broken => {
                let tools = Vec::from_iter(report.broken().map(|widget| widget.tool.clone()));
                let headline = format!("has a broken widget in {}", names(&tools, "tools"));
                self.0.insert(subject.clone(), tools);
                let described = report.broken().take(MAX_DESCRIBED);
                let summary = Vec::from_iter(described.map(Widget::sentence)).join(". ");
                Signal::Failing(warning(WIDGET_BROKEN, headline, summary, now))
            }
        }
    }

    /// Returns whether each widget that the warning names is known to work or to be removed.
    fn has_recovered(&self, subject: &Subject, report: &WidgetReport) -> bool {
        self.0.get(subject).is_some_and(|tools| {
            let mut named = report
                .items
                .iter()
                .filter(|widget| tools.contains(&widget.tool));
            named.all(|widget| widget.state == WidgetState::Ok)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_ends_only_when_the_broken_widget_works() {
        let widget = |tool: &str, state| Widget {
            tool: tool.to_owned(),
            uri: format!("ui://{tool}"),
            state,
            url: None,
            problem: String::new(),
            is_transient: false,
        };
        let mut broken = WidgetDetector::default();
        let mut signal = |state| {
            let items = vec![
                widget("chart", WidgetState::Unchecked),
                widget("map", state),
            ];
            broken.signal(
                &Topic::Monitor("docs", Concern::Widgets).subject(),
                &WidgetReport { items, omitted: 0 },
                0,
            )
        };
        assert!(matches!(signal(WidgetState::Broken), Signal::Failing(_)));
        assert_eq!(signal(WidgetState::Unchecked), Signal::Unknown);
        assert_eq!(signal(WidgetState::Ok), Signal::Clear);
    }
}

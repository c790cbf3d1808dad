//! Opens and ends the warning about a monitor's widgets.

use std::collections::BTreeMap;

use assessment::internal::{Concern, names};
use incident::internal::{Engine, Topic};
use incident::{Ms, Signal, Subject};
use model::internal::{WIDGET_BROKEN, Widget, WidgetReport, WidgetState};

use crate::findings::{Findings, warning};

/// Maximum number of broken widgets that a warning describes.
const MAX_DESCRIBED: usize = 3;

/// The tools that each warning names. They are not stored.
#[derive(Debug, Default)]
pub(crate) struct BrokenWidgets(BTreeMap<Subject, Vec<String>>);

impl BrokenWidgets {
    /// Turns the reports in `findings` into signals.
    pub(crate) fn find(&mut self, engine: &Engine, findings: &mut Findings, now: Ms) {
        self.0
            .retain(|subject, _| engine.is_news(subject, &Signal::Clear));
        for (monitor, report) in &findings.widgets {
            let subject = Topic::Monitor(monitor, Concern::Widgets).subject();
            let signal = self.signal(&subject, report, now);
            findings.signals.insert(subject, signal);
        }
    }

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
        let mut broken = BrokenWidgets::default();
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

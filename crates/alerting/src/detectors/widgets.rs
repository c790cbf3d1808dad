//! Opens and ends the warning about a monitor's widgets.

use std::collections::{BTreeMap, BTreeSet};

use assessment::{Closure, Concern, names};
use incident::{Engine, Ms, Signal, Subject, Topic};
use model::{WIDGET_BROKEN, Widget, WidgetReport, WidgetState};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::{having, shared_warning};

/// Maximum number of broken widgets that a warning describes.
const MAX_DESCRIBED: usize = 3;
/// How long a fault in some regions must last. During a rollout, the other agents find it in that time.
const REGIONAL_DELAY: Ms = 5 * 60_000;

/// What is known about a monitor's widgets.
#[derive(Debug, Clone)]
pub enum WidgetCheck {
    /// The current report.
    Report(Box<WidgetReport>),
    /// An edit of the monitor has ended the check.
    Off,
}

/// Remembers the widgets that each warning names. They are not stored.
#[derive(Debug, Default)]
pub(super) struct WidgetDetector(BTreeMap<Subject, Vec<Widget>>);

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
                    let mut signal = self.signal(&subject, report, now);
                    if signal == Signal::Clear && awaits_region(engine, &subject, report) {
                        signal = Signal::Unknown;
                    }
                    if signal == Signal::Clear && self.has_expired(&subject, report) {
                        return Detection::ending(engine, facts, subject, Some(Closure::Expired));
                    }
                    Some(Detection::new(engine, subject, signal, now))
                }
            }
        });
        detections.collect()
    }
}

/// Returns whether a region that the open warning names has not yet found that the widget works.
fn awaits_region(engine: &Engine, subject: &Subject, report: &WidgetReport) -> bool {
    let suspecting = report.regional.iter().flat_map(|fault| &fault.regions);
    engine.failing_details(subject).is_some_and(|details| {
        suspecting
            .chain(&report.unchecked_regions)
            .any(|region| details.regions.contains(region))
    })
}

impl WidgetDetector {
    fn signal(&mut self, subject: &Subject, report: &WidgetReport, now: Ms) -> Signal {
        let regional = report.regional.as_ref();
        let confirmed = regional.filter(|fault| fault.widget.state == WidgetState::Broken);
        if report.worst() != WidgetState::Broken && confirmed.is_none() {
            let is_sound = report.worst() == WidgetState::Ok
                || report.worst() == WidgetState::Unchecked && self.has_recovered(subject, report);
            return if is_sound {
                Signal::Clear
            } else {
                Signal::Unknown
            };
        }

        let mut broken = Vec::from_iter(report.broken().cloned());
        let is_regional = broken.is_empty();
        broken.sort_by_key(|widget| widget.is_previous);
        let mut sentences = Vec::from_iter(broken.iter().take(MAX_DESCRIBED).map(Widget::sentence));
        let mut place = String::new();
        if let Some(fault) = confirmed {
            let regions = format!(", seen only from {}", names(&fault.regions, "regions"));
            if is_regional {
                sentences.push(fault.widget.sentence());
                place = regions;
            } else {
                sentences.push(fault.widget.sentence() + &regions);
            }
            broken.push(fault.widget.clone());
        }

        let tools = Vec::from_iter(BTreeSet::from_iter(
            broken.iter().map(|widget| widget.tool.clone()),
        ));
        let kind = if broken.iter().all(|widget| widget.is_previous) {
            "previous widget"
        } else {
            "widget"
        };
        let fault = format!("a broken {kind} in {}{place}", names(&tools, "tools"));
        self.0.insert(subject.clone(), broken);

        let mut condition =
            shared_warning(WIDGET_BROKEN, having(&fault), sentences.join(". "), now);
        if is_regional && let Some(fault) = confirmed {
            condition.delay = REGIONAL_DELAY;
            condition.details.regions.clone_from(&fault.regions);
        }
        Signal::Failing(condition)
    }

    /// Returns whether each widget that the warning names is known to work or to be removed.
    fn has_recovered(&self, subject: &Subject, report: &WidgetReport) -> bool {
        self.0.get(subject).is_some_and(|broken| {
            let mut named = report
                .items
                .iter()
                .filter(|widget| broken.iter().any(|known| known.tool == widget.tool));
            named.all(|widget| widget.state == WidgetState::Ok)
        })
    }

    /// Returns whether the warning names only previous URIs that the agents no longer read.
    fn has_expired(&self, subject: &Subject, report: &WidgetReport) -> bool {
        self.0.get(subject).is_some_and(|broken| {
            broken.iter().all(|known| {
                known.is_previous && report.items.iter().all(|widget| widget.uri != known.uri)
            })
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
            ..Widget::default()
        };
        let mut broken = WidgetDetector::default();
        let mut signal = |state| {
            let items = vec![
                widget("chart", WidgetState::Unchecked),
                widget("map", state),
            ];
            broken.signal(
                &Topic::Monitor("docs", Concern::Widgets).subject(),
                &WidgetReport {
                    items,
                    ..WidgetReport::default()
                },
                0,
            )
        };
        assert!(matches!(signal(WidgetState::Broken), Signal::Failing(_)));
        assert_eq!(signal(WidgetState::Unchecked), Signal::Unknown);
        assert_eq!(signal(WidgetState::Ok), Signal::Clear);
    }
}

//! The warnings about a monitor that no verdict reports. Each has one detector, which owns its
//! thresholds, wording and ending. `reporting` applies pauses, maintenance and limits to all of them.

mod contract;
mod expiry;
pub(crate) mod network;
mod results;
mod widgets;

use std::collections::BTreeMap;

use assessment::{Closure, Concern};
use incident::{Engine, Ms, Observation, Signal, Subject, Topic, Update};
use model::ERROR_RESULT;
use model::verdict::Verdict;

use crate::facts::Facts;
pub use contract::{Behind, ToolChange, ToolList};
pub use expiry::{Expiries, ExpiryCheck};
pub use network::NetworkState;
pub use results::{ResultHistory, ResultState};
pub use widgets::WidgetCheck;

/// What the detectors examine, by monitor. Each map needs the monitors that may have the problem, and
/// those that have a warning about it. A monitor that is left out keeps its state.
#[derive(Debug, Default)]
pub struct Inputs {
    /// The findings about paths and addresses.
    pub network: BTreeMap<String, NetworkState>,
    /// The checks of widgets.
    pub widgets: BTreeMap<String, WidgetCheck>,
    /// The results of tool calls.
    pub results: BTreeMap<String, ResultState>,
    /// The tool lists.
    pub contracts: BTreeMap<String, ToolList>,
    /// The certificates and credentials.
    pub expiries: BTreeMap<String, Expiries>,
}

/// Finds one kind of warning, without IO.
trait Detector {
    /// What it needs to know about one monitor.
    type Input;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, Self::Input>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection>;
}

#[derive(Debug, Default)]
pub(crate) struct Detectors {
    network: network::NetworkDetector,
    widgets: widgets::WidgetDetector,
    pub(crate) results: results::ResultDetector,
    contract: contract::ContractDetector,
    expiry: expiry::ExpiryDetector,
}

impl Detectors {
    pub(crate) fn detect<E>(
        &mut self,
        inputs: &Inputs,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let mut found = self.network.detect(&inputs.network, engine, facts);
        found.extend(self.widgets.detect(&inputs.widgets, engine, facts));
        found.extend(self.results.detect(&inputs.results, engine, facts));
        found.extend(self.contract.detect(&inputs.contracts, engine, facts));
        found.extend(self.expiry.detect(&inputs.expiries, engine, facts));
        found
    }
}

/// The state of one subject. The tracker adds its monitor, deploy and edit.
#[derive(Debug)]
pub(crate) struct Detection {
    pub(crate) update: Update,
    /// Whether it is worth reporting. Maintenance also mutes a problem that is not.
    pub(crate) is_news: bool,
}

impl Detection {
    pub(crate) fn new(engine: &Engine, subject: Subject, signal: Signal, at: Ms) -> Self {
        Self {
            is_news: engine.is_news(&subject, &signal),
            update: Observation::new(subject, signal, at).into(),
        }
    }

    /// Ends a subject's problem, if it has one. `closure` is `None` for a recovery.
    fn ending<E>(
        engine: &Engine,
        facts: &impl Facts<E>,
        subject: Subject,
        closure: Option<Closure>,
    ) -> Option<Self> {
        if !engine.is_news(&subject, &Signal::Clear) {
            return None;
        }

        let state = subject.monitor().and_then(|name| facts.state(name));
        let is_about_results = Topic::of(&subject).is(Concern::ErrorResults);
        let reason = is_about_results.then_some(ERROR_RESULT);
        let mut seen = Observation::new(subject, Signal::Clear, facts.now());
        // Any other verdict belongs to another incident.
        seen.verdict = state
            .map(|state| state.verdict)
            .filter(|verdict| *verdict == Verdict::Up);
        if let Some(closure) = closure {
            seen.text = format!("No recovery was seen: {}", closure.text_for(reason));
        }

        Some(Self {
            update: Update {
                closure,
                ..seen.into()
            },
            is_news: true,
        })
    }

    /// Closes or withholds a subject's warning, because the incident `id` reports its fault.
    fn replaced(engine: &Engine, subject: Subject, id: u64, now: Ms) -> Self {
        let is_open = engine.active_incident(&subject).is_some();
        let mut detection = Self::new(engine, subject, Signal::Clear, now);
        detection.is_news |= is_open;
        detection.update.replaced_by = Some(id);
        detection
    }

    /// Sets when the problem ended, if that is known.
    const fn dated(mut self, ended_at: Option<Ms>) -> Self {
        self.update.ended_at = ended_at;
        self
    }

    pub(crate) const fn subject(&self) -> &Subject {
        &self.update.observation.subject
    }
}

//! The evaluator's input and output types.

use std::collections::VecDeque;

use model::Step;

use crate::labels::Scope;
use crate::{Ms, Rule};

/// The level of everything before the tool calls. Level `n` is the `n`th of [`Policy::calls`].
pub(crate) const PROTOCOL: usize = 0;

/// Time allowed for a result to reach the coordinator, in addition to the interval and the timeout.
const DELIVERY_ALLOWANCE: Ms = 10_000;

/// Default for [`Policy::span`]. It keeps restarts of a few seconds from paging, and is the knee of
/// the measured curve of detection time against false pages (see `benches/README.md`).
pub const SPAN: Ms = 9000;

/// A tool that every scheduled probe of the monitor calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// Name of the tool.
    pub tool: String,
    /// Whether confirmation probes may call the tool too.
    pub is_repeatable: bool,
}

/// The monitor settings that affect the verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// Time between an agent's scheduled probes.
    pub interval: Ms,
    /// Timeout of one probe.
    pub timeout: Ms,
    /// The configured tool calls, in order.
    pub calls: Vec<Call>,
    /// Whether weakly attested failures are sufficient for an outage.
    pub accept_weak: bool,
    /// Minimum time between the starts of the first and the last failed probe for an outage.
    pub span: Ms,
    /// Independent agents needed for an outage. `None` derives the number from the panel, and
    /// lets a small fleet decide on weak evidence if it cannot supply that many, unless the
    /// evaluator is [strict](crate::Evaluator::set_strict). An explicit quorum is always required.
    pub quorum: Option<u32>,
    /// An alternative rule that decides instead of the quorum.
    pub rule: Option<Rule>,
    /// Whether the monitor has a credential. If so, a new refusal sets the `credential_refused`
    /// flag.
    pub holds_credential: bool,
    /// The target's hosting provider, or empty if unknown. Targets at one provider may fail
    /// together.
    pub hosting: String,
}

impl Policy {
    /// Creates a policy with the default settings and no tool calls.
    #[must_use]
    pub const fn new(interval: Ms, timeout: Ms) -> Self {
        Self {
            interval,
            timeout,
            calls: Vec::new(),
            accept_weak: false,
            span: SPAN,
            quorum: None,
            rule: None,
            holds_credential: false,
            hosting: String::new(),
        }
    }

    /// Returns how long a vote is valid: the interval, the timeout and a delivery allowance.
    #[must_use]
    pub const fn ttl(&self) -> Ms {
        self.interval + self.timeout + DELIVERY_ALLOWANCE
    }

    /// Returns what a level is about.
    pub(crate) fn scope(&self, level: usize) -> Scope {
        self.call(level)
            .map_or(Scope::Protocol, |call| Scope::Tool(call.tool.clone()))
    }

    pub(crate) fn call(&self, level: usize) -> Option<&Call> {
        self.calls.get(level.checked_sub(1)?)
    }

    /// Returns whether confirmations can test a level.
    pub(crate) fn can_confirm(&self, level: usize) -> bool {
        self.call(level).is_none_or(|call| call.is_repeatable)
    }
}

/// Failures that are being confirmed. A suspicion is not a verdict and never pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Suspicion {
    /// Start of the first suspicious probe.
    pub since: Ms,
    /// Number of independent agents that currently fail or hang, attested or not.
    pub failing: u32,
}

/// A request for an immediate confirmation probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ask {
    /// The agent that should probe.
    pub agent: String,
    /// The probe must run at least up to this step.
    pub to_step: Step,
    /// Timeout of the probe, which is that of a scheduled one.
    pub timeout: Ms,
    /// Whether to make the repeatable tool calls.
    pub with_calls: bool,
}

/// Upper limit on the pause that a rate-limiting target can impose on confirmations and back-offs.
pub(crate) const MAX_PAUSE: Ms = 300_000;

/// Output that the caller has not polled yet. It is usually empty, and then takes one word.
#[derive(Debug)]
#[expect(clippy::box_collection, reason = "each monitor has four queues")]
pub(crate) struct Queue<T>(Option<Box<VecDeque<T>>>);

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Queue<T> {
    pub(crate) fn push(&mut self, item: T) {
        self.0.get_or_insert_default().push_back(item);
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let next = self.0.as_mut()?.pop_front();
        self.0.take_if(|queue| queue.is_empty());
        next
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

//! Gives every state a colour, a shape and a word.

use std::fmt;

use api_types::deliveries::{ChannelState, DeliveryState};
use api_types::incidents::{Incident, IncidentSeverity, MemberState, WitnessState};
use api_types::status::{RegionStatus, Status};
use api_types::{Lenient, is_closed_without_recovery, recovered_at};
use askama::Template;
use askama::filters::HtmlSafe;
use model::contract::ChangeClass;
use model::credential::CredentialState;
use model::verdict::Verdict;
use model::{Outcome, Reason, RegionState, region_name, verdict_name};
use serde::Serialize;

use crate::format::Text as _;

/// A colour and a shape, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    /// A red square.
    Down,
    /// An amber triangle.
    Warn,
    /// An amber diamond.
    Degraded,
    /// A grey ring.
    Unknown,
    /// A blue circle.
    Up,
    /// Grey pause bars.
    Paused,
}

/// Writes the name of the tone's CSS class and SVG symbol.
impl fmt::Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Down => "down",
            Self::Warn => "warn",
            Self::Degraded => "degraded",
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Paused => "paused",
        })
    }
}

impl Tone {
    /// Pairs the tone with a word.
    pub(crate) fn named(self, word: impl Into<String>) -> State {
        State {
            tone: self,
            word: word.into(),
        }
    }

    /// Returns whether the shape is solid, so that its large form can have a glyph on it.
    pub(crate) const fn has_glyph(self) -> bool {
        !matches!(self, Self::Unknown | Self::Paused)
    }

    /// Returns the shape alone. Screen readers ignore it, so a word must be next to it.
    pub(crate) const fn shape(self) -> Shape {
        Shape(self)
    }
}

/// The SVG shape of a tone.
#[derive(Template)]
#[template(
    ext = "html",
    source = r##"<svg class="shape {{ self.0 }}" aria-hidden="true"><use href="#{{ self.0 }}"/></svg>"##
)]
pub(crate) struct Shape(Tone);

impl HtmlSafe for Shape {}

/// A state as it is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) tone: Tone,
    pub(crate) word: String,
}

/// A state's shape and word.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="{{ class }} {{ state.tone }}">{{ state.tone.shape() }}{{ state.word }}</span>"#
)]
pub(crate) struct Label {
    class: &'static str,
    state: State,
}

impl HtmlSafe for Label {}

/// A value that has a state.
pub(crate) trait Stateful {
    /// Returns the state.
    fn shown(&self) -> State;

    /// Returns the state's tone.
    fn tone(&self) -> Tone {
        self.shown().tone
    }

    /// Returns the state on a tinted background.
    fn badge(&self) -> Label {
        Label {
            class: "badge",
            state: self.shown(),
        }
    }

    /// Returns the state as plain text with a shape.
    fn label(&self) -> Label {
        Label {
            class: "state",
            state: self.shown(),
        }
    }
}

impl Stateful for State {
    fn shown(&self) -> State {
        self.clone()
    }
}

impl<T: Stateful + Serialize> Stateful for Lenient<T> {
    fn shown(&self) -> State {
        let unknown = || Tone::Unknown.named(self.to_string().cut(32).sentence());
        self.known().map_or_else(unknown, Stateful::shown)
    }
}

/// Implements [`Stateful`] for enumerations from a table of patterns, tones and words.
macro_rules! states {
    ($($type:ty { $($value:pat => $tone:ident $word:literal,)+ })+) => {$(
        impl $crate::state::Stateful for $type {
            fn shown(&self) -> $crate::state::State {
                match self { $($value => $crate::state::Tone::$tone.named($word),)+ }
            }
        }
    )+};
}
pub(crate) use states;

states! {
    Outcome {
        Self::Ok => Up "OK",
        Self::Degraded { .. } => Degraded "Degraded",
        Self::Failed(_) => Down "Failed",
        Self::Inconclusive { .. } => Unknown "Inconclusive",
    }
    ChangeClass {
        Self::Breaking => Down "Breaking",
        Self::SecurityRelevant => Warn "Security",
        Self::Additive => Degraded "Additive",
        Self::Cosmetic => Unknown "Cosmetic",
    }
    CredentialState {
        Self::Ok => Up "OK",
        Self::Expiring => Warn "Expiring",
        Self::Expired => Down "Expired",
        Self::Refused => Down "Rejected",
        Self::NotYet => Unknown "Not used yet",
    }
    IncidentSeverity {
        Self::Critical => Down "Critical",
        Self::Warning => Warn "Warning",
    }
    MemberState {
        Self::Failing => Down "Failing",
        Self::Recovered => Up "Recovered",
        Self::Muted => Paused "Maintenance",
        Self::Paused => Paused "Paused",
        Self::Moved => Unknown "Moved",
        Self::Deleted => Unknown "Deleted",
    }
    WitnessState {
        Self::Failing => Down "Failing",
        Self::Ok => Up "OK",
        Self::Abstaining => Unknown "No vote",
    }
    DeliveryState {
        Self::Pending => Unknown "Pending",
        Self::Delivered => Up "Delivered",
        Self::Dead => Down "Failed",
        Self::Superseded => Paused "Superseded",
        Self::Cancelled => Paused "Cancelled",
    }
    ChannelState {
        Self::Untested => Unknown "Untested",
        Self::Ok => Up "OK",
        Self::Failing => Warn "Failing",
        Self::Disabled => Down "Disabled",
    }
}

impl Stateful for Verdict {
    fn shown(&self) -> State {
        let tone = match self {
            Self::Up => Tone::Up,
            Self::Degraded | Self::AuthWalled | Self::RateLimited => Tone::Degraded,
            Self::Regional | Self::Partial => Tone::Warn,
            Self::Outage => Tone::Down,
            Self::Unknown => Tone::Unknown,
            Self::Maintenance => Tone::Paused,
        };
        tone.named(verdict_name(*self))
    }
}

impl Stateful for RegionState {
    fn shown(&self) -> State {
        let tone = match self {
            Self::Ok => Tone::Up,
            Self::Degraded | Self::Blocked => Tone::Degraded,
            Self::Failing => Tone::Down,
            Self::Unknown => Tone::Unknown,
        };
        tone.named(region_name(*self, None))
    }
}

impl Stateful for RegionStatus {
    fn shown(&self) -> State {
        let reason = self.reason.as_ref();
        if self.state == RegionState::Blocked
            && reason.is_some_and(|it| it == Reason::RateLimited.as_str())
        {
            return Verdict::RateLimited.shown();
        }
        self.state.shown()
    }
}

/// Returns the state of a monitor's verdict, even if that is ignored or recovering.
pub(crate) fn of_verdict(status: &Status) -> State {
    if status.paused {
        Tone::Paused.named("Paused")
    } else {
        status.verdict.shown()
    }
}

/// Returns the state of a region. One that has only the monitor's ignored problem is drawn as healthy.
pub(crate) fn of_region(region: &RegionStatus, status: &Status) -> State {
    let is_degraded = region.state == RegionState::Degraded;
    let is_slow = status.slow_regions.contains_key(&region.region);
    // The API's state follows a slowdown only after 5 minutes.
    let is_newly_slow = is_slow && region.state == RegionState::Ok;
    let was_slow = !is_slow && is_degraded && region.reason.as_deref() == Some("latency");

    if status.is_ignored && (is_degraded || is_newly_slow) {
        Tone::Up.named("Ignored")
    } else if is_newly_slow {
        Tone::Degraded.named("Slow")
    } else if was_slow && status.is_recovering {
        Tone::Unknown.named("Recovering")
    } else {
        region.shown()
    }
}

impl Stateful for Status {
    fn shown(&self) -> State {
        if self.is_ignored && !self.paused {
            Tone::Up.named("Up, 1 ignored")
        } else if self.is_recovering && !self.paused {
            Tone::Unknown.named("Recovering")
        } else {
            of_verdict(self)
        }
    }
}

impl Stateful for Incident {
    fn shown(&self) -> State {
        if is_closed_without_recovery(self) {
            Tone::Paused.named("Closed")
        } else if self.is_resolved() {
            Tone::Up.named("Resolved")
        } else if recovered_at(self).is_some() {
            Tone::Unknown.named("Recovering")
        } else {
            self.severity.shown()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::tests::sample;

    fn first_region(status: Value) -> State {
        let status: Status = serde_json::from_value(status).unwrap();
        of_region(&status.regions[0], &status)
    }

    #[test]
    fn slow_region_is_not_ok_before_its_state_changes() {
        let mut status = sample::status("docs", "up", 60);
        let region = status["regions"][0]["region"].as_str().unwrap().to_owned();
        status["slow_regions"] = json!({ region: { "current_ms": 2400, "usual_ms": 125 } });

        let state = first_region(status);
        assert_eq!((state.tone, &*state.word), (Tone::Degraded, "Slow"));
    }

    #[test]
    fn region_whose_slowdown_has_stopped_is_recovering() {
        let mut status = sample::status("docs", "degraded", 600);
        status["is_recovering"] = json!(true);
        status["regions"][0]["state"] = json!("degraded");
        status["regions"][0]["reason"] = json!("latency");

        assert_eq!(first_region(status).word, "Recovering");
    }
}

//! The codes, display text and colours of states, shared by all dashboards.

use crate::source::{Colour, Word};

/// How a panel displays a state.
pub(crate) struct StateStyle {
    /// The value that queries return for these states. Of several states, panels show the highest.
    pub(crate) code: u8,
    /// The label values that map to this code.
    pub(crate) states: &'static [&'static str],
    pub(crate) text: &'static str,
    pub(crate) colour: Colour,
}

impl StateStyle {
    pub(crate) fn word(&self) -> Word {
        (self.code, self.text.to_owned(), self.colour)
    }
}

const fn style(
    code: u8,
    states: &'static [&'static str],
    text: &'static str,
    colour: Colour,
) -> StateStyle {
    StateStyle {
        code,
        states,
        text,
        colour,
    }
}

/// Verdicts and region states.
pub(crate) const STATES: [StateStyle; 11] = [
    style(0, &[], "unknown", Colour::Grey),
    style(1, &["up", "ok"], "up", Colour::Green),
    style(2, &["maintenance"], "maintenance", Colour::Blue),
    style(3, &["unknown"], "unknown", Colour::Grey),
    style(4, &["degraded"], "degraded", Colour::Yellow),
    style(5, &["rate_limited"], "rate limited", Colour::Purple),
    style(
        6,
        &["auth_walled", "blocked"],
        "access denied",
        Colour::Purple,
    ),
    style(7, &["regional"], "regional", Colour::Orange),
    style(8, &["partial"], "partial", Colour::Orange),
    style(9, &["failing"], "failing", Colour::Red),
    style(10, &["outage"], "outage", Colour::Red),
];

/// The reasons why an agent is not eligible to vote.
pub(crate) const FAULTS: [StateStyle; 6] = [
    style(0, &[], "voting", Colour::Green),
    style(1, &["minority"], "disagrees with others", Colour::Blue),
    style(2, &["lag"], "overloaded", Colour::Yellow),
    style(3, &["self_test"], "self-test failed", Colour::Orange),
    style(4, &["quarantined"], "quarantined", Colour::Purple),
    style(5, &["silent"], "silent", Colour::Red),
];

#[test]
fn every_state_has_a_colour() {
    let states = model::verdict::Verdict::ALL
        .iter()
        .map(|state| state.as_str());
    let regions = model::RegionState::ALL.iter().map(|state| state.as_str());
    for state in states.chain(regions) {
        let known = STATES.iter().filter(|style| style.states.contains(&state));
        assert_eq!(known.count(), 1, "{state}");
    }
    for fault in model::verdict::Fault::ALL {
        let is_known = |style: &StateStyle| style.states.contains(&fault.as_str());
        assert!(FAULTS.iter().any(is_known), "{fault:?}");
    }
}

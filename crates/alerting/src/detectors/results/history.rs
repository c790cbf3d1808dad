//! Decides from the probes of all agents whether a monitor's tools keep returning errors.

use incident::Ms;
use model::monitor::CallSpec;
use model::{ErrorResult, MAX_ERROR_RESULTS};
use serde::{Deserialize, Serialize};

/// Errors must last this long, so that the restart of a back end does not warn.
const MIN_DURATION: Ms = 60_000;
/// They must occur in this many probes, or in as many as one agent makes within [`MAX_DELAY`].
const MIN_PROBES: u64 = 3;
const MAX_DELAY: Ms = 240_000;
/// They must occur in at least one of this many probes.
const MAX_PROBES_PER_ERROR: u64 = 10;
/// They end after this long without one, and not before every agent has probed again.
const RECOVERY: Ms = 90_000;

/// What is known about the results of a monitor's calls.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResultState {
    /// There are too few results.
    #[default]
    Unknown,
    /// No call is checked, or an edit has made the earlier results irrelevant.
    Off,
    /// The results are not errors.
    Sound {
        /// The start of the first such probe.
        since: Ms,
    },
    /// Some tools keep returning errors.
    Errors {
        /// The start of the first such probe.
        since: Ms,
        /// An example for each tool.
        errors: Vec<ErrorResult>,
        /// Whether later probes had none. No warning then opens, as at the end of maintenance.
        may_have_ended: bool,
    },
}

impl ResultState {
    /// Returns the confirmed errors.
    #[must_use]
    pub fn errors(&self) -> &[ErrorResult] {
        match self {
            Self::Errors { errors, .. } => errors,
            Self::Unknown | Self::Off | Self::Sound { .. } => &[],
        }
    }

    /// Converts its time to another clock.
    pub fn convert_time(&mut self, convert: impl FnOnce(Ms) -> Ms) {
        if let Self::Sound { since } | Self::Errors { since, .. } = self {
            *since = convert(*since);
        }
    }
}

/// The recent results of one monitor.
#[derive(Debug, Default)]
pub struct ResultHistory {
    state: ResultState,
    streak: Option<Box<Streak>>,
    /// The start of the first probe after the latest error.
    sound_since: Option<Ms>,
}

/// The probes since a first error.
#[derive(Debug, Default)]
struct Streak {
    since: Ms,
    latest: Ms,
    probes: u64,
    errors: u64,
    /// An example for each tool, and the time of that tool's latest error.
    tools: Vec<(ErrorResult, Ms)>,
}

impl ResultHistory {
    /// Returns the conclusion.
    #[must_use]
    pub const fn state(&self) -> &ResultState {
        &self.state
    }

    /// Applies the monitor's calls. `is_edited` means that its probes differ from the earlier ones.
    pub fn handle_calls(&mut self, calls: &[CallSpec], is_edited: bool) {
        if is_edited || calls.is_empty() {
            self.handle_edit();
        }
    }

    /// Discards the results, because the monitor's probes now differ from the earlier ones.
    pub fn handle_edit(&mut self) {
        *self = Self {
            state: ResultState::Off,
            ..Self::default()
        };
    }

    /// Ages the errors. Call it for every probe, because one that fails earlier has no results.
    pub fn handle_time(&mut self, at: Ms, interval: Ms) {
        if self
            .streak
            .as_ref()
            .is_none_or(|streak| at <= streak.latest + RECOVERY + interval)
        {
            return;
        }
        if let ResultState::Errors { may_have_ended, .. } = &mut self.state {
            *may_have_ended = true;
        } else {
            self.streak = None;
        }
    }

    /// Counts a scheduled probe that started at `at`. A stored one has no quotes, so it confirms nothing.
    pub fn handle_probe(
        &mut self,
        errors: Vec<ErrorResult>,
        at: Ms,
        interval: Ms,
        is_stored: bool,
    ) {
        let recovery = RECOVERY.max(interval * 9 / 10);
        if errors.is_empty() {
            return self.handle_sound(at, recovery);
        }

        self.sound_since = None;
        let streak = self.streak.get_or_insert_with(|| {
            Box::new(Streak {
                since: at,
                ..Streak::default()
            })
        });
        streak.probes += 1;
        streak.errors += 1;
        streak.latest = at;
        let is_confirmed = !self.state.errors().is_empty();
        if !is_confirmed {
            self.state = ResultState::Unknown;
        }
        if is_stored {
            return;
        }

        streak.add_examples(errors, at);
        streak
            .tools
            .retain(|(_, latest)| at <= latest + recovery + interval);
        if is_confirmed || streak.is_lasting(at, interval) {
            self.state = ResultState::Errors {
                since: streak.since,
                may_have_ended: false,
                errors: streak
                    .tools
                    .iter()
                    .map(|(error, _)| error.clone())
                    .collect(),
            };
        }
    }

    fn handle_sound(&mut self, at: Ms, recovery: Ms) {
        if let ResultState::Errors { may_have_ended, .. } = &mut self.state {
            *may_have_ended = true;
        }

        let since = *self.sound_since.get_or_insert(at);
        if at >= since + recovery {
            self.state = ResultState::Sound { since };
            self.streak = None;
        } else if let Some(streak) = &mut self.streak {
            streak.probes += 1;
            if streak.probes > streak.errors * MAX_PROBES_PER_ERROR
                && self.state.errors().is_empty()
            {
                self.streak = None;
            }
        }
    }
}

impl Streak {
    fn add_examples(&mut self, errors: Vec<ErrorResult>, at: Ms) {
        for error in errors {
            match self
                .tools
                .iter_mut()
                .find(|(known, _)| known.tool == error.tool)
            {
                Some(known) => *known = (error, at),
                None => self.tools.push((error, at)),
            }
        }
        self.tools.truncate(MAX_ERROR_RESULTS);
    }

    fn is_lasting(&self, at: Ms, interval: Ms) -> bool {
        let needed = MIN_PROBES.min(MAX_DELAY / interval.max(1));
        needed <= 1 || (self.errors >= needed && at >= self.since + MIN_DURATION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error() -> ErrorResult {
        ErrorResult {
            tool: "search".into(),
            quote: "Error: no database".into(),
            assertion: None,
        }
    }

    /// Returns the seconds at which the warning opens or ends within an hour.
    fn changes(agents: u64, interval: u64, fails: impl Fn(u64, u64) -> bool) -> Vec<u64> {
        let mut history = ResultHistory::default();
        let mut changes = Vec::new();
        for probe in 0..3600 * agents / interval {
            let second = probe * interval / agents;
            let errors = Vec::from_iter(fails(probe % agents, second).then(error));
            history.handle_probe(errors, second * 1000, interval * 1000, false);
            if history.state().errors().len() != changes.len() % 2 {
                changes.push(second);
            }
        }
        changes
    }

    #[test]
    fn warns_once_within_five_minutes_even_if_only_one_agent_sees_the_errors() {
        for agents in [1, 2, 5] {
            for interval in [10, 60, 90, 120, 300] {
                let found = changes(agents, interval, |agent, second| {
                    agent == 0 && (601..1800).contains(&second)
                });
                assert!(
                    matches!(found[..], [601..=901, 1740..=2100]),
                    "{agents} {interval} {found:?}"
                );
            }
        }
    }

    #[test]
    fn ignores_a_short_restart_and_rare_errors() {
        assert!(changes(3, 10, |_, second| (600..650).contains(&second)).is_empty());
        assert!(changes(3, 10, |_, second| second % 60 == 0).is_empty());
    }

    #[test]
    fn stored_errors_neither_end_the_warning_nor_renew_its_delay() {
        let mut history = ResultHistory::default();
        for minute in 0..10 {
            history.handle_probe(
                Vec::from_iter((minute >= 5).then(error)),
                minute * 60_000,
                60_000,
                true,
            );
        }
        assert_eq!(history.state(), &ResultState::Unknown);

        history.handle_probe(vec![error()], 600_000, 60_000, false);
        assert_eq!(
            history.state(),
            &ResultState::Errors {
                since: 300_000,
                may_have_ended: false,
                errors: vec![error()]
            }
        );
    }

    #[test]
    fn errors_before_and_after_an_outage_do_not_add_up() {
        let mut history = ResultHistory::default();
        for at in [0, 10_000, 3_600_000] {
            history.handle_time(at, 10_000);
            history.handle_probe(vec![error()], at, 10_000, false);
        }
        assert_eq!(history.state(), &ResultState::Unknown);
    }

    #[test]
    fn replacing_the_failing_call_is_no_recovery() {
        let mut history = ResultHistory::default();
        history.handle_probe(vec![error()], 0, 300_000, false);
        history.handle_calls(&[CallSpec::new("search")], false);
        assert_eq!(history.state().errors(), [error()]);

        history.handle_calls(&[CallSpec::new("list")], true);
        assert_eq!(history.state(), &ResultState::Off);
    }
}

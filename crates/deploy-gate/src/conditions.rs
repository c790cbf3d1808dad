//! The conditions that the caller evaluates: the history check and the PromQL queries.

use api_types::gate_evidence::ConditionState;
use model::monitor::GateSpec;
use serde::{Deserialize, Serialize};

use crate::{Ms, ms};

/// A PromQL result counts as missing after this time.
const MAX_RESULT_AGE: Ms = 60_000;
/// Maximum length of a result's detail, in characters.
const MAX_DETAIL: usize = 300;

/// A condition of a [`GateSpec`] that the caller evaluates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The `history` check. A result stays valid until the next one.
    History,
    /// The `promql` entry with this index. A result is valid for one minute.
    Promql(usize),
}

/// The latest result of one condition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct External {
    pub(crate) condition: Condition,
    pub(crate) name: String,
    pub(crate) state: ConditionState,
    pub(crate) detail: String,
    /// How long the condition must fail before it causes a rollback. `None` for the history of the
    /// gated monitor: an earlier outage must not roll back the version that fixes it.
    pending: Option<Ms>,
    /// When the condition first had its current state.
    since: Ms,
    updated: Ms,
}

impl External {
    pub(crate) fn all_of(spec: &GateSpec) -> Vec<Self> {
        let new = |condition, name, pending| Self {
            condition,
            name,
            state: ConditionState::NoData,
            detail: "not evaluated yet".to_owned(),
            pending,
            since: 0,
            updated: 0,
        };
        let history = spec.history.iter().map(|check| {
            let pending = check.monitor.as_ref().map(|_| 0);
            new(Condition::History, "history".to_owned(), pending)
        });
        let queries = spec.promql.iter().enumerate().map(|(n, query)| {
            let pending = query.pending.map_or(0, |period| ms(period.duration()));
            new(
                Condition::Promql(n),
                format!("promql {}", query.name),
                Some(pending),
            )
        });
        history.chain(queries).collect()
    }

    pub(crate) fn set(&mut self, state: ConditionState, detail: &str, now: Ms) {
        self.expire(now);
        if state != self.state {
            self.since = now;
        }
        self.state = state;
        self.detail = model::text::line(detail, MAX_DETAIL);
        self.updated = now;
    }

    /// Discards a result that is too old.
    pub(crate) fn expire(&mut self, now: Ms) {
        let is_old = now.saturating_sub(self.updated) > MAX_RESULT_AGE;
        if is_old && self.condition != Condition::History && self.state != ConditionState::NoData {
            self.state = ConditionState::NoData;
            self.detail = "no result in the last minute".to_owned();
        }
    }

    /// Returns whether the condition has failed for long enough to roll back.
    pub(crate) fn is_firing(&self) -> bool {
        let lasted = self.updated.saturating_sub(self.since);
        self.state == ConditionState::Failing && self.pending.is_some_and(|it| lasted >= it)
    }

    /// Returns whether the condition fails, and can neither recover nor roll back.
    pub(crate) fn has_failed_for_good(&self) -> bool {
        self.state == ConditionState::Failing && self.pending.is_none()
    }
}

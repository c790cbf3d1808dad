//! What the tracker may ask its caller. No question changes anything.

use std::net::SocketAddr;
use std::ops::{Range, RangeInclusive};

use api_types::incidents::{IncidentDeploy, IncidentWitness, WitnessState};
use api_types::member_facts::MonitorEdit;
use api_types::rollout::Rollout;
use assessment::{Access, Upgrade};
use incident::{Known, MonitorInfo, Ms, Record, Signal, edit_window};
use model::verdict::Verdict;
use verdict::Transition;

use crate::Preferences;

/// A probe that starts within this time after an edit may still use the previous settings.
const EDIT_DELIVERY: Ms = 3000;

/// The present state of a monitor.
#[derive(Debug, Clone, Copy)]
pub struct MonitorState {
    /// Increases with each edit.
    pub generation: u64,
    /// Whether probing is turned off.
    pub is_paused: bool,
    /// The present verdict, which can be ahead of the feed.
    pub verdict: Verdict,
}

/// What a transition does not record about its monitor.
#[derive(Debug)]
pub struct Diagnosis {
    /// The labels and contacts.
    pub monitor: MonitorInfo,
    /// Decides whether a refusal affects users.
    pub access: Access,
    /// A sentence about a cause that only the latest probes show.
    pub cause: Option<String>,
    /// The host of the authorization server, if the login or the token requests fail there.
    pub issuer: Option<String>,
    /// The era in which probes succeed, if they report that the other fails.
    pub era: Option<model::Era>,
    /// The addresses at which the latest probes have failed.
    pub failed_addresses: Vec<SocketAddr>,
    /// The change in DNS with which those failures began.
    pub address_change: Option<api_types::member_facts::AddressChange>,
    /// The time between an agent's scheduled probes.
    pub interval: Ms,
}

/// Answers questions about monitors by name, with `None` for one that does not exist. An answer
/// that may need the store is a future, which can fail with `E`.
#[expect(async_fn_in_trait, reason = "no caller spawns a generic future")]
pub trait Facts<E> {
    /// Returns the time on the clock of transitions.
    fn now(&self) -> Ms;

    /// Returns whether a past period began and ended within a monitor's planned maintenance.
    fn is_in_maintenance(&self, _name: &str, _period: &Range<Ms>) -> bool {
        false
    }
    /// Returns a monitor's present state.
    fn state(&self, name: &str) -> Option<MonitorState>;
    /// Returns whether any SLO selects a monitor.
    fn has_slo(&self, name: &str) -> bool;
    /// Returns an agent's region and provider.
    fn location(&self, agent: &str) -> Option<(String, String)>;
    /// Returns how many monitors an agent probes, if that is known.
    fn monitor_count(&self, _agent: &str) -> Option<usize> {
        None
    }
    /// Returns a monitor's preferences, which list the warnings that it ignores.
    fn preferences(&self, _name: &str) -> Preferences {
        Preferences::default()
    }
    /// Returns whether a monitor's tool list violates its `required_clients` or `max_tool_tokens`.
    fn rejects_tools(&self, _name: &str) -> bool {
        false
    }
    /// Returns the agents to upgrade, if all live agents of a monitor are too old for one of its settings.
    fn upgrade_advice(&self, _name: &str) -> Option<Upgrade> {
        None
    }
    /// Returns a monitor's labels and contacts.
    async fn monitor_info(&self, name: &str) -> Result<Option<MonitorInfo>, E>;
    /// Returns how long a monitor's failure must last for an outage.
    async fn span(&self, _name: &str) -> Result<Ms, E> {
        Ok(0)
    }
    /// Returns the latest deploy at or before `at`.
    async fn latest_deploy(&self, name: &str, at: Ms) -> Result<Option<IncidentDeploy>, E>;
    /// Returns the latest edit of a monitor within a period.
    fn latest_edit(&self, _name: &str, _period: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        None
    }
    /// Like [`Self::latest_edit`], among the edits that changed what the monitor's probes do or accept.
    fn latest_probe_edit(&self, name: &str, period: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        self.latest_edit(name, period)
    }
    /// Returns whether a monitor's scattered failures or slowdown have stopped, although its verdict remains.
    fn is_recovering(&self, _name: &str) -> bool {
        false
    }
    /// Returns whether a probe that started within a period has succeeded.
    async fn has_succeeded(&self, _name: &str, _period: Range<Ms>) -> bool {
        false
    }
    /// Returns the regions that get different versions of a monitor's server.
    async fn rollout(&self, _name: &str) -> Option<Rollout> {
        None
    }
    /// Returns the stored incident that has reported a monitor's latest outage.
    async fn latest_outage(&self, _name: &str) -> Result<Option<Record>, E> {
        Ok(None)
    }
    /// Describes what keeps a monitor's agents from supplying evidence, with the fix.
    async fn obstacles(&self, name: &str) -> Result<Option<String>, E>;
    /// Returns the latest stored transition.
    async fn latest_transition(&self, name: &str) -> Result<Option<Transition>, E>;
    /// Describes a monitor at a transition. `known` is what its incident has concluded so far.
    async fn diagnose(
        &self,
        name: &str,
        transition: &Transition,
        known: Known,
    ) -> Result<Option<Diagnosis>, E>;
}

/// Returns the edit that may have caused a problem that began at `since`. A successful probe between
/// the two shows that the edited monitor worked.
pub(crate) async fn suspected_edit<E>(
    facts: &impl Facts<E>,
    name: &str,
    since: Ms,
) -> Option<MonitorEdit> {
    let edit = facts.latest_probe_edit(name, edit_window(since))?;
    let applied_at = edit.at.unix_ms() + EDIT_DELIVERY;

    let has_worked = applied_at < since && facts.has_succeeded(name, applied_at..since).await;
    (!has_worked).then_some(edit)
}

/// Returns the signal that is reported in place of a monitor's problems, if there is one.
pub(crate) fn silence<E>(facts: &impl Facts<E>, monitor: &str) -> Option<Signal> {
    match facts.state(monitor) {
        None => Some(Signal::Deleted),
        Some(state) if state.is_paused => Some(Signal::Paused),
        Some(state) => (state.verdict == Verdict::Maintenance).then_some(Signal::Muted),
    }
}

/// Returns an agent with its location, and without an error.
pub(crate) fn witness<E>(
    facts: &impl Facts<E>,
    agent: &str,
    state: WitnessState,
) -> IncidentWitness {
    let (region, provider) = facts.location(agent).unwrap_or_default();
    IncidentWitness {
        agent: agent.to_owned(),
        region,
        provider,
        state: state.into(),
        step: None,
        reason: None,
    }
}

//! Checks whether the coordinator's agents work.

use api_types::agents::{Agent, AgentListDetail};
use api_types::{Lenient, SilentAgents};
use model::verdict::Fault;

use super::{Check, CheckResult};
use crate::api::{Options, Request};
use crate::commands::agents::addresses::other_addresses;
use crate::table::{join, plural};

/// A problem fails the check only if `is_required`, because this host may be sound.
pub(super) async fn check(api: Option<&Options>, is_required: bool) -> CheckResult {
    let fail_or = |lenient: fn(Check, String, &'static str) -> CheckResult, detail, hint| {
        if is_required {
            CheckResult::fail(Check::Agents, detail, hint)
        } else {
            lenient(Check::Agents, detail, hint)
        }
    };
    let Some(api) = api else {
        return fail_or(
            CheckResult::skipped,
            "no API key was given".to_owned(),
            "see the `api_key` check",
        );
    };
    let detail: AgentListDetail = match api.call(&Request::get("/api/v1/agents")).await {
        Ok(detail) => detail,
        Err(error) => {
            return fail_or(
                CheckResult::skipped,
                error.to_string(),
                "use a key that may list the agents",
            );
        }
    };

    let agents = Vec::from_iter(
        detail
            .list
            .agents
            .iter()
            .filter(|agent| agent.revoked_at.is_none()),
    );
    if agents.is_empty() {
        return fail_or(
            CheckResult::warning,
            "no agent is enrolled".to_owned(),
            "add one with `parallax agents add`",
        );
    }
    // Some agents dial another address on purpose, so that never fails the check.
    let note = other_addresses(&detail)
        .map(|note| format!("; {}", model::text::line(&note, 400)))
        .unwrap_or_default();
    let problems = problems(&agents, &detail);
    if problems.is_empty() {
        let count = plural(agents.len() as u64, "agent works", "agents work");
        return CheckResult::pass(Check::Agents, count + &note);
    }
    let problems = model::text::line(&problems.join("; "), 300) + &note;
    fail_or(
        CheckResult::warning,
        problems,
        "`parallax agents` shows the state of each",
    )
}

fn problems(agents: &[&Agent], detail: &AgentListDetail) -> Vec<String> {
    let is_silent = |agent: &Agent| {
        let has_fault = agent
            .fault
            .as_ref()
            .is_some_and(|fault| *fault == Fault::Silent);
        agent.locked_at.is_none() && has_fault
    };
    let mut problems = Vec::new();
    if let Some(count) = SilentAgents::count(agents.iter().map(|agent| is_silent(agent))) {
        let names = agents
            .iter()
            .filter(|agent| is_silent(agent))
            .map(|agent| &agent.id);
        problems.push(format!("{count}: {}", join(names, ", ")));
    }

    for agent in agents.iter().filter(|agent| !is_silent(agent)) {
        let name = &agent.id;
        if agent.locked_at.is_some() {
            problems.push(format!("{name} is locked"));
        } else if let Some(fault) = &agent.fault {
            problems.push(format!("{name} {}", describe(fault)));
        } else if !agent.connected {
            problems.push(format!("{name} is disconnected"));
        } else if detail.host_faults.contains_key(name)
            || detail.dns_failing.contains(name)
            || detail.proxy_failing.contains(name)
        {
            problems.push(format!("{name}: {}", detail.notes(name).join(", ")));
        }
    }
    problems
}

fn describe(fault: &Lenient<Fault>) -> String {
    let words = match fault.known() {
        Some(Fault::Silent) => "is silent",
        Some(Fault::SelfTest) => "cannot reach its canaries",
        Some(Fault::Lag) => "is overloaded",
        Some(Fault::Minority) => "disagrees with the other agents",
        Some(Fault::Quarantined) => "is quarantined",
        None => return format!("has the fault {fault}"),
    };
    words.to_owned()
}

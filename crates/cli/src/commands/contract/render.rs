//! Renders a contract as text.

use api_types::contract::{Contract, ContractAgent, ToolListRegions};

use crate::table::{join, optional, seconds, table, text};

/// Joins names with commas. Returns `-` if there are none.
pub(super) fn list(names: &[String]) -> String {
    if names.is_empty() {
        return "-".to_owned();
    }
    join(names, ", ")
}

/// Renders a monitor's contract status, the tool list that each agent sees, and the approval
/// history.
pub(super) fn contract(contract: &Contract) -> String {
    let mut out = format!("{}  {}\n", text(&contract.monitor), summary(contract));
    if !contract.watched {
        return out;
    }
    let mut rows = vec![["TOOL LIST", "REGION", "AGENT", "SINCE", "CREDENTIAL"].map(str::to_owned)];
    for group in &contract.seen {
        for agent in &group.agents {
            rows.push([
                tool_list(&group.tool_list, agent),
                text(&agent.region),
                text(&agent.agent),
                seconds(agent.since),
                list(&agent.credential),
            ]);
        }
    }
    out.push('\n');
    out.push_str(&table(&rows));
    let mut rows = vec![["APPROVED AT", "BY", "TOOL LIST", "COMMENT"].map(str::to_owned)];
    for pin in contract.history.iter().rev() {
        rows.push([
            seconds(pin.at),
            pin.actor.as_ref().map_or_else(|| text(&pin.by), text),
            text(&pin.fingerprint),
            optional(pin.comment.as_ref()),
        ]);
    }
    out.push('\n');
    out.push_str(&table(&rows));
    out
}

/// Summarizes the contract status in a few words.
fn summary(contract: &Contract) -> String {
    if !contract.watched {
        return "contract monitoring is off".to_owned();
    }
    if contract.pin.is_none() {
        return "no tool list observed yet".to_owned();
    }
    let Some(drift) = &contract.drift else {
        return "matches the contract".to_owned();
    };
    let worst = match &drift.worst {
        Some(worst) => format!("drift: {}", text(worst)),
        None => "drift that could not be compared".to_owned(),
    };
    let mixed = if drift.mixed {
        ", agents see different tool lists"
    } else {
        ""
    };
    format!("{worst} since {}{mixed}", seconds(drift.since))
}

fn tool_list(list: &ToolListRegions, agent: &ContractAgent) -> String {
    let name = match &list.fingerprint {
        Some(fingerprint) => text(fingerprint),
        None => format!("none: {}", optional(agent.unfit.as_ref())),
    };
    let class = match &list.class {
        _ if list.pinned => "approved".to_owned(),
        Some(class) => text(class),
        None => "drifted".to_owned(),
    };
    format!("{name} ({class})")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample;

    #[test]
    fn renders_observations_and_approvals() {
        let mut drifted = sample::response("monitors/docs/contract");
        let matching = contract(&sample::parse(&drifted));
        assert!(matching.starts_with("docs  matches the contract\n"));
        let at = "2026-01-01T00:00:01.5Z";
        let agent = json!({ "agent": "eu-1", "region": "eu", "since": at, "at": at,
            "credential": ["authorization"], "generation": 1, "unfit": null });
        drifted["drift"] = json!({ "worst": "security_relevant", "since": "2026-01-01T00:00:02Z",
            "mixed": true, "surfaces": [] });
        drifted["seen"] = json!([{ "fingerprint": "sha256:b", "pinned": false,
            "class": "security_relevant", "regions": ["eu"], "agents": [agent] }]);
        drifted["history"] = json!([{ "fingerprint": "sha256:a", "by": "approval", "actor": "ci",
            "comment": "ok", "at": "2026-01-01T00:00:00Z" }]);
        let rendered = contract(&sample::parse(&drifted));
        let expected = "\
docs  drift: security_relevant since 2026-01-01T00:00:02Z, agents see different tool lists

TOOL LIST                     REGION  AGENT  SINCE                 CREDENTIAL
sha256:b (security_relevant)  eu      eu-1   2026-01-01T00:00:01Z  authorization

APPROVED AT           BY  TOOL LIST  COMMENT
2026-01-01T00:00:00Z  ci  sha256:a   ok
";
        assert_eq!(rendered, expected);
        drifted["watched"] = json!(false);
        let off = contract(&sample::parse(&drifted));
        assert_eq!(off, "docs  contract monitoring is off\n");
    }
}

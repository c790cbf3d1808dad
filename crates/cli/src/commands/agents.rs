//! `parallax agents`: lists agents, changes their trust status and rotates the mesh's CA.

pub(super) mod addresses;
mod egress;
mod network;
mod rotation;

use api_types::agents::{Agent, AgentListDetail, SecretsSent, Upgrades};
use clap::{Args, Subcommand};
use http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};

use super::token::{self, Form};
use crate::api::{Error, Options, Request, segment};
use crate::data_format::DataFormat;
use crate::style;
use crate::table::{join, optional, plural, table, text};

/// Arguments of `parallax agents`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct AgentsArgs {
    #[command(subcommand)]
    command: Option<AgentsCommand>,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

#[derive(Debug, Subcommand)]
enum AgentsCommand {
    /// List the agents (the default)
    List {
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
    /// Add an agent: print the command that starts it
    Add {
        #[command(flatten)]
        token: Box<token::CreateArgs>,
        /// Print a line that installs the agent as a service, from the coordinator's --release-dir
        #[arg(long, conflicts_with = "save")]
        install: bool,
        #[command(flatten)]
        network: network::NetworkArgs,
    },
    /// Print the line that upgrades an installed agent, from the coordinator's --release-dir
    UpgradeCommand {
        #[command(flatten)]
        api: Options,
    },
    /// Revoke an agent: disconnect it, reject its future connections, and list the monitors whose
    /// secrets it received
    Revoke {
        #[command(flatten)]
        agent: AgentArgs,
        #[command(flatten)]
        output: DataFormat,
    },
    /// Quarantine an agent. It keeps probing and its results are stored, but they no longer count
    /// towards verdicts
    Quarantine(AgentArgs),
    /// Count an agent's results again after `parallax agents` has shown it as quarantined or locked
    Confirm(AgentArgs),
    /// List the agents that are safe to upgrade now, one per line. These run a different build than
    /// the coordinator, and few enough are listed that every monitor keeps its quorum
    Upgrades {
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
    /// List the networks from which the agents probe, one CIDR per line, for firewall rules
    Egress(egress::EgressArgs),
    /// Replace the mesh's root CA certificate. Run this once to start the rotation, and again to
    /// finish it when every agent has the new certificate. Agents update automatically
    RotateCa {
        /// Show the state of the rotation without changing it
        #[arg(long, conflicts_with = "force")]
        status: bool,
        /// Finish the rotation even if some agents lack the new root CA certificate. Those agents
        /// must be enrolled again
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        output: DataFormat,
        #[command(flatten)]
        api: Options,
    },
}

/// Arguments of the subcommands that act on one agent.
#[derive(Debug, Args)]
struct AgentArgs {
    /// Name of the agent
    agent: String,
    #[command(flatten)]
    api: Options,
}

/// A request body of `{}`, for actions that have no parameters.
#[derive(Serialize)]
struct NoParameters {}

impl AgentArgs {
    fn path(&self, action: &str) -> String {
        format!("/api/v1/agents/{}/{action}", segment(&self.agent))
    }

    async fn post(&self, action: &str) -> Result<(), Error> {
        let request = Request::post(&self.path(action)).json(&NoParameters {});
        self.api.send(&request).await.map(drop)
    }

    fn display_name(&self) -> String {
        model::text::line(&self.agent, 64)
    }
}

/// Runs `parallax agents`.
pub(crate) async fn agents(args: AgentsArgs) -> Result<(), Error> {
    match args.command {
        None => list(args.output, &args.api).await,
        Some(AgentsCommand::List { output, api }) => list(output, &api).await,
        Some(AgentsCommand::Add {
            token,
            install,
            network,
        }) => {
            token::create_token(
                *token,
                &network.into(),
                if install {
                    Form::Install
                } else {
                    Form::Command
                },
            )
            .await
        }
        Some(AgentsCommand::UpgradeCommand { api }) => {
            let line = token::installer(&api, None).await?.upgrade_line();
            Ok(style::print(&format!(
                "{}\n",
                model::text::line(&line, 4096)
            ))?)
        }
        Some(AgentsCommand::Revoke { agent, output }) => revoke(&agent, output).await,
        Some(AgentsCommand::Quarantine(args)) => {
            args.post("quarantine").await?;
            let agent = args.display_name();
            style::eprint(&format!(
                "quarantined {agent}: its results no longer count towards verdicts\n"
            ));
            Ok(())
        }
        Some(AgentsCommand::Confirm(args)) => {
            args.post("confirm").await?;
            style::eprint(&format!("confirmed {}\n", args.display_name()));
            Ok(())
        }
        Some(AgentsCommand::Upgrades { output, api }) => upgrades(output, &api).await,
        Some(AgentsCommand::Egress(args)) => egress::run(&args).await,
        Some(AgentsCommand::RotateCa {
            status,
            force,
            output,
            api,
        }) => rotation::rotate(status, force, output, &api).await,
    }
}

async fn list(output: DataFormat, api: &Options) -> Result<(), Error> {
    let response = api.send(&Request::get("/api/v1/agents")).await?;
    let detail: AgentListDetail = response.parse()?;
    output.print(&response.parse::<Value>()?, &render_list(&detail))?;
    if !detail.outdated.is_empty() && !output.is_json() {
        style::eprint(&format!(
            "outdated: {}; see `parallax agents upgrades`\n",
            join(&detail.outdated, ", ")
        ));
    }
    if !output.is_json()
        && let Some(note) = addresses::other_addresses(&detail)
    {
        style::eprint(&format!("{note}\n"));
    }
    output.explain_empty(
        detail.list.agents.is_empty(),
        "there are no agents yet; start the coordinator with --local-agent, or enrol one with \
         `parallax agents add --region REGION --provider PROVIDER`",
    );
    Ok(())
}

fn render_list(detail: &AgentListDetail) -> String {
    let mut rows = vec![
        [
            "AGENT",
            "REGION",
            "PROVIDER",
            "CONNECTED",
            "STATE",
            "SPOOL",
            "VERSION",
        ]
        .map(str::to_owned),
    ];
    let mut agents = Vec::from_iter(&detail.list.agents);
    let mut summary = String::new();
    if style::terminal_width().is_some() && !agents.is_empty() {
        let is_working = |it: &Agent| it.connected && it.fault.is_none() && it.locked_at.is_none();
        agents.sort_by_key(|it| (it.revoked_at.is_some(), is_working(it)));
        let working = agents.iter().filter(|it| is_working(it)).count();
        summary = format!(
            "{}: {working} working\n\n",
            plural(agents.len() as u64, "agent", "agents")
        );
    }
    for agent in agents {
        let activity = agent.activity.as_ref();
        let mut notes = detail.notes(&agent.id);
        if activity.is_some_and(|activity| activity.spool_in_memory) {
            notes.push("spool in memory");
        }
        let has_fault = detail.host_faults.contains_key(&agent.id) && agent.fault.is_none();
        let mut state = if has_fault {
            "warning".to_owned()
        } else {
            state(agent)
        };
        for note in notes {
            state += &format!(" ({note})");
        }
        rows.push([
            text(&agent.id),
            text(&agent.region),
            text(&agent.provider),
            text(agent.connected),
            state,
            optional(activity.map(|activity| activity.spool_records)),
            optional(activity.map(|activity| &activity.version)),
        ]);
    }
    summary + &table(&rows)
}

/// Returns the most specific state of an agent: revoked, then locked, then its fault, then a
/// lost connection, then its general state.
fn state(agent: &Agent) -> String {
    if agent.revoked_at.is_some() {
        "revoked".to_owned()
    } else if agent.locked_at.is_some() {
        "locked".to_owned()
    } else if !agent.connected && agent.fault.is_none() {
        "disconnected".to_owned()
    } else {
        agent
            .fault
            .as_ref()
            .map_or_else(|| text(&agent.state), text)
    }
}

async fn revoke(args: &AgentArgs, output: DataFormat) -> Result<(), Error> {
    args.post("revoke").await?;
    style::eprint(&format!("revoked {}\n", args.display_name()));
    let path = args.path("secrets");
    let secrets = match args.api.call(&Request::get(&path)).await {
        Ok(SecretsSent { secrets, .. }) => secrets,
        // The agent has no record because only enrolment tokens existed for it.
        Err(Error::Refused { status, .. }) if status == StatusCode::NOT_FOUND => Vec::new(),
        Err(error) => return Err(error),
    };
    if output.is_json() {
        let json = json!({ "agent": args.agent, "secrets": secrets });
        return Ok(output.print(&json, "")?);
    }
    if secrets.is_empty() {
        style::eprint("this agent never received a secret\n");
        return Ok(());
    }
    style::eprint(
        "this agent received the secrets of these monitors; rotate them at the targets:\n",
    );
    let mut rows = vec![["MONITOR", "FIRST SENT", "LAST SENT"].map(str::to_owned)];
    for sent in secrets {
        rows.push([
            text(sent.monitor),
            text(sent.first_sent_at),
            text(sent.last_sent_at),
        ]);
    }
    style::print(&table(&rows))?;
    Ok(())
}

async fn upgrades(output: DataFormat, api: &Options) -> Result<(), Error> {
    let response = api.send(&Request::get("/api/v1/upgrades")).await?;
    let upgrades: Upgrades = response.parse()?;
    let now: String = upgrades
        .now
        .iter()
        .map(|agent| text(agent) + "\n")
        .collect();
    let outdated = upgrades.outdated.len();
    let version = text(&upgrades.version);
    output.print(&response.parse::<Value>()?, &now)?;
    let agents = plural(outdated as u64, "agent runs", "agents run");
    style::eprint(&format!("{agents} a different build than {version}\n"));
    if upgrades.weakened > 0 {
        let monitors = plural(upgrades.weakened as u64, "monitor", "monitors");
        style::eprint(&format!(
            "no agent is redundant: {monitors} will have too few independent agents during the \
             upgrade\n"
        ));
    } else if outdated > 0 && now.is_empty() {
        style::eprint("some agents are offline; run this again when they have reconnected\n");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::sample;

    #[test]
    fn lists_agents_with_and_without_recent_activity() {
        let shown = render_list(&sample::parse(&sample::response("agents")));
        let row = |n| {
            let cells: Vec<&str> = shown.lines().nth(n).unwrap().split_whitespace().collect();
            cells.join(" ")
        };
        assert_eq!(row(1), "ap-1 ap host-ap-1 false revoked - -");
        assert_eq!(
            row(2),
            "eu-1 eu host-eu-1 false disconnected 0 0.10.0+b46a1191123f"
        );
    }

    #[test]
    fn state_shows_why_an_agent_cannot_vote() {
        let at = "2026-01-01T00:00:00Z";
        let table = [
            (json!({ "connected": true }), "healthy"),
            (json!({ "connected": false }), "disconnected"),
            (json!({ "state": "fault", "fault": "lag" }), "lag"),
            (json!({ "state": "fault", "fault": "new" }), "new"),
            (
                json!({ "fault": "quarantined", "quarantined_at": at }),
                "quarantined",
            ),
            (json!({ "fault": "silent", "locked_at": at }), "locked"),
            (
                json!({ "fault": "silent", "locked_at": at, "revoked_at": at }),
                "revoked",
            ),
        ];
        for (fields, expected) in table {
            let mut agent = sample::response("agents")["agents"][1].take();
            let fields = fields.as_object().unwrap().clone();
            agent.as_object_mut().unwrap().extend(fields);
            assert_eq!(state(&sample::parse(&agent)), expected, "{agent}");
        }
    }
}

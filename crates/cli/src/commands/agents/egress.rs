//! `parallax agents egress`: prints the networks from which the agents probe.

use api_types::egress::Egress;
use clap::Args;
use serde_json::Value;

use crate::api::{Error, Options, Request, with_query};
use crate::data_format::DataFormat;
use crate::style;
use crate::table::{prose, text};

#[derive(Debug, Args)]
pub(super) struct EgressArgs {
    /// Only include agents in these regions
    #[arg(
        long,
        visible_alias = "region",
        value_name = "REGION,…",
        value_delimiter = ','
    )]
    regions: Vec<String>,
    /// Also include private addresses, for targets on the same network as the coordinator
    #[arg(long)]
    private: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

pub(super) async fn run(args: &EgressArgs) -> Result<(), Error> {
    let mut query = vec![("private", args.private.to_string())];
    query.extend(args.regions.iter().map(|region| ("region", region.clone())));
    let request = Request::get(&with_query("/api/v1/egress", &query));
    let response = args.api.send(&request).await?;
    let egress: Egress = response.parse()?;
    let lines: String = egress.cidrs.iter().map(|cidr| text(cidr) + "\n").collect();
    args.output.print(&response.parse::<Value>()?, &lines)?;
    let hint = "no agent matches; `parallax agents` lists the agents and their regions";
    args.output.explain_empty(egress.agents.is_empty(), hint);
    for agent in &egress.agents {
        if let Some(warning) = &agent.warning {
            style::eprint(&format!(
                "warning: {}: {}\n",
                text(&agent.id),
                prose(warning)
            ));
        }
    }
    Ok(())
}

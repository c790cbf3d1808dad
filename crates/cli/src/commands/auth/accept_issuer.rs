//! `parallax auth accept-issuer`: replaces the pinned issuer of a monitor's OAuth client.

use api_types::credential::CredentialRequest;
use clap::Args;

use super::Error;
use crate::api::{self, Request, monitor_path};
use crate::style;
use crate::table::text;

/// Arguments of `parallax auth accept-issuer`.
#[derive(Debug, Args)]
pub(super) struct AcceptIssuerArgs {
    /// The new issuer, as the warning shows it or as a URL
    #[arg(value_name = "ISSUER")]
    issuer: String,
    /// Name of the monitor
    #[arg(long, value_name = "NAME")]
    monitor: String,
    #[command(flatten)]
    api: api::Options,
}

pub(super) async fn run(args: &AcceptIssuerArgs) -> Result<(), Error> {
    let body = CredentialRequest {
        issuer: Some(args.issuer.clone()),
        ..CredentialRequest::default()
    };
    let path = monitor_path(&args.monitor, "/credential");
    args.api.send(&Request::put(&path).json(&body)).await?;

    let (monitor, issuer) = (text(&args.monitor), text(&args.issuer));
    Ok(style::print(&format!(
        "monitor {monitor} now requests its tokens from {issuer}\n"
    ))?)
}

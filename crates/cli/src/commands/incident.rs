//! `parallax incident`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct IncidentArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: IncidentArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

//! `parallax deploy`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct DeployArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: DeployArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

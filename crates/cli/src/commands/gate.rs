//! `parallax gate`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct GateArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: GateArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

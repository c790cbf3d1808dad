//! `parallax slo`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct SloArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: SloArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

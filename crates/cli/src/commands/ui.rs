//! `parallax ui`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct UiArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: UiArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

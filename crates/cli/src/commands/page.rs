//! `parallax page`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct PageArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: PageArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

//! `parallax route`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct RouteArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: RouteArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

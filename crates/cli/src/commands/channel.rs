//! `parallax channel`.

use crate::{api, exit};

#[derive(Debug, clap::Args)]
pub(crate) struct ChannelArgs {}

/// Runs the command and returns its exit status.
pub(crate) async fn run(_args: ChannelArgs) -> Result<u8, api::Error> {
    Ok(exit::HEALTHY)
}

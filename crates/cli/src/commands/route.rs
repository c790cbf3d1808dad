//! `parallax route`: lists, shows and deletes notification routes.

use resource::Kind;

use crate::api;

/// Arguments of `parallax route`.
#[derive(Debug, clap::Args)]
pub(crate) struct RouteArgs {
    #[command(subcommand)]
    command: super::resource::Command,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: RouteArgs) -> Result<u8, api::Error> {
    args.command.run(Kind::Route).await
}

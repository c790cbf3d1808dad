//! `parallax ui`: prints a single-use link that logs in to the web UI.

use api_types::sessions::LoginLink;

use crate::api::{Error, Options, Request};
use crate::data_format::DataFormat;
use crate::{exit, style};

/// Arguments of `parallax ui`.
#[derive(Debug, clap::Args)]
pub(crate) struct UiArgs {
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

/// Runs the command and returns its exit status.
pub(crate) async fn run(args: UiArgs) -> Result<u8, Error> {
    let link: LoginLink = args.api.call(&Request::post("/api/v1/login-links")).await?;
    let url = model::text::line(&link.url, 4096);
    args.output.print(&link, &format!("{url}\n"))?;
    if !args.output.is_json() {
        let expiry = link.expires_at.0.strftime("%H:%M UTC");
        style::eprint(&format!(
            "Open this link in a browser before {expiry}. It works once, and the session has the \
             scopes of your API key.\n"
        ));
    }
    Ok(exit::HEALTHY)
}

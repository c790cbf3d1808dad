//! `parallax monitor erase`: erases the record of a deleted monitor.

use clap::Args;
use serde_json::json;

use super::Error;
use crate::api::{Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::prompt;
use crate::table::text;

#[derive(Debug, Args)]
pub(super) struct EraseArgs {
    /// Name of the deleted monitor
    monitor: String,
    /// Erase without asking. A script needs this
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

pub(super) async fn erase(args: &EraseArgs) -> Result<(), Error> {
    let name = text(&args.monitor);
    let question = format!("Erase the past of {name} from reports and status pages permanently?");
    if !args.yes && !prompt::confirm(&question) {
        return Err(Error::Usage(format!(
            "nothing was erased; pass --yes to erase the record of {name} permanently"
        )));
    }

    let request = Request::delete(&monitor_path(&args.monitor, "/record"));
    args.api.send(&request).await?;
    let result = json!({ "id": args.monitor, "erased": true });
    Ok(args
        .output
        .print(&result, &format!("{name}: record erased\n"))?)
}

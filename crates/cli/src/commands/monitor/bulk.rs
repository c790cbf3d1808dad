//! Runs a command on several monitors.

use http::StatusCode;
use serde_json::Value;

use super::Error;
use crate::api::monitors::{self, Filter};
use crate::api::{self, Options};
use crate::data_format::DataFormat;
use crate::table::text;

/// Returns the monitors that have all `labels`, or `names` if no label is given.
pub(crate) async fn select(
    api: &Options,
    names: &[String],
    labels: &[String],
) -> Result<Vec<String>, Error> {
    if labels.is_empty() {
        return Ok(names.to_vec());
    }
    let filter = Filter::of_labels(labels);
    let found = monitors::list(api, &filter).await?;
    if found.is_empty() {
        return Err(Error::Usage(filter.empty_hint().to_owned()));
    }
    Ok(found.iter().map(|it| it.monitor.id.to_string()).collect())
}

/// Returns `true` if an error would also occur for the remaining monitors.
fn affects_all(error: &Error) -> bool {
    match error {
        Error::Api(api::Error::Refused { status, .. }) => {
            matches!(
                *status,
                StatusCode::UNAUTHORIZED | StatusCode::TOO_MANY_REQUESTS
            )
        }
        Error::Api(error) => !matches!(error, api::Error::DotSegment(_)),
        Error::Usage(_)
        | Error::Conflict(_)
        | Error::File(_)
        | Error::Probe(_)
        | Error::Several { .. }
        | Error::Login(_)
        | Error::Unsaved { .. } => false,
    }
}

/// Calls `change` for each monitor, and prints the results as an array if the output is JSON. The
/// error names every monitor that failed, and has the exit status of the first.
pub(crate) async fn for_each(
    names: &[String],
    output: DataFormat,
    mut change: impl AsyncFnMut(&str) -> Result<Value, Error>,
) -> Result<(), Error> {
    let (mut results, mut failures, mut code) = (Vec::new(), Vec::new(), None);
    let mut remaining = names.iter();
    for name in remaining.by_ref() {
        match change(name).await {
            Ok(result) => results.push(result),
            Err(error) if names.len() == 1 => return Err(error),
            Err(error) => {
                code = code.or(Some(error.exit_code()));
                failures.push(format!("{}: {error}", text(name)));
                if affects_all(&error) {
                    break;
                }
            }
        }
    }
    failures.extend(remaining.map(|name| format!("{}: not tried", text(name))));
    output.print(&results, "")?;
    code.map_or(Ok(()), |code| {
        Err(Error::Several {
            code,
            total: names.len(),
            failures,
        })
    })
}

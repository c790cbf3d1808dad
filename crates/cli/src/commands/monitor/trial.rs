//! `parallax monitor edit --try`: makes the monitor's agents try an edit before it is saved.

use api_types::MonitorTrial;
use model::{MonitorDefinition, MonitorId, has_assertion, slow_call};

use super::Error;
use super::probe::{REQUEST_TIMEOUT, evaluate};
use crate::api::{Options, Request, monitor_path};
use crate::data_format::DataFormat;
use crate::human::{next_command, tools};
use crate::results::ToolDetails;
use crate::style::{self, Canvas, When};
use crate::{exit, output};

/// Runs the trial and prints it. Returns the advice that follows the saved edit.
pub(super) async fn run(
    api: &Options,
    format: DataFormat,
    id: &MonitorId,
    spec: &MonitorDefinition,
) -> Result<String, Error> {
    let request = Request::post(&monitor_path(id.as_str(), "/trials")).timeout(REQUEST_TIMEOUT);
    let trial: MonitorTrial = api.call(&request.json(&spec.written())).await?;

    let results = trial.reports.probe.results.iter();
    let reports = Vec::from_iter(results.filter_map(|result| result.report.as_ref()));
    let has_passed =
        |report: &&model::Report| exit::for_outcome(&report.outcome, false) == exit::HEALTHY;
    let is_sound = !reports.is_empty() && reports.iter().all(has_passed);
    let details = ToolDetails {
        call_results: Some(trial.call_results.into_iter().map(Into::into).collect()),
        slow_call: reports.iter().copied().find_map(slow_call),
        ..ToolDetails::default()
    };

    let canvas = Canvas::for_stdout(When::Auto);
    let (_, text) = evaluate(trial.reports.probe, &trial.reports.notes, canvas);
    let text = output::escape_message(text + &tools::render(&details, canvas) + "\n");
    if !format.is_json() {
        style::print(&text)?;
    } else if !is_sound {
        style::eprint(&text);
    }

    if !is_sound {
        return Err(Error::Conflict(format!(
            "the trial did not succeed, so monitor {id} was not changed; correct the call or choose \
             another tool, or omit --try to save it anyway"
        )));
    }
    let lacks_assertion = matches!(&spec.calls[..], [call] if !has_assertion(&call.expect));
    if !lacks_assertion || format.is_json() {
        return Ok(String::new());
    }
    Ok(output::escape_message(next_command::for_monitor(
        &details, id, canvas,
    )))
}

//! Probes the target of a monitor from this host.

use dial::{Dialer, DialerOptions};
use model::{MonitorDefinition, Report, Usage};
use probe::{Contact, Template};
use tokio_util::sync::CancellationToken;

use super::claude::NetworkRules;
use crate::results::{Shown, ToolDetails};

/// The result of a trial probe.
pub(crate) struct Trial {
    pub(crate) report: Report,
    pub(crate) tools: ToolDetails,
    /// The fields that could change the result, but that only the agents apply.
    pub(crate) omitted: Vec<String>,
}

/// Probes once as the monitor's agents would.
///
/// Returns the reason if the probe cannot run, or if its result would be misleading.
pub(crate) async fn try_monitor(
    mut definition: MonitorDefinition,
    shown: Shown,
) -> Result<Trial, String> {
    if definition.authorization.is_some() {
        return Err("only the agents apply `authorization`".to_owned());
    }
    let mut omitted = Usage::Local.omitted(&definition);
    // The user is waiting, and this test takes up to ten minutes.
    if definition.idle_stream.take().is_some() {
        omitted.push("idle_stream".to_owned());
    }
    let has_calls = !definition.calls.is_empty();
    // Like a confirmation, a trial is an extra probe, so it makes only the calls that are safe to repeat.
    let repeatable = model::flow::repeatable(&definition.calls);
    let calls = std::mem::take(&mut definition.calls)
        .into_iter()
        .zip(repeatable);
    for (n, (call, is_repeatable)) in calls.enumerate() {
        if is_repeatable {
            definition.calls.push(call);
        } else {
            omitted.push(format!("calls.{n}"));
        }
    }
    let template = Template::new(&definition, Usage::Local).map_err(|error| error.to_string())?;
    let dialer = Dialer::new(DialerOptions::default()).map_err(|error| error.to_string())?;
    let mut job = template.job(template.plan.clone(), &contact()?, telemetry::clock::wall());
    job.plan.keep_listing = true;
    job.checks_other_era = true;
    let rules = NetworkRules::of(&definition, &dialer).map_err(|error| error.to_string())?;

    let survey = probe::survey(&template.dialer(&dialer), &job, &CancellationToken::new()).await;
    let mut tools = ToolDetails::new(&survey, &survey.readings.results, shown);
    if has_calls {
        tools.suggestions = None;
    }

    let mut report = survey.report;
    if let Some(rules) = rules {
        rules.apply(&job, &mut report).await;
    }
    if template.checks_widgets {
        let cancel = CancellationToken::new();
        super::widgets::check(
            &template.dialer(&dialer),
            &job,
            &definition.required_clients,
            &mut report,
            &cancel,
        )
        .await;
    }
    Ok(Trial {
        report,
        tools,
        omitted,
    })
}

/// Returns the contact that `parallax probe` uses without `--contact`.
fn contact() -> Result<Contact, String> {
    let text = std::env::var("PARALLAX_CONTACT").unwrap_or_default();
    if text.is_empty() {
        return Ok(Contact::default());
    }
    text.parse::<Contact>().map_err(|error| error.to_string())
}

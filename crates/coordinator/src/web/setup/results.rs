//! Shows what a call returned in a form's trial, and offers assertions on it.

use model::expect::Assertion;
use model::monitor::CallSpec;
use model::{AssertionOffer, CheckId, ResultPreview, slow_call};
use pages::Input;
use serde_json::json;

use crate::web::failure::Failure;
use crate::web::form::{Form, field};

const MAX_LINE_CHARS: usize = 1001;

/// The results of the trial that this request has run.
pub(super) struct TrialResults(Vec<ResultPreview>);

impl TrialResults {
    /// Takes the results, and warns about one that is an error.
    pub(super) fn take(form: &mut Form<'_>) -> Self {
        let Some(trial) = &form.content.trial else {
            return Self(Vec::new());
        };
        let reports = trial
            .results
            .iter()
            .filter_map(|result| result.report.as_ref());
        form.content
            .warnings
            .extend(reports.clone().find_map(slow_call));
        let note = reports
            .filter(|report| report.outcome.reason().is_none())
            .flat_map(model::Report::violations)
            .find(|check| {
                check.id == CheckId::CallIsError && check.severity == model::Severity::Note
            });
        if let Some(detail) = note.and_then(|check| check.detail.as_ref()) {
            form.content.warnings.push(format!("The tool {detail}."));
        }

        let runner = &form.visit.state().diagnostics.on_demand_runner;
        let mut results = runner.on_demand.tools.take_results(&trial.id);
        if form.visit.key.monitors.is_some() && !results.is_empty() {
            results.clear();
            let text = "Results can be private, so a key that is restricted to some monitors does not see them.";
            form.content.warnings.push(text.to_owned());
        }
        Self(results)
    }

    /// Adds the next result of `tool`, and the field `name` with the assertions that are chosen or offered.
    pub(super) fn declare(
        &mut self,
        form: &mut Form<'_>,
        tool: &str,
        name: &'static str,
        stored: &[Assertion],
    ) {
        let mut offers = chosen(form, name).unwrap_or_default();
        if let Some(position) = self.0.iter().position(|result| result.tool == tool) {
            let mut result = self.0.remove(position);
            let lines = result
                .text
                .lines()
                .map(|line| model::text::line(line, MAX_LINE_CHARS));
            let output = Input::Output(Vec::from_iter(lines).join("\n"));
            form.row([field("", "Its result", output, "")]);

            result
                .offers
                .retain(|offer| !offers.contains(offer) && !stored.contains(&offer.assertion));
            offers.extend(result.offers);
        }

        if !offers.is_empty() {
            let options = offers.iter().map(|offer| {
                (
                    json!(offer).to_string(),
                    model::text::line(&offer.label, 120),
                )
            });
            let hint = "Suggested from this result.";
            form.row([field(
                name,
                "Require that the result",
                Input::Checks(options.collect()),
                hint,
            )]);
        }
    }
}

fn chosen(form: &Form<'_>, name: &str) -> serde_json::Result<Vec<AssertionOffer>> {
    form.values
        .all(name)
        .iter()
        .map(|value| serde_json::from_str(value))
        .collect()
}

/// Adds the assertions that are chosen in the field `name` to a call.
pub(super) fn add_assertions(
    form: &Form<'_>,
    name: &str,
    call: &mut CallSpec,
) -> Result<(), Failure> {
    let invalid = |_| {
        Failure::field(
            &format!("/{name}"),
            "Try the server, and choose the assertion again.",
        )
    };
    for offer in chosen(form, name).map_err(invalid)? {
        if !call.expect.assertions.contains(&offer.assertion) {
            call.expect.assertions.push(offer.assertion);
        }
    }
    Ok(())
}

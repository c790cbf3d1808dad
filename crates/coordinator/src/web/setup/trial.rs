//! The trial probe of a monitor's form, and the tools that it finds.

use api_types::probes::{MonitorProbe, RegionalProbe};
use http::StatusCode;
use model::monitor::Secret;
use model::{
    CheckId, MonitorDefinition, Outcome, Reason, Report, Severity, Usage, cold_start, login,
};
use serde_json::json;

use super::monitor::Stored;
use super::oauth::tokens_in;
use crate::access::keys::Scope;
use crate::api::trials::Draft;
use crate::web::client::decode;
use crate::web::failure::Failure;
use crate::web::form::Form;
use crate::web::monitor::{PROBE_TIMEOUT, run_probe};
use crate::web::visit::Visit;

/// The field with the ID of the latest trial that listed tools.
pub(super) const RUN: &str = "trial";
/// The action that saves without a trial.
pub(super) const SAVE_ANYWAY: &str = "force";
/// The action that saves with the timeouts for a cold start. A page cannot wait for such a trial.
pub(super) const SAVE_WITH_LONGER_TIMEOUTS: &str = "lengthen";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trial {
    Passed,
    Failed,
    /// It needed longer timeouts.
    Slow,
    /// No agent can run it with the credential, or the key may not.
    Impossible,
}

/// Returns whether the URL, the calls, the expectations and the credential are the same.
pub(super) fn is_same_request(a: &MonitorDefinition, b: &MonitorDefinition) -> bool {
    a.url == b.url
        && a.calls == b.calls
        && a.expect == b.expect
        && a.headers == b.headers
        && a.authorization == b.authorization
}

/// Returns whether the server asked for a credential.
pub(super) fn is_refused(probe: &RegionalProbe) -> bool {
    let mut reports = probe
        .results
        .iter()
        .filter_map(|result| result.report.as_ref());
    reports.any(|report| {
        matches!(
            report.outcome.reason(),
            Some(Reason::AuthRequired | Reason::AuthMalformed)
        )
    })
}

/// Returns whether this key can run a trial now.
pub(super) fn is_possible(visit: &Visit) -> bool {
    visit.has_scope(Scope::Probe) && visit.state().agents.fleet.connected() > 0
}

/// Tries a change. A failed trial is an error, and adds the button that saves anyway.
pub(super) async fn before_saving(
    form: &mut Form<'_>,
    stored: Option<&Stored>,
    spec: &MonitorDefinition,
) -> Result<Trial, Failure> {
    if spec.is_paused() || !is_possible(form.visit) {
        return Ok(Trial::Impossible);
    }
    let detail = match run(form, stored, spec).await {
        Ok(trial @ (Trial::Passed | Trial::Impossible)) => return Ok(trial),
        Err(failure) if failure.status == StatusCode::FORBIDDEN => return Ok(Trial::Impossible),
        Ok(Trial::Slow) => "The server was slow, so nothing was saved yet.".to_owned(),
        Ok(Trial::Failed) => "Nothing was saved. Correct the settings, or \
                              select Save anyway, which can raise an alert."
            .to_owned(),
        Err(failure) => format!(
            "The trial could not run, so nothing was saved ({}). Try again, or select Save anyway.",
            failure.message()
        ),
    };
    form.content.buttons.push((SAVE_ANYWAY, "Save anyway"));
    Err(Failure::new(StatusCode::UNPROCESSABLE_ENTITY, detail))
}

/// Probes `spec`, and adds the result to the form. The markers in `spec` refer to the secrets of `stored`.
pub(super) async fn run(
    form: &mut Form<'_>,
    stored: Option<&Stored>,
    spec: &MonitorDefinition,
) -> Result<Trial, Failure> {
    let (probe, has_credential) = probe(form, stored, spec).await?;
    let reports = || probe.results.iter().filter_map(|it| it.report.as_ref());
    if reports().any(|report| report.tools.is_some()) {
        form.values.set(RUN, &probe.id);
    }
    if reports().any(|it| it.outcome.reason() == Some(Reason::DnsBlockedAddr)) {
        let text = "Agents refuse private addresses and plain HTTP, so that a URL cannot reach into their networks. To watch this server, add its IP address to an agent's setting `allow`, and restart that agent. For the local agent, give that setting to the coordinator.";
        form.content.warnings.push(text.to_owned());
    }
    if form.get("credential").is_empty() && reports().any(login::is_advertised) {
        let text = "This server needs a login. Select \"Log in\" to monitor its tools. \"Check the login\" only watches that users can begin to log in.";
        form.content.warnings.push(text.to_owned());
    } else if form.get("credential").is_empty()
        && form.get("action") == "probe"
        && is_refused(&probe)
    {
        form.values.set("credential", "bearer");
    }
    let is_healthy = |it: &&Report| matches!(it.outcome, Outcome::Ok | Outcome::Degraded { .. });
    let is_expected =
        |it: &Report| is_healthy(&it) || (!has_credential && login::is_advertised(it));
    let is_slow = reports().any(|report| cold_start::needs_longer_timeouts(report, spec));
    if is_slow {
        form.content.warnings.push(cold_start::OFFER.to_owned());
        form.content
            .buttons
            .push((SAVE_WITH_LONGER_TIMEOUTS, "Save with longer timeouts"));
    }
    let trial = if reports().next().is_none() || !reports().all(is_expected) {
        Trial::Failed
    } else if is_slow {
        Trial::Slow
    } else if has_credential {
        Trial::Passed
    } else {
        Trial::Impossible
    };
    form.content.trial = Some(probe);
    Ok(trial)
}

/// Returns the reports, and whether the probe had the whole credential.
async fn probe(
    form: &mut Form<'_>,
    stored: Option<&Stored>,
    spec: &MonitorDefinition,
) -> Result<(RegionalProbe, bool), Failure> {
    let has_new_login = tokens_in(spec).is_some();
    let mut spec = with_bearer_token(spec);
    let needs_stored =
        spec.secrets().values().any(Secret::is_hidden) || spec.authorization.is_some();
    if let Some(stored) = stored
        && needs_stored
        && !has_new_login
        && stored.spec.url == spec.url
        && stored.spec.authorization == spec.authorization
    {
        let path = format!(
            "/monitors/{}/reports?timeout={PROBE_TIMEOUT}",
            stored.monitor.id
        );
        let api = form.visit.api.with(Draft(spec));
        let result: MonitorProbe = decode(api.post(&path, &json!({})).await?).await?;
        return Ok((result.probe, true));
    }
    let has_credential = !needs_stored;
    if needs_stored && has_new_login {
        let text = "This trial has your new login, but not the stored headers. The saved monitor has both.";
        form.content.warnings.push(text.to_owned());
    } else if needs_stored {
        let text = "This trial has no token, so expect the server to ask for one. Save the monitor, and then choose its tools under Edit.";
        form.content.warnings.push(text.to_owned());
    }
    spec.headers.retain(|_, it| !it.is_hidden());
    // This test takes longer than a person waits.
    spec.idle_stream = None;
    let mut fields = spec.written();
    fields.retain(|name, _| Usage::OnDemand.accepts(name));
    Ok((run_probe(form.visit, fields).await?, has_credential))
}

/// Replaces an unsaved login with its access token, so that no agent receives the refresh token.
fn with_bearer_token(spec: &MonitorDefinition) -> MonitorDefinition {
    let mut spec = spec.clone();
    if let Some(tokens) = tokens_in(&spec) {
        let header = Secret::new(format!("Bearer {}", tokens.access_token.expose()));
        spec.headers.insert("Authorization".to_owned(), header);
        spec.authorization = None;
        // The saved monitor renews the token.
        spec.severities.insert(CheckId::AuthExpiry, Severity::Note);
    }
    spec
}

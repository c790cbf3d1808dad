//! Authorization around a probe: obtains a token beforehand, and afterwards checks the server's
//! authentication setup and the expiry of the credentials.

mod clients;
mod expiry;

use std::net::SocketAddr;
use std::time::Instant;

use auth::{
    Authorizer, Challenge, Discovered, Fault, Home, Net, Obtained, Prediction, Refusal,
    latest_prediction, predict_for_user, update_prediction,
};
use dial::Dialer;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use mcp::{
    ClientInfo, Command, Findings, Plan, Sequence, challenge_request as mcp_challenge_request,
};
use model::report::{Auth, AuthState, Certificate, Connection, Credential};
use model::{CheckId, EraPolicy, Failure, Phase, Reason, Step, TargetUrl};

use crate::clock::now;
use crate::job::Job;
use crate::report::Probed;

use expiry::{Expiry, bearer_expiry, check_expiry};

/// The authorization state of a probe, which the state machine does not track.
#[derive(Debug, Default)]
pub(crate) struct Access {
    /// The report's `auth` section.
    pub(crate) auth: Option<Auth>,
    /// The report's `credential` section.
    pub(crate) credential: Option<Credential>,
    discovered: Option<Discovered>,
    /// The SDK clients that cannot sign in.
    prediction: Prediction,
    /// Whether the token was cached, or was obtained without a challenge from the target. If the
    /// target rejects such a token, it may be stale or have the wrong scope, so a new one is tried.
    pub(crate) may_be_stale: bool,
    has_token: bool,
    /// When the challenge request started, if the target did not respond to it.
    pub(crate) unanswered_since: Option<Instant>,
}

/// Obtains a token and adds it to the job's headers.
pub(crate) async fn authorize(
    dialer: &Dialer,
    job: &mut Job,
    authorizer: &Authorizer,
) -> Result<Access, (Refusal, Box<Access>)> {
    if let Some(token) = authorizer.kept() {
        set_bearer_token(&mut job.headers, token.access.expose());
        job.plan.has_credential = true;
        return Ok(Access {
            may_be_stale: true,
            has_token: true,
            prediction: latest_prediction(authorizer),
            ..Access::default()
        });
    }
    let began = now();
    let had_cached_discovery = authorizer.knows_the_way();
    let obtained = obtain(dialer, job, authorizer).await;
    let obtained = match obtained {
        // The cached discovery result no longer yields a token, so repeat discovery from the
        // target.
        Ok((Obtained { token: Err(_), .. }, _))
            if had_cached_discovery && !authorizer.knows_the_way() =>
        {
            obtain(dialer, job, authorizer).await
        }
        obtained => obtained,
    };
    // Do not run the probe without a token. If the target has come up in the meantime, the probe
    // would misreport it as requiring authentication.
    let (obtained, challenge_timed_out) = obtained.map_err(|fault| {
        let refusal = Refusal {
            reason: fault.reason,
            detail: fault.detail,
            is_final: false,
            refresh: None,
        };
        let access = Access {
            unanswered_since: Some(began),
            ..Access::default()
        };
        (refusal, Box::new(access))
    })?;
    let mut access = Access {
        auth: Some(obtained.auth),
        discovered: obtained.discovered,
        may_be_stale: challenge_timed_out,
        has_token: obtained.token.is_ok(),
        ..Access::default()
    };
    match obtained.token {
        Ok(token) => {
            set_bearer_token(&mut job.headers, token.access.expose());
            job.plan.has_credential = true;
            access.prediction = latest_prediction(authorizer);
            Ok(access)
        }
        Err(refusal) => Err((refusal, Box::new(access))),
    }
}

/// Requests a token. The returned flag is `true` if the target's challenge request timed out.
///
/// # Errors
/// Fails if a challenge is needed and the target cannot be reached. A timeout is only an error if
/// no token can be obtained without the challenge, because the target may just be slow or hang on
/// a request before the handshake.
async fn obtain(
    dialer: &Dialer,
    job: &Job,
    authorizer: &Authorizer,
) -> Result<(Obtained, bool), Fault> {
    let mut net = Net::new(dialer, home(job, None, authorizer.typed()));
    let (mut answer, mut timeout) = (None, None);
    if authorizer.wants_challenge() {
        let (headers, body) = challenge_request(&job.plan);
        match net.challenge(headers, body).await {
            Ok(received) => answer = Some(received),
            Err(fault) if fault.reason == Reason::HttpTimeoutHeaders => timeout = Some(fault),
            Err(fault) => return Err(fault),
        }
    }
    let now = job.wall.as_second();
    let challenge = answer.as_ref().map(|it| parse_challenge(&it.challenges));
    let challenge = challenge.unwrap_or_default();
    let mut obtained = authorizer.obtain(&mut net, &challenge, now).await;
    if obtained.token.is_ok() && job.examines_walls {
        let found = obtained.discovered.as_ref();
        update_prediction(authorizer, &mut net, answer.as_ref(), found).await;
        clients::add_exchanges(&mut obtained.auth, &net);
    }
    match timeout {
        Some(fault) if obtained.token.is_err() => Err(fault),
        timeout => Ok((obtained, timeout.is_some())),
    }
}

/// Sends a request without a credential and returns the target's authentication challenge.
///
/// # Errors
/// Fails if the target does not respond.
pub async fn challenge(net: &mut Net, target: &TargetUrl) -> Result<Challenge, Fault> {
    let (headers, body) = challenge_request(&Plan::new(target.clone(), ClientInfo::parallax()));
    let answer = net.challenge(headers, body).await?;
    Ok(parse_challenge(&answer.challenges))
}

/// Inspects the server's authorization metadata, if the job enables this and a probe without a
/// credential received a 401.
pub(crate) async fn examine(dialer: &Dialer, job: &Job, probed: &mut Probed) {
    let challenges = probed.challenges.as_deref();
    let Some(challenges) = challenges.filter(|_| job.examines_walls && !job.plan.has_credential)
    else {
        return;
    };
    let connection = probed.facts.connection.as_ref();
    let challenge = parse_challenge(challenges);
    let mut net = Net::new(dialer, home(job, connection, Vec::new()));
    let mut examined = auth::examine(&mut net, &challenge).await;
    if bearer(challenges).is_none() {
        // Without a challenge, a client cannot tell how to authenticate (RFC 9110 §11.6.1).
        examined.auth.state = AuthState::WalledMalformed;
    }
    probed.access.prediction = predict_for_user(&mut net, challenges, &examined.discovered).await;
    clients::add_exchanges(&mut examined.auth, &net);
    probed.access.auth = Some(examined.auth);
    probed.access.discovered = Some(examined.discovered);
}

/// Evaluates the authorization checks. `certificate` is the client certificate, if one was sent.
pub(crate) fn check(
    job: &Job,
    certificate: Option<&Certificate>,
    access: &mut Access,
    findings: &mut Findings,
) {
    if let Some(found) = &access.discovered {
        check_metadata(found, findings);
    }
    if access.has_token {
        let failure = findings.failure.map(|failure| failure.reason);
        let is_rejected = failure == Some(Reason::AuthTokenRejected);
        let detail = "the server rejected the token issued by its authorization server";
        findings.demand(!is_rejected, CheckId::AuthToken, Step::Authorize, detail);
    }
    clients::check(access, findings);
    check_uniform(findings);
    // Skip the expiry check for tokens that are renewed automatically.
    let is_static = job.authorizer.is_none() && !job.is_renewed;
    let token = bearer_expiry(&job.headers).filter(|_| is_static);
    let certificate = certificate.map(|certificate| Expiry {
        label: "the client certificate",
        at: certificate.not_after,
        lifetime: Some(certificate.not_after.saturating_sub(certificate.not_before)),
    });
    let expiries = token.into_iter().chain(certificate).collect();
    access.credential = check_expiry(expiries, job.wall, findings);
}

/// Evaluates the checks of both metadata documents.
pub(crate) fn check_metadata(found: &Discovered, findings: &mut Findings) {
    let step = Step::Authorize;
    // Resource metadata is not fetched if the operator configured the issuer.
    if found.resource.is_some() || found.resource_problem.is_some() {
        let problem = found.resource_problem.as_deref();
        let (holds, detail) = (problem.is_none(), problem.unwrap_or_default());
        findings.demand(holds, CheckId::AuthPrm, step, detail);
    }
    if found.server.is_some() || found.server_problem.is_some() {
        let problem = found.server_problem.as_deref();
        let (holds, detail) = (problem.is_none(), problem.unwrap_or_default());
        findings.demand(holds, CheckId::AuthAs, step, detail);
    }
}

/// Records that the probe could not start because the authorization server issued no token.
pub(crate) fn record_token_failure(
    refusal: &Refusal,
    access: &mut Access,
    findings: &mut Findings,
) {
    let exchanges = access.auth.as_ref().map(|auth| &auth.exchanges);
    let is_answered = exchanges
        .and_then(|exchanges| exchanges.last())
        .is_some_and(|last| last.http_status.is_some());
    let phase = if is_answered {
        Phase::Receive
    } else {
        Phase::Wait
    };
    findings.failure = Some(Failure {
        step: Step::Authorize,
        phase,
        reason: refusal.reason,
    });
    findings.violate(CheckId::AuthToken, Step::Authorize, &refusal.detail);
}

/// Builds a failed sequence for a target that did not respond to the challenge request. That
/// request stands for a probe's first one, so its failure is reported as the probe's.
pub(crate) fn unanswered_sequence(plan: &Plan, refusal: &Refusal, since: Instant) -> Sequence {
    let mut plan = plan.clone().for_side_session();
    // Disable era fallback and cleanup calls, so that the first failure ends the sequence.
    (plan.era, plan.known) = (EraPolicy::Modern, None);
    plan.calls.clear();
    let mut sequence = Sequence::new(plan, since);
    if let Some(Command::Send { exchange, .. }) = sequence.poll_command() {
        sequence.handle_phase(exchange, phase_of(refusal.reason), since);
        sequence.handle_failure(exchange, refusal.reason, refusal.detail.clone(), now());
    }
    sequence
}

/// Infers the phase in which an exchange failed from the prefix of the reason's name.
pub(crate) fn phase_of(reason: Reason) -> Phase {
    match reason.as_str().split_once('_') {
        Some(("dns", _)) => Phase::Dns,
        Some(("tcp" | "proxy", _)) => Phase::Connect,
        Some(("tls", _)) => Phase::Tls,
        _ => Phase::Wait,
    }
}

/// Extracts the relevant challenge from `WWW-Authenticate` header values.
pub(crate) fn parse_challenge(lines: &[String]) -> Challenge {
    Challenge::read(lines)
}

fn bearer(lines: &[String]) -> Option<mcp::challenge::Challenge> {
    mcp::challenge::bearer(lines.iter().map(String::as_str))
}

/// Returns the headers and body of a request that asks for the target's challenge.
pub(crate) fn challenge_request(plan: &Plan) -> (HeaderMap, String) {
    let id = fastrand::u32(Sequence::FIRST_IDS);
    let request = mcp_challenge_request(plan, id, now());
    let body = String::from_utf8_lossy(&request.body).into_owned();
    (request.headers, body)
}

pub(crate) fn home(job: &Job, connection: Option<&Connection>, typed: Vec<url::Url>) -> Home {
    let address = connection
        .filter(|connection| connection.proxy.is_none())
        .and_then(|connection| connection.address.parse::<SocketAddr>().ok());
    Home {
        target: job.plan.url.clone(),
        origin: job.origin,
        proxy: job.proxy.clone(),
        address: address.map(|address| address.ip()),
        typed,
        way: job.network.way(),
        user_agent: job.contact.user_agent(),
    }
}

fn set_bearer_token(headers: &mut HeaderMap, token: &str) {
    // Tokens are validated as visible ASCII when they are parsed.
    if let Ok(mut value) = model::header::value(&format!("Bearer {token}")) {
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
}

/// Checks that authentication is consistent: either all steps are denied or none is.
fn check_uniform(findings: &mut Findings) {
    let is_denied = |reason: Option<Reason>| {
        matches!(
            reason,
            Some(
                Reason::AuthRequired
                    | Reason::AuthMalformed
                    | Reason::AuthTokenRejected
                    | Reason::AuthScope
            )
        )
    };
    let steps = findings
        .steps
        .iter()
        .filter(|step| step.step != Step::Close);
    let answered = steps.filter(|step| step.http_status.is_some());
    let (denied, allowed): (Vec<_>, Vec<_>) = answered.partition(|step| is_denied(step.reason));
    let allowed = allowed.iter().find(|step| step.reason.is_none());
    let Some(first) = denied.first() else {
        if allowed.is_some() {
            findings.pass(CheckId::AuthUniform);
        }
        return;
    };
    let (at, status) = (first.step, first.http_status.unwrap_or_default());
    let detail = allowed.map(|allowed| {
        format!(
            "{} is allowed, but {at} is rejected with {status}",
            allowed.step
        )
    });
    let holds = detail.is_none();
    findings.demand(holds, CheckId::AuthUniform, at, detail.unwrap_or_default());
}

#[cfg(test)]
mod tests;

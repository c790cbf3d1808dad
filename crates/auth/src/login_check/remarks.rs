//! Says what a login check has found short of a failure, and what it has not judged.

use mcp::Quota;
use url::Url;

use super::LoginFailure;
use super::sample::{Grade, Role, Sample};
use super::trial::Trial;
use crate::metadata::ServerMetadata;
use crate::net::Response;
use crate::place;

const NO_REGISTRATION: &str =
    "the issuer offers no registration, so only clients that already have a client ID can log in";
const HAS_REGISTERED: &str = "the issuer registered a client for an invalid request";

/// What is known about a login that has not failed.
#[derive(Default)]
pub(super) struct Remarks {
    /// An endpoint that seems broken, without proof that every login fails.
    pub(super) warning: Option<String>,
    /// What the check could not confirm.
    pub(super) note: Option<String>,
    /// A rate limit that an earlier trial has met, and that still lasts.
    pub(super) limit: Option<String>,
    /// Whether an endpoint seems to be missing, or all of them return errors.
    pub(super) is_suspect: bool,
}

/// What one check has seen at the endpoints that do not fail it.
#[derive(Default)]
pub(super) struct Observations {
    pub(super) samples: Vec<Sample>,
    pub(super) warning: Option<String>,
    /// The endpoints that reject a loopback callback, and how they do it.
    blocked: Vec<(Url, String)>,
    /// The endpoints that got no trial, or did not answer it.
    untried: Vec<Role>,
    has_registered: bool,
}

impl Observations {
    pub(super) fn add_trial(&mut self, role: Role, url: &Url, trial: Option<&Trial>) {
        let Some(trial) = trial.filter(|trial| !trial.is_inconclusive) else {
            return self.untried.push(role);
        };
        self.has_registered |= trial.has_registered;
        let rejection = trial.blocked_by.clone();
        self.blocked
            .extend(rejection.map(|rejection| (url.clone(), rejection)));
    }

    /// Judges the endpoints that have never responded better. One that seems missing may only dislike
    /// the request, so a failure takes two.
    pub(super) fn judge(self, server: &ServerMetadata) -> Result<Remarks, LoginFailure> {
        let errors = self
            .samples
            .iter()
            .filter(|sample| sample.grade <= Grade::Error);
        let details =
            Vec::from_iter(errors.clone().map(|sample| sample.failure.detail.as_str())).join(", ");
        let mut limited = errors.clone().filter(|sample| sample.status() == Some(429));
        let faults = errors.filter(|sample| sample.failure.affects_users());

        let missing = Vec::from_iter(
            faults
                .clone()
                .filter(|sample| sample.grade == Grade::Missing),
        );
        if let [first, _, ..] = missing[..] {
            return Err(LoginFailure {
                detail: details,
                ..first.failure.clone()
            });
        }
        let is_suspect = !missing.is_empty() || faults.count() == self.samples.len();

        let offers_none =
            server.registration_endpoint.is_none() && !server.takes_metadata_documents;
        let notes = [
            offers_none.then(|| NO_REGISTRATION.to_owned()),
            (!details.is_empty()).then(|| format!("not confirmed: {details}")),
            self.has_registered.then(|| HAS_REGISTERED.to_owned()),
            Some(self.not_judged(server)),
        ];
        Ok(Remarks {
            warning: self
                .warning
                .clone()
                .or_else(|| self.firewall())
                .or(is_suspect.then_some(details)),
            note: Some(Vec::from_iter(notes.into_iter().flatten()).join("; ")),
            limit: limited
                .next()
                .map(|sample| exhausted(&sample.failure.detail)),
            is_suspect,
        })
    }

    fn firewall(&self) -> Option<String> {
        let ((first, rejection), others) = self.blocked.split_first()?;
        let mut endpoints = vec![place::shown(first)];
        endpoints.extend(
            others
                .iter()
                .map(|(url, _)| model::text::line(url.path(), 40)),
        );
        Some(format!(
            "a firewall rejects the loopback callback of desktop clients: {rejection} from {}",
            endpoints.join(", ")
        ))
    }

    fn not_judged(&self, server: &ServerMetadata) -> String {
        let untried = self.untried.iter();
        let mut parts = Vec::from_iter(untried.map(|role| format!("{} requests", role.name())));
        if server.registration_endpoint.is_some() && !self.untried.contains(&Role::Registration) {
            parts.push("which registrations succeed".to_owned());
        }
        parts.push("any identity provider behind an OAuth proxy".to_owned());
        format!("not judged: {}", parts.join(", "))
    }
}

fn exhausted(response: &str) -> String {
    format!("{response}: a rate limit is used up, so clients at this address may not log in")
}

/// Describes the first rate limit that one of the responses shows to be scarce.
pub(super) fn scarce_limit(responses: &[Response]) -> Option<String> {
    responses.iter().find_map(|response| {
        let url = place::shown(&response.url);
        if response
            .answer
            .as_ref()
            .is_ok_and(|answer| answer.status == 429)
        {
            return Some(exhausted(&format!("429 from {url}")));
        }
        let quota = response.limit.quota.filter(Quota::is_scarce)?;
        Some(format!(
            "{url} has a rate limit, and {quota}, so it is checked less often"
        ))
    })
}

//! Judges each endpoint of an authorization server by its usual response.

use std::time::Duration;

use model::{CheckId, Reason};
use tokio::time::Instant;
use url::Url;

use super::budget::Evidence;
use super::remarks::{Observations, Remarks};
use super::sample::{Grade, Role, Sample};
use super::trial::Trial;
use super::{LoginCheck, LoginFailure, LoginMemory};
use crate::metadata::ServerMetadata;
use crate::net::Net;
use crate::place;

/// A rate limit that lasts this long could hide an outage, so it becomes a warning.
const MAX_LIMITED: Duration = Duration::from_hours(1);

/// The stored names of what is known about one endpoint.
struct Facts {
    role: Role,
    /// That it has worked at any URL.
    anywhere: String,
    /// That it has worked at its present URL. Other facts begin with this name.
    here: String,
}

impl LoginMemory {
    /// Another URL may belong to another product, so it does not inherit the usual responses.
    fn facts(&self, anywhere: String, role: Role, url: &Url) -> Facts {
        let url = place::shown(url);
        let (has_url, first_url) = (
            format!("{anywhere} has a URL"),
            format!("{anywhere} was first at {url}"),
        );

        // Up to release 0.7.0, facts had no URL. They are about the first one that is seen, except for
        // registration, which got another request.
        let is_first = role != Role::Registration && (!self.has(&has_url) || self.has(&first_url));
        let here = if is_first {
            self.prove(has_url);
            self.prove(first_url);
            anywhere.clone()
        } else {
            format!("{anywhere} at {url}")
        };
        Facts {
            role,
            anywhere,
            here,
        }
    }

    /// Records that an endpoint fails, if it has ever worked.
    fn record_failure(&self, has_worked: &str, fact: String) {
        if !self.has(has_worked) {
            return;
        }

        let mut failing = self.failing.lock();
        if failing.len() < super::MAX_FACTS {
            failing.insert(fact);
        }
    }

    /// Records a response. Returns whether the endpoint has returned only 429 for [`MAX_LIMITED`].
    fn track_limit(&self, fact: &str, reason: Reason, now: Instant) -> bool {
        let mut limited = self.limited.lock();
        if reason != Reason::RateLimited || !self.has(fact) {
            limited.remove(fact);
            return false;
        }
        now.duration_since(*limited.entry(fact.to_owned()).or_insert(now)) >= MAX_LIMITED
    }
}

/// Returns the failure for metadata that lacks an endpoint.
fn not_offered(metadata_url: &Url, role: Role, was_offered: bool) -> LoginFailure {
    let verb = if was_offered {
        "no longer has its"
    } else {
        "has no"
    };
    let (place, name) = (place::shown(metadata_url), role.name());
    LoginFailure::of_metadata(CheckId::AuthAs, format!("{place} {verb} {name}_endpoint"))
}

impl LoginCheck {
    fn tries(&self, role: Role) -> bool {
        self.tries_registration || role != Role::Registration
    }

    /// Returns the stored name of the fact that an issuer's endpoint has responded without an error, at
    /// whatever URL. A `GET` alone is graded in another way than a trial, so it has its own facts.
    fn role_fact(&self, metadata_url: &Url, role: Role) -> String {
        let method = if self.tries(role) { "" } else { " untried" };
        format!("{} {}{method}", place::shown(metadata_url), role.name())
    }

    /// Checks every advertised endpoint, and stops at the first one that keeps users from logging in.
    pub(super) async fn check_endpoints(
        &self,
        net: &mut Net,
        metadata_url: &Url,
        server: &ServerMetadata,
    ) -> Result<Remarks, LoginFailure> {
        let (mut seen, mut unchecked) = (Observations::default(), None);
        for (role, url) in [
            (Role::Authorization, &server.authorization_endpoint),
            (Role::Token, &server.token_endpoint),
            (Role::Registration, &server.registration_endpoint),
        ] {
            // A client ID metadata document is the other way for a new client to get an ID.
            let is_needed = role != Role::Registration || !server.takes_metadata_documents;
            let anywhere = self.role_fact(metadata_url, role);
            let Some(url) = url else {
                let proper = format!("{anywhere} proper");
                let was_offered = !self.accepts_changes && self.memory.has(&proper);
                if is_needed && (role != Role::Registration || was_offered) {
                    return Err(not_offered(metadata_url, role, was_offered));
                }
                continue;
            };

            let facts = self.memory.facts(anywhere, role, url);
            let (mut sample, evidence) = self.look(net, &facts, url).await;
            seen.add_trial(role, url, evidence.trial());
            let is_unusual = self.is_unusual(metadata_url, &facts, &sample);
            self.keep(
                role,
                url,
                evidence,
                is_unusual || sample.grade == Grade::Missing,
            );

            let fact = facts.here;
            let LoginFailure { reason, detail, .. } = &sample.failure;
            if role == Role::Token && self.memory.track_limit(&fact, *reason, Instant::now()) {
                seen.warning = Some(format!("{detail} for over an hour, so logins may fail"));
            }
            if !is_unusual {
                self.memory.failing.lock().remove(&fact);
                seen.samples.push(sample);
                continue;
            }

            if sample.grade >= Grade::Unclear {
                sample.failure.detail += ", which is not its usual response and shows no login";
            }
            match (sample.failure.affects_users(), is_needed) {
                (true, true) => {
                    self.memory.record_failure(&facts.anywhere, fact);
                    return Err(sample.failure);
                }
                (true, false) => seen.warning = Some(sample.failure.detail),
                (false, _) if self.is_harmless_limit(role, &fact, &sample) => {
                    seen.samples.push(sample)
                }
                (false, _) => unchecked = unchecked.or(Some(sample.failure)),
            }
        }

        let remarks = seen.judge(server)?;
        unchecked.map_or(Ok(remarks), Err)
    }

    /// Returns the response by which an endpoint is judged, and its trial.
    async fn look(&self, net: &mut Net, facts: &Facts, url: &Url) -> (Sample, Evidence) {
        let role = facts.role;
        // Without usual responses to compare, one request can do for both.
        if role == Role::Authorization && !self.has_history {
            let trial = Trial::run(net, role, url, None).await;
            let sample = match trial.sample.clone() {
                Some(sample) => sample,
                None => Sample::of_get(net, role, url).await,
            };
            return (sample, Evidence::Kept(trial));
        }

        let get = Sample::of_get(net, role, url).await;
        let lax = format!("{} accepts anything", facts.anywhere);
        let is_lax = self.memory.has(&lax);
        let may_try = self.tries(role) && !is_lax;
        let evidence = if !may_try || get.grade <= Grade::Missing || get.status() == Some(429) {
            Evidence::Missing
        } else {
            self.evidence(net, role, url, &get).await
        };

        let trial = evidence.trial();
        if is_lax || trial.is_some_and(|trial| trial.has_registered) {
            self.memory.prove(lax);
        }

        // The routers of both official SDKs reject a `GET` before they use their store of clients.
        let trial_worked = format!("{} trial", facts.here);
        if let Some(trial) = trial {
            if trial.has_worked {
                self.memory.prove(trial_worked);
            } else if let Some(error) = &trial.server_error
                && self.memory.has(&trial_worked)
            {
                return (error.clone(), evidence);
            }
        }

        let posted = trial
            .filter(|_| get.needs_post(role))
            .and_then(|trial| trial.sample.clone());
        (posted.unwrap_or_else(|| get.without_post(role)), evidence)
    }

    /// Endpoints for programs often limit invalid requests, which does not affect users.
    /// A 429 does not show that a failing endpoint has recovered.
    fn is_harmless_limit(&self, role: Role, fact: &str, sample: &Sample) -> bool {
        role != Role::Authorization
            && sample.failure.reason == Reason::RateLimited
            && !self.memory.failing.lock().contains(fact)
    }

    /// Returns whether an endpoint is unreachable or has responded better before. Records a usual grade.
    fn is_unusual(&self, metadata_url: &Url, facts: &Facts, sample: &Sample) -> bool {
        let (memory, fact) = (&self.memory, &facts.here);
        let [proper, hinted] = ["proper", "hinted"].map(|it| format!("{fact} {it}"));
        let was = |fact: &str| !self.accepts_changes && memory.has(fact);
        match sample.grade {
            Grade::Unreachable => return true,
            Grade::Missing | Grade::Error => {
                let status = sample.status().unwrap_or(0);
                let error = format!("{fact} {status}");
                // Release 0.4.0 stored only the URL, and did so for any redirect or 405 too.
                let is_comparable = facts.role == Role::Authorization
                    && *fact == facts.anywhere
                    && !sample.is_redirected
                    && status != 405;
                // A new URL at which nothing is found is a mistake, and not another product's habit.
                let is_absent = sample.grade == Grade::Missing || matches!(status, 404 | 410);
                let has_worked = memory.has(fact)
                    || is_absent && memory.has(&facts.anywhere)
                    || is_comparable && memory.has(&place::shown(metadata_url));
                // A passing page without a login, as during maintenance, does not replace a usual error.
                let is_usual = !has_worked || memory.has(&error) && !was(&proper);
                if is_usual && sample.grade == Grade::Error {
                    memory.prove(error);
                }
                return !is_usual;
            }
            Grade::Unclear if was(&hinted) => return true,
            Grade::Unclear | Grade::Hinted if was(&proper) => return true,
            Grade::Unclear => {}
            Grade::Hinted => memory.prove(hinted),
            Grade::Proper => memory.prove(proper),
        }

        memory.prove(fact.clone());
        if facts.role == Role::Registration {
            // Its removal and a mistyped URL are judged by these.
            memory.prove(facts.anywhere.clone());
            if sample.grade == Grade::Proper {
                memory.prove(format!("{} proper", facts.anywhere));
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_limit_becomes_a_warning_after_an_unbroken_hour() {
        let memory = LoginMemory::with_proven(["token".to_owned()].into());
        let start = Instant::now();
        for (minute, reason, warns) in [
            (0, Reason::RateLimited, false),
            (59, Reason::RateLimited, false),
            (60, Reason::RateLimited, true),
            (61, Reason::HttpProtocol, false),
            (62, Reason::RateLimited, false),
        ] {
            let now = start + Duration::from_mins(minute);
            assert_eq!(memory.track_limit("token", reason, now), warns, "{minute}");
            assert!(!memory.track_limit("never worked", reason, now));
        }
    }
}

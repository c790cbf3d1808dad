//! Warns about a token that cannot be renewed, while it still works.

use std::collections::BTreeSet;

use assessment::{Cause, Credential, Impact, RENEWAL_GRACE, is_refusal, is_serving};
use incident::{Condition, Group, Ms, Signal, Update};
use model::verdict::Verdict;

use crate::facts::Facts;
use crate::findings::warning;
use crate::tracker::Tracker;

impl Tracker {
    /// Returns the monitors whose ended login is not reported yet, and is due to be.
    pub(super) fn unreported_logins<E>(
        &mut self,
        facts: &impl Facts<E>,
        ended: BTreeSet<String>,
    ) -> Vec<String> {
        let now = facts.now();
        self.ended_logins.retain(|name, _| ended.contains(name));

        let mut names = Vec::new();
        for name in ended {
            let noticed_at = *self.ended_logins.entry(name.clone()).or_insert(now);
            let has_waited = noticed_at + RENEWAL_GRACE <= now;
            let is_due = facts.state(&name).is_some_and(|state| {
                is_refusal(state.verdict) || state.verdict == Verdict::Up && has_waited
            });
            if is_due && !self.engine.reports_ended_login(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Changes an update about a working server, so that only a renewal or a new login ends the warning.
    pub(super) fn warn_about_renewal(&self, update: &mut Update, credential: &Credential, now: Ms) {
        let seen = &mut update.observation;
        if seen.signal != Signal::Clear || !seen.verdict.is_some_and(is_serving) {
            return;
        }

        let name = &seen.subject.name;
        let open = self.engine.warning_cause(name);
        let is_about_login = matches!(
            open,
            Some(
                Cause::LoginEnded
                    | Cause::IssuerChanged
                    | Cause::CredentialRejected
                    | Cause::Refusal
            )
        );
        let problem = self.engine.failing_assessment(&seen.subject);
        let is_held =
            is_about_login && problem.is_some_and(|problem| problem.impact == Impact::NoUsers);
        // A page is resolved first. A later scan then opens the warning.
        let may_warn = open.is_some() || self.engine.active_incident(&seen.subject).is_none();
        match credential {
            // A scan reads the transition again once the tokens are loaded.
            Credential::UnloadedLogin | Credential::UnloadedClient if is_held => {
                seen.signal = Signal::Unknown
            }
            Credential::IssuerChanged(change) if may_warn => {
                let headline = "still works, but has changed its authorization server";
                warn(
                    update,
                    Cause::IssuerChanged,
                    headline,
                    change.explanation(),
                    now,
                );
            }
            Credential::RenewableLogin { error: Some(error) } if is_about_login => {
                let headline =
                    "works again, but its token endpoint fails to renew Parallax's token";
                let summary = format!("Parallax keeps trying: {error}");
                warn(update, Cause::CredentialRejected, headline, summary, now);
            }
            Credential::LoginEnded {
                detail,
                is_revoked: true,
                url,
            } if may_warn => {
                let headline = "still works, but Parallax's login has ended";
                warn(update, Cause::LoginEnded, headline, detail.clone(), now);
                update
                    .facts
                    .get_or_insert_default()
                    .login_url
                    .clone_from(url);
            }
            Credential::Absent
            | Credential::Stored
            | Credential::Expired
            | Credential::Renewable
            | Credential::RenewableLogin { .. }
            | Credential::UnloadedLogin
            | Credential::UnloadedClient
            | Credential::IssuerChanged(_)
            | Credential::AwaitingLogin
            | Credential::LoginEnded { .. }
            | Credential::RenewalLimited
            | Credential::NewTokenRejected
            | Credential::IssuerDown { .. } => {}
        }
    }
}

/// Adds both issuers, and the command that accepts the new one, to a warning about their change.
pub(super) fn describe_issuer_change(update: &mut Update, credential: &Credential) {
    let seen = &mut update.observation;
    if let Credential::IssuerChanged(change) = credential
        && let Signal::Failing(Condition { details, .. }) = &mut seen.signal
        && update.assessment.cause == Cause::IssuerChanged
    {
        let name = &seen.subject.name;
        details.summary = change.summary(name);
        seen.text = format!("{name} {}. {}", details.headline, details.summary);

        let facts = update.facts.get_or_insert_default();
        facts.remark = change.explanation();
        facts.new_issuer = Some(change.named.clone());
    }
}

fn warn(update: &mut Update, cause: Cause, headline: &str, summary: String, now: Ms) {
    let seen = &mut update.observation;
    let name = &seen.subject.name;
    seen.text = format!("{name} {headline}. {summary}");
    seen.signal = Signal::Failing(Condition {
        group: Group::Key(format!("login {name}")),
        ..warning("credential_renewal", headline.to_owned(), &summary, now)
    });

    update.assessment.cause = cause;
    update.assessment.impact = Impact::NoUsers;
    update.assessment.is_renewal_failing = true;
    let mut facts = update.assessment.facts();
    facts.remark = summary;
    update.facts = Some(facts);
    update.ended_at = None;
}

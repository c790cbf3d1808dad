//! Warns before a monitor's certificate or credential expires.

use std::collections::BTreeMap;

use api_types::member_facts::MemberFacts;
use assessment::{Closure, Concern};
use incident::{Condition, Engine, Group, MINUTE, Ms, Signal, Subject, Topic};
use jiff::Timestamp;
use model::verdict::Verdict;
use model::{CheckId, MonitorDefinition, Reason, Severity};

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::{having, shared_warning};

const DAY: i64 = 86_400;
/// The notice that applies whatever the monitor's settings, in seconds.
const MIN_NOTICE: i64 = 7 * DAY;
/// The probe's default threshold for `net.cert_expiry`, in seconds.
const DEFAULT_THRESHOLD: i64 = 14 * DAY;
/// How long the check may fail without a warning, in seconds. Many ACME clients renew exactly at the
/// default threshold. This must be less than the 10 minutes after which a `degraded` verdict warns.
const RENEWAL_GRACE: i64 = 9 * 60;
/// How long before its expiry a credential opens an incident, in seconds.
const CREDENTIAL_NOTICE: i64 = 3 * DAY;
/// How long a certificate that has already expired waits for the page about it. It covers the longest span.
const PAGE_WAIT: Ms = 6 * MINUTE;

/// A monitor's settings for the check `net.cert_expiry`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryCheck {
    /// A violation does not change the outcome.
    Note,
    /// The threshold depends on the certificate's lifetime.
    Default,
    /// The monitor sets `expect.certificate_days`.
    Days(u32),
}

impl ExpiryCheck {
    /// Reads the settings.
    #[must_use]
    pub fn of(spec: &MonitorDefinition) -> Self {
        if spec.severities.get(&CheckId::NetCertExpiry) == Some(&Severity::Note) {
            return Self::Note;
        }
        spec.expect
            .certificate_days
            .map_or(Self::Default, Self::Days)
    }

    /// Returns how long before its expiry a certificate opens an incident. Both the result and
    /// `lifetime` are in seconds.
    #[must_use]
    pub fn notice(self, lifetime: Option<u32>) -> i64 {
        let threshold = match self {
            Self::Note => 0,
            Self::Default => DEFAULT_THRESHOLD.min(lifetime.map_or(i64::MAX, i64::from) / 3),
            Self::Days(days) => i64::from(days) * DAY,
        };
        min_notice(lifetime).max(threshold - RENEWAL_GRACE)
    }
}

/// Returns how long before its expiry a certificate's renewal is overdue, in seconds. Clients renew
/// when a half or a third of the lifetime is left.
fn min_notice(lifetime: Option<u32>) -> i64 {
    MIN_NOTICE.min(lifetime.map_or(i64::MAX, i64::from) / 4)
}

/// What can expire for one monitor. Expiries are in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub struct Expiries {
    /// When the server's certificate expires, if a probe has seen one.
    pub certificate: Option<i64>,
    /// The certificate's lifetime in seconds.
    pub certificate_lifetime: Option<u32>,
    /// The monitor's settings for the certificate.
    pub check: ExpiryCheck,
    /// When the monitor's credential expires.
    pub credential: Option<i64>,
    /// The lifetime in seconds of a login's only token, if that is the credential that expires.
    pub login_lifetime: Option<i64>,
    /// The monitor's verdict.
    pub verdict: Verdict,
    /// Whether a probe has finished since the last edit or restart.
    pub is_probed: bool,
    /// The time on the system's clock.
    pub wall: Timestamp,
}

impl Expiries {
    /// Returns the certificate's expiry if it needs a warning.
    ///
    /// Until the renewal is overdue, a new warning also needs a `degraded` verdict. The server may have
    /// renewed the certificate on time, after the last probe.
    fn due_certificate(&self, has_warning: bool) -> Option<i64> {
        let is_confirmed = has_warning || self.verdict == Verdict::Degraded;
        let notice = if is_confirmed {
            self.check.notice(self.certificate_lifetime)
        } else {
            min_notice(self.certificate_lifetime)
        };
        self.certificate
            .filter(|at| *at <= self.wall.as_second() + notice)
    }

    /// Returns the credential's expiry, unless the warning about an ended login covers it. A notice
    /// about a short login would directly follow that login.
    fn due_credential(&self) -> Option<i64> {
        let is_short = self
            .login_lifetime
            .is_some_and(|lifetime| lifetime <= CREDENTIAL_NOTICE);
        if is_short || self.has_login_ended() {
            None
        } else {
            self.credential
        }
    }

    fn has_login_ended(&self) -> bool {
        self.login_lifetime.is_some()
            && self
                .credential
                .is_some_and(|at| at <= self.wall.as_second())
    }

    fn signal(&self, engine: &Engine, subject: &Subject, now: Ms) -> Signal {
        let certificate = self.due_certificate(engine.has_subject(subject));
        if let Some(condition) = expiry(certificate, self.due_credential(), self.wall, now) {
            return Signal::Failing(condition);
        }

        // A server that cannot be reached shows no certificate. That leaves no doubt about a credential.
        let is_reached = self.verdict == Verdict::Up && self.is_probed;
        let is_about_credential = engine.reason(subject) == Some("credential_expiry");
        if is_about_credential && self.has_login_ended() {
            Signal::Unknown
        } else if self.certificate.is_some() || is_reached || is_about_credential {
            Signal::Clear
        } else {
            Signal::Unknown
        }
    }

    /// Returns the facts of a warning, from which its last reminder is timed.
    fn facts(&self, signal: &Signal) -> Option<MemberFacts> {
        let Signal::Failing(condition) = signal else {
            return None;
        };
        let first = self
            .certificate
            .into_iter()
            .chain(self.due_credential())
            .min()?;

        let mut facts = MemberFacts::with_remark(&condition.details.summary);
        facts.expires_at = Timestamp::from_second(first).ok().map(Into::into);
        Some(facts)
    }

    /// Returns the incident that pages for the expired certificate, unless the warning is about a credential.
    fn page(engine: &Engine, subject: &Subject, signal: &Signal) -> Option<u64> {
        let reason = if let Signal::Failing(condition) = signal {
            condition.details.reason.as_deref()
        } else {
            engine.reason(subject)
        };
        let page = engine.replacement(subject, |page| page.error == Some(Reason::TlsCertExpired));
        page.filter(|_| reason == Some("certificate_expiry"))
    }

    /// Returns whether the subject's warning is about the certificate that the server still has.
    fn is_unrenewed(&self, engine: &Engine, subject: &Subject) -> bool {
        let expires_at = self
            .certificate
            .and_then(|at| Timestamp::from_second(at).ok());
        expires_at.is_some_and(|at| engine.has_warned_about(subject, &group_key("certificate", at)))
    }
}

#[derive(Debug, Default)]
pub(super) struct ExpiryDetector;

impl Detector for ExpiryDetector {
    type Input = Expiries;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, Expiries>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let now = facts.now();
        let detections = inputs.iter().filter_map(|(monitor, expiries)| {
            let subject = Topic::Monitor(monitor, Concern::Expiry).subject();
            let signal = expiries.signal(engine, &subject, now);

            // Most monitors with a dated credential have no problem, and need no further work.
            if !matches!(signal, Signal::Failing(_)) && !engine.has_subject(&subject) {
                return None;
            }
            if let Some(id) = Expiries::page(engine, &subject, &signal) {
                return Some(Detection::replaced(engine, subject, id, now));
            }
            // Without a renewal, the monitor's threshold must have changed.
            if signal == Signal::Clear && expiries.is_unrenewed(engine, &subject) {
                return Detection::ending(engine, facts, subject, Some(Closure::Edited));
            }
            let facts = expiries.facts(&signal);
            let mut detection = Detection::new(engine, subject, signal, now);
            detection.update.facts = facts;
            Some(detection)
        });
        detections.collect()
    }
}

/// Returns the problem of a monitor whose certificate and credential expire at the given seconds.
/// `certificate` is `None` unless its warning is due.
fn expiry(
    certificate: Option<i64>,
    credential: Option<i64>,
    wall: Timestamp,
    now: Ms,
) -> Option<Condition> {
    let credential =
        credential.filter(|at| at.saturating_sub(wall.as_second()) <= CREDENTIAL_NOTICE);
    let candidates = [(certificate, "certificate"), (credential, "credential")];
    let due = candidates
        .into_iter()
        .filter_map(|(at, noun)| Some((Timestamp::from_second(at?).ok()?, noun)));
    let mut due: Vec<_> = due.collect();
    due.sort_unstable();

    let verb = |at: Timestamp| if at <= wall { "expired" } else { "expires" };
    let sentence = |(at, noun): &(Timestamp, &str)| format!("The {noun} {} at {at}", verb(*at));
    let summary = due.iter().map(sentence).collect::<Vec<_>>().join(". ");
    let (at, noun) = *due.first()?;
    let expiring = format!("a {noun} that {} on {}", verb(at), at.strftime("%F"));
    let fails_probes = certificate == Some(at.as_second()) && at <= wall;
    Some(Condition {
        group: Group::Key(group_key(noun, at)),
        delay: if fails_probes { PAGE_WAIT } else { 0 },
        ..shared_warning(&format!("{noun}_expiry"), having(&expiring), summary, now)
    })
}

/// Identifies a certificate or credential. The same second of expiry almost always means the same one.
fn group_key(noun: &str, expires_at: Timestamp) -> String {
    format!("{noun} {expires_at}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_follows_the_check_but_has_a_minimum() {
        for (threshold, severity, lifetime_days, expected) in [
            (None, None, Some(90), 14 * DAY - 540),
            (None, None, None, 14 * DAY - 540),
            (None, None, Some(6), 2 * DAY - 540),
            (Some(30), None, Some(90), 30 * DAY - 540),
            (Some(2), None, Some(90), 7 * DAY),
            (Some(30), Some(Severity::Note), Some(90), 7 * DAY),
            (None, Some(Severity::Note), Some(8), 2 * DAY),
        ] {
            let mut spec = MonitorDefinition::new("https://mcp.example.com/".parse().unwrap());
            spec.expect.certificate_days = threshold;
            spec.severities
                .extend(severity.map(|severity| (CheckId::NetCertExpiry, severity)));
            let check = ExpiryCheck::of(&spec);
            let lifetime = lifetime_days.map(|days: u32| days * 86_400);
            assert_eq!(
                check.notice(lifetime),
                expected,
                "{check:?} {lifetime_days:?}"
            );
        }
    }

    #[test]
    fn only_a_long_login_gets_a_notice_and_only_before_its_end() {
        for (left, lifetime, is_due) in [
            (60, Some(3600), false),
            (60, Some(30 * DAY), true),
            (0, Some(30 * DAY), false),
            (0, None, true),
        ] {
            let expiries = Expiries {
                certificate: None,
                certificate_lifetime: None,
                check: ExpiryCheck::Default,
                credential: Some(left),
                login_lifetime: lifetime,
                verdict: Verdict::Up,
                is_probed: true,
                wall: Timestamp::UNIX_EPOCH,
            };
            assert_eq!(expiries.due_credential().is_some(), is_due, "{expiries:?}");
        }
    }

    #[test]
    fn names_the_earliest_expiry_and_gives_credentials_three_days_of_notice() {
        let wall: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
        let day = |days: i64| Some(wall.as_second() + days * 86_400);
        let table = [
            (None, day(4), None),
            (day(7), None, Some("certificate that expires on 2026-12-08")),
            (None, day(3), Some("credential that expires on 2026-12-04")),
            (
                day(5),
                day(-1),
                Some("credential that expired on 2026-11-30"),
            ),
        ];
        for (certificate, credential, expected) in table {
            let found = expiry(certificate, credential, wall, 0);
            let expected = expected.map(|text| format!("has a {text}"));
            assert_eq!(found.map(|found| found.details.headline), expected);
        }
    }

    #[test]
    fn a_certificate_warns_once_it_is_overdue_or_a_probe_has_failed_the_check() {
        for (days_left, lifetime_days, verdict, has_warning, is_due) in [
            (15, 90, Verdict::Up, true, false),
            (13, 90, Verdict::Up, false, false),
            (13, 90, Verdict::Up, true, true),
            (13, 90, Verdict::Degraded, false, true),
            (7, 90, Verdict::Up, false, true),
            (3, 6, Verdict::Up, false, false),
            (1, 6, Verdict::Up, false, true),
        ] {
            let expiries = Expiries {
                certificate: Some(days_left * DAY),
                certificate_lifetime: Some(lifetime_days * 86_400),
                check: ExpiryCheck::Default,
                credential: None,
                login_lifetime: None,
                verdict,
                is_probed: true,
                wall: Timestamp::UNIX_EPOCH,
            };
            assert_eq!(
                expiries.due_certificate(has_warning).is_some(),
                is_due,
                "{expiries:?}"
            );
        }
    }
}

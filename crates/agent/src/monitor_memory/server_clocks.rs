//! Remembers each server's `Date` header, by which the coordinator can check its own clock.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::report::{CertificateFault, Tls};
use rpc::v1;

/// How long a `Date` header is used. The monotonic clock drifts by a few seconds in that time.
const MAX_AGE: Duration = Duration::from_hours(24);

/// The latest `Date` header of each monitor's server, and when it arrived.
#[derive(Debug, Default)]
pub(crate) struct ServerClocks(BTreeMap<String, (Duration, Instant)>);

impl ServerClocks {
    pub(crate) fn handle_date(&mut self, monitor: &str, date: (Duration, Instant)) {
        match self.0.get_mut(monitor) {
            Some(known) => *known = date,
            None => drop(self.0.insert(monitor.to_owned(), date)),
        }
    }

    pub(super) fn remove(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }

    /// Returns the dates of a chain that a probe rejected only because `own_time`, in seconds since the
    /// Unix epoch, is outside them.
    pub(crate) fn rejected_dates(
        &self,
        monitor: &str,
        tls: &Tls,
        own_time: i64,
        started: Instant,
    ) -> Option<v1::CertificateDates> {
        if !has_only_date_faults(tls) {
            return None;
        }

        // A server may also send an expired certificate that no client needs.
        let leaf = tls.chain.first()?;
        let has_intermediate_fault = tls.faults.iter().any(|fault| {
            matches!(
                fault,
                CertificateFault::IntermediateExpired | CertificateFault::IntermediateNotYetValid
            )
        });
        let needed = if has_intermediate_fault {
            &tls.chain[..]
        } else {
            std::slice::from_ref(leaf)
        };
        let not_before = needed
            .iter()
            .map(|certificate| certificate.not_before)
            .max()?;
        let not_after = needed
            .iter()
            .map(|certificate| certificate.not_after)
            .min()?;
        // The fault is then that of a root, whose dates are unknown.
        if (not_before..=not_after).contains(&own_time) {
            return None;
        }

        Some(v1::CertificateDates {
            not_before,
            not_after,
            server_time: self.server_time(monitor, started),
        })
    }

    fn server_time(&self, monitor: &str, at: Instant) -> Option<i64> {
        let (date, received) = self.0.get(monitor)?;
        let age = at.saturating_duration_since(*received);
        if age > MAX_AGE {
            return None;
        }
        (*date + age).as_secs().try_into().ok()
    }
}

/// Returns whether a chain was rejected, and would be accepted at another time.
pub(crate) fn has_only_date_faults(tls: &Tls) -> bool {
    let is_about_dates = |fault: &CertificateFault| {
        matches!(
            fault,
            CertificateFault::Expired
                | CertificateFault::NotYetValid
                | CertificateFault::IntermediateExpired
                | CertificateFault::IntermediateNotYetValid
        )
    };
    !tls.faults.is_empty() && tls.faults.iter().all(is_about_dates)
}

#[cfg(test)]
mod tests {
    use model::report::Certificate;

    use super::*;

    fn rejected(faults: &[CertificateFault]) -> Tls {
        let leaf = Certificate {
            not_before: 1000,
            not_after: 9000,
            ..Certificate::default()
        };
        Tls {
            chain: vec![leaf],
            faults: faults.to_vec(),
            ..Tls::default()
        }
    }

    #[test]
    fn reports_dates_only_if_they_are_the_whole_cause() {
        use CertificateFault::{IntermediateExpired, NotYetValid, WrongName};
        let (clocks, now) = (ServerClocks::default(), crate::clock::now());
        let dates =
            |faults, own_time| clocks.rejected_dates("docs", &rejected(faults), own_time, now);

        assert_eq!(dates(&[NotYetValid], 500).unwrap().not_before, 1000);
        assert_eq!(dates(&[NotYetValid, WrongName], 500), None);
        assert_eq!(dates(&[IntermediateExpired], 5000), None);
        assert_eq!(dates(&[], 500), None);
    }

    #[test]
    fn advances_a_date_for_one_day() {
        let (mut clocks, now) = (ServerClocks::default(), crate::clock::now());
        clocks.handle_date("docs", (Duration::from_secs(5000), now));

        assert_eq!(
            clocks.server_time("docs", now + Duration::from_secs(30)),
            Some(5030)
        );
        assert_eq!(
            clocks.server_time("docs", now + Duration::from_hours(25)),
            None
        );
        assert_eq!(clocks.server_time("shop", now), None);
    }
}

//! Decides which scheduled probes also check the other protocol era, and remembers its faults.
//!
//! Every result of the monitor carries a known fault, so that the verdict does not change between
//! checks.

mod evidence;
mod lists;
mod run;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mcp::Depth;
use model::{Era, EraPolicy, Report};
use probe::OtherEra;

use crate::era_memory::DETECTION_INTERVAL;
use crate::item::Item;
use evidence::Evidence;
use lists::ListHistory;
use run::EraCheck;
pub(super) use run::version_of;

/// The usual number of probes for each check.
const PROBES_PER_CHECK: u32 = 5;
/// Checks are further apart if the probes would otherwise send less than this many times their
/// requests.
const REQUEST_RATIO: u32 = 3;
/// Checks in a row that must find no fault to end one. A request reaches the right worker by chance.
const CHECKS_TO_RECOVER: u8 = 3;
/// Probes in a row that check after a deploy marker. The marker can precede the release.
const CHECKS_AFTER_DEPLOY: u8 = 5;

/// The state of each monitor that has been checked.
#[derive(Debug, Default)]
pub(crate) struct EraChecks(BTreeMap<String, State>);

#[derive(Debug, Default)]
struct State {
    probes_to_skip: u32,
    /// Whether a brief check is enough.
    is_routine: bool,
    /// Whether the other era has worked, so that a bare rejection is a fault.
    has_worked: bool,
    /// Whether the server declines the other era.
    is_absent: bool,
    /// The checks in a row that showed nothing.
    unknown_checks: u8,
    /// When a check last found the server with the modern era, and with the legacy era.
    modern_at: Option<Instant>,
    legacy_at: Option<Instant>,
    /// The checks that are still due because of a release.
    extra_checks: u8,
    /// The server's version in the latest successful probe.
    version: Option<u64>,
    /// Whether that probe saw a change. Versions that keep changing cause no further checks.
    is_version_new: bool,
    /// The latest fault, and the number of checks without a fault that end it.
    fault: Option<Box<(OtherEra, u8)>>,
    lists: ListHistory,
    /// The era of the probe that the latest check followed.
    own_era: Option<Era>,
    /// Whether the latest check got a server error or no timely answer. The next one is then a
    /// *follow-up*, which runs after its probe has been reported.
    needs_follow_up: bool,
    /// The checks that no result has reported yet, oldest first.
    unreported: Vec<Evidence>,
}

impl EraChecks {
    /// Returns when a probe that is starting must check the other era.
    pub(crate) fn plan(&mut self, item: &Item, is_brief: bool) -> EraCheck {
        if item.spec.template.plan.era != EraPolicy::Auto {
            return EraCheck::default();
        }
        let state = self.0.get(&item.monitor);
        let is_skipped = is_brief || state.is_some_and(|it| it.needs_follow_up);
        let steady = state.filter(|it| !it.is_version_new && !is_skipped);
        EraCheck {
            version: steady.and_then(|it| it.version),
            explains_failure: state.is_none_or(|it| !it.is_absent),
            due: (!is_skipped)
                .then(|| self.handle_slot(&item.monitor))
                .flatten(),
        }
    }

    /// Makes the next probes check if a received item announces a deploy.
    pub(crate) fn handle_item(&mut self, before: Option<&Item>, item: &Item) {
        if item.deploy_mark != 0 && before.is_some_and(|it| it.deploy_mark != item.deploy_mark) {
            self.0.entry(item.monitor.clone()).or_default().extra_checks = CHECKS_AFTER_DEPLOY;
        }
    }

    /// Records the server's version in a successful scheduled probe.
    pub(crate) fn handle_success(&mut self, monitor: &str, report: &Report) {
        let Some(state) = self.0.get_mut(monitor) else {
            return;
        };
        let version = version_of(report);
        let is_new = state
            .version
            .replace(version)
            .is_some_and(|it| it != version);
        if is_new && !state.is_version_new {
            // This probe's check may have reached an old replica, or had no tool list to compare.
            state.extra_checks = state.extra_checks.max(1);
        }
        state.is_version_new = is_new;
    }

    /// Counts a scheduled probe. Returns the depth of its check, if it has one.
    fn handle_slot(&mut self, monitor: &str) -> Option<Depth> {
        let Some(state) = self.0.get_mut(monitor).filter(|it| it.is_routine) else {
            return Some(Depth::Standard);
        };
        let is_due = state.probes_to_skip == 0 || state.extra_checks > 0;
        state.probes_to_skip = state.probes_to_skip.saturating_sub(1);
        state.lists.next_depth().or(is_due.then_some(Depth::Brief))
    }

    /// Records a check of `requests` after a probe of `probe_requests`.
    pub(crate) fn handle_check(
        &mut self,
        monitor: &str,
        found: OtherEra,
        requests: u32,
        probe_requests: u32,
    ) {
        let state = self.0.entry(monitor.to_owned()).or_default();
        let period = (requests * REQUEST_RATIO).div_ceil(probe_requests.max(1));
        state.probes_to_skip = period.max(PROBES_PER_CHECK) - 1;
        let found = if let (OtherEra::Rejected(cause), true) = (&found, state.has_worked) {
            OtherEra::Broken(format!(
                "{cause}; if that is intended, set the era to modern"
            ))
        } else {
            found
        };
        let found = state.lists.handle_check(found);
        state.needs_follow_up = found.failure().is_some() || matches!(found, OtherEra::Late(_));
        state.extra_checks = state.extra_checks.saturating_sub(1);
        state.unknown_checks = if found == OtherEra::Unknown {
            state.unknown_checks.saturating_add(1)
        } else {
            0
        };
        state.is_absent = matches!(found, OtherEra::Absent | OtherEra::Rejected(_));
        state.has_worked = matches!(found, OtherEra::Works | OtherEra::HasMoreTools(_))
            || (state.has_worked && found != OtherEra::Absent);
        if found.is_fault() {
            state.fault = Some(Box::new((found, CHECKS_TO_RECOVER)));
        } else if let Some(fault) = &mut state.fault
            && found != OtherEra::Unknown
        {
            fault.1 -= 1;
        }
        state.fault.take_if(|fault| fault.1 == 0);
        if state.fault.is_none() {
            state.lists.handle_recovery();
        }
        state.is_routine = state.fault.is_none();
    }

    /// Ends the routine checks if the latest one, after a probe in `era`, found no other era. They
    /// continue for a day after the server last had that era, because a rollback may restore it.
    pub(crate) fn postpone_if_absent(
        &mut self,
        monitor: &str,
        era: Option<Era>,
        interval: Duration,
        now: Instant,
    ) {
        let (Some(state), Some(era)) = (self.0.get_mut(monitor), era) else {
            return;
        };
        let (own_at, other_at) = match era {
            Era::Modern => (&mut state.modern_at, &mut state.legacy_at),
            Era::Legacy => (&mut state.legacy_at, &mut state.modern_at),
        };
        *own_at = Some(now);
        if state.has_worked && state.unknown_checks == 0 {
            *other_at = Some(now);
        }

        // Some legacy servers never answer `server/discover` properly.
        let is_absent = state.is_absent || (era == Era::Legacy && state.unknown_checks > 1);
        if !is_absent || other_at.is_some_and(|at| now < at + DETECTION_INTERVAL) {
            return;
        }

        let probes_per_day = DETECTION_INTERVAL.as_millis() / interval.as_millis().max(1);
        state.probes_to_skip = match era {
            Era::Modern => u32::try_from(probes_per_day).unwrap_or(u32::MAX),
            // The daily detection finds a new modern era.
            Era::Legacy => u32::MAX,
        };
    }

    /// Returns whether the latest check found that the server declines the other era.
    pub(crate) fn is_absent(&self, monitor: &str) -> bool {
        self.0.get(monitor).is_some_and(|state| state.is_absent)
    }

    /// Returns whether the eras list different tools, and it is not known yet if that is a fault.
    pub(crate) fn is_undecided(&self, monitor: &str) -> bool {
        let state = self.0.get(monitor);
        state.is_some_and(|state| state.lists.is_undecided())
    }

    pub(crate) fn fault(&self, monitor: &str) -> Option<&OtherEra> {
        Some(&self.0.get(monitor)?.fault.as_ref()?.0)
    }

    /// Makes the next probe check again and decide alone, because a gate has started or ended.
    pub(crate) fn recheck(&mut self, monitor: &str) {
        if let Some(state) = self.0.get_mut(monitor) {
            state.is_routine = false;
            state.needs_follow_up = false;
            if let Some(fault) = &mut state.fault {
                fault.1 = 1;
            }
        }
    }

    /// Like [`Self::recheck`], but only if an era has a known fault.
    pub(crate) fn recheck_fault(&mut self, monitor: &str) {
        if self.fault(monitor).is_some() {
            self.recheck(monitor);
        }
    }

    /// Deletes the state of a monitor that was edited or removed.
    pub(crate) fn reset(&mut self, monitor: &str) {
        self.0.remove(monitor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a probe of two requests for each letter, which gives the state. Returns `.` for each
    /// probe without a check, and otherwise the depth's letter, as a capital while a fault is known.
    fn run(checks: &mut EraChecks, requests: u32, server: &str) -> String {
        let probe = |letter| {
            let Some(depth) = checks.handle_slot("docs") else {
                return '.';
            };
            let found = match letter {
                'x' => OtherEra::Broken(String::new()),
                'r' => OtherEra::Rejected(String::new()),
                '?' => OtherEra::Unknown,
                _ => OtherEra::Works,
            };
            checks.handle_check("docs", found, requests, 2);
            let letter = if depth == Depth::Brief { 'b' } else { 's' };
            checks
                .fault("docs")
                .map_or(letter, |_| letter.to_ascii_uppercase())
        };
        server.chars().map(probe).collect()
    }

    /// Returns the number of checks in two days of probes, one a minute.
    fn checks_in_two_days(server: impl Fn(u32) -> (Era, OtherEra)) -> usize {
        let start = tokio::time::Instant::now().into_std();
        let interval = Duration::from_secs(60);
        let mut checks = EraChecks::default();
        let is_checked = |minute: &u32| {
            let is_due = checks.handle_slot("docs").is_some();
            if is_due {
                let (era, found) = server(*minute);
                checks.handle_check("docs", found, 1, 2);
                checks.postpone_if_absent("docs", Some(era), interval, start + interval * *minute);
            }
            is_due
        };
        (0..2 * 1440).filter(is_checked).count()
    }

    #[test]
    fn era_that_the_server_never_had_is_rarely_checked() {
        assert_eq!(checks_in_two_days(|_| (Era::Modern, OtherEra::Absent)), 2);
        assert_eq!(checks_in_two_days(|_| (Era::Legacy, OtherEra::Absent)), 1);
        assert_eq!(checks_in_two_days(|_| (Era::Legacy, OtherEra::Unknown)), 2);
        assert_eq!(
            checks_in_two_days(|_| (Era::Modern, OtherEra::Works)),
            2 * 1440 / 5
        );
    }

    #[test]
    fn lost_era_is_checked_for_another_day() {
        let rolled_back = |minute| match minute {
            0 => (Era::Modern, OtherEra::Works),
            _ => (Era::Legacy, OtherEra::Absent),
        };
        assert_eq!(checks_in_two_days(rolled_back), 1 + 1440 / 5);
    }

    #[test]
    fn rejection_is_a_fault_only_after_the_era_has_worked() {
        let checks = &mut EraChecks::default();
        assert_eq!(run(checks, 3, "r-----"), "s....b");
        checks.recheck("docs");
        assert_eq!(run(checks, 3, "r???---"), "SSSSSSs");
    }

    #[test]
    fn fault_outlasts_a_recheck_until_a_check_passes() {
        let checks = &mut EraChecks::default();
        assert_eq!(run(checks, 3, "x"), "S");
        checks.recheck("docs");
        assert_eq!(run(checks, 3, "?--"), "Ss.");
    }

    #[test]
    fn checks_add_at_most_a_third_until_they_find_a_fault() {
        let checks = &mut EraChecks::default();
        assert_eq!(run(checks, 3, "------------"), "s....b....b.");
        checks.reset("docs");
        assert_eq!(run(checks, 4, "-xxxxxx--x-----"), "s.....BSSSSSs..");
    }
}

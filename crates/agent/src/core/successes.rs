//! Remembers, across restarts, which calls and logins of the monitors have worked.
//!
//! By default, an error in a call's result or a failed login fails a probe only after that.

use std::collections::BTreeMap;

use mcp::{ErrorRule, ToolCall};
use model::{Failure, Phase, Reason, Step};
use probe::{Job, Readings, Template, WatchedLogin};
use rpc::{MAX_WATCHED_FAULTS, WatchedFault, v1};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::logins::{DAY_MS, RETENTION_MS};
use super::state::RestoredState;
use crate::clock::wall_ms;
use crate::disk::Disk;
use crate::item::Item;

/// The limit is far above the calls of an agent's monitors, so only former definitions are evicted.
const MAX_SUBJECTS: usize = 1 << 18;

const ERROR_RESULT: Failure = Failure {
    step: Step::ToolsCall,
    phase: Phase::Receive,
    reason: Reason::ToolError,
};

/// When each subject that has worked was last probed, in milliseconds since the Unix epoch.
pub(super) struct Successes(BTreeMap<u64, u64>);

/// A call or a login, as it was known when a probe started.
struct Subject {
    /// Changes with an edit of the monitor's server or of the call.
    hash: u64,
    has_worked: bool,
    /// Empty for a login.
    tool: String,
}

/// The calls of one probe, in the order of its plan.
#[derive(Default)]
pub(super) struct WatchedCalls(Vec<Subject>);

impl WatchedCalls {
    /// Returns whether a call has returned an error. If another agent has seen that call work, the
    /// coordinator counts the probe as a failure, which needs a self-test.
    pub(super) const fn have_erred(&self, readings: &Readings) -> bool {
        !self.0.is_empty() && !readings.judged_calls.erring.is_empty()
    }
}

impl Successes {
    pub(super) fn restore(restored: &RestoredState) -> Self {
        let stored = restored.successes.iter();
        let stored = stored.filter_map(|(hash, at)| Some((hash.parse().ok()?, *at)));
        let mut successes = Self(stored.collect());
        successes.evict(
            wall_ms().saturating_sub(RETENTION_MS),
            restored.disk.as_ref(),
        );
        successes
    }

    /// Returns whether the monitor has the default check of its login, and that login has worked.
    pub(super) fn has_login_worked(&self, item: &Item) -> bool {
        item.spec.template.login_watch.is_some() && self.subject(item, None).has_worked
    }

    pub(super) fn has_modern_era_worked(&self, item: &Item) -> bool {
        self.0.contains_key(&modern_era_hash(item))
    }

    /// Records that the monitor's modern era has worked, or that the server declines it.
    pub(super) fn set_modern_era(&mut self, item: &Item, has_worked: bool, disk: Option<&Disk>) {
        let hash = modern_era_hash(item);
        if has_worked {
            self.keep(hash, disk);
        } else if let (Some(_), Some(disk)) = (self.0.remove(&hash), disk) {
            disk.success(hash, None);
        }
    }

    /// Tells a probe what has worked.
    pub(super) fn prepare(&self, item: &Item, job: &mut Job) -> WatchedCalls {
        if let Some(watch) = &mut job.login_watch {
            watch.has_worked = self.has_login_worked(item);
        }
        let ErrorRule::UnexcusedIn(positions) = &mut job.plan.error_rule else {
            return WatchedCalls::default();
        };

        let calls = job.plan.calls.iter();
        let subjects = Vec::from_iter(calls.map(|call| self.subject(item, Some(call))));
        positions.extend((0..subjects.len()).filter(|position| subjects[*position].has_worked));
        WatchedCalls(subjects)
    }

    /// Returns the calls of an on-demand probe, if it reaches the server of `item` with the same headers.
    pub(super) fn of_trial(&self, item: &Item, trial: &Template) -> WatchedCalls {
        let scheduled = &item.spec.template;
        if trial.plan.url != item.url
            || trial.network.connect_to != scheduled.network.connect_to
            || trial.headers() != scheduled.headers()
        {
            return WatchedCalls::default();
        }
        let calls = trial.plan.calls.iter();
        WatchedCalls(calls.map(|call| self.subject(item, Some(call))).collect())
    }

    /// Records the calls of a trial that have worked. The monitor's next probe may be an interval away.
    pub(super) fn handle_trial(
        &mut self,
        calls: &WatchedCalls,
        sound: &[usize],
        disk: Option<&Disk>,
    ) {
        for call in sound.iter().filter_map(|position| calls.0.get(*position)) {
            self.keep(call.hash, disk);
        }
    }

    /// Records what has worked in a probe, and adds what has not to its record.
    pub(super) fn handle_probe(
        &mut self,
        item: &Item,
        calls: &WatchedCalls,
        readings: &Readings,
        record: &mut v1::Record,
        disk: Option<&Disk>,
    ) {
        let judged = &readings.judged_calls;
        let at = |position: &usize| calls.0.get(*position);
        let mut sound = Vec::from_iter(judged.sound.iter().filter_map(at).map(|call| call.hash));
        let erring = judged.erring.iter().filter_map(at);
        let mut faults = Vec::from_iter(erring.map(|call| call.fault(ERROR_RESULT)));
        match readings.login {
            Some(WatchedLogin::Works) => sound.push(self.subject(item, None).hash),
            Some(WatchedLogin::Fails(failure)) => {
                faults.push(self.subject(item, None).fault(failure))
            }
            None => {}
        }

        // A long outage must not let its subject expire.
        let regressions = faults.iter().filter(|fault| fault.has_worked);
        for hash in sound
            .into_iter()
            .chain(regressions.map(|fault| fault.subject))
        {
            self.keep(hash, disk);
        }

        if let Some(v1::record::Kind::Outcome(outcome)) = &mut record.kind {
            // The last fault is the one that can have ended the probe.
            let reported = faults.iter().rev().take(MAX_WATCHED_FAULTS);
            outcome.watched_faults = reported.map(WatchedFault::encode).collect();
        }
    }

    fn subject(&self, item: &Item, call: Option<&ToolCall>) -> Subject {
        let definition = call.map_or(Value::Null, |call| {
            json!([call.name, call.arguments, call.answers, call.expect])
        });
        let text = json!([
            item.monitor,
            item.url.as_url().as_str(),
            item.destination,
            definition
        ]);
        let hash = xxh3_64(text.to_string().as_bytes());
        Subject {
            hash,
            has_worked: self.0.contains_key(&hash),
            tool: call.map(|call| call.name.clone()).unwrap_or_default(),
        }
    }

    /// Stores a subject, and renews its time once a day.
    fn keep(&mut self, hash: u64, disk: Option<&Disk>) {
        let now = wall_ms();
        if self
            .0
            .get(&hash)
            .is_some_and(|at| at.abs_diff(now) <= DAY_MS)
        {
            return;
        }
        if self.0.len() == MAX_SUBJECTS {
            self.evict(now.saturating_sub(2 * DAY_MS), disk);
        }
        if self.0.len() < MAX_SUBJECTS || self.0.contains_key(&hash) {
            self.0.insert(hash, now);
            if let Some(disk) = disk {
                disk.success(hash, Some(now));
            }
        }
    }

    /// Deletes the subjects that were last probed before a time.
    fn evict(&mut self, before: u64, disk: Option<&Disk>) {
        for (hash, _) in self.0.extract_if(.., |_, at| *at < before) {
            if let Some(disk) = disk {
                disk.success(hash, None);
            }
        }
    }
}

fn modern_era_hash(item: &Item) -> u64 {
    let url = item.url.as_url().as_str();
    let text = json!([item.monitor, url, item.destination, "modern era"]);
    xxh3_64(text.to_string().as_bytes())
}

impl Subject {
    fn fault(&self, failure: Failure) -> WatchedFault {
        WatchedFault {
            subject: self.hash,
            has_worked: self.has_worked,
            failure,
            tool: self.tool.clone(),
        }
    }
}

//! The results at each address of a target that has several, and which addresses are bad.

use std::net::IpAddr;

use model::{Class, Reason};

use crate::address::{Attempt, AttemptKind};
use crate::witness::Set;
use crate::{Ms, Panel};

/// Maximum number of addresses of one monitor. The working one that was seen longest ago is evicted first.
const MAX_ADDRESSES: usize = 8;
/// An address that nobody has tried for this long has left DNS. An agent's failure expires as well.
const ABSENCE: Ms = 600_000;
/// The failures in a row that make an address bad, and the successes that end that.
const MIN_RUN: u8 = 3;
/// How long those failures must span, so that one server's restart passes.
const MIN_DURATION: Ms = 60_000;
/// Every agent that can try an address has done so within this time.
const CHECK_ROUND: Ms = 150_000;

/// One agent's failures in a row at an address.
#[derive(Debug, Clone, Copy)]
struct Streak {
    agent: usize,
    first: Ms,
    latest: Ms,
    count: u8,
    /// When the agent first succeeded at another address during these failures.
    contrasted_at: Option<Ms>,
}

/// The failures at one address.
#[derive(Debug, Clone)]
pub(crate) struct Trouble {
    pub(crate) since: Ms,
    pub(crate) error: Reason,
    pub(crate) is_bad: bool,
    /// Successes since the address last began to fail for an agent.
    pub(crate) successes: u8,
    streaks: Vec<Streak>,
    has_handshake_failed: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct AddressResults {
    pub(crate) address: IpAddr,
    /// The agents whose latest attempt succeeded.
    pub(crate) ok: Set,
    pub(crate) succeeded_at: Option<Ms>,
    /// The first success after the latest failure.
    pub(crate) working_since: Option<Ms>,
    /// When an agent last succeeded here after a failure.
    returned_at: Option<Ms>,
    /// The agents whose latest failed probe used this address.
    pub(crate) failed_probes: Set,
    seen_at: Ms,
    pub(crate) trouble: Option<Box<Trouble>>,
}

/// Empty for a target with one address.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    pub(crate) all: Vec<AddressResults>,
    /// Whether agents run checks, which soon show whether an address explains a failure.
    pub(crate) has_checks: bool,
}

impl Trouble {
    pub(crate) fn failing(&self) -> Set {
        self.agents(|_| true)
    }

    /// Returns whether the address still failed a whole round of checks after `at`.
    pub(crate) fn has_outlasted(&self, at: Ms) -> bool {
        self.agents(|it| it.latest >= at + CHECK_ROUND) != 0
    }

    fn agents(&self, predicate: impl Fn(&Streak) -> bool) -> Set {
        self.streaks
            .iter()
            .filter(|it| predicate(it))
            .fold(0, |set, it| set | 1 << it.agent)
    }

    /// Returns whether an attempt of this kind gets far enough to meet the error.
    fn is_tested_by(&self, kind: AttemptKind) -> bool {
        // A reset can also answer a request.
        let is_early = self.error != Reason::TcpReset || self.has_handshake_failed;
        kind != AttemptKind::Handshake || self.error.class() == Class::Network && is_early
    }
}

impl AddressResults {
    const fn new(address: IpAddr, seen_at: Ms) -> Self {
        Self {
            address,
            ok: 0,
            succeeded_at: None,
            working_since: None,
            returned_at: None,
            failed_probes: 0,
            seen_at,
            trouble: None,
        }
    }

    pub(crate) fn is_bad(&self) -> bool {
        self.trouble.as_ref().is_some_and(|it| it.is_bad)
    }

    /// Returns the failures, unless some agent has succeeded here since they began.
    pub(crate) fn unopposed(&self) -> Option<&Trouble> {
        self.trouble
            .as_deref()
            .filter(|it| self.succeeded_at < Some(it.since))
    }

    /// Returns whether the address is bad, or only time and a second witness are missing for that.
    pub(crate) fn is_blamed(&self) -> bool {
        let is_new = |it: &Trouble| {
            self.returned_at
                .is_none_or(|at| at + MIN_DURATION <= it.since)
        };
        self.is_bad()
            || self.unopposed().is_some_and(|it| {
                is_new(it) && it.agents(|streak| streak.contrasted_at.is_some()) != 0
            })
    }

    fn record_failure(&mut self, agent: usize, error: Reason, began: Ms) {
        self.ok &= !(1 << agent);
        self.working_since = None;
        let trouble = self.trouble.get_or_insert_with(|| {
            Box::new(Trouble {
                since: began,
                error,
                is_bad: false,
                successes: 0,
                streaks: Vec::new(),
                has_handshake_failed: false,
            })
        });
        trouble.error = error;
        if let Some(streak) = trouble.streaks.iter_mut().find(|it| it.agent == agent) {
            streak.latest = streak.latest.max(began);
            streak.count = streak.count.saturating_add(1);
        } else {
            trouble.successes = 0;
            trouble.streaks.push(Streak {
                agent,
                first: began,
                latest: began,
                count: 1,
                contrasted_at: None,
            });
        }
    }

    fn record_success(&mut self, agent: usize, began: Ms) {
        self.ok |= 1 << agent;
        self.working_since.get_or_insert(began);
        self.succeeded_at = self.succeeded_at.max(Some(began));
        if let Some(trouble) = &mut self.trouble {
            if trouble.failing() >> agent & 1 == 1 {
                self.returned_at = Some(began);
            }
            trouble.streaks.retain(|it| it.agent != agent);
            trouble.successes = trouble.successes.saturating_add(1);
        }
    }

    /// Decides whether the address is bad. Only `voters` can make it so.
    fn judge(&mut self, panel: &Panel, voters: Set, now: Ms) {
        let is_unopposed = self.unopposed().is_some();
        let Some(trouble) = &mut self.trouble else {
            return;
        };
        let failing = trouble.failing();
        if trouble.is_bad {
            // One witness that still fails may have a fault of its own.
            if trouble.successes >= MIN_RUN && panel.matched(failing) < 2 {
                self.trouble = None;
            }
            return;
        }
        let convinced = voters
            & trouble.agents(|it| {
                it.contrasted_at.is_some_and(|at| at < it.latest)
                    && it.count >= MIN_RUN
                    && it.latest >= it.first + MIN_DURATION
            });
        let is_agreed = panel.matched(failing & voters) >= 2 || voters & !failing == 0;
        // An agent that used to reach the address can try it, unless its DNS answer has changed.
        let wait = if self.ok & voters == 0 {
            CHECK_ROUND
        } else {
            ABSENCE
        };
        trouble.is_bad = panel.matched(convinced) >= 2
            || convinced != 0 && is_unopposed && (is_agreed || now >= trouble.since + wait);
        trouble.successes = 0;
        if failing == 0 {
            self.trouble = None;
        }
    }
}

impl Addresses {
    pub(crate) fn has_trouble(&self) -> bool {
        self.all.iter().any(|it| it.trouble.is_some())
    }

    /// Call this before the attempts of an agent's failed probe.
    pub(crate) fn begin_failed_probe(&mut self, agent: usize) {
        for entry in &mut self.all {
            entry.failed_probes &= !(1 << agent);
        }
    }

    pub(crate) fn record(&mut self, agent: usize, attempt: Attempt, now: Ms) {
        self.has_checks |= attempt.kind != AttemptKind::Probe;
        let Some(entry) = self.entry(attempt.address, now) else {
            return;
        };
        let bit = 1 << agent;
        if let Some(error) = attempt.error {
            entry.seen_at = now;
            entry.record_failure(agent, error, attempt.began);
            if let Some(trouble) = &mut entry.trouble {
                trouble.has_handshake_failed |= attempt.kind == AttemptKind::Handshake;
            }
            if attempt.kind == AttemptKind::Probe {
                entry.failed_probes |= bit;
            }
            // An agent that fails at every address says nothing about one of them.
            if self.all.iter().all(|it| it.ok & bit == 0) {
                for streak in self.streaks_of(agent, |_| true) {
                    *streak = Streak {
                        first: streak.latest,
                        count: 1,
                        contrasted_at: None,
                        ..*streak
                    };
                }
            }
        } else if entry
            .trouble
            .as_ref()
            .is_none_or(|it| it.is_tested_by(attempt.kind))
        {
            entry.seen_at = now;
            entry.record_success(agent, attempt.began);
            // If this address fails at times too, the server is at fault.
            let is_steady = entry
                .returned_at
                .is_none_or(|at| at + MIN_DURATION <= attempt.began);
            for streak in self.streaks_of(agent, |it| it.is_tested_by(attempt.kind)) {
                if is_steady && streak.first < attempt.began {
                    streak.contrasted_at.get_or_insert(attempt.began);
                }
            }
        }
    }

    fn streaks_of(
        &mut self,
        agent: usize,
        is_selected: impl Fn(&Trouble) -> bool,
    ) -> impl Iterator<Item = &mut Streak> {
        let troubles = self
            .all
            .iter_mut()
            .filter_map(|it| it.trouble.as_mut())
            .filter(move |it| is_selected(it));
        troubles
            .flat_map(|it| &mut it.streaks)
            .filter(move |it| it.agent == agent)
    }

    /// Returns an address's entry.
    fn entry(&mut self, address: IpAddr, now: Ms) -> Option<&mut AddressResults> {
        if self.all.iter().all(|it| it.address != address) {
            if self.all.len() == MAX_ADDRESSES {
                let oldest = (0..MAX_ADDRESSES).min_by_key(|index| {
                    let entry = &self.all[*index];
                    (
                        self.is_last_working(entry),
                        entry.is_bad(),
                        entry.trouble.is_some(),
                        entry.seen_at,
                    )
                });
                self.all.remove(oldest?);
            }
            self.all.reserve_exact(1);
            self.all.push(AddressResults::new(address, now));
            self.all.sort_by_key(|it| it.address);
        }
        self.all.iter_mut().find(|it| it.address == address)
    }

    /// Returns whether a family would look broken without this entry.
    fn is_last_working(&self, entry: &AddressResults) -> bool {
        let family = self
            .all
            .iter()
            .filter(|it| it.address.is_ipv4() == entry.address.is_ipv4());
        entry.trouble.is_none() && family.filter(|it| it.trouble.is_none()).count() == 1
    }

    /// Evicts what has expired. Call this only after a response, so that silence ends no finding.
    pub(crate) fn expire(&mut self, interval: Ms, now: Ms) {
        // Checks arrive with results.
        let lifetime = ABSENCE.max(3 * interval);
        self.all.retain(|it| now < it.seen_at + lifetime);
        for trouble in self.all.iter_mut().filter_map(|it| it.trouble.as_mut()) {
            trouble.streaks.retain(|it| now < it.latest + lifetime);
        }
    }

    pub(crate) fn judge(&mut self, panel: &Panel, voters: Set, now: Ms) {
        for entry in &mut self.all {
            entry.judge(panel, voters, now);
        }
    }

    /// Makes the address of a stored finding bad again.
    pub(crate) fn restore(
        &mut self,
        address: IpAddr,
        error: Reason,
        since: Ms,
        agents: impl Iterator<Item = usize>,
        now: Ms,
    ) {
        if let Some(entry) = self.entry(address, now) {
            entry.trouble = Some(Box::new(Trouble {
                since,
                error,
                is_bad: true,
                successes: 0,
                streaks: Vec::new(),
                has_handshake_failed: false,
            }));
            agents.for_each(|agent| entry.record_failure(agent, error, now));
        }
    }

    /// Restarts the wait for absent addresses, because no check could arrive.
    pub(crate) fn resume(&mut self, now: Ms) {
        for entry in self.all.iter_mut().filter(|it| it.is_bad()) {
            entry.seen_at = now;
        }
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>]) {
        let moves = || {
            before
                .iter()
                .enumerate()
                .filter_map(|(new, old)| Some((new, (*old)?)))
        };
        let convert = |set: Set| moves().fold(0, |all, (new, old)| all | (set >> old & 1) << new);
        for entry in &mut self.all {
            entry.ok = convert(entry.ok);
            entry.failed_probes = convert(entry.failed_probes);
            if let Some(trouble) = &mut entry.trouble {
                trouble.streaks.retain_mut(|streak| {
                    let moved = moves().find(|(_, old)| *old == streak.agent);
                    moved.inspect(|(new, _)| streak.agent = *new).is_some()
                });
            }
        }
    }
}

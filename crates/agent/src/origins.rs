//! Rate-limit state per origin (scheme, host and port): the pauses that origins requested and the
//! number of requests sent to them. Scheduled probes, confirmations and `/probe` all share it.

use std::time::{Duration, Instant};

use model::{Outcome, Reason, Report, TargetUrl};
use parking_lot::Mutex;
use schedule::{Budget, Held, Holds};

/// The pauses and request budgets of all origins. The lock is held only for microseconds.
#[derive(Debug, Default)]
pub(crate) struct Origins(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Pauses caused by monitors or requested by the coordinator. A pause of a whole origin here
    /// applies to every kind of requester.
    monitors: Holds,
    /// Pauses here and in `requests` apply only to their own kind of requester. Otherwise anyone
    /// who can request a probe could stop the monitors.
    anonymous: Holds,
    requests: Holds,
    budget: Budget,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Monitor,
    Anonymous,
    Request,
}

/// The sender of a request, and therefore the one to pause after a 429 response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Requester {
    kind: Kind,
    origin: String,
    /// Distinguishes requesters of the same kind.
    name: String,
}

impl Requester {
    /// Identifies a monitor's scheduled probes and confirmations, or its health page requests.
    pub(crate) const fn monitor(name: String, origin: String) -> Self {
        let kind = Kind::Monitor;
        Self { kind, origin, name }
    }

    /// Identifies a client without credentials: an unauthenticated check or a plain on-demand
    /// probe.
    pub(crate) fn anonymous(url: &TargetUrl) -> Self {
        Self {
            kind: Kind::Anonymous,
            origin: url.origin(),
            name: url.to_string(),
        }
    }

    /// Identifies an on-demand probe with its own headers or network overrides. It observes
    /// origin-wide pauses, but its own rate limits are not recorded.
    pub(crate) const fn custom(origin: String) -> Self {
        Self {
            kind: Kind::Anonymous,
            origin,
            name: String::new(),
        }
    }

    /// Identifies a `/probe` request by its module and target.
    pub(crate) fn request(module: &str, url: &TargetUrl) -> Self {
        Self {
            kind: Kind::Request,
            origin: url.origin(),
            name: format!("{module} {url}"),
        }
    }

    /// Returns whether the requests are a monitor's own probes.
    pub(crate) const fn is_monitor(&self) -> bool {
        matches!(self.kind, Kind::Monitor)
    }

    /// Returns the origin that the requests go to.
    pub(crate) fn origin(&self) -> &str {
        &self.origin
    }
}

/// Back-off times that depend on how often the origin is probed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackoffPolicy {
    /// The pause after a rate-limit response without `Retry-After`.
    pub(crate) default_pause: Duration,
    /// The time in which every requester of the origin probes at least once.
    pub(crate) probe_cycle: Duration,
    /// Upper limit on the pause, if it is lower than usual.
    pub(crate) max_pause: Option<Duration>,
}

/// The reason why an origin may not be probed now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DenialReason {
    /// Requests to it are paused because of a rate limit.
    Held(Held),
    /// Its budget of requests per minute is used up.
    BudgetExhausted,
}

/// Why, and until when, an origin may not be probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Denial {
    pub(crate) reason: DenialReason,
    pub(crate) until: Instant,
}

impl State {
    /// Returns the pauses recorded for a kind of requester.
    const fn holds(&self, kind: Kind) -> &Holds {
        match kind {
            Kind::Monitor => &self.monitors,
            Kind::Anonymous => &self.anonymous,
            Kind::Request => &self.requests,
        }
    }

    const fn holds_mut(&mut self, kind: Kind) -> &mut Holds {
        match kind {
            Kind::Monitor => &mut self.monitors,
            Kind::Anonymous => &mut self.anonymous,
            Kind::Request => &mut self.requests,
        }
    }

    /// Returns the cause and end of the pause that applies to `requester`, if any.
    fn held(&self, requester: &Requester, now: Instant) -> Option<(Held, Instant)> {
        let own = self.holds(requester.kind);
        let candidates = [
            (&self.monitors, &requester.origin),
            (own, &requester.origin),
            (own, &requester.name),
        ];
        let held = candidates.into_iter().filter_map(|(holds, name)| {
            let reason = holds.held(name, now)?;
            Some((reason, holds.until(name, now)?))
        });
        held.reduce(|one, other| {
            let is_limited = [one.0, other.0].contains(&Held::Limited);
            let reason = if is_limited {
                Held::Limited
            } else {
                Held::Told
            };
            (reason, one.1.max(other.1))
        })
    }
}

impl Origins {
    /// Returns the cause of the pause that applies to `requester`, if any.
    pub(crate) fn held(&self, requester: &Requester, now: Instant) -> Option<Held> {
        self.0.lock().held(requester, now).map(|(reason, _)| reason)
    }

    /// Returns the end of the pause that applies to `requester`, if any.
    pub(crate) fn until(&self, requester: &Requester, now: Instant) -> Option<Instant> {
        self.0.lock().held(requester, now).map(|(_, until)| until)
    }

    /// Pauses an origin at the coordinator's request, because it rate-limited other agents.
    pub(crate) fn hold_from_coordinator(&self, origin: &str, pause: Duration, now: Instant) {
        let holds = &mut self.0.lock().monitors;
        holds.hold(origin, Held::Told, pause, now);
    }

    /// Pauses a rate-limited requester for `pause`. The limit may apply only to that requester, so
    /// others at the origin get a capped pause and then `probe_cycle` in which to probe.
    pub(crate) fn record_rate_limit(
        &self,
        requester: &Requester,
        pause: Duration,
        probe_cycle: Duration,
        now: Instant,
    ) {
        let mut state = self.0.lock();
        let holds = state.holds_mut(requester.kind);
        holds.hold(&requester.name, Held::Limited, pause, now);
        holds.hold_others(&requester.origin, pause, probe_cycle, now);
    }

    /// Pauses one requester, whose own requests are using up a quota.
    pub(crate) fn pause(&self, requester: &Requester, pause: Duration, now: Instant) {
        let mut state = self.0.lock();
        let holds = state.holds_mut(requester.kind);
        holds.hold(&requester.name, Held::Limited, pause, now);
    }

    /// Applies the pause that a probe's 429 calls for (RFC 6585 section 4).
    ///
    /// A response without `Retry-After` does not extend an existing pause, so that probes that were
    /// already running do not prolong it.
    pub(crate) fn handle_rate_limit(
        &self,
        requester: &Requester,
        report: &Report,
        backoff: BackoffPolicy,
        now: Instant,
    ) {
        let is_limited = match &report.outcome {
            Outcome::Failed(failure) => failure.reason == Reason::RateLimited,
            Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => false,
        };
        if !is_limited {
            return;
        }
        let retry_after = report.retry_after_seconds.map(Duration::from_secs);
        if retry_after.is_none() && self.held(requester, now) == Some(Held::Limited) {
            return;
        }
        let pause = retry_after.unwrap_or(backoff.default_pause);
        let pause = pause.min(backoff.max_pause.unwrap_or(pause));
        tracing::info!(origin = %requester.origin, ?pause, "rate-limited by the target; pausing");
        self.record_rate_limit(requester, pause, backoff.probe_cycle, now);
    }

    /// Charges `requests` to the origin's budget without checking the limit.
    pub(crate) fn spend(&self, requester: &Requester, requests: u32, now: Instant) {
        self.0.lock().budget.spend(&requester.origin, requests, now);
    }

    /// Reserves `requests` from the origin's budget of `limit` requests per minute.
    ///
    /// # Errors
    /// Fails if the origin is paused or its budget is used up.
    pub(crate) fn reserve(
        &self,
        requester: &Requester,
        requests: u32,
        limit: u32,
        now: Instant,
    ) -> Result<(), Denial> {
        let mut state = self.0.lock();
        if let Some((held, until)) = state.held(requester, now) {
            let reason = DenialReason::Held(held);
            return Err(Denial { reason, until });
        }
        let budget = &mut state.budget;
        if let Some(until) = budget.full_until(&requester.origin, requests, limit, now) {
            let reason = DenialReason::BudgetExhausted;
            return Err(Denial { reason, until });
        }
        budget.spend(&requester.origin, requests, now);
        Ok(())
    }
}

/// Returns the number of HTTP requests that a probe sent to its target.
pub(crate) fn requests(report: &Report) -> u32 {
    let steps = report.steps.iter();
    steps.fold(0, |sum: u32, step| sum.saturating_add(step.exchanges))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::other_monitors::tests::{failed, report};

    const A: &str = "https://a.example";
    const MINUTE: Duration = Duration::from_secs(60);
    /// Pauses for nine seconds after a response without `Retry-After`.
    const BACKOFF: BackoffPolicy = BackoffPolicy {
        default_pause: Duration::from_secs(9),
        probe_cycle: MINUTE,
        max_pause: None,
    };

    fn rate_limited_report(retry_after: Option<u64>) -> Report {
        let mut report = report(failed(Reason::RateLimited), None);
        report.retry_after_seconds = retry_after;
        report
    }

    fn start() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn monitor(name: &str) -> Requester {
        Requester::monitor(name.to_owned(), A.to_owned())
    }

    fn url(path: &str) -> TargetUrl {
        format!("{A}{path}").parse().unwrap()
    }

    /// Each row lists two responses as (time, `Retry-After`), and the expected end of the pause.
    #[test]
    fn second_response_neither_doubles_nor_shortens_a_pause() {
        let (t, s) = (start(), Duration::from_secs);
        let table = [
            ([(0, Some(60)), (0, Some(60))], 60),
            ([(0, Some(60)), (1, Some(10))], 60),
            ([(0, Some(10)), (1, Some(60))], 61),
            ([(0, None), (5, None)], 9),
            ([(0, Some(60)), (55, None)], 60),
            ([(0, None), (5, Some(60))], 65),
        ];
        for (responses, end) in table {
            let (origins, docs) = (Origins::default(), monitor("docs"));
            for (after, retry_after) in responses {
                origins.handle_rate_limit(
                    &docs,
                    &rate_limited_report(retry_after),
                    BACKOFF,
                    t + s(after),
                );
            }
            let last = t + s(end) - Duration::from_millis(1);
            assert_eq!(
                origins.held(&docs, last),
                Some(Held::Limited),
                "{responses:?}"
            );
            assert_eq!(origins.held(&docs, t + s(end)), None, "{responses:?}");
        }
    }

    /// One tenant's quota must not block the other monitors for long, however often it is exceeded.
    #[test]
    fn limited_monitor_pauses_fully_and_others_for_five_minutes() {
        let (t, s) = (start(), Duration::from_secs);
        let origins = Origins::default();
        let (docs, shop) = (monitor("docs"), monitor("shop"));
        origins.handle_rate_limit(&docs, &rate_limited_report(Some(86_400)), BACKOFF, t);
        let limited = Some(Held::Limited);
        for (after, of_docs, of_shop) in [
            (0, limited, limited),
            (299, limited, limited),
            (300, limited, None),
            (3599, limited, None),
            (3600, None, None),
        ] {
            let at = t + s(after);
            assert_eq!(origins.held(&docs, at), of_docs, "after {after} s");
            assert_eq!(origins.held(&shop, at), of_shop, "after {after} s");
        }
        // A third monitor is rate-limited during the cycle in which the others may probe.
        origins.handle_rate_limit(
            &monitor("wiki"),
            &rate_limited_report(Some(600)),
            BACKOFF,
            t + s(301),
        );
        assert_eq!(origins.held(&shop, t + s(301)), None);
        assert_eq!(origins.held(&monitor("wiki"), t + s(900)), limited);
    }

    /// On-demand and `/probe` clients cannot pause monitors, but a monitor's pause applies to them.
    #[test]
    fn pauses_of_non_monitors_apply_only_to_their_own_kind() {
        let t = start();
        let requesters = [
            monitor("docs"),
            Requester::anonymous(&url("/mcp")),
            Requester::request("mcp", &url("/mcp")),
        ];
        for limited in &requesters {
            let origins = Origins::default();
            origins.handle_rate_limit(limited, &rate_limited_report(Some(600)), BACKOFF, t);
            for requester in &requesters {
                let is_held = limited.kind == Kind::Monitor || limited == requester;
                let held = origins.held(requester, t).is_some();
                assert_eq!(held, is_held, "{limited:?} was rate-limited, {requester:?}");
            }
        }
        let origins = Origins::default();
        origins.handle_rate_limit(&requesters[2], &rate_limited_report(Some(600)), BACKOFF, t);
        let other = Requester::request("mcp", &url("/other"));
        assert_eq!(origins.until(&requesters[2], t), Some(t + 10 * MINUTE));
        assert_eq!(origins.until(&other, t), Some(t + 5 * MINUTE));
        origins.handle_rate_limit(&requesters[1], &rate_limited_report(Some(600)), BACKOFF, t);
        let custom = Requester::custom(A.to_owned());
        assert_eq!(origins.until(&custom, t), Some(t + 5 * MINUTE));
    }

    #[test]
    fn reservation_fails_while_paused_or_over_budget() {
        let (t, s) = (start(), Duration::from_secs);
        let (origins, requester) = (Origins::default(), Requester::request("mcp", &url("/mcp")));
        assert_eq!(origins.reserve(&requester, 6, 10, t), Ok(()));
        let full = Denial {
            reason: DenialReason::BudgetExhausted,
            until: t + s(60),
        };
        assert_eq!(origins.reserve(&requester, 6, 10, t + s(1)), Err(full));
        assert_eq!(origins.reserve(&requester, 4, 10, t + s(2)), Ok(()));
        origins.hold_from_coordinator(A, s(90), t);
        let denial = Denial {
            reason: DenialReason::Held(Held::Told),
            until: t + s(90),
        };
        assert_eq!(origins.reserve(&requester, 1, 10, t + s(3)), Err(denial));
        origins.handle_rate_limit(&requester, &report(Outcome::Ok, None), BACKOFF, t);
        let held = origins.held(&requester, t);
        assert_eq!(
            held,
            Some(Held::Told),
            "this agent was not rate-limited itself"
        );
        assert_eq!(origins.reserve(&requester, 6, 10, t + s(90)), Ok(()));
    }
}

//! Backs off from targets that rate-limit the agent.
//!
//! The monitors of a rate-limited origin pause for the time that the target requested, but each still
//! probes every 5 minutes, or in every slot if those are further apart. Its team has a warning meanwhile.
//! A limit on a tool call pauses only that monitor's calls. A 5xx is a failure and never causes a pause, because
//! the coordinator needs further probes to confirm the outage and to see it end.

use std::time::Duration;

use mcp::{PausedCalls, Quota};
use model::expect::HealthSpec;
use model::login::is_only_login;
use model::{Class, Outcome, Reason, Report, Step, TargetUrl};
use rpc::{limits, v1};
use schedule::Held;

use super::{Core, now};
use crate::item::Item;
use crate::origins::{BackoffPolicy, Requester, requests};
use crate::record::{limited_call, skips_calls};

const MIN_CALL_PAUSE: Duration = Duration::from_secs(1);
const MAX_QUOTA_PAUSE: Duration = Duration::from_mins(4);

impl Item {
    /// Returns the identity under which rate limits of this monitor's target are tracked.
    pub(super) fn requester(&self) -> Requester {
        // Include the generation, because a changed monitor may send different requests or
        // credentials.
        let name = format!("{} {}", self.monitor, self.generation);
        Requester::monitor(name, self.origin.clone())
    }

    /// Returns the identity under which rate limits of the health page at `url` are tracked.
    fn health_requester(&self, url: &TargetUrl) -> Requester {
        let name = format!("{} {} page", self.monitor, self.generation);
        Requester::monitor(name, url.origin())
    }
}

impl Core {
    /// Returns `true`, and records a missed slot, if the monitor is paused.
    pub(super) fn is_held(&mut self, item: &Item, slot: u64) -> bool {
        // Pauses of the monitor, its origin and the coordinator can follow each other.
        let held = self.origins.held(&item.requester(), now());
        if held.is_none() || !self.memory.pause_limits.try_skip(item) {
            self.memory.pause_limits.reset_skipped(&item.monitor);
            return false;
        }
        let is_limited = held == Some(Held::Limited);
        self.record_missed_with_limit(&item.monitor, slot, v1::MissedReason::Held, is_limited);
        true
    }

    /// Charges a probe's requests to its origin's budget, and pauses `requester` if the probe was
    /// rate-limited.
    pub(super) fn handle_rate_limit(&self, item: &Item, requester: &Requester, report: &Report) {
        let at = now();
        self.origins.spend(requester, requests(report), at);
        // The limit of an authorization server must not pause the target's other monitors.
        let is_login = report
            .failed_step()
            .is_some_and(|failed| failed.step == Step::Authorize);
        let pauses_calls = requester.is_monitor() && limited_call(report).is_some();
        if report.outcome.reason() != Some(Reason::RateLimited) || is_login || pauses_calls {
            return;
        }
        let backoff = BackoffPolicy {
            default_pause: self.default_pause(item, report),
            probe_cycle: self.longest_interval(&item.origin, item),
            // The check without a credential detects no outage, so it waits for the full time.
            max_pause: requester
                .is_monitor()
                .then(|| self.memory.pause_limits.max_pause(item, at)),
        };
        self.origins
            .handle_rate_limit(requester, report, backoff, at);
    }

    /// Pauses a monitor's calls if the server has rate-limited one.
    pub(super) fn pause_calls(&mut self, item: &Item, report: &Report) {
        let Some(call) = limited_call(report) else {
            return;
        };
        if skips_calls(report) || !self.schedule.is_current(item) {
            return;
        }

        let requested = report.retry_after_seconds.map(Duration::from_secs);
        let pause = requested
            .unwrap_or_else(|| self.default_pause(item, report))
            .min(self.memory.pause_limits.max_pause(item, now()))
            .max(MIN_CALL_PAUSE);
        tracing::info!(monitor = %item.monitor, ?pause, "a tool call was rate-limited; pausing the calls");

        let cause = PausedCalls {
            tool: call.tool.clone(),
            detail: call.detail.clone().unwrap_or_default(),
        };
        self.memory.call_pauses.pause(item, cause, now() + pause);
    }

    /// Pauses a monitor that checks only the login, before its 401s use up a quota that users share.
    pub(super) fn spare_quota(&self, item: &Item, report: &Report, quota: Option<Quota>) {
        let delay = quota.and_then(|quota| quota.delay());
        if let Some(pause) = delay.filter(|delay| *delay > item.interval && is_only_login(report)) {
            self.origins
                .pause(&item.requester(), pause.min(MAX_QUOTA_PAUSE), now());
        }
    }

    /// Records whether a monitor's probe failed or succeeded. A refusal shows neither.
    pub(super) fn track_failure(&mut self, monitor: &str, report: &Report) {
        if is_failure(report) && self.schedule.items.contains(monitor) {
            self.memory.pause_limits.handle_failure(monitor, now());
        } else if matches!(report.outcome, Outcome::Ok | Outcome::Degraded { .. }) {
            self.memory.pause_limits.handle_success(monitor);
        }
    }

    /// Returns the pause to apply when a rate-limit response has no `Retry-After`.
    ///
    /// It is just under the shortest interval among the origin's monitors, because they all pause
    /// regardless of which one was rate-limited.
    fn default_pause(&self, item: &Item, report: &Report) -> Duration {
        let shortest = self.schedule.items.intervals(&item.origin).next();
        let shortest = shortest.unwrap_or(item.interval);
        // End the pause before the next slot. Slots are measured from the start of a probe, so
        // subtract the time that this probe took.
        let took = Duration::from_micros(report.total_us.saturating_add(report.own_us));
        (shortest * 9 / 10).saturating_sub(took)
    }

    /// Returns the longest interval among `item` and the monitors of `origin`. Each of them has at
    /// least one slot in that time.
    fn longest_interval(&self, origin: &str, item: &Item) -> Duration {
        let longest = self.schedule.items.intervals(origin).next_back();
        longest.unwrap_or_default().max(item.interval)
    }

    /// Pauses the health page's origin if the page rate-limited the agent. If the page shares the
    /// target's origin, this pauses the monitor's probes too.
    pub(super) fn handle_health_rate_limit(&self, item: &Item, report: &Report) {
        let Some(health) = &report.health else { return };
        let retry_after = health.retry_after_seconds.map(Duration::from_secs);
        // The pause must not stop the probes of a target that is failing.
        let would_hide_failure = health.url.origin() == item.origin
            && self.memory.pause_limits.is_failing(&item.monitor);
        if health.http_status == Some(429) && !would_hide_failure {
            let origin = health.url.origin();
            let pause = retry_after.unwrap_or(item.interval * 9 / 10);
            tracing::info!(%origin, ?pause, "rate-limited by the health page; pausing");
            let (requester, cycle) = (
                item.health_requester(&health.url),
                self.longest_interval(&origin, item),
            );
            self.origins
                .record_rate_limit(&requester, pause, cycle, now());
        }
    }

    /// Returns the monitor's health page, unless requests to it are paused.
    pub(super) fn health_page(&self, item: &Item) -> Option<HealthSpec> {
        let page = item.spec.template.health.as_ref()?;
        let held = self.origins.held(&item.health_requester(&page.url), now());
        held.is_none().then(|| page.clone())
    }

    /// Pauses origins at the coordinator's request, because they rate-limited other agents.
    pub(super) fn hold(&mut self, hold: &v1::Hold) {
        let pause = Duration::from_millis(hold.for_ms.into());
        for monitor in hold.monitor_ids.iter().take(limits::MAX_ITEMS) {
            if let Some(item) = self.schedule.items.get(monitor) {
                self.origins
                    .hold_from_coordinator(&item.origin, pause, now());
            }
        }
    }
}

/// Returns `true` if the probe shows that the target is failing.
fn is_failure(report: &Report) -> bool {
    let Outcome::Failed(failure) = &report.outcome else {
        return false;
    };
    match failure.class() {
        Class::Network | Class::Http | Class::Protocol | Class::Tool => true,
        Class::Refused | Class::Contract | Class::Ours => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::tests::{config, core, schedule, spooled};
    use crate::link::LinkEvent;
    use crate::other_monitors::tests::report;
    use rpc::v1::record::Kind;
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    /// Starts a server that answers every request with `head`. Returns its URL and a request
    /// counter.
    fn server_responding_with(head: &'static str) -> (String, Arc<AtomicU64>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let count = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&count);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut bytes = [0; 4096];
                let _ = stream.read(&mut bytes);
                counted.fetch_add(1, Ordering::SeqCst);
                let response = format!("{head}content-length: 0\r\nconnection: close\r\n\r\n");
                let _ = stream.write_all(response.as_bytes());
            }
        });
        (format!("http://{address}"), count)
    }

    async fn slot(core: &mut Core, monitor: &str, slot: u64) {
        let interval = core.schedule.items.get(monitor).unwrap().interval;
        core.schedule
            .timetable
            .upsert(monitor, interval, slot, now());
        core.handle_time();
        while let Some(done) = core.probes.join_next().await {
            core.handle_done(done);
        }
        core.handle_time();
    }

    fn missed(core: &Core) -> Vec<(String, u64, v1::MissedReason, bool)> {
        let missed = spooled(core).into_iter().filter_map(|kind| match kind {
            Kind::Missed(m) => Some((m.monitor_id.clone(), m.slot, m.reason(), m.limited)),
            Kind::Outcome(_)
            | Kind::Window(_)
            | Kind::Gap(_)
            | Kind::Attestation(_)
            | Kind::SurfaceSeen(_)
            | Kind::SurfacePart(_) => None,
        });
        missed.collect()
    }

    fn confirmation_request(monitor: &str) -> v1::ConfirmationRequest {
        v1::ConfirmationRequest {
            confirmation_id: "c-1".into(),
            monitor_id: monitor.to_owned(),
            generation: 3,
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn rate_limit_pauses_all_monitors_of_the_origin() {
        let table = [
            ("HTTP/1.1 429 Too Many\r\nretry-after: 600\r\n", true),
            ("HTTP/1.1 429 Too Many\r\n", true),
            (
                "HTTP/1.1 503 Busy\r\nretry-after: Fri, 31 Dec 9999 23:59:59 GMT\r\n",
                false,
            ),
            ("HTTP/1.1 503 Busy\r\n", false),
            ("HTTP/1.1 500 Broken\r\nretry-after: 600\r\n", false),
        ];
        for (head, is_held) in table {
            let (base, count) = server_responding_with(head);
            let (mut core, _inbox) = core(config());
            schedule(&mut core, &format!("{base}/mcp"), &["docs", "shop"]);
            slot(&mut core, "docs", 7).await;
            let requests = count.load(Ordering::SeqCst);
            assert!(requests > 0, "{head}");
            slot(&mut core, "docs", 8).await;
            slot(&mut core, "shop", 4).await;
            core.handle_link(LinkEvent::Confirm(confirmation_request("shop")));
            if is_held {
                assert_eq!(count.load(Ordering::SeqCst), requests, "{head}");
                let held =
                    |monitor: &str, slot| (monitor.to_owned(), slot, v1::MissedReason::Held, true);
                assert_eq!(missed(&core), [held("docs", 8), held("shop", 4)], "{head}");
                assert_eq!(core.probes.len(), 0, "confirmations are paused too");
            } else {
                assert_eq!(missed(&core), [], "{head}");
                assert_eq!(core.probes.len(), 1, "{head}");
            }
        }
    }

    #[tokio::test]
    async fn rate_limit_after_a_failure_pauses_for_as_long_as_the_failure_is_old() {
        let (base, _) = server_responding_with("HTTP/1.1 429 Too Many\r\nretry-after: 3000\r\n");
        let failed = Outcome::Failed(model::Failure {
            step: Step::Initialize,
            phase: model::Phase::Wait,
            reason: Reason::Server5xx,
        });
        for (outcomes, age, expected) in [
            (vec![failed.clone()], 0, 10),
            (vec![failed.clone()], 40, 40),
            (vec![failed, Outcome::Ok], 0, 300),
        ] {
            let (mut core, _inbox) = core(config());
            schedule(&mut core, &format!("{base}/mcp"), &["docs"]);
            core.schedule
                .items
                .change("docs", |item| item.interval = Duration::from_secs(10));
            for outcome in outcomes {
                core.track_failure("docs", &report(outcome, None));
            }
            let item = Arc::clone(core.schedule.items.get("docs").unwrap());
            let start = now();
            let limit = core
                .memory
                .pause_limits
                .max_pause(&item, start + Duration::from_secs(age));
            assert_eq!(limit.as_secs(), expected);
            slot(&mut core, "docs", 7).await;
            let until = core.origins.until(&item.requester(), start).unwrap();
            assert_eq!(until - start >= Duration::from_secs(300), expected == 300);
            assert!(until <= now() + Duration::from_secs(300));
        }
    }

    #[tokio::test]
    async fn a_paused_monitor_probes_every_five_minutes_or_in_every_slot() {
        for (interval, gap) in [(10, 300), (60, 300), (120, 240), (300, 300), (900, 900)] {
            let (mut core, _inbox) = core(config());
            schedule(&mut core, "http://127.0.0.1:1/mcp", &["docs"]);
            core.schedule
                .items
                .change("docs", |item| item.interval = Duration::from_secs(interval));
            let item = Arc::clone(core.schedule.items.get("docs").unwrap());
            core.origins
                .hold_from_coordinator(&item.origin, Duration::from_secs(3600), now());
            let used = (1..100).filter(|slot| !core.is_held(&item, *slot));
            assert_eq!(
                Vec::from_iter(used.take(2).map(|slot| slot * interval)),
                [gap, 2 * gap]
            );
        }
    }

    #[tokio::test]
    async fn health_page_does_not_pause_a_failing_target() {
        for status in [429, 503] {
            let (base, _) = server_responding_with("HTTP/1.1 500 Broken\r\n");
            let (mut core, _inbox) = core(config());
            schedule(&mut core, &format!("{base}/mcp"), &["docs"]);
            slot(&mut core, "docs", 7).await;
            let health = serde_json::json!({
                "url": format!("{base}/health"), "passed": false, "phases_us": {}, "total_us": 1,
                "http_status": status, "retry_after_seconds": 600,
            });
            let mut report = report(Outcome::Ok, None);
            report.health = Some(serde_json::from_value(health).unwrap());
            let item = Arc::clone(core.schedule.items.get("docs").unwrap());
            core.handle_health_rate_limit(&item, &report);
            assert_eq!(core.origins.held(&item.requester(), now()), None);
        }
    }

    /// The default pause depends on the origin, not on which of its monitors was rate-limited.
    #[tokio::test]
    async fn default_pause_uses_the_shortest_interval_of_the_origin() {
        let (mut core, _inbox) = core(config());
        let names = ["quick", "slow", "slower"];
        schedule(&mut core, "http://127.0.0.1:1/mcp", &names);
        for (name, seconds) in names.into_iter().zip([10, 600, 3600]) {
            core.schedule
                .items
                .change(name, |item| item.interval = Duration::from_secs(seconds));
        }
        let mut report = report(Outcome::Ok, None);
        report.total_us = 500_000;
        for name in names {
            let default_pause = core.default_pause(core.schedule.items.get(name).unwrap(), &report);
            assert_eq!(default_pause, Duration::from_millis(8500), "{name}");
        }
        core.schedule
            .items
            .change("quick", |item| item.origin = "https://other.example".into());
        let default_pause = core.default_pause(core.schedule.items.get("slower").unwrap(), &report);
        assert_eq!(default_pause, Duration::from_millis(539_500));
    }

    /// If the page is on a different origin, only the page is paused and the target is still
    /// probed.
    #[tokio::test]
    async fn rate_limited_health_page_is_paused() {
        let (base, count) = server_responding_with("HTTP/1.1 500 Broken\r\n");
        let (page, requests) =
            server_responding_with("HTTP/1.1 429 Too Many\r\nretry-after: 600\r\n");
        let (mut core, _inbox) = core(config());
        schedule(&mut core, &format!("{base}/mcp"), &["docs"]);
        let spec = serde_json::json!({ "url": format!("{page}/health") });
        core.schedule.items.change("docs", |item| {
            Arc::make_mut(&mut item.spec).template.health = serde_json::from_value(spec).unwrap();
        });
        slot(&mut core, "docs", 7).await;
        let first = count.load(Ordering::SeqCst);
        assert_eq!(requests.load(Ordering::SeqCst), 1);
        slot(&mut core, "docs", 8).await;
        assert!(count.load(Ordering::SeqCst) > first);
        assert_eq!(
            (requests.load(Ordering::SeqCst), missed(&core)),
            (1, vec![])
        );
        // A paused page on the target's own origin pauses the target too.
        core.schedule
            .items
            .change("docs", |item| item.origin.clone_from(&page));
        slot(&mut core, "docs", 9).await;
        let held = ("docs".to_owned(), 9, v1::MissedReason::Held, true);
        assert_eq!(missed(&core), [held]);
    }

    #[tokio::test]
    async fn coordinator_hold_pauses_the_origin_without_marking_it_limited() {
        let (base, count) = server_responding_with("HTTP/1.1 500 Broken\r\n");
        let (mut core, _inbox) = core(config());
        schedule(&mut core, &format!("{base}/mcp"), &["docs", "shop"]);
        let hold = v1::Hold {
            monitor_ids: vec!["docs".into(), "unknown".into()],
            for_ms: 60_000,
        };
        core.handle_link(LinkEvent::Hold(hold));
        slot(&mut core, "shop", 4).await;
        assert_eq!(count.load(Ordering::SeqCst), 0);
        let expected = ("shop".to_owned(), 4, v1::MissedReason::Held, false);
        assert_eq!(missed(&core), [expected]);
    }

    /// Changing only the interval neither restarts a running probe nor repeats a slot.
    #[tokio::test]
    async fn interval_change_only_moves_the_slots() {
        let (base, _) = server_responding_with("HTTP/1.1 500 Broken\r\n");
        let (mut core, _inbox) = core(config());
        let schedule_item = |interval_ms, next_slot, next_slot_in_ms| v1::ScheduleItem {
            monitor_id: "docs".into(),
            generation: 3,
            lane: 5,
            interval_ms,
            next_slot,
            next_slot_in_ms,
            probe: Some(v1::ProbeSpec {
                url: format!("{base}/mcp"),
                era: "auto".into(),
                step_timeout_ms: 2000,
                call_timeout_ms: 2000,
                total_timeout_ms: 5000,
                ..Default::default()
            }),
            ..Default::default()
        };
        let delta = |item| {
            LinkEvent::Delta(v1::ScheduleDelta {
                upserts: vec![item],
                ..Default::default()
            })
        };
        core.handle_link(delta(schedule_item(60_000, 100, 0)));
        core.handle_time();
        assert_eq!(core.schedule.timetable.next_slot("docs"), Some(101));
        let before = core.schedule.timetable.poll_timeout().unwrap();
        // With a two-minute interval, slot 50 would start in ten seconds, too soon after the
        // previous probe.
        core.handle_link(delta(schedule_item(120_000, 50, 10_000)));
        assert_eq!(
            core.schedule.items.get("docs").unwrap().interval,
            Duration::from_secs(120)
        );
        assert_eq!(core.schedule.timetable.next_slot("docs"), Some(51));
        let after = core.schedule.timetable.poll_timeout().unwrap();
        assert!(after >= before, "the next slot must not move earlier");
        assert_eq!(core.probes.len(), 1, "the running probe continues");
        let slot = core.schedule.timetable.poll_timeout();
        // Slot 51 starts in 130 s. The extra 3 s simulate message delay.
        core.handle_link(delta(schedule_item(120_000, 51, 133_000)));
        assert_eq!(
            core.schedule.timetable.poll_timeout(),
            slot,
            "nothing changed"
        );
        core.handle_link(delta(schedule_item(120_000, 77, 90_000)));
        assert_eq!(
            core.schedule.timetable.next_slot("docs"),
            Some(77),
            "resynchronized after a suspend"
        );
    }
}

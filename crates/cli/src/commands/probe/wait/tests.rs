use super::*;
use crate::sample;
use model::{Failure, Outcome, Phase, Reason, Report, Step};

const SECOND: Duration = Duration::from_secs(1);

fn failed(reason: Reason, status: Option<u16>) -> Report {
    let mut report = sample::healthy();
    let failure = Failure {
        step: Step::Discover,
        phase: Phase::Wait,
        reason,
    };
    report.outcome = Outcome::of_failure(failure);
    report.steps[0].reason = Some(reason);
    report.steps[0].http_status = status;
    report
}

impl Tally {
    fn add_report(&mut self, report: &Report, is_healthy: bool, elapsed: Duration) -> Next {
        self.observe(Observation::from_report(report, is_healthy), elapsed)
    }
}

/// Runs a default `verify`, whose probes take 100 ms. `is_healthy` gets the number of each.
fn verify(mut is_healthy: impl FnMut(u32) -> bool) -> WaitSummary {
    let (good, bad) = (sample::healthy(), failed(Reason::Server5xx, Some(500)));
    let (mut tally, mut elapsed) = (tally(120, 7), Duration::ZERO);
    loop {
        let is_healthy = is_healthy(tally.summary.attempts);
        elapsed += SECOND / 10;
        match tally.add_report(if is_healthy { &good } else { &bad }, is_healthy, elapsed) {
            Next::Pause(pause) => elapsed += pause,
            Next::Stop(_) => return tally.summary,
        }
    }
}

#[test]
fn a_server_that_fails_half_of_its_probes_rarely_passes() {
    let is_passed = |seed: &u64| {
        let mut random = fastrand::Rng::with_seed(*seed);
        verify(|_| random.bool()).end == End::Healthy
    };
    let passed = (0..200).filter(is_passed).count();
    assert!(passed < 10, "{passed}");
}

#[test]
fn a_late_start_costs_nothing_and_a_run_may_finish_after_the_deadline() {
    // The last probe that starts within two minutes has the number 57.
    for first in 0..=57 {
        let summary = verify(|number| number >= first);
        assert_eq!((summary.end, summary.attempts), (End::Healthy, first + 7));
    }
    assert_eq!(verify(|number| number >= 58).end, End::TimeUp);
}

#[test]
fn one_failure_during_a_rollout_asks_for_twenty_successes() {
    for failing in 1..7 {
        let summary = verify(|number| number != failing);
        assert_eq!((summary.end, summary.streak), (End::Healthy, 20));
    }
}

#[test]
fn a_rate_limit_pauses_a_run_for_at_most_the_time_limit() {
    let (good, mut limited) = (sample::healthy(), failed(Reason::RateLimited, Some(429)));
    limited.retry_after_seconds = Some(40);
    let mut tally = tally(60, 3);
    tally.add_report(&good, true, 50 * SECOND);
    let paused = tally.add_report(&limited, false, 52 * SECOND);
    assert_eq!(paused, Next::Pause(40 * SECOND));
    tally.add_report(&good, true, 92 * SECOND);
    assert_eq!((tally.summary.streak, tally.summary.consecutive), (2, 3));

    tally.add_report(&limited, false, 94 * SECOND);
    let stalled = tally.add_report(&limited, false, 134 * SECOND);
    assert_eq!(stalled, Next::Stop(End::TimeUp));
}

fn tally(limit: u64, consecutive: u32) -> Tally {
    Tally::new(Duration::from_secs(limit), 2 * SECOND, consecutive)
}

#[test]
fn ends_after_enough_consecutive_healthy_results() {
    let mut tally = tally(60, 2);
    let (good, bad) = (sample::healthy(), failed(Reason::Upstream5xx, Some(502)));
    let pause = Next::Pause(2 * SECOND);
    assert_eq!(tally.add_report(&bad, false, SECOND), pause);
    assert_eq!(tally.add_report(&bad, false, 4 * SECOND), pause);
    assert_eq!(tally.add_report(&bad, false, 7 * SECOND), pause);
    assert_eq!(tally.add_report(&good, true, 10 * SECOND), pause);
    let end = tally.add_report(&good, true, 13 * SECOND);
    assert_eq!(end, Next::Stop(End::Healthy));
    let summary = tally.summary;
    assert_eq!((summary.attempts, summary.streak), (5, 2));
    let changes: Vec<_> = summary
        .changes
        .iter()
        .map(|c| (c.attempt, c.result.as_str()))
        .collect();
    let bad = "upstream_5xx at discover";
    assert_eq!(changes, [(1, bad), (4, "ok")]);
    assert_eq!(
        summary.sentence(),
        "healthy 2 times in a row, after 5 probes in 13.0 s"
    );
}

#[test]
fn starts_no_probe_after_the_deadline() {
    let mut tally = tally(10, 1);
    let bad = failed(Reason::TcpRefused, None);
    assert_eq!(
        tally.add_report(&bad, false, 8 * SECOND),
        Next::Pause(2 * SECOND)
    );
    let after = 8 * SECOND + Duration::from_millis(1);
    assert_eq!(
        tally.add_report(&bad, false, after),
        Next::Stop(End::TimeUp)
    );
}

#[test]
fn honours_retry_after() {
    let mut slow = failed(Reason::RateLimited, Some(429));
    slow.retry_after_seconds = Some(7);
    assert_eq!(
        tally(60, 1).add_report(&slow, false, SECOND),
        Next::Pause(7 * SECOND)
    );
    slow.retry_after_seconds = Some(u64::MAX);
    assert_eq!(
        tally(60, 1).add_report(&slow, false, SECOND),
        Next::Stop(End::TimeUp)
    );
}

/// The list of permanent failures must match docs/guides/pipelines.md.
#[test]
fn stops_immediately_on_permanent_failures() {
    let permanent = [
        "auth_required",
        "auth_malformed",
        "auth_token_rejected",
        "auth_scope",
        "auth_credential_refused",
        "auth_client_certificate",
        "dns_blocked_addr",
    ];
    for reason in Reason::ALL {
        let next = tally(60, 1).add_report(&failed(*reason, Some(302)), false, SECOND);
        let expected = match reason.as_str() {
            "cancelled" => Next::Stop(End::Interrupted),
            word if permanent.contains(&word) => Next::Stop(End::Unrecoverable),
            _ => Next::Pause(2 * SECOND),
        };
        assert_eq!(next, expected, "{reason}");
    }
    for status in [301, 308] {
        let moved = failed(Reason::HttpRedirect, Some(status));
        let next = tally(60, 1).add_report(&moved, false, SECOND);
        assert_eq!(next, Next::Stop(End::Unrecoverable));
    }
    // `auth_malformed` is permanent for a probe without credentials. While obtaining a token it is
    // retried, because the deployment may be incomplete.
    let mut report = failed(Reason::AuthMalformed, None);
    report.outcome = Outcome::of_failure(Failure {
        step: Step::Authorize,
        phase: Phase::Receive,
        reason: Reason::AuthMalformed,
    });
    let next = tally(60, 1).add_report(&report, false, SECOND);
    assert_eq!(next, Next::Pause(2 * SECOND));
    let manual = include_str!("../../../../../../docs/guides/pipelines.md");
    for word in &permanent {
        assert!(
            manual.contains(&format!("`{word}`")),
            "{word} is not documented"
        );
    }
}

/// A maintenance page may ask for ten minutes during a ten-second deployment, so its `Retry-After`
/// is capped. That of a rate limit is not.
#[test]
fn caps_retry_after_for_503_but_not_for_429() {
    for (status, expected) in [
        (503, Next::Pause(30 * SECOND)),
        (429, Next::Stop(End::TimeUp)),
    ] {
        let mut report = failed(Reason::RateLimited, Some(status));
        report.retry_after_seconds = Some(600);
        let next = tally(120, 3).add_report(&report, false, SECOND);
        assert_eq!(next, expected, "{status}");
    }
}

#[test]
fn limits_the_number_of_recorded_changes() {
    let mut tally = tally(100_000, 1000);
    for n in 0..500u64 {
        let report = if n % 2 == 0 {
            sample::healthy()
        } else {
            failed(Reason::TcpReset, None)
        };
        tally.add_report(&report, n % 2 == 0, Duration::from_secs(n));
    }
    assert_eq!(tally.summary.changes.len(), MAX_CHANGES);
}

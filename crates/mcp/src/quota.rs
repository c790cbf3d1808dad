//! Parses the request quota that a response states (draft-ietf-httpapi-ratelimit-headers).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::exchange::Head;
use crate::findings::Findings;
use crate::retry_after::date;

/// The names of the separate headers for the size, the rest and the reset of a quota.
const HEADERS: [[&str; 3]; 3] = [
    ["ratelimit-limit", "ratelimit-remaining", "ratelimit-reset"],
    [
        "x-ratelimit-limit",
        "x-ratelimit-remaining",
        "x-ratelimit-reset",
    ],
    [
        "x-rate-limit-limit",
        "x-rate-limit-remaining",
        "x-rate-limit-reset",
    ],
];
/// Only this many lines of a header are read, and this many items of each. Servers state two or three.
const MAX_ITEMS: usize = 8;
/// A quota of unknown size is scarce below this many requests.
const FEW_REQUESTS: u32 = 10;
/// A prober takes one in this many of a scarce quota's requests. Users and other agents may share it.
const SHARES: u32 = 4;
/// The period of a quota that states its limit but no reset. Laravel states it only with a 429, and counts by the minute.
const ASSUMED_RESET_SECONDS: u32 = 60;
/// A reset of at least this many seconds (31 years) is a Unix timestamp.
const MIN_TIMESTAMP: Duration = Duration::from_secs(1_000_000_000);

/// The rest of a client's request quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quota {
    /// Number of requests that are left.
    pub remaining: u32,
    /// Time from the response until the quota is restored. It is a minute if the server states none.
    pub reset_seconds: u32,
    /// Number of requests in a whole period, if the server states it.
    pub limit: Option<u32>,
}

/// What the responses of one probe have shown about the server's rate limit.
#[derive(Debug, Clone, Copy, Default)]
pub struct QuotaLog {
    /// The quota in the last response that stated one.
    pub latest: Option<Quota>,
    /// Whether a response had a rate limit header, even an incomplete one.
    pub(crate) has_limit: bool,
    /// The responses after which fewer requests were left than before, and the other later ones.
    counted: u32,
    uncounted: u32,
}

/// Returns what the probe's responses have shown about the server's rate limit.
#[must_use]
pub const fn stated_quota(findings: &Findings) -> QuotaLog {
    findings.quota
}

impl QuotaLog {
    pub(crate) fn record(&mut self, head: &Head, wall: Option<Duration>) {
        let mut names = head.headers.keys().map(http::HeaderName::as_str);
        if !names.any(|name| name.contains("ratelimit") || name.contains("rate-limit")) {
            return;
        }
        self.has_limit = true;

        let Some(quota) = Quota::read(head, wall) else {
            return;
        };
        match self.latest.replace(quota) {
            Some(before) if quota.remaining < before.remaining => self.counted += 1,
            Some(_) => self.uncounted += 1,
            None => {}
        }
    }

    /// Returns the number of responses that stated a quota.
    #[must_use]
    pub fn responses(&self) -> u32 {
        u32::from(self.latest.is_some()) + self.counted + self.uncounted
    }

    /// Returns whether the quota seems to count only failed and aborted requests.
    #[must_use]
    pub const fn counts_only_failures(&self) -> bool {
        self.uncounted > 0 && self.counted <= self.uncounted
    }

    /// Returns the quota if it is scarce, and the probe has used some of it.
    #[must_use]
    pub fn being_used_up(&self) -> Option<Quota> {
        self.latest
            .filter(|quota| quota.is_scarce() && self.counted > 0)
    }
}

impl Quota {
    /// Returns the quota with the fewest requests left. A timestamp is measured from the response's
    /// `Date`, or from `wall` if there is none.
    #[must_use]
    pub fn read(head: &Head, wall: Option<Duration>) -> Option<Self> {
        let sizes = policy_sizes(head);
        let combined = values(head, "ratelimit").flat_map(|field| {
            let policies = items(field).map(|policy| {
                let limit = sizes.get(policy_name(policy)).copied().flatten();
                // Version 12 of the draft has renamed both parameters.
                let either = |old, new| parameter(policy, old).or_else(|| parameter(policy, new));
                Some((limit, either("r", "a")?, either("t", "w")))
            });
            // Version 7 of the draft has one policy, with other names.
            let only = parameter(field, "remaining")
                .map(|left| (parameter(field, "limit"), left, parameter(field, "reset")));
            policies.chain([only])
        });
        let separate = HEADERS.map(|[limit, left, reset]| {
            Some((head.header(limit), head.header(left)?, head.header(reset)))
        });

        let now = head.header("date").and_then(date).or(wall);
        let stated = combined.chain(separate).flatten();
        let quotas = stated.filter_map(|(limit, remaining, reset)| {
            // Tyk states a limit of 0 or -1 if there is none.
            let limit = limit.and_then(first_number);
            if limit.is_some_and(|limit| limit <= 0) {
                return None;
            }

            // A token bucket that states only its rest, as Spring Cloud Gateway's does, refills each second.
            let reset = reset.and_then(|reset| seconds_until(reset, now));
            let assumed_reset = limit.map(|_| ASSUMED_RESET_SECONDS);
            Some(Self {
                remaining: remaining.trim().parse().ok()?,
                reset_seconds: reset.or(assumed_reset)?,
                limit: limit.and_then(|limit| limit.try_into().ok()),
            })
        });
        quotas.min_by_key(|quota| quota.remaining)
    }

    /// Returns whether more than half of the quota is used.
    #[must_use]
    pub fn is_scarce(&self) -> bool {
        self.remaining < self.limit.map_or(FEW_REQUESTS, |limit| limit / 2)
    }

    /// Returns whether the request that this quota answered was the first of its period.
    #[must_use]
    pub fn was_unused(&self) -> bool {
        self.limit
            .is_some_and(|limit| limit.saturating_sub(self.remaining) <= 1)
    }

    /// Returns how long to wait before the next request, so that a scarce quota lasts until its reset.
    #[must_use]
    pub fn delay(&self) -> Option<Duration> {
        let reset = Duration::from_secs(self.reset_seconds.into());
        self.is_scarce()
            .then(|| (reset * SHARES / (self.remaining + 1)).min(reset))
    }
}

impl std::fmt::Display for Quota {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let of = self.limit.map(|limit| format!(" of {limit}"));
        write!(
            f,
            "only {}{} requests are left for the next {} s",
            self.remaining,
            of.unwrap_or_default(),
            self.reset_seconds
        )
    }
}

fn values<'a>(head: &'a Head, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let values = head.headers.get_all(name).into_iter().take(MAX_ITEMS);
    values.filter_map(|value| value.to_str().ok())
}

fn items(field: &str) -> impl Iterator<Item = &str> {
    field.split(',').take(MAX_ITEMS)
}

/// Returns the size that `RateLimit-Policy` first states for each name.
fn policy_sizes(head: &Head) -> BTreeMap<&str, Option<&str>> {
    let mut sizes = BTreeMap::new();
    for policy in values(head, "ratelimit-policy").flat_map(items) {
        let size = sizes.entry(policy_name(policy));
        size.or_insert_with(|| parameter(policy, "q"));
    }
    sizes
}

/// Reads a limit that its policies may follow, as in Envoy's `1000, 1000;w=60`.
fn first_number(limit: &str) -> Option<i64> {
    limit.split([',', ';']).next()?.trim().parse().ok()
}

fn policy_name(item: &str) -> &str {
    item.split_once(';').map_or(item, |(name, _)| name).trim()
}

fn parameter<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = items(text).flat_map(|item| item.split(';'));
    parameters.find_map(|parameter| parameter.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Reads a delay in seconds, or a Unix timestamp in seconds or milliseconds.
fn seconds_until(reset: &str, now: Option<Duration>) -> Option<u32> {
    let mut time = Duration::try_from_secs_f64(reset.trim().parse().ok()?).ok()?;
    if time >= MIN_TIMESTAMP * 1000 {
        time /= 1000;
    }
    if time >= MIN_TIMESTAMP {
        time = time.saturating_sub(now?);
    }
    time.as_millis().div_ceil(1000).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Option<(u32, u32)> {
        quota(lines).map(|quota| (quota.remaining, quota.reset_seconds))
    }

    fn quota(lines: &str) -> Option<Quota> {
        let mut head = Head {
            status: http::StatusCode::OK,
            headers: http::HeaderMap::new(),
        };
        for (name, value) in lines.lines().filter_map(|it| it.split_once(": ")) {
            let name: http::HeaderName = name.parse().unwrap();
            head.headers.append(name, value.parse().unwrap());
        }
        Quota::read(&head, Some(Duration::from_secs(1_800_000_000)))
    }

    #[test]
    fn requests_are_delayed_once_half_of_a_quota_is_used() {
        for (lines, seconds) in [
            ("ratelimit: limit=20, remaining=10, reset=900", None),
            ("ratelimit: limit=20, remaining=9, reset=900", Some(360)),
            ("ratelimit: limit=20, remaining=0, reset=900", Some(900)),
            (
                "ratelimit: a;r=39;t=100\nratelimit-policy: b;q=9, a;q=100;w=900",
                Some(10),
            ),
            ("ratelimit: a;r=39;t=100", None),
            (
                "x-ratelimit-limit: 100, 100;w=60\nx-ratelimit-remaining: 39\nx-ratelimit-reset: 100",
                Some(10),
            ),
            (
                "ratelimit-limit: 100\nratelimit-remaining: 39\nratelimit-reset: 100",
                Some(10),
            ),
        ] {
            let delay = quota(lines).unwrap().delay();
            assert_eq!(delay, seconds.map(Duration::from_secs), "{lines}");
        }
    }

    #[test]
    fn reads_each_form_and_ignores_incomplete_ones() {
        for lines in [
            "ratelimit-remaining: 7\nratelimit-reset: 29.5",
            "x-ratelimit-remaining: 7\nx-ratelimit-reset: 1800000030",
            "x-rate-limit-remaining: 7\nx-rate-limit-reset: 1800000030000",
            "ratelimit: limit=100, remaining=7, reset=30",
            r#"ratelimit: "burst";a=7;w=30"#,
            "ratelimit: a;r=7;t=1000000030\ndate: Sun, 09 Sep 2001 01:46:40 GMT",
            r#"ratelimit: "day";r=900;t=5000, "minute"; r=7; t=30"#,
        ] {
            assert_eq!(read(lines), Some((7, 30)), "{lines}");
        }
        for lines in [
            "ratelimit-remaining: 7",
            "ratelimit: a;r=-1;t=3",
            "ratelimit: a;r=1;t=NaN",
        ] {
            assert_eq!(read(lines), None, "{lines}");
        }
    }

    #[test]
    fn a_quota_without_a_readable_reset_lasts_a_minute() {
        for lines in [
            // Laravel's `ThrottleRequests::getHeaders`, unless the status is 429.
            "x-ratelimit-limit: 60\nx-ratelimit-remaining: 7",
            "ratelimit: limit=100, remaining=7",
            "ratelimit: a;r=7;t=NaN\nratelimit-policy: a;q=60",
        ] {
            assert_eq!(read(lines), Some((7, 60)), "{lines}");
        }
    }

    #[test]
    fn a_limit_of_zero_or_less_is_no_quota() {
        // Tyk's headers without a key, and for an unlimited key.
        for limit in [0, -1] {
            let tyk = format!(
                "x-ratelimit-limit: {limit}\nx-ratelimit-remaining: 0\nx-ratelimit-reset: 0"
            );
            assert_eq!(read(&tyk), None, "{limit}");

            let behind_tyk = format!("{tyk}\nratelimit: limit=100, remaining=7, reset=30");
            assert_eq!(read(&behind_tyk), Some((7, 30)), "{limit}");
        }
    }

    #[test]
    fn surplus_items_and_lines_are_ignored() {
        let first = "ratelimit: a;r=7;t=30";
        for (surplus, last) in [
            (",b;r=9;t=1", ",c;r=0;t=1"),
            (",b", ",remaining=0,reset=1"),
            ("\nratelimit: b;r=9;t=1", "\nratelimit: c;r=0;t=1"),
        ] {
            let lines = format!("{first}{}{last}", surplus.repeat(100));
            assert_eq!(read(&lines), Some((7, 30)), "{surplus}");
        }

        for (before, limit) in [(2, Some(50)), (100, None)] {
            let lines = format!("{first}\nratelimit-policy: {}a;q=50", "b,".repeat(before));
            assert_eq!(quota(&lines).unwrap().limit, limit);
        }
    }
}

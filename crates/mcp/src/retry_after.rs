//! Parses `Retry-After`, which is a number of seconds or a date (RFC 9110 §10.2.3).

use std::time::{Duration, SystemTime};

use crate::exchange::Head;
use crate::limits::MAX_RETRY_AFTER;

/// Returns the requested delay in seconds, or `None` if the header is absent or invalid.
///
/// A date is measured from the response's `Date` header (§6.6.1), which uses the same clock, or
/// from `wall` if there is none. A date in the past gives 0.
fn seconds(head: &Head, wall: Option<Duration>) -> Option<u64> {
    let value = head.header("retry-after")?.trim();
    // A number that overflows saturates.
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(value.parse().unwrap_or(u64::MAX));
    }
    let until = date(value)?;
    let server_now = head.header("date").and_then(|value| date(value.trim()));
    let now = server_now.or(wall)?;
    let left = until.saturating_sub(now);
    Some(left.as_secs() + u64::from(left.subsec_nanos() > 0))
}

/// Returns the delay requested by a response's `Retry-After` header in seconds, capped at
/// [`MAX_RETRY_AFTER`]. `wall` is the current time since the Unix epoch. It is used when the header
/// holds a date and the response has no `Date` header.
#[must_use]
pub fn retry_after(head: &Head, wall: Option<Duration>) -> Option<u64> {
    seconds(head, wall).map(|seconds| seconds.min(MAX_RETRY_AFTER))
}

/// Parses an HTTP date in any of its three formats (RFC 9110 §5.6.7) as time since the Unix epoch.
pub(crate) fn date(text: &str) -> Option<Duration> {
    let at = httpdate::parse_http_date(text).ok()?;
    at.duration_since(SystemTime::UNIX_EPOCH).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{HeaderMap, StatusCode};

    /// The example date from RFC 9110 §10.2.3. `EPOCH` is its Unix timestamp.
    const DATE: &str = "Fri, 31 Dec 1999 23:59:59 GMT";
    const EPOCH: u64 = 946_684_799;

    fn head(headers: &[(&'static str, &str)]) -> Head {
        let mut all = HeaderMap::new();
        for (name, value) in headers {
            all.insert(*name, model::header::value(value).unwrap());
        }
        Head {
            status: StatusCode::TOO_MANY_REQUESTS,
            headers: all,
        }
    }

    #[test]
    fn converts_delays_and_dates_to_seconds() {
        let table = [
            ("120", None, Some(120)),
            (" 0 ", None, Some(0)),
            ("99999999999999999999999", None, Some(u64::MAX)),
            ("-1", None, None),
            ("1.5", None, None),
            ("", None, None),
            ("soon", None, None),
            // The three date formats (§5.6.7), each 90 s after the `Date` header.
            (DATE, Some("Fri, 31 Dec 1999 23:58:29 GMT"), Some(90)),
            (
                "Friday, 31-Dec-99 23:59:59 GMT",
                Some("Fri, 31 Dec 1999 23:58:29 GMT"),
                Some(90),
            ),
            (
                "Fri Dec 31 23:59:59 1999",
                Some("Fri, 31 Dec 1999 23:58:29 GMT"),
                Some(90),
            ),
            (DATE, Some("Sat, 01 Jan 2000 00:00:00 GMT"), Some(0)),
            // If `Date` is invalid or absent, the local clock is used.
            (DATE, Some("yesterday"), Some(30)),
            (DATE, None, Some(30)),
        ];
        let wall = Duration::from_millis((EPOCH - 30) * 1000 + 400);
        for (value, date, expected) in table {
            let mut headers = vec![("retry-after", value)];
            headers.extend(date.map(|date| ("date", date)));
            let got = seconds(&head(&headers), Some(wall));
            assert_eq!(got, expected, "{value} {date:?}");
        }
        assert_eq!(seconds(&head(&[("retry-after", DATE)]), None), None);
        assert_eq!(seconds(&head(&[]), Some(wall)), None);
    }
}

//! Decides whether a request to a bucket is repeated, and after what delay.

use std::time::Duration;

use fetch::{Answer, FetchError};
use model::{Reason, backoff as backoff_delay};

/// The maximum number of attempts of one request.
const MAX_ATTEMPTS: u32 = 6;
/// The delay after the first attempt. It doubles after each further one.
const INITIAL_DELAY: Duration = Duration::from_secs(1);
/// Longer `Retry-After` values are reduced to this.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
/// No attempt starts later than this after the first. Together with one transfer timeout, that is
/// below the 40 minutes for which the coordinator waits for the reader of a backup.
const RETRY_PERIOD: Duration = Duration::from_secs(25 * 60);

/// S3 error codes that are transient, although some servers send them with a 4xx status.
const TRANSIENT_CODES: [&str; 10] = [
    "BadDigest",
    "ConditionalRequestConflict",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "RequestLimitExceeded",
    "RequestTimeout",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
];

/// Returns the delay before the next attempt, or `None` if `answer` is final. `elapsed` is the time
/// since the first attempt began. `random` is between 0 and 1, and shortens a backoff by up to half.
pub(super) fn delay(
    answer: &Result<Answer, FetchError>,
    attempts: u32,
    elapsed: Duration,
    random: f64,
) -> Option<Duration> {
    if attempts >= MAX_ATTEMPTS || !is_transient(answer) {
        return None;
    }
    let doubled = backoff_delay(INITIAL_DELAY, RETRY_PERIOD, attempts);
    let backoff = doubled.mul_f64(1.0 - random / 2.0);
    let requested = answer.as_ref().ok().and_then(|it| it.retry_after(None));
    let delay = backoff.max(requested.unwrap_or_default().min(MAX_RETRY_AFTER));
    (elapsed + delay <= RETRY_PERIOD).then_some(delay)
}

fn is_transient(answer: &Result<Answer, FetchError>) -> bool {
    match answer {
        Ok(answer) => match answer.status.as_u16() {
            // "Not Implemented" and "HTTP Version Not Supported" do not pass with time.
            ..400 | 501 | 505 => false,
            408 | 429 | 500.. => true,
            _ => TRANSIENT_CODES.contains(&super::code(&answer.body).as_str()),
        },
        Err(error) => !matches!(
            error.reason,
            Some(
                Reason::TlsCertExpired
                    | Reason::TlsCertNotYetValid
                    | Reason::TlsCertName
                    | Reason::TlsCertUntrusted
            )
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, code: &str, headers: &[(&'static str, &str)]) -> Answer {
        let header = |(name, value): &(&'static str, &str)| {
            (http::HeaderName::from_static(name), value.parse().unwrap())
        };
        Answer {
            status: status.try_into().unwrap(),
            headers: headers.iter().map(header).collect(),
            body: format!("<Error><Code>{code}</Code></Error>").into(),
        }
    }

    /// The statuses and codes are from "Error responses" in the Amazon S3 API reference.
    #[test]
    fn only_transient_failures_are_retried() {
        for (status, code, is_retried) in [
            (200, "SlowDown", false),
            (301, "PermanentRedirect", false),
            (400, "RequestTimeout", true),
            (400, "IncompleteBody", true),
            (400, "InvalidRequest", false),
            (403, "AccessDenied", false),
            (404, "NoSuchKey", false),
            (408, "", true),
            (409, "OperationAborted", true),
            (429, "", true),
            (500, "InternalError", true),
            (501, "NotImplemented", false),
            (503, "SlowDown", true),
        ] {
            let answer = Ok(answer(status, code, &[]));
            assert_eq!(is_transient(&answer), is_retried, "{status} {code}");
        }
        for reason in Reason::ALL {
            let is_retried = !reason.as_str().starts_with("tls_cert_");
            let error = FetchError {
                host: String::new(),
                problem: String::new(),
                reason: Some(*reason),
            };
            assert_eq!(is_transient(&Err(error)), is_retried);
        }
    }

    #[test]
    fn delays_double_and_are_bounded() {
        let busy = Ok(answer(503, "SlowDown", &[]));
        let seconds = |attempts| delay(&busy, attempts, Duration::ZERO, 0.0).map(|d| d.as_secs());
        let delays: Vec<u64> = (1..).map_while(seconds).collect();
        assert_eq!(delays, [1, 2, 4, 8, 16]);
        assert_eq!(delay(&busy, 2, Duration::ZERO, 1.0), Some(INITIAL_DELAY));
        assert_eq!(delay(&busy, 1, RETRY_PERIOD, 0.0), None);
    }

    #[test]
    fn retry_after_lengthens_the_delay_up_to_a_minute() {
        for (value, seconds) in [
            ("7", 7),
            ("0", 1),
            ("soon", 1),
            ("18446744073709551615", 60),
            ("Fri, 31 Dec 1999 23:59:59 GMT", 9),
        ] {
            let date = ("date", "Fri, 31 Dec 1999 23:59:50 GMT");
            let busy = Ok(answer(429, "", &[("retry-after", value), date]));
            let expected = Some(Duration::from_secs(seconds));
            assert_eq!(delay(&busy, 1, Duration::ZERO, 0.0), expected, "{value}");
        }
    }
}

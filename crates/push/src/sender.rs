//! Sends the queued batches, one request at a time.

use std::sync::Arc;
use std::time::Duration;

use dial::{EgressProxy, Origin};
use fetch::{Answer, CachedConnection, Fetch, FetchError, fetch_over};
use http::Method;
use tokio_util::sync::CancellationToken;

use crate::access::Loaded;
use crate::attempt::Attempt;
use crate::backoff::Backoff;
use crate::queue::Key;
use crate::response::{Disposition, classify};
use crate::{Batch, Line, Protocol, otlp};

/// The request timeout, which is the same as in Prometheus.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response body, as OTLP recommends.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// State that carries over from one batch to the next.
#[derive(Debug, Default)]
struct SenderState {
    connection: CachedConnection,
    backoff: Backoff,
    /// Whether the previous batch was rejected entirely.
    previous_rejected: bool,
    /// The first rejection in the collection that is being sent.
    rejection: Option<Problem>,
}

/// Why a request failed or was rejected.
#[derive(Debug)]
struct Problem {
    /// A summary that is safe to show in the public status.
    summary: String,
    /// The receiver's message, which is only logged.
    message: String,
}

impl Line {
    /// Sends batches until `closing` is cancelled. After that, it continues until the queue is
    /// empty or a batch cannot be sent without waiting.
    pub async fn run(self: Arc<Self>, closing: CancellationToken) {
        let mut state = SenderState::default();
        loop {
            if let Some((key, batch)) = self.first().await {
                if !self.deliver(&mut state, key, batch, &closing).await {
                    return;
                }
            } else if closing.is_cancelled() {
                return;
            } else {
                tokio::select! {
                    () = self.batches_added.notified() => {}
                    () = closing.cancelled() => {}
                }
            }
        }
    }

    /// Sends a batch until it is accepted, rejected or evicted. Returns `false` if `closing`
    /// interrupted a backoff delay.
    async fn deliver(
        self: &Arc<Self>,
        state: &mut SenderState,
        key: Key,
        batch: Batch,
        closing: &CancellationToken,
    ) -> bool {
        let at_ms = batch.at_ms;
        let mut attempt = Attempt::new(self.protocol, batch, !state.previous_rejected);
        let mut is_denied = false;
        while let Some(part) = attempt.part() {
            let loaded = self.access.loaded();
            let answer = post(state, self, &loaded, part).await;
            let now = telemetry::clock::wall_as_system_time();
            let disposition = match &answer {
                Ok(answer) => classify(self.protocol, answer, now),
                Err(_) => Disposition::Retry { after: None },
            };
            let problem = self.problem(&loaded, &answer, &disposition);
            if let Disposition::Retry { .. } = disposition {
                self.report(problem.as_ref());
            } else if state.rejection.is_none() {
                state.rejection = problem;
            }
            match disposition {
                Disposition::Accepted { rejected } => {
                    state.backoff.reset();
                    attempt.handle_accepted(rejected);
                }
                Disposition::Split => attempt.handle_split(),
                Disposition::Rejected => attempt.handle_rejected(0),
                Disposition::Partial { written } => attempt.handle_rejected(written.unwrap_or(0)),
                Disposition::Denied => {
                    attempt.handle_denied();
                    is_denied = true;
                }
                Disposition::Retry { after } => {
                    if !self
                        .wait(state.backoff.next_delay(after, fastrand::f64()), closing)
                        .await
                    {
                        return false;
                    }
                    if !self.has(key) {
                        return true; // The batch was evicted and is already counted as dropped.
                    }
                }
            }
        }
        state.previous_rejected = attempt.accepted == 0;
        // Report recovery only after a whole collection is accepted, so that a series that is
        // always rejected is logged only once.
        let is_last_batch = !self.has((key.0, key.1 + 1));
        if is_last_batch || state.rejection.is_some() {
            self.report(state.rejection.as_ref());
        }
        if is_last_batch {
            state.rejection = None;
        }
        if self.remove(key).await {
            let now = telemetry::clock::wall().as_millisecond();
            let now = u64::try_from(now).unwrap_or_default();
            let status = &self.status;
            status.record_batch(attempt.accepted, attempt.rejected, at_ms, now);
        }
        // Back off if all requests are rejected, or an expired token would quickly discard the
        // queue.
        !is_denied
            || self
                .wait(state.backoff.next_delay(None, fastrand::f64()), closing)
                .await
    }

    /// Sleeps for `time` or until the credentials are reloaded. Returns `false` on shutdown.
    async fn wait(&self, time: Duration, closing: &CancellationToken) -> bool {
        tokio::select! {
            () = tokio::time::sleep(time) => true,
            () = self.access.reloaded.notified() => true,
            () = closing.cancelled() => false,
        }
    }

    /// Describes a failure or rejection. Returns `None` if every sample was accepted.
    fn problem(
        &self,
        loaded: &Loaded,
        answer: &Result<Answer, FetchError>,
        disposition: &Disposition,
    ) -> Option<Problem> {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                return Some(Problem {
                    summary: error.to_string(),
                    message: String::new(),
                });
            }
        };
        let suffix = match disposition {
            Disposition::Accepted { rejected: 0 } => return None,
            Disposition::Accepted { .. } => " but rejected some samples",
            Disposition::Partial { .. } => " and may have stored only some samples",
            Disposition::Retry { .. }
            | Disposition::Split
            | Disposition::Rejected
            | Disposition::Denied => "",
        };

        // A proxy's error page may repeat its credentials.
        let mut message = response_message(self.protocol, answer);
        for header in self
            .outbound
            .iter()
            .flat_map(EgressProxy::all)
            .filter_map(dial::Proxy::authorization)
        {
            message = message.replace(header.trim_start_matches("Basic "), "(hidden)");
        }
        Some(Problem {
            summary: format!("{} returned {}{suffix}", self.origin(), answer.status),
            message: loaded.redact(&message),
        })
    }

    /// Updates the receiver's status, and logs it if it changed.
    fn report(&self, problem: Option<&Problem>) {
        let has_changed = self
            .status
            .set_problem(problem.map(|problem| problem.summary.clone()));
        let receiver = self.name();
        match problem {
            Some(Problem { summary, message }) if has_changed => {
                tracing::warn!(receiver, said = message, "cannot push metrics: {summary}");
            }
            None if has_changed => tracing::info!(receiver, "the receiver accepts metrics again"),
            Some(_) | None => {}
        }
    }
}

async fn post(
    state: &mut SenderState,
    line: &Line,
    loaded: &Loaded,
    part: &Batch,
) -> Result<Answer, FetchError> {
    let request = Fetch {
        headers: loaded.headers.clone(),
        body: part.body.clone(),
        most_bytes: MAX_RESPONSE_BYTES,
        patience: REQUEST_TIMEOUT,
        ..Fetch::new(Method::POST, &line.url)
    };
    let dialer = match &line.outbound {
        Some(outbound) => EgressProxy::inherit(loaded.dialer.clone(), outbound),
        None => loaded.dialer.clone(),
    };
    fetch_over(&mut state.connection, &dialer, Origin::Operator, request).await
}

/// Returns the receiver's error message from a response.
fn response_message(protocol: Protocol, answer: &Answer) -> String {
    let otlp = (protocol != Protocol::RemoteWrite)
        .then(|| otlp::response_message(answer.status, &answer.body));
    let plain = || String::from_utf8_lossy(&answer.body[..answer.body.len().min(4096)]).into();
    otlp.flatten().unwrap_or_else(plain)
}

//! Runs a series of probes for `--wait`, `--repeat` or `--for`. Each produces one result document
//! and one exit status.

use std::time::Duration;

use model::Reason;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::progress::Progress;
use super::wait::{self, Next, WaitArgs};
use super::{Error, Prober, load, repeat};
use crate::output::{self, Document};
use crate::results::{End, Observation, outcome_label};
use crate::{exit, style};

/// State shared by the probes of a series.
pub(super) struct Session {
    pub(super) prober: Prober,
    pub(super) progress: Progress,
    /// Whether to print each report as soon as its probe ends (NDJSON).
    pub(super) streams: bool,
    /// Cancelled on SIGINT or SIGTERM.
    pub(super) cancel: CancellationToken,
}

impl Session {
    /// Probes until the server is healthy, or until `limit` has passed.
    pub(super) async fn wait(
        &mut self,
        limit: Duration,
        args: &WaitArgs,
    ) -> Result<(Document, u8), Error> {
        let start = Instant::now();
        let pause = args
            .interval
            .map_or(wait::INTERVAL, model::Period::duration);
        let mut tally = wait::Tally::new(limit, pause, args.consecutive);
        let mut last_complete: Option<Document> = None;
        loop {
            let known = last_complete.as_ref().filter(|_| !tally.is_next_complete());
            let reduced = known.and_then(|it| self.prober.without_unmarked_calls(&it.report));
            let prober = reduced.as_ref().unwrap_or(&self.prober);
            let mut document = prober.once(&self.cancel).await;
            let report = &document.report;
            let code = self.prober.exit_code(report);
            let mut observation = Observation::from_report(report, code == exit::HEALTHY);
            observation.retry_after = observation.retry_after.or(document.quota_pause);
            tally.summary.partial_attempts += u32::from(reduced.is_some());
            let mut next = tally.observe(observation, start.elapsed());
            let summary = &tally.summary;
            let seconds = start.elapsed().as_secs();
            let detail = format!(
                "probe {}, {seconds} s of {} s, {} of {} healthy in a row",
                summary.attempts,
                limit.as_secs(),
                summary.streak,
                summary.consecutive
            );
            self.progress.update(&outcome_label(report), &detail);
            if let Next::Pause(pause) = next {
                self.stream(&document)?;
                if !self.pause(pause).await {
                    next = Next::Stop(End::Interrupted);
                }
            }
            let Next::Stop(end) = next else {
                if reduced.is_none() && code == exit::HEALTHY {
                    last_complete = Some(document);
                }
                continue;
            };
            // The report of a pass shows every call. A stream has already shown that one.
            if end == End::Healthy && reduced.is_some() && !self.streams {
                document = last_complete.unwrap_or(document);
            }
            let mut summary = tally.summary;
            summary.end = end;
            summary.elapsed_us = wait::micros(start.elapsed());
            let code = match end {
                End::Interrupted => exit::INTERRUPTED,
                // The last probe was healthy, but `--consecutive` was not reached, so this is not a
                // success.
                End::TimeUp if code == exit::HEALTHY => exit::TIMEOUT,
                End::Healthy | End::Unrecoverable | End::TimeUp => code,
            };
            document.wait = Some(summary);
            return Ok((document, code));
        }
    }

    /// Probes `times` times, stopping early if the server asks for a long pause.
    pub(super) async fn repeat(
        &mut self,
        times: u32,
        interval: Duration,
    ) -> Result<(Document, u8), Error> {
        let mut tally = repeat::Tally::default();
        let mut last_unhealthy = None;
        let mut n = 0;
        loop {
            n += 1;
            let document = self.prober.once(&self.cancel).await;
            let report = &document.report;
            let code = self.prober.exit_code(report);
            let is_cancelled = report.outcome.reason() == Some(Reason::Cancelled);
            if !is_cancelled {
                tally.add_report(report, code == exit::HEALTHY);
            }
            self.progress
                .update(&outcome_label(report), &format!("probe {n} of {times}"));
            let pause = repeat::pause(report, interval).filter(|_| n < times && !is_cancelled);
            let mut is_last = true;
            if let Some(pause) = pause {
                self.stream(&document)?;
                is_last = !self.pause(pause).await;
            }
            if is_last {
                let is_interrupted = self.cancel.is_cancelled() && n < times;
                // The last unhealthy probe determines the exit status. When streaming, the final
                // line is still the last probe's report.
                let (mut document, code) = match last_unhealthy {
                    Some(decided) if code == exit::HEALTHY && !self.streams => decided,
                    Some((_, decided)) if code == exit::HEALTHY => (document, decided),
                    _ => (document, code),
                };
                document.repeat = Some(tally.finish());
                let code = if is_interrupted {
                    exit::INTERRUPTED
                } else {
                    code
                };
                return Ok((document, code));
            }
            if code != exit::HEALTHY {
                last_unhealthy = Some((document, code));
            }
        }
    }

    /// Runs a load test, unless an initial probe finds the server unhealthy.
    pub(super) async fn load(&mut self, plan: load::Plan) -> (Document, u8) {
        let mut document = self.prober.once(&self.cancel).await;
        let report = &document.report;
        let code = self.prober.exit_code(report);
        if code != exit::HEALTHY {
            return (document, code);
        }
        let mut prober = self.prober.clone();
        // Count authentication failures under load, but do not send load to the authorization
        // server.
        prober.job.examines_walls = false;
        let summary = load::run(prober, plan, &self.cancel, &mut self.progress).await;
        let code = match (summary.interrupted, summary.holds()) {
            (true, _) => exit::INTERRUPTED,
            (false, true) => exit::HEALTHY,
            (false, false) => exit::UNHEALTHY,
        };
        document.load = Some(summary);
        (document, code)
    }

    /// Sleeps for `pause`. Returns `false` if interrupted by a signal.
    async fn pause(&self, pause: Duration) -> bool {
        tokio::select! {
            biased;
            () = self.cancel.cancelled() => false,
            () = tokio::time::sleep(pause) => true,
        }
    }

    fn stream(&self, document: &Document) -> Result<(), Error> {
        if !self.streams {
            return Ok(());
        }
        style::print(&output::streamed(document)).map_err(Error::Stdout)
    }
}

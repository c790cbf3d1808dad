//! `--regions`: runs the probe on demand from agents in the given regions.

mod request;

use std::num::NonZeroU32;
use std::time::Duration;

use clap::Args as ClapArgs;
use http::StatusCode;
use model::regional::{ALL_REGIONS, RegionalProbe};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::args::Args;
use super::progress::Progress;
use super::wait::{self, Next};
use super::{Error, UsageError};
use crate::api::{self, Options};
use crate::exit;
use crate::output::regional::{Evaluator, Regional, RegionalRun};
use crate::output::{self, Format, ReportFile};
use crate::results::{End, WaitSummary};
use crate::style::{self, Canvas};
use request::Request;

/// Time allowed for the coordinator's own work, in addition to the probe's timeout.
const COORDINATOR_OVERHEAD: Duration = Duration::from_secs(10);
/// Extra time to wait for the response after the coordinator's timeout has passed.
const RESPONSE_GRACE: Duration = Duration::from_secs(10);

/// Options of `parallax probe` for probing from the mesh.
#[derive(Debug, ClapArgs)]
#[command(next_help_heading = "From the mesh")]
pub(crate) struct RegionsArgs {
    /// Probe from agents in these regions instead of from this host: region names, or `all`. The
    /// API key needs the probe or admin scope
    #[arg(long, value_name = "REGION,…", value_delimiter = ',', value_parser = region,
        conflicts_with_all = ["repeat", "length"])]
    #[arg(help_heading = None)]
    pub(crate) regions: Vec<String>,
    /// Number of agents that probe in each region, at most 8
    #[arg(long, value_name = "N", default_value = "1", requires = "regions",
        value_parser = clap::value_parser!(u32).range(1..=8))]
    pub(crate) agents_per_region: u32,
    /// Number of regions that must be healthy for exit status 0 [default: all]
    #[arg(long, value_name = "N", requires = "regions")]
    pub(crate) min_regions_ok: Option<NonZeroU32>,
    #[command(flatten)]
    pub(crate) api: Options,
}

fn region(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if text == ALL_REGIONS || model::monitor::is_id(text) {
        Ok(text.to_owned())
    } else {
        Err(
            "a region name consists of 1 to 64 letters, digits, `-`, `_` or `.`; `parallax \
         agents` lists the regions",
        )
    }
}

/// Validates the options and builds the request for the coordinator.
pub(super) async fn request(args: &Args) -> Result<Request, Error> {
    if args.wait.interval.is_some() && args.wait.wait.is_none() {
        return Err(UsageError::Interval.into());
    }
    Request::new(args).await
}

/// Probes from the regions. Returns `None` if a signal came before the first result.
pub(super) async fn measure(args: &Args, request: Request) -> Result<Option<RegionalRun>, Error> {
    let mut session = Session {
        api: &args.mesh.api,
        request,
        evaluator: Evaluator {
            fail_on_degraded: args.fail_on.is_some(),
            min_regions_ok: args.mesh.min_regions_ok,
        },
        progress: Progress::for_stderr(args.quiet),
        streams: args.output == Format::Ndjson && !args.quiet,
        cancel: telemetry::signal::shutdown().map_err(Error::Signals)?,
    };
    let result = match args.wait.wait {
        Some(limit) => session.wait(limit.duration(), &args.wait).await?,
        None => session.once().await?.map(|document| {
            let code = document.code;
            (document.regional, code)
        }),
    };
    session.progress.clear();
    Ok(result.map(|(document, code)| RegionalRun {
        document,
        code,
        evaluator: session.evaluator,
        location: args.output_options.annotate.clone(),
    }))
}

/// Probes from the regions, prints the results and returns the exit status.
pub(super) async fn run(args: &Args) -> Result<u8, Error> {
    let request = request(args).await?;
    let report_file = args.output_options.save.as_deref().map(ReportFile::prepare);
    let report_file = report_file.transpose()?;
    let Some(run) = measure(args, request).await? else {
        return Ok(exit::INTERRUPTED);
    };
    output::regional::publish_to_ci(&run, args.output);
    if !args.quiet {
        let canvas = Canvas::for_stdout(args.color);
        let text = output::regional::render(&run, args.output, canvas);
        style::print(&text).map_err(Error::Stdout)?;
    }
    report_file.map_or(Ok(()), |report_file| report_file.save(&run.document))?;
    Ok(output::regional::exit_code(&run, args.output))
}

/// State for one or more on-demand probes.
struct Session<'a> {
    api: &'a Options,
    request: Request,
    evaluator: Evaluator,
    progress: Progress,
    /// Whether to print each document as soon as it arrives (NDJSON).
    streams: bool,
    cancel: CancellationToken,
}

/// A result document and its exit status.
struct Evaluated {
    regional: Regional,
    code: u8,
}

impl Session<'_> {
    /// Requests one on-demand probe. Returns `None` if interrupted by a signal; the coordinator
    /// then cancels the probe on the agents.
    async fn once(&self) -> Result<Option<Evaluated>, Error> {
        let request = api::Request::post("/api/v1/probes")
            .json(&self.request.body)
            .timeout(self.request.time + RESPONSE_GRACE);
        let response = self.api.send(&request);
        let Some(response) = self.cancel.run_until_cancelled(response).await else {
            return Ok(None);
        };
        let mut probe: RegionalProbe = response?
            .parse()
            .map_err(|_| api::Error::UnexpectedResponse("reports that this version can read"))?;
        super::secrets::hide_in_regional(&mut probe, &self.request.secrets);
        let (code, regional) = self.evaluator.evaluate(probe);
        Ok(Some(Evaluated { regional, code }))
    }

    /// Probes until the target is healthy from enough regions, or until `limit` has passed.
    async fn wait(
        &mut self,
        limit: Duration,
        args: &wait::WaitArgs,
    ) -> Result<Option<(Regional, u8)>, Error> {
        let start = Instant::now();
        let pause = args
            .interval
            .map_or(wait::INTERVAL, model::Period::duration);
        let mut tally = wait::Tally::new(limit, pause, args.consecutive);
        let (mut last, mut last_complete) = (None, None);
        let end = loop {
            let evaluated = match self.probe_with_retries(&tally, start).await {
                Ok(Some(evaluated)) => evaluated,
                Ok(None) => break End::Interrupted,
                // The API's rate limit allows no further probe before the deadline, so the last
                // result is final.
                Err(Error::Api(error)) if last.is_some() && is_rate_limited(&error) => {
                    break End::TimeUp;
                }
                Err(error) => return Err(error),
            };
            let observation = self.evaluator.observe(&evaluated.regional, evaluated.code);
            let result = observation.result.clone();
            let next = tally.observe(observation, start.elapsed());
            if self.request.has_all_calls() {
                last_complete = Some((evaluated.regional.clone(), evaluated.code));
            } else {
                tally.summary.partial_attempts += 1;
            }
            if tally.is_next_complete() {
                self.request.use_all_calls();
            } else if evaluated.code == exit::HEALTHY {
                let results = evaluated.regional.probe.results.iter();
                self.request
                    .use_marked_calls(results.flat_map(|it| &it.report));
            }
            let summary = &tally.summary;
            let detail = format!(
                "probe {}, {} s of {} s, {} of {} healthy in a row",
                summary.attempts,
                start.elapsed().as_secs(),
                limit.as_secs(),
                summary.streak,
                summary.consecutive
            );
            self.progress.update(&result, &detail);
            let (document, _) = last.insert((evaluated.regional, evaluated.code));
            let pause = match next {
                Next::Stop(end) => break end,
                Next::Pause(pause) => pause,
            };
            if self.streams {
                style::print(&output::streamed(&*document)).map_err(Error::Stdout)?;
            }
            if !self.pause(pause).await {
                break End::Interrupted;
            }
        };
        let mut summary = tally.summary;
        summary.end = end;
        summary.elapsed_us = wait::micros(start.elapsed());
        // The report of a pass shows every call. A stream has already shown that one.
        let last = last_complete
            .filter(|_| end == End::Healthy && !self.streams)
            .or(last);
        Ok(last.map(|(document, code)| finish_wait(document, code, summary)))
    }

    /// Requests a probe, retrying while the coordinator is rate-limiting, restarting or
    /// unreachable. These errors say nothing about the target and are not counted as attempts.
    /// Returns `None` if interrupted by a signal.
    async fn probe_with_retries(
        &mut self,
        tally: &wait::Tally,
        start: Instant,
    ) -> Result<Option<Evaluated>, Error> {
        loop {
            let error = match self.once().await {
                Err(Error::Api(error)) if is_transient(&error) => error,
                result => return result,
            };
            let retry_after = if let api::Error::Refused { retry_after, .. } = &error {
                retry_after.map(Duration::from_secs)
            } else {
                None
            };
            let Next::Pause(pause) = tally.pause(retry_after, start.elapsed()) else {
                return Err(error.into());
            };
            let detail = format!("retrying in {} s", pause.as_secs());
            self.progress
                .update("the coordinator returned no result", &detail);
            if !self.pause(pause).await {
                return Ok(None);
            }
        }
    }

    /// Sleeps for `pause`. Returns `false` if interrupted by a signal.
    async fn pause(&self, pause: Duration) -> bool {
        let slept = tokio::time::sleep(pause);
        self.cancel.run_until_cancelled(slept).await.is_some()
    }
}

/// Returns `true` if a retry may succeed.
fn is_transient(error: &api::Error) -> bool {
    match error {
        api::Error::Unreachable { .. } | api::Error::IdTokenService(_) => true,
        api::Error::Refused { status, .. } => status.is_server_error() || is_rate_limited(error),
        api::Error::Key { .. }
        | api::Error::Login(_)
        | api::Error::IdToken(_)
        | api::Error::Setup(_)
        | api::Error::UnexpectedResponse(_)
        | api::Error::InvalidResponse(_)
        | api::Error::DotSegment(_)
        | api::Error::Plaintext(_)
        | api::Error::Stdout(_) => false,
    }
}

fn is_rate_limited(error: &api::Error) -> bool {
    matches!(error, api::Error::Refused { status, .. } if *status == StatusCode::TOO_MANY_REQUESTS)
}

fn finish_wait(mut document: Regional, code: u8, summary: WaitSummary) -> (Regional, u8) {
    let code = match summary.end {
        End::Interrupted => exit::INTERRUPTED,
        // The last probe was healthy, but `--consecutive` was not reached, so this is not a
        // success.
        End::TimeUp if code == exit::HEALTHY => exit::TIMEOUT,
        End::Healthy | End::Unrecoverable | End::TimeUp => code,
    };
    document.wait = Some(summary);
    (document, code)
}

#[cfg(test)]
mod tests;

//! Starts gates and polls them until they are decided, even if the coordinator restarts.

use std::time::Duration;

use api_types::gate_evidence::Decision;
use api_types::gates::Gate;
use api_types::gates::GateRequest;
use clap::Args;
use model::Period;
use tokio::time::{Instant, sleep, sleep_until};

use crate::api::{Error, Options, Request};
use crate::output::gate::text;
use crate::{output, style};

/// Maximum time for which the first request is repeated, so that a wrong `--api` fails soon.
const START_RETRY_LIMIT: Duration = Duration::from_secs(10);
/// Minimum time between two requests for the same gate.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Minimum time between two progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The query of a command that records a deploy and then waits for its gate, so that it can only
/// follow the rollout.
const AFTER_ROLLOUT: &str = "?after_rollout=true";

/// How a command waits for a gate.
#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// How long to keep polling a gate while the coordinator is unavailable
    #[arg(long, value_name = "TIME", default_value = "5m")]
    retry_for: Period,
    /// Do not report the gate's progress on stderr
    #[arg(long, short)]
    quiet: bool,
}

impl WaitArgs {
    pub(crate) const fn new(retry_for: Period, quiet: bool) -> Self {
        Self { retry_for, quiet }
    }

    /// Starts a gate, or joins the one with the same key.
    pub(crate) async fn start(
        &self,
        api: &Options,
        request: &GateRequest,
        deploy_timeout: Option<Period>,
    ) -> Result<Gate, Error> {
        let query = deploy_timeout.map(|timeout| format!("?deploy_timeout={timeout}"));
        let gate = self.post(api, request, &query.unwrap_or_default()).await?;
        Ok(self.announce(gate))
    }

    /// Starts the gate of a deploy that the command has recorded, or joins it while it is pending.
    ///
    /// A version such as `latest` can name several builds. An earlier decision therefore stands only
    /// if it is a promotion and `has_revision` shows that the build is the same. A promotion of mixed
    /// traffic does not stand, because the request may be the next step of a traffic shift.
    pub(crate) async fn start_for_deploy(
        &self,
        api: &Options,
        mut request: GateRequest,
        has_revision: bool,
    ) -> Result<Gate, Error> {
        let gate = self.post(api, &request, AFTER_ROLLOUT).await?;
        let is_promoted =
            gate.decision == Decision::Promote && !gate.findings.has_several_versions();
        if gate.decision == Decision::Pending || (is_promoted && has_revision) {
            return Ok(self.announce(gate));
        }
        request.key = Some(super::unique_key());
        Ok(self.announce(self.post(api, &request, AFTER_ROLLOUT).await?))
    }

    async fn post(&self, api: &Options, request: &GateRequest, query: &str) -> Result<Gate, Error> {
        let request = Request::post(&format!("/api/v1/gates{query}")).json(request);
        let limit = self.retry_for.duration().min(START_RETRY_LIMIT);
        self.call(api, &request, limit).await
    }

    fn announce(&self, gate: Gate) -> Gate {
        if gate.decision == Decision::Pending {
            self.note(&text::plan(&gate));
        } else {
            self.note(&text::repeated(&gate));
        }
        gate
    }

    /// Returns the gates once all are decided, or once one has rolled back.
    pub(crate) async fn until_decided(
        &self,
        api: &Options,
        mut gates: Vec<Gate>,
    ) -> Result<Vec<Gate>, Error> {
        let mut reported = Instant::now();
        let mut shown = gates.clone();
        loop {
            let is_pending = |gate: &Gate| gate.decision == Decision::Pending;
            let pending = gates.iter().filter(|gate| is_pending(gate)).count();
            if pending == 0 || gates.iter().any(|gate| gate.decision == Decision::Rollback) {
                return Ok(gates);
            }
            // Waiting for one of several gates would delay the rollback of another. Even the shortest
            // wait shows the coordinator that this job is blocked, and cannot record a deploy's result.
            let wait = if pending == 1 {
                "?wait=5s"
            } else {
                "?wait=1ms"
            };
            let next_round = Instant::now() + RETRY_DELAY;
            let is_due = reported.elapsed() >= PROGRESS_INTERVAL;
            for (gate, shown) in gates
                .iter_mut()
                .zip(&mut shown)
                .filter(|it| is_pending(it.0))
            {
                if let Some(line) = text::progress(gate, shown).filter(|_| is_due) {
                    self.note(&line);
                    shown.clone_from(gate);
                    reported = Instant::now();
                }
                let request = Request::get(&format!("/api/v1/gates/{}{wait}", gate.id));
                let polled = self.call(api, &request, self.retry_for.duration()).await?;
                // A coordinator that was restored from a backup can assign the ID again.
                if polled.started_at != gate.started_at {
                    return Err(Error::UnexpectedResponse(
                        "record of the gate that was started",
                    ));
                }
                *gate = polled;
            }
            if gates.iter().any(is_pending) {
                sleep_until(next_round).await;
            }
        }
    }

    /// Repeats an idempotent request for up to `limit` while the coordinator is unavailable.
    async fn call(&self, api: &Options, request: &Request, limit: Duration) -> Result<Gate, Error> {
        let mut deadline = None;
        loop {
            let error = match api.call(request).await {
                Err(error) if is_temporary(&error) => error,
                other => return other,
            };
            let deadline = *deadline.get_or_insert_with(|| {
                self.note("The coordinator is unavailable; retrying.\n");
                Instant::now() + limit
            });
            if Instant::now() >= deadline {
                return Err(error);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Reports progress on stderr.
    pub(crate) fn note(&self, line: &str) {
        if !self.quiet {
            style::eprint(&output::escape_message(line.to_owned()));
        }
    }
}

/// Returns whether the coordinator may accept the same request later.
pub(crate) fn is_temporary(error: &Error) -> bool {
    let is_server_error =
        matches!(error, Error::Refused { status, .. } if status.is_server_error());
    is_server_error || matches!(error, Error::Unreachable { .. } | Error::IdTokenService(_))
}

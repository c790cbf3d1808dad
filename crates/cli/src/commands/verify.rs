//! `parallax verify`: probes a server, registers its monitor, marks the deploy and gates it.

mod args;
pub(crate) mod environment;
mod mark;
mod prefixed;
mod register;

use std::time::Duration;

use api_types::Time;
use api_types::deploys::DeployResult;
use model::MonitorId;
use tokio::time::{Instant, sleep};

pub(crate) use args::VerifyArgs;

use super::gate::{self, WaitArgs};
use super::monitor::Error;
use super::probe;
use crate::output::verify::{Printer, Step, Verification};
use crate::{api, exit};

/// Maximum time for which registering or marking is repeated while the coordinator is unavailable.
const RETRY_LIMIT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs the steps, prints the result and returns the exit status.
pub(crate) async fn run(args: &VerifyArgs) -> Result<u8, probe::Error> {
    let mut result = Verification::new(args.dry_run);
    let printer = Printer::new(&args.output())?;
    let cancel = telemetry::signal::shutdown().map_err(probe::Error::Signals)?;
    // The deploy precedes the wait, so that incidents during the wait are attributed to it.
    let started = Time(telemetry::clock::wall());
    match args.check() {
        Err(problem) => result.fail(Step::Probe, exit::USAGE, &problem),
        Ok(()) if args.dry_run => {}
        Ok(()) => match probe::measure(&args.probe).await {
            Ok(Some(probed)) => {
                printer.probe(&probed).map_err(probe::Error::Stdout)?;
                result.set_probe(probed);
            }
            Ok(None) => result.interrupt(Step::Probe),
            Err(error) => result.fail(Step::Probe, error.exit_code(), &error.to_string()),
        },
    }
    if let Some(monitor) = &args.monitor {
        let mut steps = Steps {
            args,
            monitor,
            started,
            printer: &printer,
            wait: WaitArgs::new(args.retry_for, args.probe.quiet),
            current: Step::Register,
            result: &mut result,
        };
        if cancel.run_until_cancelled(steps.run()).await.is_none() {
            let step = steps.current;
            result.interrupt(step);
        }
    }
    printer.finish(&result)?;
    Ok(result.code())
}

/// The steps that need the coordinator.
struct Steps<'a> {
    args: &'a VerifyArgs,
    monitor: &'a MonitorId,
    started: Time,
    printer: &'a Printer,
    wait: WaitArgs,
    current: Step,
    result: &'a mut Verification,
}

impl Steps<'_> {
    async fn run(&mut self) {
        if self.result.code() != exit::HEALTHY {
            return self.after_failure().await;
        }
        match self.after_pass().await {
            Ok(()) => {}
            Err(error) if self.args.best_effort && is_unavailable(&error) => {
                let step = self.current.as_str();
                self.warn(&format!("the {step} step was skipped: {error}"));
            }
            Err(error) => {
                let code = match &error {
                    Error::Api(error) => gate::error_code(error),
                    Error::Usage(_) | Error::Login(_) | Error::Probe(_) | Error::Several { .. } => {
                        error.exit_code()
                    }
                    Error::Conflict(_) | Error::File(_) | Error::Unsaved { .. } => exit::CONFIG,
                };
                self.result.fail(self.current, code, &error.to_string());
            }
        }
    }

    async fn after_pass(&mut self) -> Result<(), Error> {
        let (args, monitor) = (self.args, self.monitor);
        if !args.no_register {
            let registered = self.retry(|| register::register(args, monitor)).await?;
            for warning in &registered.warnings {
                self.warn(warning);
            }
            self.result.monitor = Some(registered);
        }
        self.current = Step::Mark;
        self.mark(DeployResult::Succeeded).await?;
        if args.gate && !args.dry_run {
            self.current = Step::Gate;
            self.gate().await?;
        }
        Ok(())
    }

    /// Marks the deploy as failed if the probe found a fault. The exit status stays the probe's.
    async fn after_failure(&mut self) {
        if !self.result.has_probe() || self.result.code() == exit::INTERRUPTED {
            return;
        }
        match self.mark(DeployResult::Failed).await {
            Ok(()) => {}
            Err(Error::Api(api::Error::Refused { kind, .. })) if kind == api::NO_SUCH_MONITOR => {}
            Err(error) => self.warn(&format!("the failed deploy was not marked: {error}")),
        }
    }

    async fn mark(&mut self, outcome: DeployResult) -> Result<(), Error> {
        let (args, monitor) = (self.args, self.monitor);
        if let Some(request) = args.deploy.request(monitor, outcome, self.started) {
            let send = || mark::mark(args.api(), monitor, &request, args.dry_run);
            self.result.deploy = Some(self.retry(send).await?);
        }
        Ok(())
    }

    async fn gate(&mut self) -> Result<(), Error> {
        let api = self.args.api();
        let mut request = self.args.rules.0.request(self.monitor.clone());
        request.deploy = self.result.deploy.as_ref().and_then(|deploy| deploy.id);
        // Without a marker, nothing shows that an earlier gate judged the same release.
        request.key = request.deploy.is_none().then(gate::unique_key);
        let has_revision = self.args.deploy.has_revision();
        let started = self
            .wait
            .start_for_deploy(api, request, has_revision)
            .await?;
        let mut gates = self.wait.until_decided(api, vec![started]).await?;
        if let Some(gate) = gates.pop() {
            self.result.set_gate(gate);
        }
        Ok(())
    }

    /// Repeats an idempotent step while the coordinator is unavailable.
    async fn retry<T, F>(&self, step: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let deadline = Instant::now() + self.args.retry_for.duration().min(RETRY_LIMIT);
        loop {
            match step().await {
                Err(error) if is_unavailable(&error) && Instant::now() < deadline => {}
                result => return result,
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn warn(&mut self, warning: &str) {
        let warning = api::redact_keys(warning);
        self.printer.warn(&warning);
        self.result.warnings.push(warning);
    }
}

fn is_unavailable(error: &Error) -> bool {
    matches!(error, Error::Api(error) if gate::is_temporary(error))
}

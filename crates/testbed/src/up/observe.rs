//! Starts Prometheus and Alertmanager, which turn the mesh's verdicts into alerts.

use clap::ValueEnum;
use http::{Method, StatusCode};

use super::start::ready;
use crate::mesh::client::Client;
use crate::mesh::monitoring::{self, ALERTMANAGER, Monitoring, PROMETHEUS, Service};
use crate::mesh::plan::Plan;
use crate::mesh::process::Process;
use crate::mesh::progress::{done, line};

/// Whether to run Prometheus and Alertmanager with a mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Observe {
    /// Run them if both are installed
    Auto,
    /// Run them, and fail if they cannot be started
    Always,
    /// Do not run them
    Never,
}

/// Starts both services unless they are already running with the right configuration.
pub(super) async fn run(plan: &Plan<'_>, when: Observe) -> anyhow::Result<()> {
    let found = Monitoring::find().filter(|_| when != Observe::Never);
    let Some(found) = found else {
        crate::down::stop(plan.folder, &[PROMETHEUS, ALERTMANAGER]).await?;
        let install = "apt-get install prometheus prometheus-alertmanager";
        anyhow::ensure!(
            when != Observe::Always,
            "observe: Prometheus and Alertmanager must both be in PATH; on Debian, run: {install}"
        );
        if when == Observe::Auto {
            line(&format!(
                " · Parallax sends its own alerts. To also run its Prometheus rules: {install}"
            ));
        }
        return Ok(());
    };
    match ensure_running(plan, &found).await {
        Err(error) if when == Observe::Auto => {
            line(&format!(
                " · Prometheus is not running, but Parallax sends its own alerts: {error:#}"
            ));
            crate::down::stop(plan.folder, &[PROMETHEUS, ALERTMANAGER]).await?;
            Ok(())
        }
        result => result,
    }
}

async fn ensure_running(plan: &Plan<'_>, found: &Monitoring) -> anyhow::Result<()> {
    let is_changed = monitoring::configure(plan)?;
    for service in found.services(plan)? {
        let running = Process::find(plan.folder, service.name);
        let is_up_to_date = |process: &Process| process.command == service.command && !is_changed;
        if !running.as_ref().is_some_and(is_up_to_date) {
            crate::down::stop(plan.folder, &[service.name]).await?;
            start(plan, &service).await?;
        }
        done(service.name, &format!("http://{}", service.address));
    }
    Ok(())
}

async fn start(plan: &Plan<'_>, service: &Service) -> anyhow::Result<()> {
    let process = Process::start(plan.folder, service.name, &service.command)?;
    let client = Client::new(service.address, None);
    ready(plan.folder, service.name, &process, async || {
        let response = client.call(Method::GET, "/-/ready", None).await;
        response.is_ok_and(|response| response.status == StatusCode::OK)
    })
    .await
}

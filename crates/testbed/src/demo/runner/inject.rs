//! Injects and removes faults.

use anyhow::Context as _;
use rustix::process::Signal;

use super::super::step::Injection;
use super::Runner;
use crate::mesh::plan::COORDINATOR;
use crate::mesh::process::Process;
use crate::mesh::uplink::Uplink;
use crate::proxy::Fault;
use crate::server::script::Script;

impl Runner<'_> {
    pub(super) async fn inject(&self, injection: &Injection) -> anyhow::Result<()> {
        match injection {
            Injection::Path(name, fault) => self.world.break_path(name, *fault).await,
            Injection::Script(server, script) => self.world.script(server, script).await,
            Injection::Down(server) => self.world.set_running(server, false).await,
            Injection::Kill(agent) => {
                let process = Process::find(self.folder, agent);
                let process = process.with_context(|| format!("{agent} is not running"))?;
                process.signal(Signal::KILL)
            }
            Injection::LinkDown(agent) => self.uplink(agent)?.set_up(false),
            Injection::Loss(agent, percent) => self.uplink(agent)?.set_loss(*percent),
            Injection::Impair(agent, target, kind) => {
                self.uplink(agent)?.set_impaired(target, *kind, true)
            }
            Injection::Stall(time) => {
                let process = Process::find(self.folder, COORDINATOR);
                let process = process.context("the coordinator is not running")?;
                process.signal(Signal::STOP)?;
                tokio::time::sleep(*time).await;
                process.signal(Signal::CONT)
            }
        }
    }

    pub(super) async fn repair(&self, injection: &Injection) -> anyhow::Result<()> {
        match injection {
            Injection::Path(name, _) => self.world.break_path(name, Fault::None).await,
            Injection::Script(server, _) => self.world.script(server, &Script::default()).await,
            Injection::Down(server) => self.world.set_running(server, true).await,
            Injection::Kill(agent) => self.restart_if_stopped(agent),
            Injection::LinkDown(agent) => self.uplink(agent)?.set_up(true),
            Injection::Loss(agent, _) => self.uplink(agent)?.set_loss(0),
            Injection::Impair(agent, target, kind) => {
                self.uplink(agent)?.set_impaired(target, *kind, false)
            }
            Injection::Stall(_) => Ok(()),
        }
    }

    fn uplink(&self, agent: &str) -> anyhow::Result<Uplink> {
        let agent = self.fleet.agent(agent);
        let uplink = agent.and_then(Uplink::of);
        uplink.context("the agent has no network namespace")
    }

    /// Removes every fault that an interrupted step can leave behind.
    pub(crate) async fn repair_all(&self) -> anyhow::Result<()> {
        self.world.repair().await?;
        for agent in self.fleet.agents {
            self.restart_if_stopped(agent.name)?;
            if let Some(uplink) = Uplink::of(agent) {
                uplink.set_up(true)?;
                uplink.set_loss(0)?;
            }
        }
        Ok(())
    }

    /// Restarts an agent with its previous command if it is not running.
    fn restart_if_stopped(&self, agent: &str) -> anyhow::Result<()> {
        let process = Process::read_pid_file(self.folder, agent);
        let hint = "run `parallax-testbed up` again";
        let process = process.with_context(|| format!("{agent}: no pid file; {hint}"))?;
        if !process.is_alive() {
            Process::start(self.folder, agent, &process.command)?;
        }
        Ok(())
    }
}

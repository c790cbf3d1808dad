//! Gives an agent its own network namespace, joined to the current one by a veth pair that can be
//! taken down or made to delay or lose packets.
//!
//! Everything is created inside the caller's namespaces and disappears with them.

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::Context as _;

use super::delay;
use crate::world::layout::Agent;

/// A fault that affects the packets from one agent to one target.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Impairment {
    /// Delays each packet by [`delay::DELAY`]. It requires [`delay::start`].
    Delay,
    /// Randomly drops this percentage of the packets.
    Loss(u8),
}

/// The veth link of one agent.
#[derive(Debug)]
pub(crate) struct Uplink {
    agent: &'static Agent,
    device: String,
}

/// Prepares the current namespace as the hub that holds all simulated addresses.
pub(crate) fn create_hub() -> anyhow::Result<()> {
    ip(&[], "link set lo up\naddr add 10.78.0.1/24 dev lo\n")?;
    // Forward traffic between agents.
    let forward = "/proc/sys/net/ipv4/ip_forward";
    std::fs::write(forward, "1").with_context(|| format!("writing {forward}"))
}

impl Uplink {
    /// Returns the link of an agent, or `None` if it has no namespace of its own.
    pub(crate) fn of(agent: &'static Agent) -> Option<Self> {
        let device = agent.device()?;
        Some(Self { agent, device })
    }

    /// Creates the agent's namespace with its own /24, and connects it to the hub.
    pub(crate) fn create(&self) -> anyhow::Result<()> {
        let Self { agent, device } = self;
        let (name, net) = (agent.name, format!("10.77.{}", agent.number));
        ip(
            &[],
            &format!(
                "netns add {name}\n\
                 link add {device} type veth peer name eth0 netns {name}\n\
                 addr add {net}.1/24 dev {device}\n\
                 link set {device} up\n"
            ),
        )?;
        ip(
            &["-n", name],
            &format!(
                "link set lo up\n\
                 addr add {net}.2/24 dev eth0\n\
                 link set eth0 up\n\
                 route add default via {net}.1\n"
            ),
        )
    }

    /// Brings the link up or takes it down.
    pub(crate) fn set_up(&self, is_up: bool) -> anyhow::Result<()> {
        let state = if is_up { "up" } else { "down" };
        ip(&[], &format!("link set {} {state}\n", self.device))
    }

    /// Randomly drops `percent` percent of the packets in each direction. They are dropped on
    /// arrival, because a sender would get an error for packets dropped on output.
    pub(crate) fn set_loss(&self, percent: u8) -> anyhow::Result<()> {
        let rules = |device: &str| {
            let table = format!("inet loss_{}", self.agent.number);
            // Declare the table first, so that deleting it cannot fail.
            let fresh = format!("table {table}\ndelete table {table}\n");
            if percent == 0 {
                return fresh;
            }
            let hook = "type filter hook prerouting priority -300;";
            let drop = format!("iifname \"{device}\" numgen random mod 100 < {percent} drop");
            format!("{fresh}table {table} {{ chain lose {{ {hook} {drop}; }}; }}\n")
        };
        run("nft", &["-f", "-"], &rules(&self.device))?;
        let inside = ["netns", "exec", self.agent.name, "nft", "-f", "-"];
        run("ip", &inside, &rules("eth0"))
    }

    /// Adds or removes an impairment of the packets to `target`. This uses iptables, because some
    /// kernels have its `NFQUEUE` target but lack the `queue` statement of nftables.
    pub(crate) fn set_impaired(
        &self,
        target: &str,
        impairment: Impairment,
        is_impaired: bool,
    ) -> anyhow::Result<()> {
        let host = self
            .agent
            .fleet()
            .hosts()
            .find(|host| host.short() == target);
        let host = host.with_context(|| format!("unknown target {target}"))?;
        let action = match impairment {
            Impairment::Delay => format!("-j NFQUEUE --queue-num {}", delay::QUEUE),
            Impairment::Loss(percent) => {
                let share = f64::from(percent) / 100.0;
                format!("-m statistic --mode random --probability {share} -j DROP")
            }
        };
        let operation = if is_impaired { "-A" } else { "-D" };
        let (device, address) = (&self.device, host.seen_by(self.agent));
        let rule = format!("{operation} INPUT -i {device} -d {address} {action}");
        run("iptables", &rule.split(' ').collect::<Vec<_>>(), "")
    }
}

fn ip(options: &[&str], commands: &str) -> anyhow::Result<()> {
    run("ip", &[options, &["-batch", "-"]].concat(), commands)
}

/// Runs a program with `input` on its stdin.
fn run(program: &str, arguments: &[&str], input: &str) -> anyhow::Result<()> {
    let command_line = || format!("{program} {}", arguments.join(" "));
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(command_line)?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program exits early, its stderr is more useful than the write error.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output().with_context(command_line)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(
        output.status.success(),
        "{}: {}",
        command_line(),
        stderr.trim()
    );
    Ok(())
}

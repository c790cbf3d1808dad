//! Runs `live` in its own namespaces, so that its network changes do not affect the host and none
//! of its processes outlive it.

use std::convert::Infallible;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::Context as _;

/// Mounts a private `/run`, where `ip netns` stores the names of network namespaces.
const MOUNT_PRIVATE_RUN: &str = "mount -t tmpfs tmpfs /run && exec \"$0\" \"$@\"";

/// Replaces this process with the same command plus `--inside`, running in new namespaces. Returns
/// only on failure.
///
/// # Errors
/// Fails if a required program is missing or the user may not create namespaces.
pub fn enter() -> anyhow::Result<Infallible> {
    let needed = [
        ("unshare", "util-linux"),
        ("ip", "iproute2"),
        ("nft", "nftables"),
        ("iptables", "iptables"),
    ];
    for (program, package) in needed {
        let found = Command::new(program).arg("--version").output();
        found.with_context(|| format!("{program} is missing; install {package}"))?;
    }
    let tried = unshare().arg("true").output().context("unshare")?;
    anyhow::ensure!(
        tried.status.success(),
        "live needs network namespaces, which this user may not create ({}); run it as root",
        String::from_utf8_lossy(&tried.stderr).trim()
    );
    let program = std::env::current_exe().context("locating this executable")?;
    let error = unshare()
        .args(["sh", "-c", MOUNT_PRIVATE_RUN])
        .arg(program)
        .args(std::env::args_os().skip(1))
        .arg("--inside")
        .exec();
    Err(error).context("unshare")
}

/// Builds the `unshare` command. All processes in the namespace end with its PID 1, which ends with
/// the caller.
fn unshare() -> Command {
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount", "--pid", "--fork", "--kill-child"]);
    unshare.arg("--mount-proc");
    if !rustix::process::geteuid().is_root() {
        unshare.args(["--user", "--map-root-user"]);
    }
    unshare
}

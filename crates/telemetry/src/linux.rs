//! What only Linux offers.
//!
//! Only `/proc/self` is read, because the packaged systemd units hide the rest of `/proc`
//! (`ProcSubset=pid`).

use std::sync::LazyLock;
use std::time::Duration;

use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use rustix::time::ClockId;

use crate::clock::read;
use crate::process::{Usage, open_fds};

/// The unit of the times in `/proc` (`USER_HZ`), which is the same on all current architectures.
const TICKS_PER_SECOND: f64 = 100.0;

pub(crate) fn slept() -> Duration {
    // Read the boot clock first, so that the time between the two reads is never counted as suspend
    // time.
    let since_boot = read(ClockId::Boottime);
    since_boot.saturating_sub(read(ClockId::Monotonic))
}

/// Stops other processes of the same user from reading this one's memory (`PR_SET_DUMPABLE` in
/// `prctl(2)`).
pub(crate) fn protect_memory() -> std::io::Result<()> {
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

pub(crate) fn usage() -> Usage {
    static START_TIME: LazyLock<Option<f64>> = LazyLock::new(start_time);
    Usage {
        resident_bytes: resident_bytes(),
        open_fds: open_fds("/proc/self/fd"),
        start_time: *START_TIME,
    }
}

fn resident_bytes() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let resident = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: f64 = resident.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib * 1024.0)
}

/// Reads field 22 of proc_pid_stat(5), which counts from the boot.
fn start_time() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The second field is the process name, which can contain any character.
    let (_, after_name) = stat.rsplit_once(')')?;
    let ticks: f64 = after_name.split_ascii_whitespace().nth(19)?.parse().ok()?;
    Some(boot_time() + ticks / TICKS_PER_SECOND)
}

fn boot_time() -> f64 {
    read(ClockId::Realtime).as_secs_f64() - read(ClockId::Boottime).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::host_name;

    /// Both values are computed without the `/proc` files that systemd hides, and must match them.
    #[test]
    fn boot_time_and_host_name_match_the_kernel() {
        let kernel = |path: &str| std::fs::read_to_string(path).unwrap();
        let stat = kernel("/proc/stat");
        let booted = stat.lines().find_map(|line| line.strip_prefix("btime "));
        let booted: f64 = booted.unwrap().parse().unwrap();
        let computed = boot_time();
        assert!((computed - booted).abs() < 2.0, "{computed} {booted}");
        assert_eq!(host_name(), kernel("/proc/sys/kernel/hostname").trim());
    }
}

//! Resource usage of this process, under the metric names that the Prometheus client libraries use.

use rustix::process::{Resource, getrlimit};
use rustix::time::ClockId;

/// The values that each system reports in its own way. `None` means not measured.
pub(crate) struct Usage {
    pub(crate) resident_bytes: Option<f64>,
    pub(crate) open_fds: Option<f64>,
    /// In seconds since the Unix epoch.
    pub(crate) start_time: Option<f64>,
}

/// A metric of the process.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Measure {
    /// The metric name, without the `_total` suffix of a counter.
    pub name: &'static str,
    /// The metric's help text.
    pub help: &'static str,
    /// `true` for a counter, `false` for a gauge.
    pub is_counter: bool,
    /// The current value.
    pub value: f64,
}

/// Returns this machine's host name, or an empty string if it is not valid UTF-8.
#[must_use]
pub fn host_name() -> String {
    let system = rustix::system::uname();
    system.nodename().to_str().unwrap_or_default().to_owned()
}

/// Returns the process metrics, omitting any that cannot be read.
#[must_use]
pub fn measures() -> Vec<Measure> {
    measures_of(&crate::os::usage())
}

fn measures_of(usage: &Usage) -> Vec<Measure> {
    let measure = |name, help, is_counter, value: Option<f64>| {
        value.map(|value| Measure {
            name,
            help,
            is_counter,
            value,
        })
    };
    let all = [
        measure(
            "process_cpu_seconds",
            "Total user and system CPU time of the process in seconds",
            true,
            Some(crate::clock::read(ClockId::ProcessCPUTime).as_secs_f64()),
        ),
        measure(
            "process_resident_memory_bytes",
            "Resident memory size of the process in bytes",
            false,
            usage.resident_bytes,
        ),
        measure(
            "process_open_fds",
            "Number of open file descriptors, including sockets",
            false,
            usage.open_fds,
        ),
        measure(
            "process_max_fds",
            "Maximum number of open file descriptors",
            false,
            max_fds(),
        ),
        measure(
            "process_start_time_seconds",
            "Start time of the process in seconds since the Unix epoch",
            false,
            usage.start_time,
        ),
    ];
    all.into_iter().flatten().collect()
}

/// Counts the entries of a directory that lists the open file descriptors.
#[expect(clippy::cast_precision_loss, reason = "metric values are f64")]
pub(crate) fn open_fds(directory: &str) -> Option<f64> {
    let open = std::fs::read_dir(directory).ok()?.count();
    // Do not count the descriptor used for reading the directory.
    Some(open.saturating_sub(1) as f64)
}

#[expect(clippy::cast_precision_loss, reason = "metric values are f64")]
fn max_fds() -> Option<f64> {
    getrlimit(Resource::Nofile)
        .current
        .map(|limit| limit as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(name: &str) -> f64 {
        let all = measures();
        let found = all.iter().find(|measure| measure.name == name);
        found.unwrap().value
    }

    #[test]
    fn other_systems_omit_what_they_do_not_measure() {
        let all = measures_of(&crate::portable::usage());

        let names: Vec<_> = all.iter().map(|measure| measure.name).collect();
        assert_eq!(
            names,
            ["process_cpu_seconds", "process_open_fds", "process_max_fds"]
        );
        assert!(all.iter().all(|measure| measure.value > 0.0), "{all:?}");
    }

    /// Compares the metrics with what the test knows about its own process.
    #[test]
    fn metrics_describe_the_current_process() {
        assert_eq!(measures().len(), 5);
        let began = value("process_start_time_seconds");
        let now = crate::clock::wall().as_duration().as_secs_f64();
        assert!((0.0..3600.0).contains(&(now - began + 1.0)), "{began}");
        let resident = value("process_resident_memory_bytes");
        assert!((1e6..1e10).contains(&resident), "{resident}");
        // Open many files, because other tests in this process open and close a few concurrently.
        let files: Vec<_> = (0..500).map(|_| std::fs::File::open("/dev/null")).collect();
        let open = value("process_open_fds");
        assert!((500.0..=value("process_max_fds")).contains(&open), "{open}");
        drop(files);
        let before = value("process_cpu_seconds");
        let mut spun = 0_u64;
        while value("process_cpu_seconds") < before + 0.02 {
            spun = std::hint::black_box(spun + 1);
        }
        assert!(spun > 0);
    }
}

//! Configures Prometheus and Alertmanager for a local mesh. The rules and routes are those in
//! `deploy/`, with different addresses and shorter intervals.

use std::net::SocketAddr;
use std::path::PathBuf;

use super::folder::argument;
use super::plan::{Addresses, Plan};

pub(crate) const PROMETHEUS: &str = "prometheus";
pub(crate) const ALERTMANAGER: &str = "alertmanager";

const PROMETHEUS_CONFIG: &str = include_str!("../../../../deploy/prometheus/prometheus.yml");
const ALERTMANAGER_CONFIG: &str = include_str!("../../../../deploy/alertmanager/alertmanager.yml");
const RULES: [(&str, &str); 3] = [
    (
        "verdicts",
        include_str!("../../../../deploy/prometheus/verdicts.rules.yml"),
    ),
    (
        "budgets",
        include_str!("../../../../deploy/prometheus/budgets.rules.yml"),
    ),
    (
        "mesh",
        include_str!("../../../../deploy/prometheus/mesh.rules.yml"),
    ),
];

/// The paths of the Prometheus and Alertmanager executables.
#[derive(Debug)]
pub(crate) struct Monitoring {
    prometheus: PathBuf,
    alertmanager: PathBuf,
}

/// The name, address and command of one of the two services.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) command: Vec<String>,
}

impl Monitoring {
    /// Finds both programs in `PATH`. Debian installs Alertmanager as `prometheus-alertmanager`.
    pub(crate) fn find() -> Option<Self> {
        Some(Self {
            prometheus: program(&["prometheus"])?,
            alertmanager: program(&["prometheus-alertmanager", "alertmanager"])?,
        })
    }

    /// Returns both services in start order.
    pub(crate) fn services(&self, plan: &Plan<'_>) -> anyhow::Result<[Service; 2]> {
        let service = |name, program, address: SocketAddr, more: &[(&str, String)]| {
            let mut command = vec![argument(program)?];
            let listen = ("--web.listen-address", address.to_string());
            for (flag, value) in std::iter::once(&listen).chain(more) {
                command.extend([(*flag).to_owned(), value.clone()]);
            }
            anyhow::Ok(Service {
                name,
                address,
                command,
            })
        };
        let inside = |inner: &str| plan.folder.argument(inner);
        let Addresses {
            prometheus,
            alertmanager,
            ..
        } = plan.addresses;
        let mut alertmanager_service = service(
            ALERTMANAGER,
            &self.alertmanager,
            alertmanager,
            &[
                ("--config.file", inside("alertmanager/alertmanager.yml")?),
                ("--storage.path", inside("alertmanager/data")?),
            ],
        )?;
        // Disable clustering, which would listen on all addresses.
        alertmanager_service
            .command
            .push("--cluster.listen-address=".to_owned());
        let prometheus_service = service(
            PROMETHEUS,
            &self.prometheus,
            prometheus,
            &[
                ("--config.file", inside("prometheus/prometheus.yml")?),
                ("--storage.tsdb.path", inside("prometheus/data")?),
                ("--storage.tsdb.retention.time", "1d".to_owned()),
                ("--enable-feature", "native-histograms".to_owned()),
            ],
        )?;
        Ok([alertmanager_service, prometheus_service])
    }
}

/// Writes the configuration files. Returns `true` if any of them changed.
pub(crate) fn configure(plan: &Plan<'_>) -> anyhow::Result<bool> {
    let mut files = vec![
        (
            "prometheus/prometheus.yml".to_owned(),
            prometheus_config(plan)?,
        ),
        (
            "alertmanager/alertmanager.yml".to_owned(),
            alertmanager_config(plan.addresses)?,
        ),
    ];
    for (name, text) in RULES {
        files.push((
            format!("prometheus/{name}.rules.yml"),
            shorten_intervals(text),
        ));
    }
    let mut is_changed = false;
    for (inner, text) in files {
        let before = std::fs::read_to_string(plan.folder.path(&inner));
        if before.is_ok_and(|before| before == text) {
            continue;
        }
        plan.folder.write_private(&inner, &text)?;
        is_changed = true;
    }
    Ok(is_changed)
}

fn prometheus_config(plan: &Plan<'_>) -> anyhow::Result<String> {
    let alertmanager = plan.addresses.alertmanager;
    let coordinators = plan.coordinators().into_iter();
    let targets: Vec<String> = coordinators.map(|it| format!("\"{}\"", it.http)).collect();
    // Most installations scrape other jobs too, which the rules and dashboards must ignore.
    let own_job = format!(
        "scrape_configs:\n  - job_name: prometheus\n    static_configs: [{{ targets: [\"{}\"] }}]",
        plan.addresses.prometheus
    );
    replace_all(
        PROMETHEUS_CONFIG,
        &[
            ("_interval: 15s", "_interval: 2s".to_owned()),
            // A local mesh is small, so it scrapes the series of every dashboard panel.
            ("detail: [standard]", "detail: [full]".to_owned()),
            (
                "/etc/prometheus/parallax/key",
                plan.folder.argument("read.key")?,
            ),
            (
                "/etc/prometheus/parallax",
                plan.folder.argument("prometheus")?,
            ),
            ("\"127.0.0.1:7080\"", targets.join(", ")),
            ("127.0.0.1:9093", alertmanager.to_string()),
            ("scrape_configs:", own_job),
        ],
    )
}

/// Returns the Alertmanager configuration, with all webhooks pointing at the world's receiver.
fn alertmanager_config(addresses: Addresses) -> anyhow::Result<String> {
    let world = format!("http://{}/notifications/", addresses.control);
    Ok(shorten_intervals(&replace_all(
        ALERTMANAGER_CONFIG,
        &[("http://127.0.0.1:9099/", world)],
    )?))
}

/// Shortens evaluation and grouping intervals to 2 s, because the demo lasts only minutes.
fn shorten_intervals(text: &str) -> String {
    let lines = text.lines().map(|line| {
        let waits = ["interval: ", "group_wait: ", "group_interval: "];
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        let key = waits.into_iter().find(|key| rest.starts_with(key));
        key.map_or_else(|| format!("{line}\n"), |key| format!("{indent}{key}2s\n"))
    });
    lines.collect()
}

/// Applies text replacements to a file from `deploy/`. Fails if a pattern is missing.
fn replace_all(text: &str, changes: &[(&str, String)]) -> anyhow::Result<String> {
    let mut text = text.to_owned();
    for (from, to) in changes {
        anyhow::ensure!(
            text.contains(from),
            "the configuration in deploy/ no longer contains {from}"
        );
        text = text.replace(from, to);
    }
    Ok(text)
}

/// Returns the path of the first of `names` found in `PATH`.
fn program(names: &[&str]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let mut folders = names.iter().flat_map(|name| {
        let folders = std::env::split_paths(&path);
        folders.map(move |folder| folder.join(name))
    });
    folders.find(|file| file.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortens_only_evaluation_and_grouping_intervals() {
        let text = "a:\n  interval: 1m\n  for: 5m\n  repeat_interval: 4h\n";
        let shortened = "a:\n  interval: 2s\n  for: 5m\n  repeat_interval: 4h\n";
        assert_eq!(shorten_intervals(text), shortened);
    }

    #[test]
    fn missing_pattern_is_an_error() {
        let changes = [("127.0.0.1:1", "127.0.0.1:2".to_owned())];
        assert_eq!(
            replace_all("to 127.0.0.1:1", &changes).unwrap(),
            "to 127.0.0.1:2"
        );
        let error = replace_all("to 127.0.0.1:3", &changes).unwrap_err();
        assert!(error.to_string().contains("127.0.0.1:1"), "{error}");
    }
}

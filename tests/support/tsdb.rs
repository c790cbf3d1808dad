//! Runs Debian's Prometheus and VictoriaMetrics as processes that tests can stop and restart.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use dial::{Dialer, DialerOptions, Origin};
use fetch::{Fetch, fetch};
use serde_json::{Value, json};
use url::Url;

use crate::process::Daemon;
use crate::receiver::Request;
use crate::wait;

/// For each label set, the sample values by time in milliseconds since the Unix epoch.
pub type Samples = BTreeMap<BTreeMap<String, String>, BTreeMap<i64, f64>>;

/// A supported time-series database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Prometheus.
    Prometheus,
    /// Single-node VictoriaMetrics.
    VictoriaMetrics,
}

impl Kind {
    /// Returns the name of the program, which is also the name of its package.
    #[must_use]
    pub const fn program(self) -> &'static str {
        match self {
            Self::Prometheus => "prometheus",
            Self::VictoriaMetrics => "victoria-metrics",
        }
    }

    /// Returns `true` if the program is installed. Otherwise prints that the test is skipped.
    ///
    /// # Panics
    /// If the program is missing and `PARALLAX_REQUIRE_REAL=1` is set.
    #[must_use]
    pub fn is_installed(self) -> bool {
        let program = self.program();
        let version = Command::new(program).arg("--version").output();
        let is_installed = version.is_ok_and(|output| output.status.success());
        if !is_installed {
            let required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
            assert!(
                !required,
                "{program} is required: apt-get install {program}"
            );
            eprintln!("skipped: {program} is not installed (apt-get install {program})");
        }
        is_installed
    }
}

/// A running database. Dropping it kills the process.
pub struct Tsdb {
    /// The database process.
    pub daemon: Daemon,
    /// The listening address.
    pub address: SocketAddr,
    dialer: Dialer,
}

impl Tsdb {
    /// Starts a database that accepts remote write and waits until it serves queries. It reuses any
    /// data that an earlier run left in `folder`.
    pub async fn start(kind: Kind, folder: &Path, address: SocketAddr) -> Self {
        Self::start_scraping(kind, folder, address, &json!({})).await
    }

    /// Like [`Self::start`], with a Prometheus configuration file.
    ///
    /// # Panics
    /// If the database does not respond within 30 s.
    pub async fn start_scraping(
        kind: Kind,
        folder: &Path,
        address: SocketAddr,
        config: &Value,
    ) -> Self {
        let features = ["native-histograms", "exemplar-storage"];
        Self::start_with_features(kind, folder, address, config, &features).await
    }

    /// Like [`Self::start_scraping`], with only these feature flags of Prometheus.
    ///
    /// # Panics
    /// If the database does not respond within 30 s.
    pub async fn start_with_features(
        kind: Kind,
        folder: &Path,
        address: SocketAddr,
        config: &Value,
        features: &[&str],
    ) -> Self {
        let path = |name: &str| folder.join(name).to_str().unwrap().to_owned();
        let mut command = Command::new(kind.program());
        match kind {
            Kind::Prometheus => {
                // JSON is valid YAML.
                std::fs::write(path("prometheus.yml"), config.to_string()).unwrap();
                command.args([
                    format!("--config.file={}", path("prometheus.yml")),
                    format!("--storage.tsdb.path={}", path("prometheus")),
                    format!("--web.listen-address={address}"),
                    "--web.enable-remote-write-receiver".to_owned(),
                ]);
                command.args(features.iter().map(|it| format!("--enable-feature={it}")));
            }
            Kind::VictoriaMetrics => {
                if config.get("scrape_configs").is_some() {
                    std::fs::write(path("scrape.yml"), config.to_string()).unwrap();
                    command.arg(format!("-promscrape.config={}", path("scrape.yml")));
                }
                command.args([
                    format!("-storageDataPath={}", path("victoria-metrics")),
                    format!("-httpListenAddr={address}"),
                    // By default, queries ignore samples from the last 30 s.
                    "-search.latencyOffset=1ms".to_owned(),
                ]);
            }
        }
        let log = folder.join(format!("{}.log", kind.program()));
        let tsdb = Self {
            daemon: Daemon::run(command, &log),
            address,
            dialer: Dialer::new(DialerOptions::default()).unwrap(),
        };
        for _ in 0..600 {
            if tsdb.get_json("/api/v1/query", "1").await.is_some() {
                return tsdb;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!(
            "{} is not responding: {}",
            kind.program(),
            tsdb.daemon.log()
        );
    }

    /// Returns the remote write URL of a database at `address`.
    #[must_use]
    pub fn write_url(address: SocketAddr) -> String {
        format!("http://{address}/api/v1/write")
    }

    /// Runs an instant query and returns its results.
    ///
    /// # Panics
    /// If the query fails.
    pub async fn query(&self, query: &str) -> Vec<Value> {
        let response = self.get_json("/api/v1/query", query).await.unwrap();
        assert_eq!(response["status"], "success", "{response}");
        response["data"]["result"].as_array().unwrap().clone()
    }

    /// Repeats a query for up to a minute until its results satisfy `condition`, and returns them.
    ///
    /// # Panics
    /// On timeout.
    pub async fn until(&self, query: &str, condition: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let read = async || self.query(query).await;
        wait::value(60, query, read, |last| condition(last)).await
    }

    /// Waits until a query returns a single value that satisfies `condition`, and returns it.
    ///
    /// # Panics
    /// After a minute.
    pub async fn until_value(&self, query: &str, condition: impl Fn(f64) -> bool) -> f64 {
        let value = |found: &[Value]| -> Option<f64> {
            let [one] = found else {
                return None;
            };
            one["value"][1].as_str()?.parse().ok()
        };
        let found = self.until(query, |found| value(found).is_some_and(&condition));
        value(&found.await).unwrap()
    }

    /// Returns all matching samples from the last day.
    ///
    /// # Panics
    /// If the selector is invalid.
    pub async fn samples(&self, selector: &str) -> Samples {
        let found = self.query(&format!("{selector}[1d]")).await;
        let series = found.into_iter().map(|series| {
            let labels = serde_json::from_value(series["metric"].clone()).unwrap();
            let pairs = series["values"].as_array().cloned().unwrap_or_default();
            let pairs: Vec<(f64, String)> = serde_json::from_value(pairs.into()).unwrap();
            let sample = |(at, value): (f64, String)| {
                #[expect(
                    clippy::cast_possible_truncation,
                    reason = "current timestamps fit in i64"
                )]
                let at = (at * 1000.0).round() as i64;
                (at, value.parse::<f64>().unwrap())
            };
            let samples = pairs.into_iter().map(sample);
            (
                labels,
                samples.filter(|(_, value)| !value.is_nan()).collect(),
            )
        });
        series.collect()
    }

    /// Calls the query API. Returns `None` if there is no JSON response.
    pub async fn get_json(&self, path: &str, query: &str) -> Option<Value> {
        let mut url: Url = format!("http://{}{path}", self.address).parse().unwrap();
        url.query_pairs_mut().append_pair("query", query);
        let mut request = Fetch::new(http::Method::GET, &url);
        request.most_bytes = 1 << 30;
        let response = fetch(&self.dialer, Origin::Operator, request).await.ok()?;
        serde_json::from_slice(&response.body).ok()
    }
}

/// Returns the samples in the accepted remote write requests, without staleness markers.
///
/// # Panics
/// If a request is not valid remote write.
#[must_use]
pub fn sent(requests: &[Request]) -> Samples {
    let mut all = Samples::new();
    for request in requests.iter().filter(|request| request.status < 300) {
        for series in push::remote_write::read(&request.body).unwrap().timeseries {
            let labels = series.labels.into_iter();
            let labels = labels.map(|label| (label.name, label.value)).collect();
            let samples = series.samples.iter().filter(|one| !one.value.is_nan());
            let samples = samples.map(|one| (one.timestamp, one.value));
            all.entry(labels).or_default().extend(samples);
        }
    }
    all.retain(|_, samples| !samples.is_empty());
    all
}

/// Returns how many of the sent samples are missing from `stored`, and how many have a different
/// value there. The comparison allows for VictoriaMetrics storing only 14 digits.
#[must_use]
pub fn missing(sent: &Samples, stored: &Samples) -> (usize, usize) {
    let (mut missing, mut different) = (0, 0);
    for (labels, samples) in sent {
        let stored_series = stored.get(labels);
        for (at, value) in samples {
            match stored_series.and_then(|stored_series| stored_series.get(at)) {
                Some(known) if (known - value).abs() > value.abs() * 1e-12 => different += 1,
                Some(_) => {}
                None => missing += 1,
            }
        }
    }
    (missing, different)
}

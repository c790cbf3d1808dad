//! Pushes metrics to receivers that do not scrape. It periodically collects the contents of
//! `/metrics` and adds them to each target's queue.
//!
//! The `push` crate does the sending and handles its failures. Nothing here delays a verdict.

mod files;
mod settings;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use push::otlp::{self, Traced};
use push::{Batch, Line, Protocol, View, remote_write};
use tokio_util::sync::CancellationToken;

use crate::base::clock::unix_ms;
use crate::base::tasks::Supervisor;
use crate::metrics::{Exporter, MetricsDetail};

pub use settings::Pushing;

/// How long queued samples are still sent at shutdown. The rest are sent after the next start.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The default `job` label, and the OTLP service name.
const SERVICE: &str = "parallax-coordinator";

/// The configured push targets and their queues.
#[derive(Debug, Default)]
pub(crate) struct PushTargets(Vec<Target>);

#[derive(Debug)]
struct Target {
    line: Arc<Line>,
    /// Labels for every remote-write series. OTLP targets only use `instance`.
    labels: Vec<(String, String)>,
    native_histograms: bool,
}

impl PushTargets {
    /// Opens the queue of each target. This does blocking file IO.
    ///
    /// # Errors
    /// Returns an error that names the target, the field and the problem.
    pub(crate) fn open(
        pushing: &Pushing,
        data_dir: Option<&Path>,
        http_listen: SocketAddr,
        outbound: &dial::Dialer,
    ) -> anyhow::Result<Self> {
        let folder = data_dir.map(|data_dir| data_dir.join("push"));
        let folder = folder.filter(|_| !pushing.targets.is_empty());
        if let Some(folder) = &folder {
            create_private_dir(folder)
                .map_err(|error| anyhow::anyhow!("push: {}: {error}", folder.display()))?;
        }
        let instance = instance(http_listen);
        let open = |(name, settings): (&String, &push::Settings)| {
            let mut labels = settings.labels.clone();
            let own = [("job", SERVICE), ("instance", &instance)];
            for (name, value) in own {
                let label = labels.entry(name.to_owned());
                label.or_insert_with(|| value.to_owned());
            }
            let native_histograms = settings.native_histograms;
            let line = Line::open(name, settings.clone(), folder.as_deref(), pushing.limits);
            let line = line.map_err(|problem| anyhow::anyhow!("push.{name}.{problem}"))?;
            Ok(Target {
                line: Arc::new(line.with_proxy_of(outbound.clone())),
                labels: labels.into_iter().collect(),
                native_histograms,
            })
        };
        let targets: anyhow::Result<_> = pushing.targets.iter().map(open).collect();
        Ok(Self(targets?))
    }

    /// Returns the status of each target.
    pub(crate) fn views(&self) -> Vec<View> {
        self.0.iter().map(|target| target.line.view()).collect()
    }

    /// Returns `true` if any target uses `protocol`.
    pub(crate) fn has_protocol(&self, protocol: Protocol) -> bool {
        let mut lines = self.0.iter().map(|target| &target.line);
        lines.any(|line| line.protocol() == protocol)
    }
}

/// Creates a directory that only its owner can access, unless it already exists.
fn create_private_dir(folder: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::DirBuilderExt as _;
    let mut builder = std::fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(folder)
}

/// Returns the default `instance` label, which is `host:port` as in a scrape.
fn instance(http_listen: SocketAddr) -> String {
    let port = http_listen.port();
    match telemetry::process::host_name().as_str() {
        "" => http_listen.to_string(),
        name => format!("{name}:{port}"),
    }
}

/// Encodes the batches for one target.
enum Encoder {
    RemoteWrite(Arc<Line>, remote_write::Collector),
    Otlp(Arc<Line>, otlp::Collector),
    Traces(Arc<Line>, otlp::Source),
}

/// The data of one collection apart from its metric families.
#[derive(Default)]
struct Collected {
    operations: push::Operations,
    traces: Vec<Traced>,
    /// Number of spans that were dropped because the trace buffer was full.
    lost_spans: u64,
}

/// The encoded batches of each target.
type Encoded = Vec<(Arc<Line>, Vec<Batch>)>;

impl Encoder {
    fn of(target: &Target) -> Self {
        let line = Arc::clone(&target.line);
        match line.protocol() {
            Protocol::RemoteWrite => {
                let labels = target.labels.clone();
                let collector = remote_write::Collector::new(labels, target.native_histograms);
                Self::RemoteWrite(line, collector)
            }
            Protocol::Otlp | Protocol::OtlpTraces => {
                let instance = target.labels.iter().find(|(name, _)| name == "instance");
                let source = otlp::Source {
                    service: SERVICE,
                    instance: instance.map(|(_, value)| value.clone()).unwrap_or_default(),
                    agents: "parallax-agent",
                    version: env!("CARGO_PKG_VERSION"),
                };
                if line.protocol() == Protocol::Otlp {
                    Self::Otlp(line, otlp::Collector::new(source))
                } else {
                    Self::Traces(line, source)
                }
            }
        }
    }

    /// Adds families to the current collection. They are encoded and compressed at once.
    fn add(&mut self, families: &[MetricFamily], at_ms: u64) {
        match self {
            Self::RemoteWrite(_, collector) => collector.add(families, at_ms),
            Self::Otlp(_, collector) => collector.add(families, at_ms),
            Self::Traces(..) => {}
        }
    }

    /// Ends the current collection and returns its batches.
    fn finish(&mut self, collected: &Collected, at_ms: u64) -> (Arc<Line>, Vec<Batch>) {
        match self {
            Self::RemoteWrite(line, collector) => (Arc::clone(line), collector.finish(at_ms)),
            Self::Otlp(line, collector) => {
                let batches = collector.finish(&collected.operations, at_ms);
                (Arc::clone(line), batches)
            }
            Self::Traces(line, source) => {
                line.lose(collected.lost_spans);
                (Arc::clone(line), source.trace(&collected.traces, at_ms))
            }
        }
    }
}

/// Periodically collects metrics and traces, and queues them for each push target.
#[derive(Debug)]
pub(crate) struct Pusher {
    /// How often metrics are collected.
    pub(crate) interval: Duration,
    pub(crate) detail: MetricsDetail,
    pub(crate) exporter: Arc<Exporter>,
    pub(crate) shutdown: CancellationToken,
}

impl Pusher {
    /// Collects and sends until shutdown, and then marks all series as ended.
    pub(crate) async fn run(self: Arc<Self>, supervisor: Supervisor) {
        let targets = &self.exporter.push_targets.0;
        let closing = CancellationToken::new();
        let mut senders = supervisor.group();
        for target in targets {
            let name = format!("push-sender-{}", target.line.name());
            senders.spawn(&name, Arc::clone(&target.line).run(closing.clone()));
        }
        let lines = targets.iter().map(|target| Arc::clone(&target.line));
        let mut reloader = supervisor.group();
        let reload = files::follow(lines.collect(), self.shutdown.clone());
        reloader.spawn("push-credentials-reload", reload);
        let mut encoders: Vec<Encoder> = targets.iter().map(Encoder::of).collect();
        let mut ticks = tokio::time::interval(self.interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut last_ms = 0;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.shutdown.cancelled() => break,
            }
            let at_ms = now_ms();
            // Receivers reject out-of-order samples, so wait if the clock was set back a little.
            if (at_ms..at_ms + 60_000).contains(&last_ms) {
                continue;
            }
            last_ms = at_ms;
            let pusher = Arc::clone(&self);
            let collecting = tokio::task::spawn_blocking(move || {
                let encoded = pusher.collect(&mut encoders, at_ms);
                (encoders, encoded)
            });
            let encoded;
            (encoders, encoded) = match collecting.await {
                Ok(collected) => collected,
                Err(error) => {
                    tracing::error!(%error, "metrics collection failed; stopping the push task");
                    return;
                }
            };
            add(encoded, at_ms).await;
        }
        let (traces, lost_spans) = self.exporter.data.states.operations.take_traces();
        // The exporter keeps the store open, and sending does not need it.
        drop(self);
        let at_ms = now_ms().max(last_ms + 1);
        let last = Collected {
            traces,
            lost_spans,
            ..Collected::default()
        };
        let ended = encoders.iter_mut();
        let ended = ended.map(|encoder| encoder.finish(&last, at_ms)).collect();
        add(ended, at_ms).await;
        closing.cancel();

        if tokio::time::timeout(DRAIN_TIMEOUT, senders.join())
            .await
            .is_err()
        {
            tracing::warn!(
                "some queued metrics could not be pushed before shutdown; they are sent after the next start"
            );
        }
        reloader.abort().await;
    }

    fn collect(&self, encoders: &mut [Encoder], at_ms: u64) -> Encoded {
        let data = &self.exporter.data;
        let now = tokio::time::Instant::now().into_std();
        if encoders.iter().any(|it| !matches!(it, Encoder::Traces(..))) {
            let mut add = |piece: MetricFamily| {
                for encoder in &mut *encoders {
                    encoder.add(std::slice::from_ref(&piece), at_ms);
                }
                Ok(())
            };
            if let Err(error) = self.exporter.collect(self.detail, &mut add) {
                tracing::error!(%error, "cannot encode all metrics; pushing an incomplete set");
            }
        }
        let (traces, lost_spans) = data.states.operations.take_traces();
        // This also deletes the operations of agents that no longer exist, so it runs at each level.
        let mut operations = data
            .states
            .operations
            .collect(&data.fleet.views(now), at_ms);
        if self.detail != MetricsDetail::Full {
            operations = push::Operations::default();
        }
        let collected = Collected {
            operations,
            traces,
            lost_spans,
        };
        let encoders = encoders.iter_mut();
        encoders
            .map(|encoder| encoder.finish(&collected, at_ms))
            .collect()
    }
}

async fn add(encoded: Encoded, at_ms: u64) {
    for (line, batches) in encoded {
        line.add(batches, at_ms).await;
    }
}

fn now_ms() -> u64 {
    unix_ms(telemetry::clock::wall())
}

//! The metrics of notifications.

use api_types::deliveries::{ChannelHealth, ChannelState};
use notify::outbox::{ChannelStats, LATENCY_BOUNDS, RESULTS};

use super::Result;
use super::sink::{Kind, Sink};
use crate::notifications::Notifier;

type Gauge = (&'static str, &'static str, fn(&ChannelHealth) -> u64);

const GAUGES: [Gauge; 4] = [
    (
        "parallax_channel_pending_deliveries",
        "Number of notifications that wait to be sent to the channel.",
        |health| health.pending,
    ),
    (
        "parallax_channel_dead_letters",
        "Number of notifications to the channel that were rejected or have failed for 24 hours.",
        |health| health.dead,
    ),
    (
        "parallax_channel_failing",
        "1 while the latest attempt to notify the channel has failed, or the channel is disabled.",
        |health| health.failing_since.is_some().into(),
    ),
    (
        "parallax_channel_disabled",
        "1 while the channel is disabled, because the service rejected its address or credential.",
        |health| (health.state == ChannelState::Disabled).into(),
    ),
];

/// The values for one scrape.
#[derive(Debug, Default)]
pub(super) struct Values(Vec<(ChannelHealth, ChannelStats)>);

impl Values {
    pub(super) fn of(service: &Notifier) -> Self {
        Self(service.channel_stats())
    }

    /// Returns values with which every metric appears, for the reference page.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn example() -> Self {
        let health = ChannelHealth {
            channel: "ops".to_owned(),
            state: ChannelState::Ok.into(),
            pending: 0,
            dead: 0,
            last_success_at: None,
            failing_since: None,
            error: None,
        };
        Self(vec![(health, ChannelStats::default())])
    }

    pub(super) fn encode(&self, out: &mut dyn Sink) -> Result {
        for (name, help, value) in GAUGES {
            out.family(Kind::Gauge, name, help)?;
            for (health, _) in &self.0 {
                let labels = [("channel", health.channel.as_str())];
                out.count(&labels, value(health))?;
            }
        }
        let name = "parallax_coordinator_delivery_attempts";
        let help = "Number of attempts to notify a channel, by result: `delivered`, `failed` (it is retried) or `rejected` (it is not).";
        out.family(Kind::Counter, name, help)?;
        for (health, stats) in &self.0 {
            for (result, count) in RESULTS.into_iter().zip(stats.attempts) {
                let labels = [("channel", health.channel.as_str()), ("result", result)];
                out.count(&labels, count)?;
            }
        }
        let name = "parallax_channel_delivery_latency_seconds";
        let help =
            "Time from queueing a notification until the service accepted it, including retries.";
        out.family(Kind::Histogram, name, help)?;
        let seconds = |ms: u64| ms as f64 / 1000.0;
        for (health, stats) in &self.0 {
            let bounds = LATENCY_BOUNDS
                .into_iter()
                .map(seconds)
                .chain([f64::INFINITY]);
            let below = stats.latencies.iter().scan(0, |below, count| {
                *below += count;
                Some(*below)
            });
            let labels = [("channel", health.channel.as_str())];
            out.classic(
                &labels,
                seconds(stats.latency_sum),
                &Vec::from_iter(bounds.zip(below)),
            )?;
        }
        Ok(())
    }
}

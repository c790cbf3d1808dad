//! Reports unusually slow probes to the coordinator while they are still running.

use std::time::Instant;

use rpc::v1;
use rpc::v1::watch_request::Message;

use super::Core;
use crate::record::micros;

impl Core {
    /// Reports the probes that have become slow to the coordinator.
    pub(super) fn report_slow(&mut self, at: Instant) {
        let since_boot = |at: Instant| micros(self.clock.since_boot(at));
        for run in self.probes.running_mut() {
            let is_due = run.slow_at.take_if(|due| *due <= at).is_some();
            if !is_due || !self.memory.slow_detector.try_report(at) {
                continue;
            }
            tracing::debug!(monitor = %run.item.monitor, "probe is unusually slow");
            let slow = v1::SlowProbe {
                monitor_id: run.item.monitor.clone(),
                generation: run.item.generation,
                started_at_us: since_boot(run.began),
                sent_at_us: since_boot(at),
            };
            // Drop the report if the link's queue is full, because it is only useful immediately.
            let _ = self.watch_sender.try_send(Message::Slow(slow));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clock::now;
    use crate::core::tests::{config, core, schedule};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;

    const MS: Duration = Duration::from_millis(1);
    const SLOW_THRESHOLD: Duration = Duration::from_secs(3);

    /// The server accepts the connection and never responds.
    #[tokio::test]
    async fn hanging_probe_is_reported_once_while_it_runs() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/mcp", listener.local_addr().unwrap());
        let (mut core, _) = core(config());
        let (watch_sender, mut messages) = mpsc::channel(8);
        core.watch_sender = watch_sender;
        schedule(&mut core, &url, &["docs", "shop"]);
        let result = messages.try_recv().unwrap();
        assert!(matches!(result, Message::Result(_)), "{result:?}");
        core.memory.slow_detector.handle_success("docs", 3, MS * 20);
        let began = now();
        core.start("docs", 1);
        core.start("shop", 1);
        let due = core.probes.poll_slow().unwrap();
        assert!(due >= began + SLOW_THRESHOLD);
        core.report_slow(due - MS);
        assert!(messages.try_recv().is_err());
        core.report_slow(due);
        core.report_slow(due + SLOW_THRESHOLD);
        let Message::Slow(slow) = messages.try_recv().unwrap() else {
            panic!("expected a slow-probe report");
        };
        assert_eq!((&slow.monitor_id[..], slow.generation), ("docs", 3));
        assert_eq!(slow.sent_at_us - slow.started_at_us, micros(SLOW_THRESHOLD));
        assert!(
            messages.try_recv().is_err(),
            "one report, and none for the monitor without history"
        );
        assert_eq!(core.probes.len(), 2);
    }
}

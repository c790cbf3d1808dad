//! The agent's core: a single task that owns all state and reacts to timers, probe results, the
//! link and the disk.
//!
//! The core passes events between its parts. The main ones are outside this module, so they cannot
//! see it:
//!
//! | Part | Owns |
//! |---|---|
//! | [`LocalSchedule`] | The monitors, their slots and the lease |
//! | [`ProbePool`] | The running probes and their permits |
//! | [`MonitorMemory`] | What earlier probes showed about each monitor |
//! | [`Reached`] | The address at which each server last responded |
//! | [`Health`] | The self-test, the peers and the scheduling delay |
//! | [`Spool`] | The records that are not yet acknowledged |
//! | [`Persistence`] | The disk |
//! | [`ReportStream`] | The upload to the coordinator |
//! | [`Clock`] | The time since the process started |

mod address_checks;
mod attestation;
mod auth_check;
mod backoff;
mod draining;
mod era_follow_ups;
mod evidence;
mod link_events;
mod logins;
mod on_demand;
mod probing;
mod slow_probes;
mod state;
mod status;
mod successes;
mod tool_lists;
mod traceroute;
mod widgets;

use std::mem::take;
use std::sync::Arc;
use std::time::Instant;

use dial::Dialer;
use mcp::EraCache;
use rpc::v1;

use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::clock::{Clock, now};
use crate::config::Config;
use crate::confirmation_limit::ConfirmationLimit;
use crate::disk::{DiskEvent, OpenError};
use crate::era_memory::EraMemory;
use crate::health::Health;
use crate::identity::Identity;
use crate::link::{Link, LinkEvent, Route, SpoolClaim};
use crate::local_schedule::LocalSchedule;
use crate::metrics::Metrics;
use crate::monitor_memory::MonitorMemory;
use crate::origins::Origins;
use crate::peers::Peers;
use crate::persistence::Persistence;
use crate::probe_pool::ProbePool;
use crate::reached::Reached;
use crate::report_stream::ReportStream;
use crate::spool::Spool;
use crate::widget_checks::WidgetChecks;
use auth_check::AuthChecks;
use on_demand::OnDemand;
use probing::FinishedProbe;
use state::RestoredState;
use traceroute::Traces;

/// Capacity of the channels from the link and the disk thread to the core.
const QUEUE_CAPACITY: usize = 64;
/// Capacity of the queue for the watch stream. Every schedule update has a reply, and updates
/// arrive in bursts.
const WATCH_QUEUE_CAPACITY: usize = 1024;

struct Core {
    config: Arc<Config>,
    dialer: Dialer,
    clock: Clock,
    schedule: LocalSchedule,
    /// Back-off state and request budgets per origin. Shared with the exporter.
    origins: Arc<Origins>,
    probes: ProbePool<FinishedProbe>,
    /// On-demand probes requested through the coordinator.
    on_demand: OnDemand,
    /// Running traceroutes.
    traces: Traces,
    cancel: CancellationToken,
    eras: EraMemory,
    memory: MonitorMemory,
    reached: Reached,
    windows: window::Recorder,
    spool: Spool,
    persistence: Persistence,
    stream: ReportStream,
    /// Sends messages to the coordinator on the watch stream.
    watch_sender: mpsc::Sender<v1::watch_request::Message>,
    logins: logins::Logins,
    successes: successes::Successes,
    health: Health,
    /// Hourly checks of how targets treat unauthenticated clients.
    auth_checks: AuthChecks,
    address_checks: address_checks::AddressChecks,
    widget_checks: WidgetChecks,
    era_follow_ups: era_follow_ups::EraFollowUps,
    confirmation_limit: ConfirmationLimit,
    /// The values served at `/metrics`.
    metrics: Arc<Metrics>,
    /// Whether the service manager has been notified that the agent is ready.
    was_ready: bool,
    is_draining: bool,
}

/// Channels on which the link task and the disk thread send events to the core.
struct Inbox {
    link: mpsc::Receiver<LinkEvent>,
    disk: mpsc::Receiver<DiskEvent>,
}

/// Channels and shared state through which the core reaches the other components.
struct Outputs {
    relink: Arc<Notify>,
    claims: watch::Sender<SpoolClaim>,
    watch_sender: mpsc::Sender<v1::watch_request::Message>,
    metrics: Arc<Metrics>,
    origins: Arc<Origins>,
    peers: Peers,
}

/// Runs the agent until `shutdown` is cancelled, then shuts down gracefully.
pub(crate) async fn run(
    config: Arc<Config>,
    identity: Identity,
    peers: Peers,
    dialer: Dialer,
    metrics: Arc<Metrics>,
    origins: Arc<Origins>,
    shutdown: CancellationToken,
) -> Result<(), OpenError> {
    let (events, link_receiver) = mpsc::channel(QUEUE_CAPACITY);
    let (watch_sender, watch_receiver) = mpsc::channel(WATCH_QUEUE_CAPACITY);
    let (claims, claim_receiver) = watch::channel(SpoolClaim::default());
    let boot = now();
    let boot_id = format!("{:016x}", fastrand::u64(..));
    let (disk_sender, disk_events) = mpsc::channel(QUEUE_CAPACITY);
    let mut restored = state::open(&config, &boot_id, disk_sender)?;
    let relink = Arc::new(Notify::new());
    let link = Link {
        config: Arc::clone(&config),
        identity,
        route: Route {
            dialer: dialer.clone(),
            proxy: config.link_proxy.clone(),
        },
        boot_id,
        peer_port: peers.port(),
        claim_receiver,
        relink: Arc::clone(&relink),
        watch_receiver,
        events,
        requested_pause_ms: 0,
        is_identity_unsaved: false,
        up_since: None,
    };
    let outputs = Outputs {
        relink,
        claims,
        watch_sender,
        metrics,
        origins,
        peers,
    };
    let items = take(&mut restored.items);
    let lease = restored.lease;
    let mut core = Core::new(config, dialer, boot, restored, outputs);
    core.resume(items, lease);
    let stop_link = CancellationToken::new();
    let link = tokio::spawn(link.run(stop_link.clone()));
    let mut inbox = Inbox {
        link: link_receiver,
        disk: disk_events,
    };
    core.run_loop(&mut inbox, &shutdown).await;
    core.drain(&mut inbox).await;
    stop_link.cancel();
    if let Err(error) = link.await {
        tracing::error!(%error, "the link task failed");
    }
    core.close(inbox).await;
    Ok(())
}

impl Core {
    fn new(
        config: Arc<Config>,
        dialer: Dialer,
        boot: Instant,
        restored: RestoredState,
        outputs: Outputs,
    ) -> Self {
        let ages = state::canary_ages(&config, &restored);
        let health = Health::new(&config.canaries, &ages, outputs.peers, dialer.clone(), boot);
        let probes = ProbePool::new(config.max_probes);
        let claim = SpoolClaim {
            epoch: restored.epoch,
            token: restored.token,
            ..SpoolClaim::default()
        };
        Self {
            logins: logins::Logins::restore(&restored),
            successes: successes::Successes::restore(&restored),
            config,
            dialer,
            clock: Clock::new(boot, restored.spool.now(), telemetry::clock::slept()),
            schedule: LocalSchedule::new(boot),
            origins: outputs.origins,
            probes,
            on_demand: OnDemand::default(),
            traces: Traces::default(),
            cancel: CancellationToken::new(),
            eras: EraMemory::new(EraCache::MAX_ENDPOINTS),
            memory: MonitorMemory::default(),
            reached: Reached::restore(restored.reached),
            windows: window::Recorder::default(),
            spool: restored.spool,
            persistence: Persistence::new(restored.disk, boot),
            stream: ReportStream::new(claim, outputs.claims, outputs.relink, boot),
            watch_sender: outputs.watch_sender,
            health,
            auth_checks: AuthChecks::default(),
            address_checks: address_checks::AddressChecks::default(),
            widget_checks: WidgetChecks::default(),
            era_follow_ups: era_follow_ups::EraFollowUps::default(),
            confirmation_limit: ConfirmationLimit::default(),
            metrics: outputs.metrics,
            was_ready: false,
            is_draining: false,
        }
    }

    async fn run_loop(&mut self, inbox: &mut Inbox, shutdown: &CancellationToken) {
        loop {
            self.handle_time();
            self.publish_status();
            let wake_at = self.poll_timeout();
            tokio::select! {
                biased;
                () = shutdown.cancelled() => return,
                () = self.handle_next_event(inbox, wake_at) => {}
            }
        }
    }

    /// Waits for one event and handles it. Returns at `wake_at` if none arrives.
    async fn handle_next_event(&mut self, inbox: &mut Inbox, wake_at: Instant) {
        let is_probing = !self.probes.is_empty() || self.health.is_checking();
        let wake_at = self.health.stalls.handle_wait(wake_at, is_probing, now());
        tokio::select! {
            biased;
            event = inbox.disk.recv(), if self.persistence.disk().is_some() => {
                self.handle_disk_or_end(event);
            }
            Some(event) = inbox.link.recv() => self.handle_link(event),
            Some(done) = self.probes.join_next() => self.handle_done(done),
            Some(answer) = self.health.join_next() => self.handle_canary_result(answer),
            Some(check) = self.auth_checks.running.join_next() => self.handle_auth_check(check),
            Some(done) = self.address_checks.running.join_next() => self.handle_address_check(done),
            Some(done) = self.widget_checks.join_next() => self.handle_widget_check(done),
            Some(done) = self.era_follow_ups.join_next() => self.handle_era_follow_up(done),
            Some(ended) = self.on_demand.join_next() => self.handle_on_demand(ended),
            Some(ended) = self.traces.join_next() => self.handle_trace(ended),
            () = tokio::time::sleep_until(wake_at.into()) => {}
        }
    }

    /// Returns the earliest time at which a timer is due.
    fn poll_timeout(&self) -> Instant {
        let deadlines = [
            self.schedule.timetable.poll_timeout(),
            self.windows.poll_timeout(),
            self.health.self_test.poll_timeout(),
            self.probes.poll_slow(),
            self.address_checks.poll_timeout(),
        ];
        deadlines
            .into_iter()
            .flatten()
            .fold(self.stream.poll_timeout(), Instant::min)
    }

    fn handle_time(&mut self) {
        self.clock.handle_suspend(telemetry::clock::slept());
        let at = now();
        self.expire_records(at);
        self.check_lease_expiry(at);
        self.start_due(at);
        self.record_missed_slots();
        self.windows.handle_timeout(at);
        self.spool_windows();
        self.run_self_test(at);
        self.report_slow(at);
        self.start_address_checks(at);
        if self.stream.poll_heartbeat(at) {
            self.send_heartbeat(at);
            self.schedule.lease.store(self.persistence.disk(), at);
            self.notify_watchdog();
        }
        self.persist(now());
        self.flush(false);
    }
}

#[cfg(test)]
pub(crate) mod tests;

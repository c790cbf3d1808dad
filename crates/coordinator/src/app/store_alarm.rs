//! Checks that the store accepts writes, and sends the messages of the [`StoreAlarm`].

use std::sync::Arc;
use std::time::Duration;

use alerting::{StoreAlarm, StoreHealth};
use model::verdict::Verdict;
use notify::outbox::Dispatch;
use notify::{Attempt, Sender};
use store::{Collection, Store as _, Transaction};
use tokio::task::JoinSet;

use super::config::Config;
use crate::base::clock::unix_ms;
use crate::state::AppState;

/// The time between two checks.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long a check waits for its write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Always empty. A deletion from it is a write that leaves nothing behind.
const CHECKS: Collection = Collection::named("write-checks-unsynced");

/// The alarm and its attempts. In a cluster it outlives the terms, which end with the database.
pub(super) struct StoreWatch {
    alarm: StoreAlarm,
    sender: Sender,
    attempts: JoinSet<(Dispatch, Attempt)>,
}

fn now() -> u64 {
    unix_ms(telemetry::clock::wall())
}

impl StoreWatch {
    pub(super) fn new(config: &Config) -> anyhow::Result<Self> {
        Ok(Self {
            alarm: StoreAlarm::default(),
            sender: Sender::new(config.outbound_dialer()?)
                .with_proxy(config.notification_proxy.clone()),
            attempts: JoinSet::new(),
        })
    }

    /// Watches the store of a single coordinator until the task is aborted.
    pub(super) async fn run(mut self, state: Arc<AppState>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.check(&state).await;
        }
    }

    /// Remembers the channels and routes of a control plane.
    pub(super) fn follow(&mut self, state: &AppState) {
        self.alarm
            .handle_resources(state.resources.snapshot(), now());
    }

    /// Checks the store of a running control plane, and reports the result.
    pub(super) async fn check(&mut self, state: &AppState) {
        self.follow(state);

        let write = state
            .store
            .commit(Transaction::new().delete(CHECKS, "check"));
        let written = tokio::time::timeout(WRITE_TIMEOUT, write).await;

        let status = &state.monitors.status;
        let is_stalled = status.is_backlog_stalled() || *state.evidence.ledger.stalled().borrow();
        let health = match written {
            Ok(Ok(_)) if !is_stalled => return self.report(StoreHealth::Writable, &[]),
            Ok(Err(_)) if !state.options.is_replica => StoreHealth::Rejecting,
            Ok(_) | Err(_) => StoreHealth::Stalled,
        };
        let down = status
            .summaries()
            .rows()
            .filter(|it| it.verdict() == Verdict::Outage);
        self.report(
            health,
            &Vec::from_iter(down.map(|it| Arc::clone(&it.monitor.name))),
        );
    }

    /// Applies the store's health, and starts the attempts that are due.
    pub(super) fn report(&mut self, health: StoreHealth, down: &[Arc<str>]) {
        while let Some(Ok((dispatch, attempt))) = self.attempts.try_join_next() {
            if let Some(error) = attempt.outcome.error() {
                let channel = &dispatch.channel.name;
                tracing::warn!(%channel, error, "cannot send the alert about the store");
            }
            self.alarm
                .handle_attempt(&dispatch, attempt, fastrand::f64(), now());
        }
        self.alarm.handle_check(health, down, now());
        for dispatch in self.alarm.poll_dispatch(now()) {
            let sender = self.sender.clone();
            self.attempts.spawn(async move {
                let attempt = sender
                    .send(
                        &dispatch.channel.spec,
                        &dispatch.notification,
                        &dispatch.state,
                        now(),
                    )
                    .await;
                (dispatch, attempt)
            });
        }
    }
}

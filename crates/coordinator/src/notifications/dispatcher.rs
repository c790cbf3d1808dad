//! The task that routes the inbox and makes the attempts.

use std::sync::Arc;
use std::time::Duration;

use notify::outbox::Dispatch;
use notify::{Attempt, Outcome, add_display_names, is_for_former_destination};
use store::StoreError;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::inbox::PAGE_SIZE;
use super::{Notifier, send};
use crate::base::retry::with_retries;

/// The delay before the inbox is read again after a wake-up, which can precede its commit. The delay
/// doubles up to [`MAX_POLL_INTERVAL`].
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(4);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The name of this task in the log.
const TASK: &str = "notifications";

/// The attempts in progress. Each is a task of its own, so a slow channel delays no other.
type Attempts = JoinSet<(Dispatch, Attempt)>;

impl Notifier {
    /// Routes and delivers notifications. Returns only on a store error that cannot be retried.
    pub(crate) async fn run(self: Arc<Self>) -> anyhow::Result<()> {
        let tracked = self.lock().pager.outbox.tracked_incidents();
        for ids in tracked.chunks(PAGE_SIZE) {
            let incidents = with_retries(TASK, || self.incidents(ids.to_vec())).await?;
            self.lock()
                .pager
                .handle_incidents(incidents, None, self.now());
        }
        let routed = Notify::new();
        tokio::try_join!(self.keep_routing(&routed), self.keep_sending(&routed))?;
        Ok(())
    }

    async fn keep_routing(&self, routed: &Notify) -> Result<(), StoreError> {
        let mut resources = self.state.lock().resources.clone();
        let mut poll_interval = MIN_POLL_INTERVAL;
        loop {
            let has_more = with_retries(TASK, || self.route_inbox()).await?;
            with_retries(TASK, || self.save()).await?;
            routed.notify_one();
            if has_more {
                tokio::task::yield_now().await;
                continue;
            }
            tokio::select! {
                () = self.wakeup.notified() => poll_interval = MIN_POLL_INTERVAL,
                Ok(()) = resources.changed() => {}
                () = tokio::time::sleep(poll_interval) => {
                    poll_interval = (poll_interval * 2).min(MAX_POLL_INTERVAL);
                }
            }
        }
    }

    /// Makes attempts, also while routing waits for incidents.
    async fn keep_sending(&self, routed: &Notify) -> Result<(), StoreError> {
        // The first routing replaces the stored messages that became outdated during a stop.
        routed.notified().await;
        let mut attempts = Attempts::new();
        loop {
            while let Some(ended) = attempts.try_join_next() {
                self.record(ended);
            }
            self.lock().pager.outbox.handle_timeout(self.now());
            let deadline = self.start_attempts(&mut attempts).await?;
            tokio::select! {
                () = routed.notified() => {}
                Some(ended) = attempts.join_next() => self.record(ended),
                () = tokio::time::sleep_until(deadline) => {}
            }
        }
    }

    /// Saves the outbox and starts the attempts that are due. Returns when it next has work.
    async fn start_attempts(&self, attempts: &mut Attempts) -> Result<Instant, StoreError> {
        let stored = self.lock().pager.outbox.mark();
        with_retries(TASK, || self.save()).await?;
        let mut state = self.state.lock();
        for mut dispatch in state.pager.outbox.poll_dispatch(stored, self.now()) {
            self.set_time_zone(&mut dispatch);
            let (sender, links) = (self.sender.clone(), Arc::clone(&self.ack_links));
            let claims = links.claims(&state.pager.outbox, &dispatch);
            let source = self.source.get().cloned();
            attempts.spawn(async move {
                if let Some(source) = source.and_then(|it| it.upgrade()) {
                    add_display_names(&mut dispatch, |it| source.display_name(it));
                }
                if let Some(claims) = claims {
                    links.add(claims, &mut dispatch).await;
                }
                let attempt = send(&sender, &dispatch).await;
                (dispatch, attempt)
            });
        }
        let deadline = if state.pager.outbox.has_writes() {
            0
        } else {
            state.pager.outbox.poll_timeout()
        };
        Ok(Instant::now() + Duration::from_millis(deadline.saturating_sub(self.now())))
    }

    fn record(&self, ended: Result<(Dispatch, Attempt), tokio::task::JoinError>) {
        // Attempts are only cancelled together with this task, so an error is a panic.
        let (dispatch, attempt) =
            ended.unwrap_or_else(|it| std::panic::resume_unwind(it.into_panic()));
        let (channel, id) = (&dispatch.channel.name, &dispatch.notification.id);
        let event = dispatch.notification.event.name();
        let mut state = self.lock();
        let was_failing = state.pager.outbox.is_failing(channel);
        let is_former = is_for_former_destination(&dispatch);
        match &attempt.outcome {
            Outcome::Delivered | Outcome::Accepted => {
                tracing::debug!(%channel, %id, event, "delivered a notification");
            }
            Outcome::Retry { error, .. }
            | Outcome::DeadLetter { error }
            | Outcome::Disable { error }
                if is_former =>
            {
                tracing::info!(%channel, %id, %error, "a channel's former destination did not accept a resolution; retrying for up to 24 hours");
            }
            Outcome::DeadLetter { error } => {
                tracing::warn!(%channel, %id, event, %error, "a channel rejected a notification; see `parallax channel deliveries`");
            }
            Outcome::Disable { error } if !was_failing => {
                tracing::error!(%channel, %id, event, %error, "disabling a channel; it is tried once a minute until it works or is changed");
            }
            Outcome::Retry { error, .. } | Outcome::Disable { error } => {
                tracing::debug!(%channel, %id, event, %error, "a notification failed");
            }
        }
        let error = attempt.outcome.error().map(str::to_owned);
        state
            .pager
            .outbox
            .handle_attempt(&dispatch, attempt, fastrand::f64(), self.now());
        match (was_failing, error) {
            _ if is_former => {}
            (false, Some(error)) => tracing::warn!(%channel, %error, "a channel is failing"),
            (true, None) => tracing::info!(%channel, "a channel works again"),
            (false, None) | (true, Some(_)) => {}
        }
    }
}

//! The single task that requests tokens. It stores each token before the token is sent to agents.

mod drain;
mod issuer_checks;
mod loading;
mod pins;
mod refresh_tokens;
mod replacement;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use auth::Secret;
use auth::renewal::{Command, Ms, Renewal};
use dial::{Dialer, SetupError};
use model::{MonitorId, Reason, UrlSecrets};
use store::DynStore;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::exchange::{FailedRequest, FinishedRequest, catch_panic, internal_error};
use super::managed::ManagedCredential;
use super::{Credentials, Replace, TokenRequestResult, token_source};
use crate::base::clock::unix_ms;
use issuer_checks::{CHECK_INTERVAL, FinishedCheck};

/// Delay before retrying after a store error.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum time to sleep, so that a change of the wall clock is noticed.
const MAX_SLEEP: Duration = Duration::from_secs(60);

struct Renewer {
    store: DynStore,
    credentials: Arc<Credentials>,
    shutdown: CancellationToken,
    /// The dialer, or the reason why this host cannot make outgoing connections.
    dialer: Result<Dialer, String>,
    managed: BTreeMap<MonitorId, ManagedCredential>,
    due: BTreeSet<(Ms, MonitorId)>,
    /// The time under which each monitor is listed in `due`.
    due_at: BTreeMap<MonitorId, Ms>,
    exchanges: JoinSet<FinishedRequest>,
    checks: JoinSet<FinishedCheck>,
    check_round: usize,
    /// Refresh tokens whose request is in flight.
    sent: Vec<Secret>,
    last_version: u64,
}

fn now() -> Ms {
    unix_ms(telemetry::clock::wall())
}

/// Renews tokens until the coordinator shuts down, then waits for the requests in flight.
pub(crate) async fn run(
    store: DynStore,
    credentials: Arc<Credentials>,
    dialer: Result<Dialer, SetupError>,
    shutdown: CancellationToken,
) {
    let inbox = credentials.inbox.lock().take();
    let Some(mut inbox) = inbox else {
        return; // another renewer is already running
    };
    let dialer = dialer.map_err(|error| error.to_string());
    if let Err(problem) = &dialer {
        tracing::error!(
            %problem,
            "failed to set up connections to authorization servers; tokens cannot be renewed"
        );
    }
    let mut renewer = Renewer {
        dialer,
        managed: BTreeMap::new(),
        due: BTreeSet::new(),
        due_at: BTreeMap::new(),
        exchanges: JoinSet::new(),
        checks: JoinSet::new(),
        check_round: 0,
        sent: Vec::new(),
        last_version: 0,
        store,
        credentials,
        shutdown,
    };
    renewer.run_loop(&mut inbox).await;
    renewer.drain().await;
}

impl Renewer {
    /// Runs the main loop. It stops only between steps, so a received token is always written.
    async fn run_loop(&mut self, inbox: &mut mpsc::Receiver<Replace>) {
        let mut rounds = tokio::time::interval(Duration::from_millis(CHECK_INTERVAL));
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        rounds.reset();
        loop {
            self.process_changes().await;
            self.advance_due().await;
            let pause = self.sleep_duration();
            tokio::select! {
                biased;
                () = self.shutdown.cancelled() => return,
                () = self.credentials.wake.notified() => {}
                Some(replace) = inbox.recv() => {
                    let Replace { id, update, reply } = replace;
                    let replaced = self.replace(&id, update).await;
                    // The API client may have disconnected.
                    let _ = reply.send(replaced);
                }
                Some(done) = self.exchanges.join_next() => self.handle_task_result(done).await,
                Some(done) = self.checks.join_next() => match done {
                    Ok(done) => self.handle_check(done).await,
                    Err(error) => tracing::error!(%error, "an authorization server check failed"),
                },
                _ = rounds.tick() => self.start_checks(),
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Processes changed monitors and reported token rejections.
    async fn process_changes(&mut self) {
        let (changed, rejected) = {
            let mut state = self.credentials.lock();
            let changed = std::mem::take(&mut state.changed);
            (changed, std::mem::take(&mut state.rejected))
        };
        for id in changed {
            if let Err(error) = self.load(&id).await {
                tracing::error!(%error, monitor = %id, "failed to load the monitor's credential");
                self.credentials.lock().changed.insert(id);
            }
            // A store with a cache never yields, and all monitors are loaded at startup.
            tokio::task::coop::consume_budget().await;
        }
        for (id, began) in rejected {
            // The target may now require a different issuer or scope, so repeat the discovery.
            if let Some(authorizer) = self
                .managed
                .get(&id)
                .and_then(ManagedCredential::authorizer)
            {
                authorizer.reject();
            }
            if self.credentials.lock().accepted.remove(&id) {
                self.update_renewal(&id, |renewal, _| renewal.handle_accepted());
            }
            self.update_renewal(&id, |renewal, at| renewal.handle_rejected(began, at));
        }
    }

    /// Advances the renewals that are due, up to the limit on concurrent token requests.
    async fn advance_due(&mut self) {
        let at = now();
        while let Some((due, id)) = self.due.first().cloned() {
            if due > at || self.is_full() {
                return;
            }
            self.unschedule(&id);
            self.advance(&id).await;
        }
    }

    /// Executes the pending commands of a monitor's renewal.
    async fn advance(&mut self, id: &MonitorId) {
        while let Some(managed) = self.managed.get_mut(id) {
            match managed.renewal.poll_command(now()) {
                Some(Command::Ask(refresh)) => {
                    let Some(source) = managed.source.clone() else {
                        return;
                    };
                    let (version, spec) = (managed.version, managed.monitor.spec.clone());
                    if let Some(token) = &refresh
                        && let Err(refusal) = self.spend(id, token).await
                    {
                        self.update_renewal(id, |renewal, at| renewal.handle_refusal(refusal, at));
                        continue;
                    }
                    let (dialer, id, sent) = (self.dialer.clone(), id.clone(), refresh.clone());
                    self.exchanges.spawn(async move {
                        let seconds = telemetry::clock::wall().as_second();
                        let answer = match dialer {
                            Ok(dialer) => {
                                let ask =
                                    token_source::ask(dialer, &spec, source, refresh, seconds);
                                catch_panic(ask).await
                            }
                            Err(detail) => Err(internal_error(detail).into()),
                        };
                        FinishedRequest {
                            id,
                            version,
                            sent,
                            login_end: answer.as_ref().ok().and_then(|(_, end)| *end),
                            answer: answer.map(|(token, _)| token),
                        }
                    });
                }
                Some(Command::Keep(record)) => self.store_tokens(id, record).await,
                None => break,
            }
        }
        self.schedule(id);
        self.publish(id);
    }

    async fn handle_task_result(&mut self, done: Result<FinishedRequest, JoinError>) {
        match done {
            Ok(done) => self.handle_response(done).await,
            // These tasks are never aborted and catch their own panics, so this is unexpected.
            Err(error) => tracing::error!(%error, "a token request task failed"),
        }
    }

    async fn handle_response(&mut self, done: FinishedRequest) {
        self.finish_refresh(&done);
        let FinishedRequest {
            id,
            version,
            answer,
            login_end,
            ..
        } = done;
        let at = now();
        let Some(managed) = self
            .managed
            .get_mut(&id)
            .filter(|managed| managed.version == version)
        else {
            return; // the credential was replaced or removed
        };
        let earlier_change = managed.issuer_change();
        managed.update_pin();
        let change = managed.issuer_change();
        let failure = answer.as_ref().err().map(|it| it.cause);
        managed.may_be_blocked = failure == Some(Reason::Forbidden);
        let was_down = self.credentials.record_request(&id, failure, at);
        match answer {
            Ok(token) => {
                self.credentials.count(TokenRequestResult::Token);
                managed.handle_token(token, login_end, at);
                // A server that issues tokens is up, so failing checks must prove their worth again.
                if was_down {
                    managed.endpoint = None;
                }
            }
            // No token was requested.
            Err(FailedRequest { mut refusal, .. }) if let Some(change) = &change => {
                refusal.reason = Reason::AuthMalformed;
                refusal.detail = change.summary(id.as_str());
                if earlier_change.as_ref() != Some(change) {
                    tracing::warn!(monitor = %id, detail = %refusal.detail, "the monitor's server has changed its issuer");
                }
                managed.renewal.handle_refusal(refusal, at);
            }
            Err(FailedRequest {
                refusal,
                may_pass,
                is_upstream_failure,
                ..
            }) => {
                let is_refused = refusal.reason == Reason::AuthCredentialRefused;
                let result = if is_refused {
                    TokenRequestResult::Refused
                } else {
                    TokenRequestResult::Failed
                };
                self.credentials.count(result);
                log_refusal(&managed.monitor, &refusal);
                if is_upstream_failure {
                    managed.renewal.handle_upstream_failure(refusal, at);
                } else if may_pass {
                    managed.renewal.handle_passing_error(refusal, at);
                } else {
                    managed.renewal.handle_refusal(refusal, at);
                }
            }
        }
        let is_disproved = was_down && managed.endpoint.is_none();
        self.advance(&id).await;
        if is_disproved && let Err(error) = self.forget_endpoint(&id).await {
            tracing::warn!(%error, monitor = %id, "failed to delete the stored token endpoint");
        }
        self.store_issuers(&id).await;
    }

    fn update_renewal(&mut self, id: &MonitorId, change: impl FnOnce(&mut Renewal, Ms)) {
        if let Some(managed) = self.managed.get_mut(id) {
            change(&mut managed.renewal, now());
            self.schedule(id);
        }
    }

    /// Stops managing a credential, but leaves its entry in the store.
    fn unmanage(&mut self, id: &MonitorId) {
        self.managed.remove(id);
        self.unschedule(id);
    }

    fn schedule(&mut self, id: &MonitorId) {
        self.unschedule(id);
        let managed = self.managed.get(id);
        if let Some(due) = managed.and_then(ManagedCredential::poll_timeout) {
            self.due.insert((due, id.clone()));
            self.due_at.insert(id.clone(), due);
        }
    }

    fn unschedule(&mut self, id: &MonitorId) {
        if let Some((id, due)) = self.due_at.remove_entry(id) {
            self.due.remove(&(due, id));
        }
    }

    fn publish(&self, id: &MonitorId) {
        let Some(managed) = self.managed.get(id) else {
            return;
        };
        self.credentials.record_issuer(id, managed.issuer_change());
        self.credentials.publish(id, managed.status());
    }

    fn sleep_duration(&self) -> Duration {
        if !self.credentials.lock().changed.is_empty() {
            return RETRY_DELAY;
        }
        if self.is_full() {
            return MAX_SLEEP; // a finished request wakes the loop
        }
        let due = self.due.first().map(|(due, _)| due.saturating_sub(now()));
        due.map_or(MAX_SLEEP, |pause| {
            Duration::from_millis(pause).min(MAX_SLEEP)
        })
    }
}

fn log_refusal(monitor: &model::Monitor, refusal: &auth::Refusal) {
    let hidden = UrlSecrets::for_readers(&monitor.id, &monitor.spec).hide(&refusal.detail);
    let detail = hidden.as_deref().unwrap_or(&refusal.detail);
    tracing::warn!(
        monitor = %monitor.id, reason = %refusal.reason, %detail,
        "failed to obtain an access token for the monitor"
    );
}

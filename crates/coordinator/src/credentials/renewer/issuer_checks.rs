//! Schedules the checks of authorization servers. A token can last for days, so token requests alone
//! would show too late that users cannot sign in.

use std::collections::BTreeMap;

use auth::TokenEndpoint;
use auth::renewal::{Ms, Renewal};
use futures_util::future::Either;
use model::MonitorId;
use serde_json::Value;
use store::{Store as _, StoreError, Transaction};

use super::{Renewer, now};
use crate::base::table::{OnCorrupt, Table};
use crate::credentials::entry::Entry;
use crate::credentials::issuer_check::{self, Checked};
use crate::credentials::token_source;

/// Time between the checks of one token endpoint.
pub(super) const CHECK_INTERVAL: Ms = 20_000;
/// Time until an endpoint that has never responded to a check is tried again.
const FIRST_CHECK_RETRY_DELAY: Ms = 600_000;
/// Maximum number of checks in flight. Half of them may be first checks.
const MAX_CHECKS: usize = 256;

/// The endpoints that have passed a check, by monitor name.
const ENDPOINTS: Table<Value> = Table::named("token-endpoints", OnCorrupt::Ignore);

/// The monitors that share a check, each with the version of its credential.
type Group = Vec<(MonitorId, u64)>;

/// A finished check. It used the settings of the first monitor.
pub(super) type FinishedCheck = (Group, Checked);

impl Renewer {
    /// Starts the checks that are due. Call this every [`CHECK_INTERVAL`].
    pub(super) fn start_checks(&mut self) {
        self.recheck_issuers();

        let at = now();
        let (mut groups, mut new) = (BTreeMap::<_, Group>::new(), Vec::new());
        for (id, managed) in self
            .managed
            .iter()
            .filter(|(_, managed)| managed.needs_checks() || managed.awaits_endpoint())
        {
            let member = (id.clone(), managed.version);
            match &managed.endpoint {
                Some(endpoint) => {
                    let key = (
                        endpoint.url().clone(),
                        managed.has_own_path().then(|| id.clone()),
                    );
                    groups.entry(key).or_default().push(member);
                }
                None if managed.first_check_at <= at => new.push(vec![member]),
                None => {}
            }
        }
        self.check_round = self.check_round.wrapping_add(1);
        let mut groups: Vec<Group> = groups.into_values().collect();
        // Taking turns keeps one unreachable target, or the limit, from hiding a server for good.
        let skipped = self.check_round.wrapping_mul(MAX_CHECKS) % groups.len().max(1);
        groups.rotate_left(skipped);
        for group in &mut groups {
            let turn = self.check_round % group.len();
            group.rotate_left(turn);
        }
        let new = new.into_iter().take(MAX_CHECKS / 2);
        let room = MAX_CHECKS.saturating_sub(self.checks.len());
        for group in groups.into_iter().chain(new).take(room) {
            self.start_check(group);
        }
    }

    fn start_check(&mut self, group: Group) {
        let (managed, Ok(dialer)) = (&self.managed[&group[0].0], &self.dialer) else {
            return;
        };
        let Some(source) = managed.source.clone() else {
            return;
        };
        let net = token_source::net(dialer.clone(), &managed.monitor.spec, &source);
        let check = match managed.endpoint.clone() {
            Some(endpoint) => Either::Left(issuer_check::again(net, source, endpoint)),
            None => Either::Right(issuer_check::first(net, source)),
        };
        self.checks.spawn(async move { (group, check.await) });
    }

    /// Returns the endpoint that passed a check before the coordinator started.
    pub(super) async fn stored_endpoint(
        &self,
        id: &MonitorId,
        entry: &Entry,
    ) -> Result<Option<TokenEndpoint>, StoreError> {
        // The tokens are discarded whenever the settings change.
        if entry.record.is_none() {
            return self.forget_endpoint(id).await.map(|()| None);
        }
        let row = ENDPOINTS.get(&self.store, id.as_str()).await?;
        Ok(row.and_then(TokenEndpoint::from_json))
    }

    pub(super) async fn forget_endpoint(&self, id: &MonitorId) -> Result<(), StoreError> {
        if ENDPOINTS.get(&self.store, id.as_str()).await?.is_some() {
            self.store_endpoint(id, None).await?;
        }
        Ok(())
    }

    async fn store_endpoint(&self, id: &MonitorId, row: Option<&Value>) -> Result<(), StoreError> {
        let transaction = ENDPOINTS.write(Transaction::new(), id.as_str(), row)?;
        self.store.commit(transaction).await.map(drop)
    }

    pub(super) async fn handle_check(&mut self, (mut group, checked): FinishedCheck) {
        if matches!(checked, Checked::Unusable) {
            // Only the first monitor's target has moved. The others get their own turn.
            group.truncate(1);
        }

        let at = now();
        for (id, version) in group {
            let Some(managed) = self
                .managed
                .get_mut(&id)
                .filter(|managed| managed.version == version)
            else {
                continue;
            };
            let has_returned = managed.has_failed_check && matches!(checked, Checked::Up(_));
            // Without any response, the coordinator may also have reached neither server.
            managed.has_failed_check = matches!(checked, Checked::Down(..) | Checked::Inconclusive);
            if has_returned && managed.awaits_endpoint() {
                self.update_renewal(&id, Renewal::handle_replaced);
                continue;
            }
            if !managed.needs_checks() {
                continue;
            }

            match &checked {
                Checked::Up(endpoint) => {
                    let before = managed.endpoint.as_ref().and_then(|it| it.usual);
                    let own = managed.endpoint.get_or_insert_with(|| endpoint.clone());
                    own.usual = endpoint.usual;
                    let row = (before != own.usual).then(|| own.to_json());
                    self.credentials.record_check(&id, None, at);
                    if row.is_some()
                        && let Err(error) = self.store_endpoint(&id, row.as_ref()).await
                    {
                        tracing::warn!(%error, monitor = %id, "failed to store the token endpoint");
                    }
                }
                Checked::Down(..) if managed.endpoint.is_none() => {}
                Checked::Down(cause, problem) => {
                    self.credentials
                        .record_check(&id, Some((*cause, problem)), at);
                }
                Checked::Unusable => {
                    if managed.endpoint.take().is_none() {
                        managed.first_check_at = at + FIRST_CHECK_RETRY_DELAY;
                    }
                    // A renewal reports the change of the issuer. It must not use a cached discovery.
                    if let Some(authorizer) = managed.authorizer()
                        && authorizer.pin().is_some_and(|pin| pin.other.is_some())
                    {
                        authorizer.reject();
                        self.update_renewal(&id, Renewal::handle_replaced);
                    }
                }
                Checked::Inconclusive => {}
            }
        }
    }
}

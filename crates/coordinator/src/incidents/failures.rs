//! Keeps examples of the failures behind each incident for as long as the incident is stored.
//!
//! Those of an incident's lead monitor, and of the members of a small incident, are stored together with
//! their transitions, so that the next message has them. A background task adds those of the other monitors, and later ones.

mod kept;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use api_types::failures::IncidentDetail;
use api_types::incidents::{Incident, IncidentKind, MemberState};
use incident::{Affected, Engine};
use model::response::probe_command;
use store::{Store as _, StoreError, Transaction};

use self::kept::Kept;
use super::Incidents;
use crate::base::table::{OnCorrupt, Table};
use crate::control::feed::FeedTransition;
use crate::status::detail::DetailRequest;
use crate::status::failures::MAX_FAILURES;

/// The failures of each monitor in each incident, by `ID NAME`.
const FAILURES: Table<Vec<Kept>> = Table::named("incident-failures", OnCorrupt::Skip);
/// How long a transition waits for the replica that has its monitor's failures.
const FETCH_TIMEOUT: Duration = Duration::from_millis(250);
/// Number of monitors that the background task handles at once, and the pause after them. It gets
/// through 10,000 before the first of them could resolve its incident.
const PAGE_SIZE: usize = 64;
const PAGE_DELAY: Duration = Duration::from_millis(100);
/// How long the background task waits for the replicas of one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after all monitors.
const PASS_DELAY: Duration = Duration::from_secs(2);
/// Maximum number of monitors from which an incident's failures are chosen.
const MAX_SOURCES: usize = 8;

/// A hash of the failures that were last offered to each row, so that an unchanged one is not read.
type Offered = BTreeMap<String, u64>;

fn row_key(id: u64, monitor: &str) -> String {
    format!("{id:020} {monitor}")
}

/// Adds the deletion of a monitor's failures in an incident to `transaction`.
pub(super) fn delete(transaction: Transaction, id: u64, monitor: &str) -> Transaction {
    FAILURES.delete(transaction, row_key(id, monitor))
}

fn summarise(affected: &Affected, found: &[Kept]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let kinds = found.iter().map(|it| {
        (
            it.key,
            it.is_past,
            &it.failure.regions,
            it.failure.headers.len(),
            it.failure
                .address
                .filter(|_| it.failure.http_status.is_none()),
        )
    });
    (&affected.reason, kinds.collect::<BTreeSet<_>>()).hash(&mut hasher);
    hasher.finish()
}

impl Incidents {
    /// Adds up to three distinct failures of the incident's monitors, which are those that its
    /// reader may see. Those with its reason come first, and then the present and the widest.
    pub(crate) async fn with_failures(
        &self,
        incident: Incident,
    ) -> Result<IncidentDetail, StoreError> {
        let mut all = self.stored_failures(&incident).await?;
        all.sort_by_key(|it| Some(it.failure.reason.to_string()) != incident.reason);
        let mut keys = BTreeSet::new();
        let distinct = all.into_iter().filter(|it| keys.insert(it.key));
        let mut detail = self.with_paths(incident).await?;
        detail.failures = distinct.map(|it| it.failure).take(MAX_FAILURES).collect();
        Ok(detail)
    }

    /// Adds all candidates for a message. The outbox chooses among them for each channel, which may
    /// not receive the lead monitor.
    pub(super) async fn for_message(
        &self,
        incident: Incident,
    ) -> Result<IncidentDetail, StoreError> {
        let all = self.stored_failures(&incident).await?;
        let mut detail = self.with_paths(incident).await?;
        detail.failures = all.iter().map(|it| it.failure.brief()).collect();
        Ok(detail)
    }

    /// Returns the words in the failures of the incident's monitors, which are those that its reader may see.
    pub(super) async fn failure_texts(
        &self,
        incident: &Incident,
    ) -> Result<Vec<String>, StoreError> {
        let all = self.stored_failures(incident).await?.into_iter();
        let texts = all.flat_map(|Kept { failure, .. }| {
            let (headline, status) = (failure.headline(), failure.status().unwrap_or_default());
            let request_id = failure.request_id.unwrap_or_default();
            [
                headline,
                status,
                request_id,
                failure.trace_id.unwrap_or_default(),
                failure.excerpt,
                failure.detail,
                failure.body,
            ]
        });
        Ok(texts.collect())
    }

    /// Returns the failures of up to [`MAX_SOURCES`] of the incident's monitors, the lead's first.
    async fn stored_failures(&self, incident: &Incident) -> Result<Vec<Kept>, StoreError> {
        let lead = incident.evidence.as_ref().map(|it| &it.monitor);
        let mut members: Vec<_> = incident.members.iter().collect();
        members.retain(|_| incident.kind == IncidentKind::Availability);
        members.sort_by_key(|it| (Some(&it.monitor) != lead, it.state != MemberState::Failing));
        let mut all = Vec::new();
        for member in members.into_iter().take(MAX_SOURCES) {
            let key = row_key(incident.id, &member.monitor);
            let row = FAILURES.get(&self.sources.store, &key).await?;
            let mut row = row.unwrap_or_default();
            row.sort_by_key(|it| {
                (
                    it.is_past,
                    Reverse((it.failure.regions.len(), it.failure.at)),
                )
            });
            all.extend(row);
        }
        Ok(all)
    }

    /// Adds to `transaction` the failures of the monitors that have a transition and that a message can quote.
    pub(super) async fn keep_quoted_failures(
        &self,
        engine: &Engine,
        transitions: &[FeedTransition],
        mut transaction: Transaction,
    ) -> Result<Transaction, StoreError> {
        let names: BTreeSet<&str> = transitions.iter().map(|it| it.monitor.as_str()).collect();
        let mut quoted = engine.affected_leads(|name| names.contains(name));
        quoted.extend(engine.affected_followers(MAX_SOURCES, |name| names.contains(name)));
        for (affected, found) in self.recent_failures(&quoted, FETCH_TIMEOUT).await {
            if let Some((_, row)) = self.updated_row(affected, found).await? {
                let key = row_key(affected.incident, &affected.monitor);
                transaction = FAILURES.put(transaction, key, &row)?;
            }
        }
        Ok(transaction)
    }

    /// Keeps the failures of all monitors in current incidents. Returns only after a permanent store
    /// error.
    pub(crate) async fn run_failures(self: Arc<Self>) -> anyhow::Result<()> {
        let (mut offered, mut announced) = Default::default();
        loop {
            tokio::time::sleep(PASS_DELAY).await;
            let pass = async {
                Ok::<_, StoreError>((
                    self.announce_traces(&announced).await?,
                    self.keep_all_failures(&offered).await?,
                ))
            };
            match pass.await {
                Ok(done) => (announced, offered) = done,
                Err(error) if error.is_retryable() => {
                    tracing::warn!(%error, "cannot store the failures of incidents; retrying");
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn keep_all_failures(&self, before: &Offered) -> Result<Offered, StoreError> {
        let (notifier, mut offered) = (&self.sources.notifier, Offered::new());
        let (all, mut sizes) = (
            self.read(Engine::affected).await?,
            BTreeMap::<u64, usize>::new(),
        );
        for affected in &all {
            *sizes.entry(affected.incident).or_default() += 1;
        }
        for page in all.chunks(PAGE_SIZE) {
            let (mut transaction, mut hashes) = (Transaction::new(), Vec::new());
            for (affected, found) in self.recent_failures(page, PAGE_TIMEOUT).await {
                let key = row_key(affected.incident, &affected.monitor);
                let hash = summarise(affected, &found);
                if before.get(&key) != Some(&hash)
                    && let Some((stored, row)) = self.updated_row(affected, found).await?
                {
                    transaction = transaction.require(FAILURES.collection(), &key, stored);
                    transaction = FAILURES.put(transaction, &key, &row)?;
                    // The outbox would read a large incident again for every page.
                    if affected.is_lead || sizes[&affected.incident] <= MAX_SOURCES {
                        transaction = notifier.incident_changed(transaction, affected.incident);
                    }
                }
                hashes.push((key, hash));
            }
            // After a conflict, the next pass repeats the work.
            if transaction.is_empty()
                || self.sources.store.commit(transaction).await?.is_committed()
            {
                offered.extend(hashes);
            }
            tokio::time::sleep(PAGE_DELAY).await;
        }
        Ok(offered)
    }

    /// Returns the failures that the monitors have had during their problems.
    async fn recent_failures<'a>(
        &self,
        monitors: &'a [Affected],
        timeout: Duration,
    ) -> Vec<(&'a Affected, Vec<Kept>)> {
        let (status, mut asked, mut requests) = (&self.sources.status, Vec::new(), Vec::new());
        for affected in monitors {
            // A request for a stale monitor would wait for its replica.
            let row = status.summaries().get(&affected.monitor);
            if let (Some(false), Ok(id)) = (row.map(|it| it.is_stale), affected.monitor.parse()) {
                asked.push(affected);
                requests.push(DetailRequest {
                    monitor: id,
                    twin: None,
                    with_failures: true,
                    is_brief: true,
                });
            }
        }
        let details = asked
            .into_iter()
            .zip(status.details_within(&requests, timeout).await);
        let found = details.filter_map(|(affected, detail)| {
            let found = kept::during(affected, detail.ok()??.failures);
            (!found.is_empty()).then_some((affected, found))
        });
        found.collect()
    }

    /// Returns a row as it is stored and with `found` added, or `None` if that changes nothing.
    async fn updated_row(
        &self,
        affected: &Affected,
        found: Vec<Kept>,
    ) -> Result<Option<(Option<Vec<u8>>, Vec<Kept>)>, StoreError> {
        let key = row_key(affected.incident, &affected.monitor);
        let stored = self
            .sources
            .store
            .read_entry(FAILURES.collection(), &key)
            .await?;
        let before = stored.as_ref().and_then(|row| FAILURES.decode(&key, row));
        let before = before.unwrap_or_default();
        let mut row = before.clone();
        row.iter_mut().for_each(|it| it.is_past = true);
        for new in found {
            kept::merge(&mut row, new, affected.reason.as_deref());
        }
        if row.iter().any(|it| it.failure.command.is_empty())
            && let Some(monitor) = self.monitor(&affected.monitor).await?
        {
            let failures = row.iter_mut().map(|it| &mut it.failure);
            for failure in failures.filter(|it| it.command.is_empty()) {
                // A URI or a prompt's arguments may hold a secret, so a variable stands for them.
                let (tool, read) = match failure.method.as_deref() {
                    Some("resources/read") => (None, " --read-resource \"$URI\""),
                    Some("prompts/get") => (None, " --get-prompt \"$PROMPT\""),
                    Some(_) | None => (failure.tool.as_deref(), ""),
                };
                failure.command = probe_command(&monitor.spec, tool) + read;
                if tool.is_some() && monitor.spec.always_fails_on_error_result() {
                    failure.command += " --fail-on-error-result";
                }
            }
        }
        kept::fit(&mut row);
        Ok((row != before).then_some((stored, row)))
    }
}

//! Records, updates and lists deploy markers.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::deploys::{Deploy, DeployKind, DeployList, DeployRequest, DeployResult};
use deploy_gate::{marker_key, update_marker};
use model::MonitorId;
use model::monitor::FieldError;
use notify::Event;
use store::{Collection, Store as _, StoreError, Transaction};

use super::gates::SHORT_HISTORY;
use super::records::{Record, Records};
use super::request::check_texts;
use super::{DeployError, Deploys, RETENTION_MS, RecordFilter, Requester, Written, now_ms};
use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};

/// Maximum number of monitors of one deploy.
const MAX_MONITORS: usize = 100;
/// Number of running deploys whose key is remembered. It is several times the limit of running gates.
const MAX_DEPLOYERS: usize = 1000;
const MAX_URL_BYTES: usize = 2048;
/// How far a client's clock may be ahead, in milliseconds. Such a time is replaced by the present.
const MAX_SKEW_MS: u64 = 300_000;

impl Record for Deploy {
    const NOUN: &'static str = "deploy";
    const VALUES: Table<Self> = Table::named("deploys", OnCorrupt::Skip);
    const INDEX: Collection = Collection::named("deploy-index");

    fn id(&self) -> u64 {
        self.id
    }

    fn at_ms(&self) -> u64 {
        unix_ms(self.at.0)
    }

    fn index_names(&self) -> Vec<String> {
        self.monitors.clone()
    }

    /// The caller removes the names of the other monitors.
    fn is_visible_to(&self, requester: &Requester) -> bool {
        self.monitors.iter().any(|name| requester.allows(name))
    }
}

impl Deploys {
    /// Returns a monitor's newest deploy from `before_ms` or earlier, however old it is.
    pub(crate) async fn latest(
        &self,
        monitor: &str,
        before_ms: u64,
    ) -> Result<Option<Deploy>, StoreError> {
        Ok(self.deploys.until(Some(monitor), before_ms, 1).await?.pop())
    }

    /// Returns a deploy in its current state.
    pub(crate) async fn deploy(&self, id: u64) -> Result<Option<Deploy>, StoreError> {
        self.deploys.read(id).await
    }

    /// Returns a page of deploys, newest first.
    pub(crate) async fn list(
        &self,
        requester: &Requester,
        filter: &RecordFilter,
    ) -> Result<DeployList, DeployError> {
        let (mut deploys, next_after) = self.deploys.list(requester, filter).await?;
        for deploy in &mut deploys {
            deploy.monitors.retain(|name| requester.allows(name));
        }
        Ok(DeployList {
            deploys,
            next_after,
        })
    }

    /// Records a deploy, or updates the one that the request repeats.
    pub(crate) async fn record(
        &self,
        requester: &Requester,
        request: DeployRequest,
    ) -> Result<(Deploy, Written), DeployError> {
        let is_running = request.result == Some(DeployResult::Running);
        let (deploy, written) = self.write_marker(requester, request).await?;
        if is_running {
            let mut deployers = self.deployers.lock();
            deployers.insert((deploy.id, requester.actor.clone()));
            if deployers.len() > MAX_DEPLOYERS {
                deployers.pop_first();
            }
        }
        Ok((deploy, written))
    }

    /// Returns whether the key with this name recorded a running deploy.
    pub(super) fn is_deployer(&self, key_name: &str, deploy: &Deploy) -> bool {
        deploy.actor.as_deref() == Some(key_name)
            || self
                .deployers
                .lock()
                .contains(&(deploy.id, key_name.to_owned()))
    }

    async fn write_marker(
        &self,
        requester: &Requester,
        request: DeployRequest,
    ) -> Result<(Deploy, Written), DeployError> {
        for monitor in &request.monitors {
            requester.require(monitor.as_str())?;
        }
        DeployError::unless_empty(problems(&request, now_ms()))?;
        for monitor in &request.monitors {
            let known = self.store.monitor(monitor).await?;
            known.ok_or_else(|| DeployError::NoMonitor(monitor.to_string()))?;
        }
        let _writing = self.marker_writes.lock().await;
        if let Some(before) = self.repeated(requester, &request).await? {
            let mut deploy = before.clone();
            update_marker(&mut deploy, request);
            if deploy == before {
                return Ok((deploy, Written::Unchanged));
            }
            let transaction = Records::put(Transaction::new(), &deploy)?;
            self.commit(transaction).await?;
            self.announce(&deploy);
            return Ok((deploy, Written::Updated));
        }
        let (id, transaction) = self.deploys.allocate().await?;
        let deploy = create(id, requester, request)?;
        let event = Event::Deploy {
            deploy: Box::new(deploy.clone()),
        };
        let transaction = Records::put(transaction, &deploy)?;
        self.commit(self.notifier.publish(transaction, event))
            .await?;
        self.notifier.wake();
        self.announce(&deploy);
        self.stats.lock().count_deploy(&deploy);
        Ok((deploy, Written::Created))
    }

    /// Passes a deploy that was just written to the metrics, the evaluators and the agents.
    fn announce(&self, deploy: &Deploy) {
        self.publish_marker(deploy);
        self.assigner.announce_deploy(&deploy.monitors, now_ms());

        if deploy.result != DeployResult::Running {
            self.finished.lock().extend(deploy.monitors.iter().cloned());
        }
    }

    /// Returns the monitors whose deploy has finished since the last call.
    pub(crate) fn take_finished(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.finished.lock())
    }

    /// Returns the deploy that a request repeats for each of its monitors.
    async fn repeated(
        &self,
        requester: &Requester,
        request: &DeployRequest,
    ) -> Result<Option<Deploy>, StoreError> {
        let mut repeated: Option<Deploy> = None;
        for monitor in request.monitors.iter().map(MonitorId::as_str) {
            let addressed = match request.at {
                Some(at) => self.latest(monitor, unix_ms(at.0)).await?.map(|it| it.id),
                None => None,
            };
            let history = self.history(monitor, SHORT_HISTORY, &[addressed]).await?;
            let own = history.repeated_marker(request);
            let Some(own) = own.filter(|own| repeated.as_ref().is_none_or(|it| it.id == own.id))
            else {
                return Ok(None);
            };
            repeated = Some(own.clone());
        }
        // A restricted key must not change what the deploy reports for other monitors.
        Ok(repeated.filter(|deploy| deploy.monitors.iter().all(|name| requester.allows(name))))
    }
}

fn create(id: u64, requester: &Requester, request: DeployRequest) -> Result<Deploy, DeployError> {
    let kind = request.kind.unwrap_or_default();
    let version = request.version.as_ref().or(request.revision.as_ref());
    let version = version.map_or("", String::as_str);
    if version.is_empty() && kind == DeployKind::Deploy {
        let detail = "is required for a new deploy; set it or `revision`";
        return Err(DeployError::field("/version", detail));
    }
    let mut monitors: Vec<String> = request.monitors.iter().map(MonitorId::to_string).collect();
    monitors.sort();
    monitors.dedup();
    let at_ms = request
        .at
        .map_or(u64::MAX, |at| unix_ms(at.0))
        .min(now_ms());
    let mut deploy = Deploy::new(id, monitors, version, Time::from_unix_ms(at_ms));
    deploy.key = marker_key(&request).unwrap_or_else(|| format!("{}#{id}", kind.as_str()));
    deploy.actor = Some(requester.actor.clone());
    update_marker(&mut deploy, request);
    Ok(deploy)
}

fn problems(request: &DeployRequest, now_ms: u64) -> Vec<FieldError> {
    let mut problems = check_texts(&[
        ("version", request.version.as_ref()),
        ("key", request.key.as_ref()),
        ("revision", request.revision.as_ref()),
        ("actor", request.actor.as_ref()),
        ("sync", request.sync.as_ref()),
        ("health", request.health.as_ref()),
    ]);
    if !(1..=MAX_MONITORS).contains(&request.monitors.len()) {
        problems.push(FieldError::new("/monitors", "must list 1 to 100 monitors"));
    }
    let allowed = now_ms.saturating_sub(RETENTION_MS)..=now_ms + MAX_SKEW_MS;
    if request
        .at
        .is_some_and(|at| !allowed.contains(&unix_ms(at.0)))
    {
        let detail = "must be within the last 400 days; omit it to use the current time";
        problems.push(FieldError::new("/at", detail));
    }
    if !request.url.as_deref().is_none_or(is_link) {
        let detail =
            "must be an http or https URL of at most 2,048 bytes, without spaces or a password";
        problems.push(FieldError::new("/url", detail));
    }
    problems
}

/// Returns whether `text` is safe to show as a link. It is checked as written, because the URL
/// parser drops some control characters.
pub(super) fn is_link(text: &str) -> bool {
    let is_web =
        |url: url::Url| ["http", "https"].contains(&url.scheme()) && url.password().is_none();
    text.len() <= MAX_URL_BYTES
        && !text.chars().any(|c| c.is_whitespace() || c.is_control())
        && text.parse().is_ok_and(is_web)
}

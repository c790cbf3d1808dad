//! Requests the assets of widgets. Their URLs are untrusted, so every request passes the address
//! policy, carries no credential and ends at the response head.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dial::{Alpn, Dialer, EgressProxy, Origin};
use http::header::{ACCEPT, ORIGIN, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use mcp::{ExchangeId, Head};
use model::{Reason, TargetUrl, WidgetState};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use url::Url;

use super::exposure::Exposure;
use super::finding::Finding;
use super::html::Mode;
use super::responses::{self, SANDBOX_ORIGIN};
use super::rules::{self, Asset, Fetched, Inspection, Policy};
use crate::exchange::{self, EventKind, EventSink};
use crate::job::Job;
use crate::link::Link;
use crate::network::Network;

/// Maximum number of distinct assets in one check.
const MAX_ASSETS: usize = 32;
/// Maximum number of redirects that are followed for one asset.
const MAX_REDIRECTS: usize = 3;
/// Maximum number of requests in one check, including redirects.
const MAX_REQUESTS: usize = 48;
const MAX_CONCURRENT: usize = 4;
/// Timeout for resolving a name before it is passed to an egress proxy.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
const ASSET_TIMEOUT: Duration = Duration::from_secs(10);
const TOTAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Capacity of the event queue. It is minimal, so that the exchange does not read ahead.
const EVENT_QUEUE: usize = 1;

/// The settings and the budget of one check's requests.
pub(super) struct Fetcher {
    dialer: Dialer,
    target: url::Origin,
    /// The overrides for the target's origin.
    network: Network,
    /// Whether the user chose a proxy, behind which the address policy cannot be applied.
    has_chosen_proxy: bool,
    user_agent: HeaderValue,
    exposure: Exposure,
    requests: AtomicUsize,
    permits: Semaphore,
}

impl Fetcher {
    /// Creates the fetcher for a server that was reached at `address`.
    pub(super) fn new(
        dialer: &Dialer,
        job: &Job,
        address: Option<IpAddr>,
        exposure: Exposure,
    ) -> Arc<Self> {
        Arc::new(Self {
            dialer: dialer.led_by(address, job.origin),
            target: job.plan.url.as_url().origin(),
            network: job.network.clone(),
            has_chosen_proxy: job.proxy.is_some(),
            user_agent: job.contact.user_agent(),
            exposure,
            requests: AtomicUsize::new(0),
            permits: Semaphore::new(MAX_CONCURRENT),
        })
    }

    /// Requests each distinct asset once, up to the limit. Returns `None` if a task fails.
    pub(super) async fn fetch_all(
        self: Arc<Self>,
        widgets: &[Inspection],
    ) -> Option<BTreeMap<Asset, Fetched>> {
        let deadline = Instant::now() + TOTAL_TIMEOUT;
        let mut tasks = JoinSet::new();
        for asset in select_assets(widgets) {
            let users = widgets
                .iter()
                .filter(|widget| widget.assets.contains(&asset));
            let policies = users.map(|widget| Arc::clone(&widget.policy)).collect();
            tasks.spawn(Arc::clone(&self).fetch(asset, policies, deadline));
        }
        let mut fetched = BTreeMap::new();
        while let Some(joined) = tasks.join_next().await {
            let (asset, result) = joined.ok()?;
            fetched.insert(asset, result);
        }
        Some(fetched)
    }

    async fn fetch(
        self: Arc<Self>,
        asset: Asset,
        policies: Vec<Arc<Policy>>,
        deadline: Instant,
    ) -> (Asset, Fetched) {
        let mut redirects = Vec::new();
        let fetching = async {
            let _permit = self.permits.acquire().await;
            timeout(
                ASSET_TIMEOUT,
                Box::pin(self.follow(&asset, policies, &mut redirects)),
            )
            .await
        };
        let finding = match timeout_at(deadline, fetching).await {
            Ok(Ok(finding)) => finding,
            Ok(Err(_)) => Some(responses::asset_failure(
                Reason::HttpTimeoutHeaders,
                self.exposure,
            )),
            Err(_) => Some(Finding::unchecked(
                "the check ran out of time; check why the assets are slow",
            )),
        };
        (asset, Fetched { redirects, finding })
    }

    /// Requests an asset, and follows its redirects as long as one widget's policy allows them.
    async fn follow(
        &self,
        asset: &Asset,
        mut policies: Vec<Arc<Policy>>,
        redirects: &mut Vec<Url>,
    ) -> Option<Finding> {
        if self.has_chosen_proxy {
            return Some(Finding::unchecked(
                "assets are not requested through a proxy; probe without --proxy",
            ));
        }

        let mut note = None;
        for _ in 0..=MAX_REDIRECTS {
            let url = redirects.last().unwrap_or(&asset.url);
            let head = match self.get(url, asset.loading.mode).await {
                Ok(head) => head,
                Err(finding) => return Some(finding),
            };
            if self.refuses_origin(url, asset.loading.mode, &head).await {
                return Some(responses::allowlist_note());
            }

            let location = head
                .header("location")
                .and_then(|text| rules::resolve(text, Some(url)));
            let (301..=303 | 307 | 308, Some(next)) = (head.status.as_u16(), location) else {
                return responses::asset_response(&head, asset.loading).or(note);
            };
            match responses::cross_origin(&head, asset.loading.mode) {
                Some(finding) if finding.state != WidgetState::Ok => return Some(finding),
                other => note = note.or(other),
            }

            if next == asset.url || redirects.contains(&next) {
                return Some(Finding::broken(
                    "the asset redirects in a loop; correct the redirect",
                ));
            }
            if next.as_str().len() > model::target::MAX_URL_BYTES {
                return Some(Finding::over_limit());
            }
            policies.retain(|policy| policy.rejection(&next, true).is_none());
            redirects.push(next);
            if policies.is_empty() {
                // Each widget reports its own rejection.
                return None;
            }
        }
        Some(Finding::unchecked(
            "the asset has more redirects than the check follows; use its final URL",
        ))
    }

    /// Returns whether an error is only the response of an allowlist to the check's invented origin.
    async fn refuses_origin(&self, url: &Url, mode: Mode, head: &Head) -> bool {
        mode != Mode::NoCors
            && matches!(head.status.as_u16(), 403 | 500)
            && Box::pin(self.get(url, Mode::NoCors))
                .await
                .is_ok_and(|plain| plain.is_success())
    }

    /// Requests one URL, within the check's budget.
    async fn get(&self, url: &Url, mode: Mode) -> Result<Head, Finding> {
        if self.requests.fetch_add(1, Ordering::Relaxed) >= MAX_REQUESTS {
            return Err(Finding::over_limit());
        }

        let link = self.link(url).await?;
        self.request(link, url, mode)
            .await
            .map_err(|reason| responses::asset_failure(reason, self.exposure))
    }

    async fn link(&self, url: &Url) -> Result<Link, Finding> {
        let is_target = url.origin() == self.target;
        let network = if is_target {
            self.network.clone()
        } else {
            Network::default()
        };
        let url: TargetUrl = url.as_str().parse().map_err(|_| Finding::over_limit())?;
        let endpoint = EgressProxy::route(&self.dialer, &url, None)
            .ok_or_else(Finding::over_limit)?
            .detoured(&network.connect_to)
            .named(network.sni.clone());
        if endpoint.proxy().is_some() && !is_target {
            // The proxy would connect to any address that the name has.
            let direct = endpoint.clone().through(None);
            let lookup = self.dialer.addresses(&direct, Origin::Remote);
            if !matches!(timeout(LOOKUP_TIMEOUT, lookup).await, Ok(Ok(_))) {
                return Err(Finding::unchecked(
                    "the agent uses a proxy and found no allowed address for the asset; check its URL and the agent's DNS",
                ));
            }
        }
        // HTTP/2 would buffer a whole window of the body.
        Ok(Link::new(
            self.dialer.clone(),
            endpoint,
            Origin::Remote,
            Alpn::Http1,
            &network,
        ))
    }

    /// Sends one `GET`, and closes the connection once the response head has arrived.
    async fn request(&self, link: Link, url: &Url, mode: Mode) -> Result<Head, Reason> {
        let request = mcp::Request {
            method: Method::GET,
            url: url.clone(),
            headers: HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static("*/*"))]),
            body: Vec::new(),
        };
        let mut headers = HeaderMap::from_iter([(USER_AGENT, self.user_agent.clone())]);
        if mode != Mode::NoCors {
            headers.insert(ORIGIN, HeaderValue::from_static(SANDBOX_ORIGIN));
        }

        let (sink, mut events) = mpsc::channel(EVENT_QUEUE);
        let sink = EventSink::new(ExchangeId::BESIDE, sink);
        let mut task = Box::pin(exchange::run(
            Arc::new(link),
            request,
            Arc::new(headers),
            sink,
        ));
        let mut is_finished = false;
        loop {
            tokio::select! {
                biased;
                event = events.recv() => match event.ok_or(Reason::ProberInternal)?.kind {
                    EventKind::Head(head) => return Ok(head),
                    EventKind::Failed(fault) => return Err(fault.reason),
                    EventKind::Phase(_) | EventKind::Retried | EventKind::Chunk(_) | EventKind::End => {}
                },
                () = &mut task, if !is_finished => is_finished = true,
            }
        }
    }
}

/// Returns the assets to request. Widgets take turns, so that one cannot use up the limit.
/// Previous widgets get the remainder.
fn select_assets(widgets: &[Inspection]) -> Vec<Asset> {
    let (previous, current): (Vec<_>, Vec<_>) =
        widgets.iter().partition(|widget| widget.is_previous());
    let turns = [&current, &previous].into_iter().flat_map(|group| {
        (0..MAX_ASSETS).flat_map(move |turn| {
            group
                .iter()
                .filter_map(move |widget| widget.assets.get(turn))
        })
    });

    let mut assets = Vec::new();
    for asset in turns {
        if assets.len() < MAX_ASSETS && !assets.contains(asset) {
            assets.push(asset.clone());
        }
    }
    assets
}

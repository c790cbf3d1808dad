//! Builds and caches the public status pages.
//!
//! This layer decides what is public. It copies that into a [`status_page::Page`], from which all
//! public responses are rendered.

mod current;
mod files;
mod history;
mod incidents;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use model::MonitorId;
use parking_lot::Mutex;
use resource::{Resource, StatusPageSpec};
use status_page::{Page, State};
use store::DynStore;
use tokio::time::Instant;
use url::Url;

use crate::incidents::Incidents;
use crate::monitors::maintenance::MaintenanceSchedule;
use crate::resources::Resources;
use crate::status::reader::StatusReader;
use current::Current;
pub(crate) use files::{File, Files};
use history::Histories;

/// A page is rendered again at this age, even if nothing has changed.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(30);
/// Minimum time between two checks of whether a page has changed.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The next check waits this many times as long as the last one took, so that a large page uses
/// about 2% of a core.
const CHECK_BACKOFF: u32 = 50;
/// Time until the next attempt after a page could not be built.
const RETRY_DELAY: Duration = Duration::from_secs(5);

type Spec = Arc<Resource<StatusPageSpec>>;
type SharedCache = Arc<tokio::sync::Mutex<Cache>>;

/// The components from which pages are built.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) store: DynStore,
    pub(crate) resources: Arc<Resources>,
    pub(crate) status: StatusReader,
    pub(crate) maintenance: Arc<MaintenanceSchedule>,
    pub(crate) incidents: Arc<Incidents>,
}

/// Builds the public status pages on demand.
#[derive(Debug)]
pub(crate) struct StatusPages {
    sources: Sources,
    public_url: Option<Url>,
    /// The origin of the public listener, once it is serving.
    listener: OnceLock<String>,
    caches: Mutex<BTreeMap<String, (Spec, SharedCache)>>,
}

/// The cached state of one version of one page's spec.
#[derive(Debug, Default)]
struct Cache {
    /// The latest files, and the data that they show.
    built: Option<(Arc<Files>, Current)>,
    next_check: Option<Instant>,
    histories: Histories,
}

impl StatusPages {
    pub(crate) fn new(sources: Sources, public_url: Option<Url>) -> Self {
        Self {
            sources,
            public_url,
            listener: OnceLock::new(),
            caches: Mutex::default(),
        }
    }

    /// Records the address of the public listener.
    pub(crate) fn set_listener(&self, address: SocketAddr, has_tls: bool) {
        let scheme = if has_tls { "https" } else { "http" };
        self.listener
            .get_or_init(|| format!("{scheme}://{address}"));
    }

    /// Returns the URL of a page for operators, or `None` if there is no public listener.
    pub(crate) fn url(&self, name: &str) -> Option<String> {
        let listener = self.listener.get()?;
        let base = self.public_url.as_ref().map_or(&**listener, Url::as_str);
        Some(format!("{}/status/{name}", base.trim_end_matches('/')))
    }

    /// Returns the URL that a page publishes. It never contains the listener's own address.
    fn published_url(&self, page: &Spec) -> Option<String> {
        let base = self.public_url.as_ref();
        match &page.spec.domain {
            Some(domain) => Some(format!("{}://{domain}/", base.map_or("https", Url::scheme))),
            None => base.and_then(|_| self.url(&page.name)),
        }
    }

    /// Returns the page with this name.
    pub(crate) fn named(&self, name: &str) -> Option<Spec> {
        self.sources
            .resources
            .snapshot()
            .status_pages
            .get(name)
            .cloned()
    }

    /// Returns the page whose `domain` is `host`.
    pub(crate) fn at_domain(&self, host: &str) -> Option<Spec> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let resources = self.sources.resources.snapshot();
        let mut pages = resources.status_pages.values();
        pages
            .find(|page| page.spec.domain.as_ref() == Some(&host))
            .cloned()
    }

    /// Returns a page's files. Concurrent callers share one build. If the store cannot be read,
    /// returns the previous files, or `None` if there are none.
    pub(crate) async fn files(self: &Arc<Self>, page: &Spec) -> Option<Arc<Files>> {
        let mut cache = self.cache(page).lock_owned().await;
        if cache.next_check.is_some_and(|at| Instant::now() < at) {
            return cache.files();
        }
        // A client that disconnects must not cancel the build, or the next would repeat it.
        let (pages, page) = (Arc::clone(self), Arc::clone(page));
        let refresh = tokio::spawn(async move {
            cache.next_check = Some(Instant::now() + RETRY_DELAY);
            match pages.refresh(&page, &mut cache).await {
                Ok(next_check) => cache.next_check = Some(next_check),
                Err(error) => {
                    tracing::warn!(page = %page.name, %error, "failed to build a status page");
                    pages.withdraw_stale(&page, &mut cache).await;
                }
            }
            cache.files()
        });
        refresh.await.ok()?
    }

    /// Shows "no data" for the cached components whose monitors no replica evaluates. This needs no
    /// store, so a page does not stay "operational" while a cluster is without its database.
    async fn withdraw_stale(&self, page: &Spec, cache: &mut Cache) {
        let Some((files, shown)) = &mut cache.built else {
            return;
        };
        let summaries = self.sources.status.summaries();
        let is_current = |id: &MonitorId| summaries.get(id.as_str()).is_some_and(|it| !it.is_stale);
        let mut public = files.page.clone();
        for (component, spec) in public.components.iter_mut().zip(&page.spec.components) {
            if !spec.monitors.iter().any(is_current) {
                component.state = State::NoData;
                component.regions.clear();
            }
        }
        if public == files.page {
            return;
        }
        let built_at = files.built_at;
        let rendered = tokio::task::spawn_blocking(move || Files::render(public, built_at));
        if let Ok(Ok(rendered)) = rendered.await {
            *files = Arc::new(rendered);
            // The next successful read must count as a change.
            shown.components.clear();
        }
    }

    /// Returns the cache of `page`, which is empty if its spec has changed.
    fn cache(&self, page: &Spec) -> SharedCache {
        let mut caches = self.caches.lock();
        if let Some((known, cache)) = caches.get(&page.name)
            && Arc::ptr_eq(known, page)
        {
            return Arc::clone(cache);
        }
        let resources = self.sources.resources.snapshot();
        caches.retain(|name, _| resources.status_pages.contains_key(name));
        let cache = Arc::default();
        caches.insert(page.name.clone(), (Arc::clone(page), Arc::clone(&cache)));
        cache
    }

    /// Renders the page if it has changed or expired. Returns the time of the next check.
    async fn refresh(&self, page: &Spec, cache: &mut Cache) -> anyhow::Result<Instant> {
        let (started, now) = (Instant::now(), telemetry::clock::wall());
        let current = Current::read(&self.sources, &page.spec, now).await?;
        let unchanged = cache
            .built
            .as_ref()
            .filter(|(files, shown)| *shown == current && started < files.built_at + MAX_AGE);
        let built_at = if let Some((files, _)) = unchanged {
            files.built_at
        } else {
            let days = usize::from(page.spec.days);
            cache
                .histories
                .update(&self.sources.store, &current.monitors, now, page.spec.days)
                .await?;
            let mut components = current.components.clone();
            for (component, spec) in components.iter_mut().zip(&page.spec.components) {
                component.days = cache.histories.days(&spec.monitors, now, days);
                tokio::task::yield_now().await;
            }
            let public = Page {
                name: page.name.clone(),
                title: status_page::Text::new(&page.spec.title),
                url: self.published_url(page),
                updated: now,
                days,
                components,
                incidents: current.incidents.clone(),
                maintenance: current.maintenance.clone(),
            };
            let files = tokio::task::spawn_blocking(move || Files::render(public, started));
            cache.built = Some((Arc::new(files.await??), current));
            started
        };
        let interval = (started.elapsed() * CHECK_BACKOFF).max(MIN_CHECK_INTERVAL);
        // A build that outlasts `MAX_AGE` must still be served, or every waiting request would
        // repeat it.
        let earliest = started + started.elapsed() * 2;
        Ok((started + interval).min(built_at + MAX_AGE).max(earliest))
    }
}

impl Cache {
    fn files(&self) -> Option<Arc<Files>> {
        self.built.as_ref().map(|(files, _)| Arc::clone(files))
    }
}

//! Builds and caches the public status pages.
//!
//! The crate `status_page` decides what is public. This layer stores its state and supplies its
//! input. All public responses are rendered from the resulting [`status_page::Page`].

mod current;
mod files;
mod members;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_types::incidents::Incident;
use parking_lot::Mutex;
use resource::{Logo, Resource, StatusPageSpec};
use status_page::{ACKNOWLEDGED, Page, Timelines, View, may_show};
use store::{DynStore, StoreError};
use tokio::time::Instant;
use url::Url;

use crate::base::clock::unix_ms;
use crate::base::public_names::{PrivateNames, PublicNames};
use crate::incidents::{Filter, Incidents};
use crate::monitors::maintenance::MaintenanceSchedule;
use crate::record::{Audience, Record};
use crate::resources::Resources;
use crate::scheduling::assignment::Assignments;
use crate::status::reader::StatusReader;
pub(crate) use files::{File, Files};
use members::{Membership, Memberships};

/// A page is rendered again at this age, even if nothing has changed.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(30);
/// Minimum time between two checks of whether a page has changed.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The next check waits this many times as long as the last one took, so that a large page uses
/// about 2% of a core.
const CHECK_BACKOFF: u32 = 50;
/// Time until the next attempt after the store could not be read.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of incidents that are read for a page, including those that it does not publish.
const MAX_INCIDENTS: usize = 1000;

/// How to publish a page that is not served.
pub(crate) const HOW_TO_PUBLISH: &str = "give the page a `domain` that differs from the \
    coordinator's own name, or start the coordinator with --public-listen";

type Spec = Arc<Resource<StatusPageSpec>>;
type SharedCache = Arc<tokio::sync::Mutex<Cache>>;

/// The components from which pages are built.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) store: DynStore,
    pub(crate) resources: Arc<Resources>,
    pub(crate) status: StatusReader,
    pub(crate) record: Arc<Record>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) maintenance: Arc<MaintenanceSchedule>,
    pub(crate) incidents: Arc<Incidents>,
    pub(crate) rollups: Arc<crate::history::rollups::Rollups>,
}

/// The settings that determine where pages are served.
#[derive(Debug)]
pub(crate) struct Addresses {
    pub(crate) public_url: Option<Url>,
    pub(crate) external_url: Option<Url>,
    pub(crate) private_names: PrivateNames,
}

/// Builds the public status pages on demand.
#[derive(Debug)]
pub(crate) struct StatusPages {
    sources: Sources,
    memberships: Memberships,
    addresses: Addresses,
    /// The origin of the public listener, once it is serving.
    listener: OnceLock<String>,
    caches: Mutex<BTreeMap<String, (Spec, SharedCache)>>,
}

/// The cached state of one version of one page's spec.
#[derive(Debug, Default)]
struct Cache {
    /// The latest files, and their page without its history.
    built: Option<(Arc<Files>, Page)>,
    next_check: Option<Instant>,
    /// The internal incidents that were last read.
    incidents: Option<Vec<Incident>>,
}

impl StatusPages {
    /// Creates the service and loads the monitors that the pages have had.
    pub(crate) async fn load(sources: Sources, addresses: Addresses) -> Result<Self, StoreError> {
        Ok(Self {
            memberships: Memberships::load(&sources.store).await?,
            sources,
            addresses,
            listener: OnceLock::new(),
            caches: Mutex::default(),
        })
    }

    /// Records the monitors of the pages until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        self.memberships.run(&self.sources).await;
    }

    /// Records the address of the public listener.
    pub(crate) fn set_listener(&self, address: SocketAddr, has_tls: bool) {
        let scheme = if has_tls { "https" } else { "http" };
        self.listener
            .get_or_init(|| format!("{scheme}://{address}"));
    }

    /// Returns the names at which the API's listener serves only status pages.
    pub(crate) fn public_names(&self) -> PublicNames {
        PublicNames {
            private: self.addresses.private_names.clone(),
            resources: self.sources.resources.subscribe(),
        }
    }

    /// Returns the URL of a page on the API's listener, if its domain is a public name.
    pub(crate) fn shared_url(&self, page: &Spec) -> Option<String> {
        let domain = page.spec.domain.as_deref()?;
        if !self.public_names().contains(domain) {
            return None;
        }
        let base = self.addresses.external_url.as_ref();
        let scheme = base.map_or("https", Url::scheme);
        Some(match base.and_then(Url::port) {
            Some(port) => format!("{scheme}://{domain}:{port}/"),
            None => format!("{scheme}://{domain}/"),
        })
    }

    /// Returns whether a page is served even if it has no domain.
    pub(crate) fn has_listener(&self) -> bool {
        self.listener.get().is_some()
    }

    /// Returns the update that acknowledging an incident can post on a page, if any.
    pub(crate) fn public_acknowledgement(&self, incident: &Incident) -> Option<&'static str> {
        let resources = self.sources.resources.snapshot();
        let mut pages = resources.status_pages.values();
        pages
            .any(|page| may_show(&page.spec, incident) && self.url(&page.name).is_some())
            .then_some(ACKNOWLEDGED)
    }

    /// Returns the URL of a page for operators, or `None` if the page is not served.
    pub(crate) fn url(&self, name: &str) -> Option<String> {
        let Some(listener) = self.listener.get() else {
            return self.shared_url(&self.named(name)?);
        };
        let base = self
            .addresses
            .public_url
            .as_ref()
            .map_or(&**listener, Url::as_str);
        Some(format!("{}/status/{name}", base.trim_end_matches('/')))
    }

    /// Returns the URL that a page publishes. It never contains the listener's own address.
    fn published_url(&self, page: &Spec) -> Option<String> {
        if self.listener.get().is_none() {
            return self.shared_url(page);
        }
        let base = self.addresses.public_url.as_ref();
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

    /// Returns the page whose `domain` is `host`, or the only page if it has no `domain`.
    pub(crate) fn at_domain(&self, host: &str) -> Option<Spec> {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let resources = self.sources.resources.snapshot();
        let mut pages = resources.status_pages.values();
        let is_only = pages.len() == 1;
        pages
            .find(|page| page.spec.domain.as_ref().map_or(is_only, |it| *it == host))
            .cloned()
    }

    /// Returns a page's files. Concurrent callers share one build. Returns `None` if the page has
    /// never been rendered.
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
                }
            }
            cache.files()
        });
        refresh.await.ok()?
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

    /// Updates the logs of a page's monitors, and returns their internal incidents.
    async fn read_incidents(&self, view: View<'_>) -> Result<Vec<Incident>, StoreError> {
        let monitors = BTreeSet::from_iter(view.members.monitors().map(str::to_owned));
        self.sources.record.refresh_cached(&monitors).await?;
        let filter = Filter {
            monitors: Some(monitors),
            from: Some(view.first_day()),
            limit: MAX_INCIDENTS,
            ..Filter::default()
        };

        // A page shows only the notes and responses that were written for its own monitors.
        let is_shown = |name: &str| filter.monitors.iter().any(|own| own.contains(name));
        let (mut incidents, _) = self.sources.incidents.page(&filter, &is_shown).await?;

        let marks = self.sources.incidents.false_alarms().await?;
        incidents.retain(|incident| marks.of(incident).is_none());
        Ok(incidents)
    }

    /// Returns the timelines of a page's monitors, from the logs in memory.
    async fn timelines(&self, membership: &Membership) -> Timelines {
        let (record, mut timelines) = (&self.sources.record, Timelines::new());
        for name in BTreeSet::from_iter(membership.members.monitors()) {
            if let Some(history) = record.cached(name) {
                let audience =
                    Audience::PageSince(membership.joined_at.get(name).copied().unwrap_or(0));
                timelines.insert(name.to_owned(), record.timeline_of(&history, audience));
            }
            tokio::task::coop::consume_budget().await;
        }
        timelines
    }

    /// Returns a page without its history. This needs no store, so a page neither fails nor stays
    /// "operational" while a cluster is without its database.
    async fn current(&self, page: &Spec, incidents: Option<&[Incident]>, view: View<'_>) -> Page {
        let spec = &page.spec;
        let mut public = view.page(&page.name, incidents);
        public.url = self.published_url(page);
        public.link = current::link(spec);
        public.maintenance = current::maintenance(&self.sources, spec, &public).await;
        for (shown, component) in public.components.iter_mut().zip(&spec.components) {
            shown.is_login_only = current::is_login_only(&self.sources, &component.monitors);
        }
        if !spec.regions.is_empty() {
            for (shown, component) in public.components.iter_mut().zip(&spec.components) {
                let monitors = component.monitors.iter();
                let states = monitors
                    .map(|id| (id.clone(), view.state(id.as_str())))
                    .collect();
                shown.regions = current::regions(&self.sources, spec, states).await;
            }
        }
        public
    }

    /// Renders the page if it has changed or expired. Returns the time of the next check.
    async fn refresh(&self, page: &Spec, cache: &mut Cache) -> anyhow::Result<Instant> {
        let (mut started, mut min_interval) = (Instant::now(), MIN_CHECK_INTERVAL);
        let membership = self.memberships.of(&self.sources, &page.name);
        let mut view = View {
            spec: &page.spec,
            members: &membership.members,
            timelines: &Timelines::new(),
            now: unix_ms(telemetry::clock::wall()),
        };
        match self.read_incidents(view).await {
            Ok(incidents) => cache.incidents = Some(incidents),
            Err(error) => {
                tracing::warn!(page = %page.name, %error, "cannot read the incidents of a status page");
                (started, min_interval) = (Instant::now(), RETRY_DELAY);
            }
        }
        view.now = unix_ms(telemetry::clock::wall());
        let timelines = self.timelines(&membership).await;
        view.timelines = &timelines;
        let mut current = self.current(page, cache.incidents.as_deref(), view).await;
        if let Some((_, shown)) = &cache.built {
            current.cancelled = current::cancellations(&current, shown);
        }
        let unchanged = cache.built.as_mut().and_then(|(files, shown)| {
            shown.updated = current.updated;
            (*shown == current && started < files.built_at + MAX_AGE).then_some(files.built_at)
        });
        if unchanged.is_none() {
            let mut public = current.clone();
            for (component, spec) in public.components.iter_mut().zip(&page.spec.components) {
                component.days = view.days(spec);
                tokio::task::yield_now().await;
            }
            let logo = page
                .spec
                .logo
                .as_deref()
                .and_then(|it| Logo::from_url(it).ok());
            let files = tokio::task::spawn_blocking(move || Files::render(public, logo, started));
            cache.built = Some((Arc::new(files.await??), current));
        }
        let built_at = unchanged.unwrap_or(started);
        let interval = (started.elapsed() * CHECK_BACKOFF).max(min_interval);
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

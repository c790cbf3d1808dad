//! Decides at the start which status pages `http-listen` serves.

use store::{DynStore, Store as _, StoreError, Transaction};

use super::config::Config;
use crate::base::public_names::{OlderPage, PrivateNames};
use crate::base::table::{OnCorrupt, Table};
use crate::resources::storage::status_pages;

/// The embedded store's format in the first release that served pages on `http-listen`.
pub(super) const FIRST_SHARING_FORMAT: u64 = 4;
const OLDER_PAGES: Table<Vec<OlderPage>> = Table::named("older-pages", OnCorrupt::Skip);
const ROW: &str = "all";

/// Records the pages of a store whose last release served none on `http-listen`. Only the first
/// call has an effect.
pub(super) async fn record_older_pages(store: &DynStore) -> Result<(), StoreError> {
    let pages = status_pages(store).await?.status_pages.into_values();
    let older = Vec::from_iter(pages.filter_map(|page| {
        Some(OlderPage {
            created_at_ms: page.created_at_ms,
            domain: page.spec.domain.clone()?,
        })
    }));

    let if_absent = Transaction::new().require(OLDER_PAGES.collection(), ROW, None);
    store
        .commit(OLDER_PAGES.put(if_absent, ROW, &older)?)
        .await
        .map(drop)
}

/// Returns the names at which `http-listen` never serves status pages.
pub(super) async fn private_names(
    config: &Config,
    store: &DynStore,
) -> Result<PrivateNames, StoreError> {
    let name = match &config.external_url {
        Some(url) => url.host_str(),
        None => config
            .endpoint
            .as_deref()
            .and_then(|endpoint| Some(endpoint.rsplit_once(':')?.0)),
    };
    let own = |older_pages| PrivateNames::Own {
        name: name.map(str::to_owned),
        older_pages,
    };
    let with_sharing = own(Vec::new());
    if config.shares_http_listen {
        return Ok(with_sharing);
    }

    let (names, cause) = if config.public_listen.is_some() {
        (PrivateNames::All, "`public-listen` is set")
    } else {
        let older_pages = OLDER_PAGES.get(store, ROW).await?.unwrap_or_default();
        (own(older_pages), "the page is from a release before 0.6.0")
    };

    for page in status_pages(store).await?.status_pages.values() {
        if let Some(domain) = &page.spec.domain
            && names.contains(domain, Some(page))
            && !with_sharing.contains(domain, Some(page))
        {
            tracing::info!(
                page = page.name,
                domain,
                "http-listen serves the API instead of the status page at this domain, because \
                 {cause}; set `pages-on-http-listen` to serve the page there"
            );
        }
    }
    Ok(names)
}

//! Refuses a status page that would take the API away from the name at which it is being called.

use model::monitor::FieldError;
use resource::{Kind, Put, Reason, Rejection, Spec};

use crate::api::sessions::ClientHost;
use crate::base::public_names::is_same_host;
use crate::state::AppState;

const DETAIL: &str = "is the name at which this request reached the API, which would stop \
    answering there; choose another domain, or send the request to the coordinator's own name or \
    IP address";

/// Returns a rejection if `put` would make the request's host a public name.
pub(super) fn rejection(state: &AppState, client: &ClientHost, put: &Put) -> Option<Rejection> {
    let Spec::StatusPage(spec) = &put.spec else {
        return None;
    };
    let domain = spec.domain.as_deref()?;
    let pages = &state.features.status_pages;
    let is_private = pages
        .public_names()
        .private
        .contains(domain, pages.named(&put.name).as_deref());
    if is_private || !is_same_host(domain, client.0.as_ref()?.host()) {
        return None;
    }

    let reason = Reason::Fields(vec![FieldError::new("/domain", DETAIL)]);
    Some(Rejection::new(Kind::StatusPage, &put.name, reason))
}

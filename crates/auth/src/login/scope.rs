//! The scopes that a login requests.

use super::{Login, Request};
use crate::authorizer;
use crate::discovery::{Challenge, Discovered};
use crate::metadata::ServerMetadata;

/// The scope that asks for a refresh token. It grants no right of its own.
const OFFLINE: &str = "offline_access";

fn offers_offline_access(server: &ServerMetadata) -> bool {
    server.scopes.iter().flatten().any(|scope| scope == OFFLINE)
}

/// Returns the scope that the user specified. Otherwise returns the scopes from the challenge or
/// the metadata, plus `offline_access` if the server offers it.
pub(super) fn choose(
    request: &Request,
    found: &Discovered,
    challenge: &Challenge,
    server: &ServerMetadata,
) -> Option<String> {
    if request.scope.is_some() {
        return request.scope.clone();
    }

    // Without a scope, the server's defaults apply. `offline_access` alone would replace them.
    let mut scopes = authorizer::requested_scopes(found, challenge)?;
    if offers_offline_access(server) && !scopes.iter().any(|scope| scope == OFFLINE) {
        scopes.push(OFFLINE.to_owned());
    }
    Some(scopes.join(" "))
}

/// Returns the scopes that a login requests.
#[must_use]
pub fn login_scopes(login: &Login) -> Vec<&str> {
    login
        .scope
        .as_deref()
        .unwrap_or_default()
        .split_ascii_whitespace()
        .collect()
}

/// Returns those scopes of a login that grant a right, if a monitor may well need fewer of them.
#[must_use]
pub fn removable_scopes(login: &Login) -> Vec<&str> {
    let mut rights = login_scopes(login);
    rights.retain(|scope| *scope != OFFLINE);
    if matches!(rights[..], [only] if !only.to_ascii_lowercase().contains("admin")) {
        rights.clear();
    }
    rights
}

/// Removes from a login the rights that are not in `kept`.
pub fn narrow_scopes(login: &mut Login, kept: &[String]) {
    let mut scopes = login_scopes(login);
    scopes.retain(|scope| *scope == OFFLINE || kept.iter().any(|name| name == scope));
    let scope = scopes.join(" ");

    let mut pairs = Vec::from_iter(login.url.query_pairs().into_owned());
    pairs.retain(|(name, _)| name != "scope");
    login
        .url
        .query_pairs_mut()
        .clear()
        .extend_pairs(pairs)
        .append_pair("scope", &scope);
    login.scope = Some(scope);
}

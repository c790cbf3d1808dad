//! Conversions between the coordinator's own types and those of the `api-types` crate.

use std::collections::BTreeSet;

use api_types::keys::Scope;
use api_types::status::Abstention;
use api_types::{FieldError, Lenient};
use verdict::transition::Abstains;

use crate::access::keys::Scope as StoredScope;

pub(super) fn field_errors(errors: Vec<model::monitor::FieldError>) -> Vec<FieldError> {
    errors.into_iter().map(FieldError::from).collect()
}

pub(super) fn abstentions(agents: Vec<Abstains>) -> Vec<Abstention> {
    let abstention = |Abstains { agent, why }| Abstention { agent, why };
    agents.into_iter().map(abstention).collect()
}

pub(super) fn scopes(scopes: &BTreeSet<StoredScope>) -> Vec<Lenient<Scope>> {
    let scopes = scopes.iter().map(|scope| match scope {
        StoredScope::Read => Scope::Read,
        StoredScope::Probe => Scope::Probe,
        StoredScope::Write => Scope::Write,
        StoredScope::Agents => Scope::Agents,
        StoredScope::Admin => Scope::Admin,
        StoredScope::Respond => Scope::Respond,
        StoredScope::Deploy => Scope::Deploy,
    });
    scopes.map(Lenient::Known).collect()
}

pub(super) const fn stored_scope(scope: Scope) -> StoredScope {
    match scope {
        Scope::Read => StoredScope::Read,
        Scope::Probe => StoredScope::Probe,
        Scope::Write => StoredScope::Write,
        Scope::Agents => StoredScope::Agents,
        Scope::Admin => StoredScope::Admin,
        Scope::Respond => StoredScope::Respond,
        Scope::Deploy => StoredScope::Deploy,
    }
}

//! Conversions between the coordinator's own types and those of the `api-types` crate.

use std::collections::BTreeSet;

use api_types::keys::Scope;
use api_types::status::Abstention;
use api_types::{FieldError, Lenient};
use verdict::transition::Abstains;

pub(super) fn field_errors(errors: Vec<model::monitor::FieldError>) -> Vec<FieldError> {
    errors.into_iter().map(FieldError::from).collect()
}

pub(super) fn abstentions(agents: Vec<Abstains>) -> Vec<Abstention> {
    let abstention = |Abstains { agent, why }| Abstention { agent, why };
    agents.into_iter().map(abstention).collect()
}

pub(super) fn scopes(scopes: &BTreeSet<Scope>) -> Vec<Lenient<Scope>> {
    scopes.iter().copied().map(Lenient::Known).collect()
}

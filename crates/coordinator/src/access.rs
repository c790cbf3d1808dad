//! API access control: keys, web sessions, OIDC token exchange, rate limits and the audit log.

pub(crate) mod audit;
pub(crate) mod callers;
pub(crate) mod flush;
pub(crate) mod keys;
pub(crate) mod oidc_issuers;
pub(crate) mod oidc_rules;
pub(crate) mod rate_limit;
pub(crate) mod response_buffer;
pub(crate) mod sessions;
pub(crate) mod sso;
pub(crate) mod waiting;

//! The rules that the middleware applies to a request: who may send it, where its key is, how long
//! it may take, and whether it is audited. Each operation declares its own.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{MatchedPath, Request, State};
use http::Method;

use super::operation::Operation;
use super::query::QuerySpec;
use crate::access::keys::Scope;

/// Time limit for producing a response, unless the operation declares another.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Who may call an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Auth {
    /// Any client, without an API key.
    Public,
    /// A client whose API key has this scope or `admin`, and passes the restriction.
    Key(Scope, Restriction),
}

/// How an operation treats a key that is restricted to some monitors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Restriction {
    /// The guard rejects the key, because the operation needs access to all monitors.
    AllMonitors,
    /// The guard accepts the key if the first path parameter is one of its monitors.
    MonitorInPath,
    /// The guard accepts the key. The handler must check or filter the monitors with `Caller`.
    CheckedByHandler,
    /// The guard accepts the key, because the operation reads and changes no monitor's data.
    NoMonitors,
}

/// Where a request carries its API key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TokenSource {
    /// The `Authorization` header.
    Header,
    /// The header, or else `metadata.token` in the body, because Flagger cannot set headers.
    HeaderOrMetadata,
}

/// The rules of one operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Policy {
    pub(super) auth: Auth,
    pub(super) token_source: TokenSource,
    /// Time limit for producing a response.
    pub(super) timeout: Duration,
    /// Whether the rate, concurrency and time limits apply.
    pub(super) is_limited: bool,
    /// Whether the audit log records the request. An audited request runs to its end even if the
    /// client disconnects.
    pub(super) is_audited: bool,
    /// Whether the request waits while a new leader loads the monitors.
    pub(super) needs_monitors: bool,
    /// Whether the response can wait for an event, during which the key may stop being valid.
    pub(super) waits: bool,
}

/// The operation that a request has matched. [`attach`] adds it to the request's extensions.
#[derive(Debug)]
pub(super) struct Matched {
    /// The operation ID, which is also the action name in the audit log.
    pub(super) id: &'static str,
    template: &'static str,
    pub(super) policy: Policy,
    pub(super) query: QuerySpec,
}

impl Matched {
    /// Returns the operation of a request, or `None` if its path does not belong to the API.
    pub(super) fn of(request: &Request) -> Option<&Arc<Self>> {
        request.extensions().get()
    }

    /// Returns the values of the path parameters in `path`, without percent-decoding them.
    pub(super) fn parameters<'a>(&self, path: &'a str) -> impl Iterator<Item = &'a str> {
        let segments = self.template.split('/').zip(path.split('/'));
        segments.filter_map(|(name, value)| name.starts_with('{').then_some(value))
    }

    fn new(operation: &Operation) -> Self {
        Self {
            id: operation.id,
            template: operation.path,
            policy: operation.policy,
            query: operation.query.clone(),
        }
    }

    /// Returns the rules for a read or a change that the path of `sibling` does not support.
    ///
    /// Such a request gets 405 only if its key could make a similar request, and 403 otherwise. It
    /// needs the scope of the nearest read or change: at the same path, or else at the shortest path
    /// of the collection. Without one, a read needs `read` and a change needs `admin`.
    fn unsupported(sibling: &Operation, is_read: bool, all: &[Operation]) -> Self {
        let mut matched = Self::new(sibling);
        matched.policy.is_audited = false;
        if let Auth::Key(scope, _) = &mut matched.policy.auth {
            let similar = all.iter().filter(|other| {
                (other.method == Method::GET) == is_read
                    && other.collection() == sibling.collection()
            });
            let nearest = similar
                .filter_map(|other| Some((other.path, other.scope()?)))
                .min_by_key(|(path, _)| (*path != sibling.path, path.len()));
            let default = if is_read { Scope::Read } else { Scope::Admin };
            *scope = nearest.map_or(default, |(_, scope)| scope);
        }
        matched
    }
}

/// The operations of one path.
#[derive(Debug)]
struct PathPolicies {
    supported: Vec<(Method, Arc<Matched>)>,
    unsupported_read: Arc<Matched>,
    unsupported_change: Arc<Matched>,
}

/// The operations of a router, by path template.
#[derive(Debug, Clone)]
pub(super) struct Policies(Arc<BTreeMap<&'static str, PathPolicies>>);

impl Policies {
    pub(super) fn new(operations: &[Operation]) -> Self {
        let mut paths = BTreeMap::new();
        for operation in operations {
            let unsupported =
                |is_read| Arc::new(Matched::unsupported(operation, is_read, operations));
            let path = paths.entry(operation.path).or_insert_with(|| PathPolicies {
                supported: Vec::new(),
                unsupported_read: unsupported(true),
                unsupported_change: unsupported(false),
            });
            let matched = Arc::new(Matched::new(operation));
            path.supported.push((operation.method.clone(), matched));
        }
        Self(Arc::new(paths))
    }

    fn find(&self, method: &Method, template: &str) -> Option<&Arc<Matched>> {
        let path = self.0.get(template)?;
        // The router sends `HEAD` to the handler for `GET`.
        let (method, unsupported) = match *method {
            Method::GET | Method::HEAD => (&Method::GET, &path.unsupported_read),
            _ => (method, &path.unsupported_change),
        };
        let supported = path.supported.iter().find(|(known, _)| known == method);
        Some(supported.map_or(unsupported, |(_, matched)| matched))
    }
}

/// Adds the [`Matched`] operation to a request. It must run before the other middleware.
pub(super) async fn attach(State(policies): State<Policies>, mut request: Request) -> Request {
    let template = request.extensions().get::<MatchedPath>();
    let matched = template.and_then(|path| policies.find(request.method(), path.as_str()));
    if let Some(matched) = matched.cloned() {
        request.extensions_mut().insert(matched);
    }
    request
}

//! Chooses the parameters of a token request from the configuration and the discovery result.

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use model::report::AuthStep;
use url::Url;

use super::{Authorizer, Credential, MAX_SCOPES, MAX_TEXT};
use crate::discovery::{Challenge, Discovered, Discovery};
use crate::metadata::ServerMetadata;
use crate::net::{Net, Outgoing};
use crate::place;

/// Returns the `resource` from the target's metadata, or else the target's canonical URL.
pub(crate) fn resource(net: &Net, found: &Discovered) -> String {
    match &found.resource {
        Some((_, metadata)) => metadata.resource.clone(),
        None => place::canonical(net.home().target.as_url()),
    }
}

/// Returns the configured scope, or else the scopes that the target requests.
pub(super) fn scope(
    credential: &Credential,
    found: &Discovered,
    challenge: &Challenge,
) -> Option<String> {
    let own = credential.scope.clone();
    own.or_else(|| requested_scopes(found, challenge).map(|scopes| scopes.join(" ")))
}

/// Returns the valid scopes from the challenge. If it has no `scope`, uses the resource metadata.
pub(crate) fn requested_scopes(found: &Discovered, challenge: &Challenge) -> Option<Vec<String>> {
    let split = |text: &String| text.split_ascii_whitespace().map(str::to_owned).collect();
    let asked: Option<Vec<String>> = challenge.scope.as_ref().map(split);
    let listed = || {
        let (_, metadata) = found.resource.as_ref()?;
        Some(metadata.scopes.clone())
    };
    let scopes = asked.or_else(listed)?;
    // RFC 6749 §3.3: printable ASCII without quote and backslash.
    let is_legal = |scope: &String| {
        scope.len() <= MAX_TEXT
            && scope
                .bytes()
                .all(|b| b.is_ascii_graphic() && b != b'"' && b != b'\\')
    };
    let legal: Vec<String> = scopes
        .into_iter()
        .filter(is_legal)
        .take(MAX_SCOPES)
        .collect();
    (!legal.is_empty()).then_some(legal)
}

/// Fetches the target's metadata, and returns its scopes. It contacts no authorization server.
pub(crate) async fn advertised_scope(net: &mut Net, challenge: &Challenge) -> Option<String> {
    let mut discovery = Discovery::new(net.home().target.as_url(), challenge);
    while let Some(ask) = discovery.poll_ask()
        && ask.step == AuthStep::ResourceMetadata
    {
        let answer = net.send(ask.step, Outgoing::get(&ask.url)).await;
        net.annotate_last(discovery.handle_answer(&answer));
    }
    Some(requested_scopes(&discovery.finish(), challenge)?.join(" "))
}

impl Authorizer {
    /// Returns the audience of a client assertion.
    pub(super) fn audience<'a>(
        &'a self,
        server: Option<&'a ServerMetadata>,
        endpoint: &'a Url,
    ) -> &'a str {
        let configured = self.assertion.audience.as_deref();
        configured
            .filter(|_| self.is_server_configured())
            .or(server.map(|server| server.issuer.as_str()))
            .or(self.issuer.as_deref())
            // RFC 7523 §3: the token endpoint URL may identify the authorization server.
            .unwrap_or(endpoint.as_str())
    }
}

/// Returns random bytes for the `jti` claim of a client assertion.
pub(crate) fn nonce() -> [u8; 16] {
    let mut nonce = [0; 16];
    // This fails only if the system has no source of randomness, in which case TLS fails too.
    let _ = SystemRandom::new().fill(&mut nonce);
    nonce
}

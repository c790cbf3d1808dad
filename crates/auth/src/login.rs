//! The authorization code flow (OAuth 2.1 §4.1, RFC 8252), in which a user logs in with a browser.

mod callback;
pub(crate) mod end;
pub(crate) mod error;
pub(crate) mod openid;
mod pkce;
mod providers;
mod registration;
pub(crate) mod scope;
pub(crate) mod user_tokens;

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::report::ClientAuthentication;
use url::Url;

use crate::authorizer::{self, malformed};
use crate::client::{Client, Proof, choose};
use crate::discovery::{Challenge, Discovered, Discovery};
use crate::metadata::ServerMetadata;
use crate::net::{Net, Outgoing};
use crate::place;
use crate::secret::Secret;
use crate::token::{NO_RESOURCE, Refusal};
use crate::token_set::TokenSet;
use error::{LoginError, Remedy};
use pkce::Pkce;
use registration::Registered;
use user_tokens::{LoginSettings, UserTokens};

pub use callback::{BadCallback, read_callback};

/// The options of a login.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// A client that is already registered with the authorization server.
    pub client: Option<Client>,
    /// The URL of a client ID metadata document, used if the server supports them.
    pub metadata_document: Option<Url>,
    /// The only issuer that may be used. Otherwise the issuer comes from the target's metadata.
    pub issuer: Option<Url>,
    /// Overrides the scope that the target requests.
    pub scope: Option<String>,
    /// Overrides the `resource` from the target's metadata. The value `none` omits the parameter.
    pub resource: Option<String>,
    /// Whether to send `prompt=consent` (OpenID Connect Core §3.1.2.1). Some servers issue a
    /// refresh token only with it (§11). Others then reject users who are not allowed to give
    /// consent.
    pub asks_consent: bool,
}

/// A login that is waiting for the user to authorize it.
#[derive(Debug)]
pub struct Login {
    /// The authorization URL to open in the browser.
    pub url: Url,
    /// The `state` value that the redirect must return.
    pub state: String,
    /// The metadata of the authorization server.
    pub server: ServerMetadata,
    client: Client,
    method: ClientAuthentication,
    /// When the secret of a dynamically registered client expires, in seconds since the Unix epoch.
    secret_expires_at: Option<i64>,
    endpoint: Url,
    resource: String,
    scope: Option<String>,
    redirect_uri: String,
    pkce: Pkce,
    settings: LoginSettings,
}

/// Finds the authorization server, registers a client if necessary and builds the authorization
/// URL. The caller must listen at `redirect_uri`.
///
/// # Errors
/// Fails if discovery or registration fails, or the server does not support this flow.
pub async fn begin(
    net: &mut Net,
    challenge: &Challenge,
    request: &Request,
    redirect_uri: &str,
) -> Result<Login, Refusal> {
    let begun = begin_login(net, challenge, request, redirect_uri, false).await;
    begun.map_err(|error| error.refusal)
}

/// Like [`begin`]. `assumes_pkce` accepts a server whose metadata does not mention PKCE.
///
/// # Errors
/// Fails like [`begin`], and names the option that may help.
pub async fn begin_login(
    net: &mut Net,
    challenge: &Challenge,
    request: &Request,
    redirect_uri: &str,
    assumes_pkce: bool,
) -> Result<Login, LoginError> {
    let found = discover(net, challenge, request.issuer.as_ref()).await;
    let server = server(net, &found, request, assumes_pkce)?;
    let (authorization, endpoint) = endpoints(&server)?;
    net.allow_through_proxy(endpoint.clone());

    // A named issuer replaces the one in the resource's metadata, but not its scopes.
    let mut challenge = challenge.clone();
    if request.issuer.is_some() && request.scope.is_none() && challenge.scope.is_none() {
        challenge.scope = authorizer::advertised_scope(net, &challenge).await;
    }
    let scope = scope::choose(request, &found, &challenge, &server);
    let registered = client(net, request, &server, redirect_uri, scope.as_deref()).await?;
    let has_own_client = request.client.is_some()
        || request
            .metadata_document
            .as_ref()
            .is_some_and(|url| url.as_str() == registered.client.id);
    let requested_resource = request.resource.clone();

    let mut login = Login {
        url: authorization,
        state: URL_SAFE_NO_PAD.encode(random()),
        server,
        client: registered.client,
        method: registered.method,
        secret_expires_at: registered.secret_expires_at,
        endpoint,
        resource: requested_resource.unwrap_or_else(|| authorizer::resource(net, &found)),
        scope,
        redirect_uri: redirect_uri.to_owned(),
        pkce: Pkce::new(random()),
        settings: LoginSettings {
            own_callback: has_own_client.then(|| redirect_uri.to_owned()),
            is_issuer_named: request.issuer.is_some(),
            assumes_pkce,
        },
    };
    login.add_parameters(request.asks_consent);
    Ok(login)
}

impl Login {
    /// Exchanges the authorization code for tokens. `now` is in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Fails if the token endpoint does not issue a token.
    pub async fn finish(self, net: &mut Net, code: &Secret, now: i64) -> Result<TokenSet, Refusal> {
        Ok(UserTokens::obtain(self, net, code, now).await?.set)
    }

    fn add_parameters(&mut self, asks_consent: bool) {
        let special = providers::parameters(&self.server.issuer, &self.url);
        let mut query = self.url.query_pairs_mut();
        query
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.client.id)
            .append_pair("redirect_uri", &self.redirect_uri)
            .append_pair("state", &self.state)
            .append_pair("code_challenge", &self.pkce.challenge)
            .append_pair("code_challenge_method", "S256");
        if self.resource != NO_RESOURCE {
            query.append_pair("resource", &self.resource);
        }
        if let Some(scope) = &self.scope {
            query.append_pair("scope", scope);
        }

        query.extend_pairs(special);
        if asks_consent && !special.contains(&providers::CONSENT) {
            query.extend_pairs([providers::CONSENT]);
        }
    }
}

async fn discover(net: &mut Net, challenge: &Challenge, issuer: Option<&Url>) -> Discovered {
    let target = net.home().target.as_url().clone();
    let mut discovery = match issuer.map(Url::as_str) {
        Some(issuer) => Discovery::of_issuer(&target, issuer.strip_suffix('/').unwrap_or(issuer)),
        None => Discovery::new(&target, challenge),
    };

    while let Some(ask) = discovery.poll_ask() {
        net.allow_through_proxy(ask.url.clone());
        let answer = net.send(ask.step, Outgoing::get(&ask.url)).await;
        net.annotate_last(discovery.handle_answer(&answer));
    }
    discovery.finish()
}

/// Returns the authorization server's metadata, if the server is suitable for this flow.
fn server(
    net: &Net,
    found: &Discovered,
    request: &Request,
    assumes_pkce: bool,
) -> Result<ServerMetadata, LoginError> {
    if let Some((_, server)) = &found.server {
        // 2025-11-25 basic/authorization: a client must not proceed without PKCE support. Entra ID and
        // Cognito have it but omit the field, and a user who registered a client knows the server.
        let is_unstated = server.challenge_methods.is_none();
        if server.has_s256() || is_unstated && (assumes_pkce || request.client.is_some()) {
            return Ok(server.clone());
        }
        let detail =
            "the authorization server does not list S256 in code_challenge_methods_supported";
        return Err(LoginError {
            refusal: malformed(detail.to_owned()),
            remedy: is_unstated.then_some(Remedy::AssumePkce),
        });
    }

    let mut refusal = malformed("no authorization server was found".to_owned());
    if let Some((reason, detail)) = found.problem() {
        refusal.reason = reason;
        refusal.detail = detail;
    }
    let remedy = match &request.issuer {
        // The client belongs to the named issuer, so no other server may stand in for it.
        Some(issuer) => {
            let shown = place::shown(issuer);
            refusal.detail = format!(
                "the issuer {shown} has no usable metadata: {}",
                refusal.detail
            );
            Some(Remedy::CheckIssuer)
        }
        // 2025-03-26: if there is no metadata, the endpoints are on the MCP server's origin.
        None if found.is_absent => {
            let origin = net.home().target.as_url().origin().ascii_serialization();
            return Ok(ServerMetadata::assumed(&origin));
        }
        None => (!found.is_down).then_some(Remedy::NameIssuer),
    };
    Err(LoginError { refusal, remedy })
}

/// Returns the authorization endpoint and the token endpoint.
fn endpoints(server: &ServerMetadata) -> Result<(Url, Url), Refusal> {
    let (Some(authorization), Some(token)) =
        (&server.authorization_endpoint, &server.token_endpoint)
    else {
        let detail =
            "the authorization server's metadata lacks authorization_endpoint or token_endpoint";
        return Err(malformed(detail.to_owned()));
    };
    if !place::is_secure_transport(authorization) {
        let shown = place::shown(authorization);
        return Err(malformed(format!(
            "the authorization endpoint {shown} does not use https"
        )));
    }
    Ok((authorization.clone(), token.clone()))
}

/// Returns the client to log in with. In order of preference, that is the configured client, a
/// client ID metadata document, or a dynamically registered client.
async fn client(
    net: &mut Net,
    request: &Request,
    server: &ServerMetadata,
    redirect_uri: &str,
    scope: Option<&str>,
) -> Result<Registered, LoginError> {
    let known = |client: Client, method: ClientAuthentication| Registered {
        client,
        method,
        secret_expires_at: None,
    };
    if let Some(client) = &request.client {
        let method = choose(&client.proof, Some(server));
        let method = method.unwrap_or(ClientAuthentication::None);
        return Ok(known(client.clone(), method));
    }
    if let Some(document) = &request.metadata_document
        && server.takes_metadata_documents
    {
        let client = Client {
            id: document.to_string(),
            proof: Proof::Nothing,
        };
        return Ok(known(client, ClientAuthentication::None));
    }

    let Some(endpoint) = server.registration_endpoint.as_ref() else {
        let detail = "the authorization server does not support dynamic client registration";
        let remedy = if server.takes_metadata_documents {
            Remedy::NameDocument
        } else {
            Remedy::NameClient
        };
        return Err(LoginError {
            refusal: malformed(detail.to_owned()),
            remedy: Some(remedy),
        });
    };
    Ok(registration::register(net, endpoint, server, redirect_uri, scope).await?)
}

fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    // This fails only if the system has no source of randomness, in which case TLS fails too.
    let _ = SystemRandom::new().fill(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use dial::{Dialer, DialerOptions, Origin};
    use http::HeaderValue;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::net::{Home, Way};
    use crate::token::{Grant, Terms};

    /// Starts an authorization server that serves only its metadata, and returns its issuer URL.
    async fn issuer() -> Url {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let metadata = serde_json::json!({
            "issuer": issuer, "authorization_endpoint": format!("{issuer}/authorize"),
            "token_endpoint": format!("{issuer}/token"), "response_types_supported": ["code"],
            "code_challenge_methods_supported": ["S256"],
        })
        .to_string();
        let length = metadata.len();
        let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{metadata}");
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let mut stream = BufReader::new(stream);
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    stream.read_line(&mut head).await.unwrap();
                }
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        issuer.parse().unwrap()
    }

    /// Returns the `resource` parameter of the authorization request and of the token request.
    async fn resources(named: Option<&str>) -> [Option<String>; 2] {
        let issuer = issuer().await;
        let dialer = Dialer::new(DialerOptions::default()).unwrap();
        let home = Home {
            target: "https://mcp.example.com/mcp".parse().unwrap(),
            origin: Origin::Operator,
            proxy: None,
            address: None,
            typed: vec![issuer.clone()],
            way: Way::default(),
            user_agent: HeaderValue::from_static("test"),
        };
        let request = Request {
            client: Some(Client {
                id: "known".to_owned(),
                proof: Proof::Nothing,
            }),
            issuer: Some(issuer),
            scope: Some("read".to_owned()),
            resource: named.map(str::to_owned),
            ..Request::default()
        };
        let (mut net, challenge) = (Net::new(&dialer, home), Challenge::default());
        let login = begin(
            &mut net,
            &challenge,
            &request,
            "http://127.0.0.1:1/callback",
        )
        .await;
        let login = login.unwrap();
        let terms = Terms {
            method: login.method,
            audience: &login.server.issuer,
            resource: &login.resource,
            scope: None,
            now: 0,
            nonce: [0; 16],
        };
        let (code, verifier) = (&Secret::new("c"), &login.pkce.verifier);
        let grant = Grant::Code {
            code,
            redirect_uri: &login.redirect_uri,
            verifier,
        };
        let exchange = crate::token::request(&login.client, &grant, &terms).unwrap();
        let form = exchange.body.expose().as_bytes();
        [login.url.query_pairs(), url::form_urlencoded::parse(form)].map(|mut pairs| {
            let resource = pairs.find(|(name, _)| name == "resource");
            resource.map(|(_, value)| value.into_owned())
        })
    }

    /// RFC 8707 §2. `none` is for servers that reject `resource` together with their own scopes.
    #[tokio::test]
    async fn the_resource_can_be_overridden_or_omitted() {
        for (named, sent) in [
            (None, Some("https://mcp.example.com/mcp")),
            (Some("api://docs"), Some("api://docs")),
            (Some("none"), None),
        ] {
            let expected = sent.map(str::to_owned);
            assert_eq!(resources(named).await, [expected.clone(), expected]);
        }
    }
}

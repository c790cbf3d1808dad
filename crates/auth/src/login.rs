//! The authorization code flow (OAuth 2.1 §4.1, RFC 8252), in which a user logs in with a browser.

mod callback;
pub(crate) mod openid;
mod pkce;
mod registration;

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::report::{AuthStep, ClientAuthentication};
use url::Url;

use crate::assertion::Header;
use crate::authorizer::{self, discover, malformed};
use crate::client::{Client, Proof, choose};
use crate::discovery::{Challenge, Discovered, Discovery};
use crate::metadata::ServerMetadata;
use crate::net::{Net, Outgoing};
use crate::place;
use crate::secret::Secret;
use crate::token::{Grant, NO_RESOURCE, Refusal, Terms};
use crate::token_set::TokenSet;
use pkce::Pkce;
use registration::Registered;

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
    let target = net.home().target.as_url().clone();
    let discovery = match &request.issuer {
        Some(issuer) => {
            let issuer = issuer.as_str();
            Discovery::of_issuer(&target, issuer.strip_suffix('/').unwrap_or(issuer))
        }
        None => Discovery::new(&target, challenge),
    };
    let found = discover(net, discovery).await;
    let server = server(net, &found, request.issuer.as_ref())?;
    let (Some(authorization), Some(endpoint)) = (
        server.authorization_endpoint.clone(),
        server.token_endpoint.clone(),
    ) else {
        return Err(malformed(
            "the authorization server's metadata lacks authorization_endpoint or token_endpoint"
                .to_owned(),
        ));
    };
    if !place::is_secure_transport(&authorization) {
        let shown = place::shown(&authorization);
        return Err(malformed(format!(
            "the authorization endpoint {shown} does not use https"
        )));
    }
    let Registered {
        client,
        method,
        secret_expires_at,
    } = client(net, request, &server, redirect_uri).await?;
    let requested_resource = request.resource.clone();
    let resource = requested_resource.unwrap_or_else(|| authorizer::resource(net, &found));
    let scope = scope(request, &found, challenge, &server);
    let (pkce, state) = (Pkce::new(random()), URL_SAFE_NO_PAD.encode(random()));
    let mut url = authorization;
    {
        let mut query = url.query_pairs_mut();
        query
            .append_pair("response_type", "code")
            .append_pair("client_id", &client.id)
            .append_pair("redirect_uri", redirect_uri)
            .append_pair("state", &state)
            .append_pair("code_challenge", &pkce.challenge)
            .append_pair("code_challenge_method", "S256");
        if resource != NO_RESOURCE {
            query.append_pair("resource", &resource);
        }
        if let Some(scope) = &scope {
            query.append_pair("scope", scope);
        }
        if request.asks_consent {
            query.append_pair("prompt", "consent");
        }
    }
    Ok(Login {
        url,
        state,
        server,
        client,
        method,
        secret_expires_at,
        endpoint,
        resource,
        scope,
        redirect_uri: redirect_uri.to_owned(),
        pkce,
    })
}

impl Login {
    /// Exchanges the authorization code for tokens. `now` is in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Fails if the token endpoint does not issue a token.
    pub async fn finish(self, net: &mut Net, code: &Secret, now: i64) -> Result<TokenSet, Refusal> {
        let grant = Grant::Code {
            code,
            redirect_uri: &self.redirect_uri,
            verifier: &self.pkce.verifier,
        };
        let terms = Terms {
            method: self.method,
            audience: &self.server.issuer,
            resource: &self.resource,
            // RFC 6749 §4.1.3: the code already determines the scope.
            scope: None,
            now,
            nonce: authorizer::nonce(),
        };
        let (endpoint, header) = (&self.endpoint, Header::default());
        let token =
            authorizer::request(net, endpoint, &self.client, &grant, &terms, header).await?;
        let mut set = TokenSet {
            url: place::canonical(net.home().target.as_url()),
            resource: self.resource,
            issuer: self.server.issuer,
            token_endpoint: self.endpoint,
            client_id: self.client.id,
            client_secret: match self.client.proof {
                Proof::Secret(secret) => Some(secret),
                Proof::Key(_) | Proof::Nothing => None,
            },
            method: self.method,
            client_secret_expires_at: self.secret_expires_at,
            scope: self.scope,
            access_token: Secret::new(""),
            refresh_token: None,
            expires_at: None,
        };
        set.take(token, now);
        Ok(set)
    }
}

/// Returns the authorization server's metadata, if the server is suitable for this flow. `issuer` is
/// the issuer that the user named, if any.
fn server(net: &Net, found: &Discovered, issuer: Option<&Url>) -> Result<ServerMetadata, Refusal> {
    if let Some((_, server)) = &found.server {
        if !server.has_s256() {
            // 2025-11-25 basic/authorization: a client must not proceed without PKCE support.
            return Err(malformed(
                "the authorization server does not list S256 in code_challenge_methods_supported"
                    .to_owned(),
            ));
        }
        return Ok(server.clone());
    }
    let (reason, detail) = found.problem().unwrap_or_else(|| {
        let refusal = malformed("no authorization server was found".to_owned());
        (refusal.reason, refusal.detail)
    });
    let detail = match issuer {
        // The client belongs to the named issuer, so no other server may stand in for it.
        Some(issuer) => format!(
            "the issuer {} has no usable metadata: {detail}; check --issuer",
            place::shown(issuer)
        ),
        // 2025-03-26: if there is no metadata, the endpoints are on the MCP server's origin.
        None if found.is_absent => {
            let origin = net.home().target.as_url().origin().ascii_serialization();
            return Ok(ServerMetadata::assumed(&origin));
        }
        None => detail,
    };
    Err(Refusal {
        reason,
        detail,
        is_final: false,
        refresh: None,
    })
}

/// Returns the client to log in with. In order of preference, that is the configured client, a
/// client ID metadata document, or a dynamically registered client.
async fn client(
    net: &mut Net,
    request: &Request,
    server: &ServerMetadata,
    redirect_uri: &str,
) -> Result<Registered, Refusal> {
    let known = |client: Client, method: ClientAuthentication| Registered {
        client,
        method,
        secret_expires_at: None,
    };
    let public = |id: &str| Client {
        id: id.to_owned(),
        proof: Proof::Nothing,
    };
    if let Some(client) = &request.client {
        let method = choose(&client.proof, Some(server));
        let method = method.unwrap_or(ClientAuthentication::None);
        return Ok(known(client.clone(), method));
    }
    if let Some(document) = &request.metadata_document
        && server.takes_metadata_documents
    {
        let client = public(document.as_str());
        return Ok(known(client, ClientAuthentication::None));
    }
    let Some(endpoint) = server.registration_endpoint.as_ref() else {
        return Err(malformed(
            "the authorization server does not support dynamic client registration; register a client there and pass its ID with --client-id"
                .to_owned(),
        ));
    };
    if !place::is_secure_transport(endpoint) {
        let shown = place::shown(endpoint);
        return Err(malformed(format!(
            "the registration endpoint {shown} does not use https"
        )));
    }
    let body = registration::request(server, redirect_uri);
    let outgoing = Outgoing::post(endpoint, "application/json", body);
    let answer = net.send(AuthStep::Registration, outgoing).await;
    registration::read(&answer, server).map_err(|refusal| {
        net.annotate_last(Some(refusal.detail.clone()));
        Refusal {
            detail: format!(
                "the registration endpoint {} {}",
                place::shown(endpoint),
                refusal.detail
            ),
            ..refusal
        }
    })
}

/// Returns the scope that the user specified. Otherwise returns the scopes from the challenge or
/// the metadata, plus `offline_access` if the server offers it, to obtain a refresh token.
fn scope(
    request: &Request,
    found: &Discovered,
    challenge: &Challenge,
    server: &ServerMetadata,
) -> Option<String> {
    if request.scope.is_some() {
        return request.scope.clone();
    }
    const OFFLINE: &str = "offline_access";
    let mut scopes = authorizer::requested_scopes(found, challenge).unwrap_or_default();
    let offered = server.scopes.iter().flatten().any(|scope| scope == OFFLINE);
    if offered && !scopes.iter().any(|scope| scope == OFFLINE) {
        scopes.push(OFFLINE.to_owned());
    }
    (!scopes.is_empty()).then(|| scopes.join(" "))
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

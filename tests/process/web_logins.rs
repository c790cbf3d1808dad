//! Single sign-on against a mock that responds like well-known issuers with their default settings,
//! and invitations from the CLI.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use parking_lot::Mutex;
use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::receiver::Receiver;
use support::rig::Rig;
use testbed::connect_proxy::{ConnectProxy, Manner};

const RULES: &str = "rules = [
    { claims.groups = ['platform', 'acme/*'], scopes = ['admin'] },
    { claims.email = 'jane.doe@example.org', scopes = ['write'] },
    { email_domain = 'example.com', scopes = ['respond'] },
    { claims.roles = 'guest*', scopes = ['read'] },
]";
const METADATA: &str = "/.well-known/openid-configuration";

struct Scene {
    rig: Rig,
    issuer: String,
    key: EcdsaKeyPair,
    /// What the token endpoint returns for a real code, instead of tokens.
    refusal: Option<Value>,
    replies: Arc<Mutex<BTreeMap<&'static str, (u16, Value)>>>,
}

impl Scene {
    async fn new() -> Self {
        let replies = Arc::new(Mutex::new(BTreeMap::<&str, (u16, Value)>::new()));
        let shared = Arc::clone(&replies);
        let server = Receiver::with_responder(move |request| {
            let (status, body) = shared.lock()[request.head.split(' ').nth(1).unwrap()].clone();
            (status, "", body.to_string().into_bytes())
        });
        let issuer = format!("http://{}", server.await.address);
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let (x, y) = (BASE64.encode(x), BASE64.encode(y));
        let jwk = json!({ "kid": "1", "kty": "EC", "crv": "P-256", "x": x, "y": y });
        let scene = Self {
            rig: Rig::with_server().await,
            issuer,
            key,
            refusal: None,
            replies,
        };
        scene.set("/keys", 200, json!({ "keys": [jwk] }));
        scene.set("/token", 400, json!({ "error": "invalid_grant" }));
        scene.advertise("issuer", &scene.issuer.as_str().into());
        scene
    }

    fn set(&self, path: &'static str, status: u16, body: Value) {
        self.replies.lock().insert(path, (status, body));
    }

    /// Publishes the usual metadata, with one field replaced.
    fn advertise(&self, field: &str, value: &Value) {
        let at = |path| format!("{}{path}", self.issuer);
        let mut metadata = json!({
            "issuer": at(""),
            "authorization_endpoint": at("/authorize"),
            "token_endpoint": at("/token"),
            "userinfo_endpoint": at("/userinfo"),
            "jwks_uri": at("/keys"),
        });
        metadata[field] = value.clone();
        self.set(METADATA, 200, metadata);
    }

    async fn start(&mut self, more: &str) {
        let (file, http, issuer) = (self.rig.path("settings.toml"), self.rig.http, &self.issuer);
        let sso = format!("[sso]\nissuer = '{issuer}'\nclient_id = 'ui'\n{more}\n{RULES}");
        std::fs::write(&file, format!("external-url = 'http://{http}'\n{sso}")).unwrap();
        self.rig.start_coordinator(&["--config", &file]).await;
    }

    /// Logs in with an ID token that has `claims`, and returns the status.
    async fn log_in(&self, algorithm: &str, mut claims: Value) -> u16 {
        let base = format!("http://{}/ui/sso", self.rig.http);
        let begun = Response::fetch(client().get(&base)).await;
        let url: url::Url = begun.header("location").unwrap().parse().unwrap();
        let query: BTreeMap<_, _> = url.query_pairs().into_owned().collect();
        for (name, value) in [
            ("iss", &*self.issuer),
            ("aud", "ui"),
            ("sub", "1"),
            ("nonce", &query["nonce"]),
        ] {
            claims[name] = value.into();
        }
        claims["exp"] = (jiff::Timestamp::now().as_second() + 300).into();
        let parts = [json!({ "alg": algorithm, "kid": "1" }), claims];
        let message = parts.map(|it| BASE64.encode(it.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), message.as_bytes());
        let token = format!("{message}.{}", BASE64.encode(signature.unwrap()));
        let tokens = json!({ "access_token": "t", "token_type": "Bearer", "id_token": token });
        let (status, body) = self.refusal.clone().map_or((200, tokens), |it| (400, it));
        self.set("/token", status, body);
        let request = client().get(format!("{base}/callback?code=c&state={}", query["state"]));
        Response::fetch(request.header("cookie", begun.header("set-cookie").unwrap()))
            .await
            .status
    }
}

#[tokio::test]
async fn a_doubt_about_the_issuer_does_not_stop_the_start() {
    // Gitea, with correct settings.
    let mut scene = Scene::new().await;
    scene.set("/token", 400, json!({ "error": "unauthorized_client" }));
    scene.start("").await;
    scene.rig.until_logged("test a login").await;
    scene
        .rig
        .until_logged("sso.rules.3.claims.roles: `guest*`")
        .await;
    assert!(!scene.rig.log().contains("acme/*"));

    // Gitea, with a wrong secret.
    scene.refusal = Some(json!({ "error": "unauthorized_client" }));
    assert_eq!(scene.log_in("ES256", json!({})).await, 503);
    scene.rig.until_logged("sso.client_secret_file").await;

    // Auth0, after the secret has changed.
    scene.set("/token", 401, json!({ "error": "access_denied" }));
    scene.start("").await;
    scene.rig.until_logged("sso.client_secret_file").await;

    // Authentik, without a signing key.
    let mut scene = Scene::new().await;
    scene.advertise("id_token_signing_alg_values_supported", &json!(["HS256"]));
    scene.set("/keys", 200, json!({}));
    scene.start("").await;
    scene.rig.until_logged("signing key").await;
    assert_eq!(scene.log_in("HS256", json!({})).await, 503);
    scene
        .rig
        .until_logged("sso.issuer: the issuer does not sign")
        .await;
}

#[tokio::test]
async fn a_login_logs_the_condition_that_failed() {
    let mut scene = Scene::new().await;
    scene.start("").await;
    let mail = |address, verified| json!({ "email": address, "email_verified": verified });
    let many = Vec::from_iter((0..300).map(|n| format!("acme/{n:060}")));
    for (claims, userinfo, status, logged) in [
        (
            json!({ "groups": ["/platform"], "roles": "guest" }),
            200,
            303,
            "/platform",
        ),
        (
            mail("a@example.com", false),
            200,
            403,
            "sso.rules.2.email_domain: email_verified is not true",
        ),
        (
            json!({ "_claim_names": { "groups": "src1" } }),
            200,
            403,
            "above 200 groups",
        ),
        (mail("Jane.Doe@example.org", true), 200, 303, ""),
        (json!({ "groups": many }), 200, 303, ""),
        (mail("a@example.com", true), 403, 303, "returned 403"),
        (mail("a@example.com", true), 408, 503, "returned 408"),
    ] {
        scene.set("/userinfo", userinfo, json!({ "sub": "1" }));
        assert_eq!(
            scene.log_in("ES256", claims).await,
            status,
            "{}",
            scene.rig.log()
        );
        scene.rig.until_logged(logged).await;
    }
}

#[tokio::test]
async fn the_proxy_also_carries_requests_to_the_issuers_other_hosts() {
    let mut scene = Scene::new().await;
    let proxy = ConnectProxy::start(Manner::Allow).await.unwrap();
    scene.set(
        "/userinfo",
        200,
        json!({ "sub": "1", "groups": ["platform"] }),
    );
    scene.start(&format!("proxy = '{}'", proxy.url())).await;
    assert_eq!(scene.log_in("ES256", json!({})).await, 303);
    // The mock proxy resolves no names, and responds with 502.
    scene.advertise("userinfo_endpoint", &json!("https://userinfo.invalid"));
    assert_eq!(scene.log_in("ES256", json!({})).await, 503);
    assert_eq!(
        proxy.log().last().unwrap(),
        "CONNECT userinfo.invalid:443 HTTP/1.1"
    );
}

#[tokio::test]
async fn the_cli_prints_an_invitation() {
    let rig = Rig::start(&[]).await;
    let link = rig
        .cli()
        .run("key invite --name=dana")
        .await
        .assert_status(0)
        .stdout;
    let page = Response::fetch(client().get(link.trim())).await;
    assert!(page.body.contains("Join as dana"), "{}", page.body);
}

//! Tests what Debian's Pebble cannot do: renewal information (RFC 9773), rate limits and outages.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::{StatusCode, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use rcgen::{CertificateParams, KeyIdMethod, KeyPair};
use serde_json::{Value, json};
use support::rig::Rig;
use support::wait;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::chain_of;
use crate::reverse_proxy::write_certificate;

/// The identifier of the example certificate in RFC 9773 §4.1.
const ID: &str = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE";
const NAMES: [&str; 2] = ["mesh.test", "status.test"];

#[derive(Default)]
struct Ca {
    port: u16,
    is_down: bool,
    is_revoked: bool,
    checks: usize,
    orders: Vec<Value>,
}

async fn respond(State(ca): State<Arc<Mutex<Ca>>>, uri: Uri, body: String) -> Response {
    let mut ca = ca.lock();
    let base = format!("https://localhost:{}", ca.port);
    let problem = |name| Json(json!({ "type": format!("urn:ietf:params:acme:error:{name}") }));
    match uri.path() {
        _ if ca.is_down => (StatusCode::SERVICE_UNAVAILABLE, "{}").into_response(),
        "/dir" => {
            let urls = ["newNonce", "newAccount", "newOrder", "renewalInfo"]
                .map(|name| (name, format!("{base}/{name}")));
            Json(Value::from_iter(urls)).into_response()
        }
        "/newNonce" => [("replay-nonce", "AAAA")].into_response(),
        "/newAccount" => ([("location", base)], "{}").into_response(),
        "/newOrder" => {
            let jws: Value = serde_json::from_str(&body).unwrap();
            let payload = BASE64_URL_SAFE_NO_PAD.decode(jws["payload"].as_str().unwrap());
            let order: Value = serde_json::from_slice(&payload.unwrap()).unwrap();
            ca.orders.push(order.clone());
            if order["replaces"] == ID {
                return (StatusCode::CONFLICT, problem("alreadyReplaced")).into_response();
            }
            (
                StatusCode::TOO_MANY_REQUESTS,
                [("retry-after", "86400")],
                problem("rateLimited"),
            )
                .into_response()
        }
        path => {
            assert_eq!(path, format!("/renewalInfo/{ID}"));
            ca.checks += 1;
            let year = if ca.is_revoked { 2020 } else { 3000 };
            let [start, end] = [1, 2].map(|day| format!("{year}-01-0{day}T00:00:00Z"));
            let info = json!({ "suggestedWindow": { "start": start, "end": end } });
            ([("retry-after", u64::MAX.to_string())], Json(info)).into_response()
        }
    }
}

async fn start_ca(rig: &Rig) -> Arc<Mutex<Ca>> {
    write_certificate(rig);
    let tls = listen::tls::from_files(
        rig.path("tls.crt").as_ref(),
        rig.path("tls.key").as_ref(),
        &["http/1.1"],
    );
    let acceptor = TlsAcceptor::from(Arc::new(tls.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ca = Arc::new(Mutex::new(Ca::default()));
    ca.lock().port = listener.local_addr().unwrap().port();
    let router: Router = Router::new().fallback(respond).with_state(Arc::clone(&ca));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = acceptor.accept(stream);
            let service = TowerToHyperService::new(router.clone());
            tokio::spawn(async move {
                let stream = TokioIo::new(handshake.await?);
                Builder::new(TokioExecutor::new())
                    .serve_connection(stream, service)
                    .await
            });
        }
    });
    ca
}

/// Stores one certificate for all names as 0.5.0 did, and makes it the trusted `root.pem`.
fn store_as_0_5(rig: &Rig, ca_port: u16) {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::new(NAMES.map(str::to_owned)).unwrap();
    let key_id =
        b"\x69\x88\x5B\x6B\x87\x46\x40\x41\xE1\xB3\x7B\x84\x7B\xA0\xAE\x2C\xDE\x01\xC8\xD4";
    params.key_identifier_method = KeyIdMethod::PreSpecified(key_id.to_vec());
    params.use_authority_key_identifier_extension = true;
    params.serial_number = Some(0x8765_4321_u64.into());
    let certificate = params.self_signed(&key).unwrap().pem();
    let folder = rig.path(&format!("data/acme/localhost-{ca_port}-dir"));
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(
        format!("{folder}/certificate.pem"),
        key.serialize_pem() + &certificate,
    )
    .unwrap();
    std::fs::write(
        format!("{folder}/account.pem"),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .unwrap()
            .serialize_pem(),
    )
    .unwrap();
    std::fs::write(rig.path("root.pem"), certificate).unwrap();
}

async fn until_logged_for_each_name(rig: &Rig, text: &str) {
    for name in NAMES {
        wait::until(30, text, async || {
            rig.log()
                .lines()
                .any(|line| line.contains(name) && line.contains(text))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_of_0_5_is_kept_until_the_ca_asks_and_retry_after_survives_a_restart() {
    let mut rig = Rig::with_server().await;
    let ca = start_ca(&rig).await;
    let port = ca.lock().port;
    let args = format!(
        "--acme-domain {} --acme-accept-terms --acme-directory https://localhost:{port}/dir --extra-roots {}",
        NAMES.join(","),
        rig.path("tls.crt")
    );
    let args = Vec::from_iter(args.split(' '));
    let is_served = |rig: &Rig| {
        NAMES
            .iter()
            .all(|name| chain_of(rig, name, rig.http.port()).is_some())
    };
    ca.lock().is_down = true;
    rig.start_coordinator(&args).await;
    until_logged_for_each_name(&rig, "acme-directory: the CA returned HTTP 503").await;

    store_as_0_5(&rig, port);
    rig.start_coordinator(&args).await;
    until_logged_for_each_name(&rig, "cannot read the CA's renewal information").await;
    assert!(is_served(&rig));
    assert!(!rig.log().contains("cannot update"));

    ca.lock().is_down = false;
    rig.start_coordinator(&args).await;
    wait::until(30, "both names are checked", async || ca.lock().checks == 2).await;
    assert!(is_served(&rig));
    assert!(ca.lock().orders.is_empty());

    ca.lock().is_revoked = true;
    rig.start_coordinator(&args).await;
    until_logged_for_each_name(&rig, "86400").await;
    rig.start_coordinator(&args).await;
    until_logged_for_each_name(&rig, "the CA requested a pause").await;
    assert!(is_served(&rig));
    let ca = ca.lock();
    assert_eq!((ca.checks, ca.orders.len()), (4, 4));
    for name in NAMES {
        let identifiers = json!([{ "type": "dns", "value": name }]);
        assert!(
            ca.orders
                .contains(&json!({ "identifiers": identifiers, "replaces": ID }))
        );
        assert!(ca.orders.contains(&json!({ "identifiers": identifiers })));
    }
}

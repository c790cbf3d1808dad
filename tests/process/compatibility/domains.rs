//! A status page's `domain` neither exposes the page nor locks out the API unasked.

use std::net::SocketAddr;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::rig::Rig;
use testbed::free_address;

const DOMAIN: &str = "status.test";

fn page() -> Value {
    let components = json!([{ "name": "Docs", "monitors": ["docs"] }]);
    json!({ "title": "Example status", "domain": DOMAIN, "components": components })
}

/// Returns whether the page is served at its domain, and whether the API is.
async fn served(address: SocketAddr) -> (bool, bool) {
    let get = |path| {
        Response::fetch(
            client()
                .get(format!("http://{address}{path}"))
                .header("host", DOMAIN),
        )
    };
    (
        get("/").await.body.contains("Example status"),
        get("/livez").await.status == 200,
    )
}

async fn with_page() -> Rig {
    let rig = Rig::start(&[]).await;
    rig.put_at("monitors/docs", json!({})).await;
    assert_eq!(
        rig.call("PUT", "status-pages/main", &page()).await.status,
        201
    );
    rig
}

#[tokio::test]
async fn with_a_public_listener_sharing_the_apis_port_is_an_option() {
    let mut rig = with_page().await;
    let public = free_address();
    let listen = format!("--public-listen={public}");
    let own_name = "--external-url=http://mesh.test";

    rig.start_coordinator(&[&listen, own_name]).await;
    assert_eq!(served(rig.http).await, (false, true));
    assert_eq!(served(public).await, (true, false));
    assert!(rig.log().contains("set `pages-on-http-listen`"));

    rig.start_coordinator(&[&listen, own_name, "--pages-on-http-listen"])
        .await;
    assert_eq!(served(rig.http).await, (true, false));
}

#[tokio::test]
async fn a_page_cannot_take_the_name_that_its_request_used() {
    let rig = Rig::start(&[]).await;
    rig.put_at("monitors/docs", json!({})).await;
    let api = format!("http://{}/api/v1", rig.http);
    let batch = json!({ "resources": [{ "kind": "status_page", "name": "main", "spec": page() }] });

    for (request, body) in [
        (client().put(format!("{api}/status-pages/main")), page()),
        (client().post(format!("{api}/apply/resources")), batch),
    ] {
        let request = request
            .bearer_auth(rig.key())
            .header("host", "Status.Test:8443")
            .header("content-type", "application/json");
        let response = Response::fetch(request.body(body.to_string())).await;
        assert!(response.body.contains("/domain"), "{response:?}");
        assert_eq!(served(rig.http).await, (false, true));
    }
}

#[tokio::test]
async fn a_page_of_0_5_keeps_the_api_until_it_is_created_again() {
    let mut rig = with_page().await;
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    // No recorded page has a domain. Format 3 stores pages as the present format does.
    store_rocksdb::overwrite_format(rig.path("data").as_ref(), 3).unwrap();

    for _ in 0..2 {
        rig.start_coordinator(&[]).await;
        assert_eq!(served(rig.http).await, (false, true));
    }

    rig.call("DELETE", "status-pages/main", &Value::Null).await;
    rig.call("PUT", "status-pages/main", &page()).await;
    assert_eq!(served(rig.http).await, (true, false));
}

//! Notifications through an HTTP proxy.

use std::net::SocketAddr;
use std::sync::Arc;

use notify::NotificationProxy;
use serde_json::json;
use support::rig::{ALLOW, Rig};
use testbed::ca::{Ca, Flaw};
use testbed::connect_proxy::{ConnectProxy, Manner};
use testbed::receivers::{Receiver, Reply, Service};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::fixtures::{Channel, opened};
use super::mail_server::{MailServer, Rules};

fn setting(proxy: &ConnectProxy, direct: &[&str]) -> NotificationProxy {
    // The credentials are those of the example in RFC 7617.
    let url = format!("Aladdin:open%20sesame@{}", proxy.address());
    let direct = direct.iter().map(|it| url::Host::parse(it).unwrap());
    NotificationProxy::new(url.parse().unwrap(), direct.collect())
}

/// Terminates TLS for one connection to `server`, and returns the listening address.
async fn with_tls(ca: &Ca, server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(ca.loopback(Flaw::None).unwrap()));
    tokio::spawn(async move {
        let mut client = acceptor.accept(listener.accept().await?.0).await?;
        tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await
    });
    address
}

#[tokio::test]
async fn https_is_tunnelled_by_name_with_the_proxy_login() {
    let login = Manner::Demand("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==".into());
    let proxy = ConnectProxy::start(login).await.unwrap();
    let (ca, roots) = (Ca::new().unwrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&roots, ca.pem()).unwrap();
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let address = with_tls(&ca, receiver.address()).await;
    let name = format!("localhost:{}", address.port());
    proxy.place(&name, address);
    let spec = json!({ "type": "webhook", "url": format!("https://{name}/hook") });
    let channel = Channel::with(spec, &["127.0.0.1"], vec![roots.path().into()]);
    channel
        .through(setting(&proxy, &[]))
        .deliver(&opened())
        .await;
    assert_eq!(proxy.log(), [format!("CONNECT {name} HTTP/1.1")]);
    assert_eq!(receiver.messages()[0].header("proxy-authorization"), "");
}

#[tokio::test]
async fn the_proxy_is_asked_only_for_addresses_that_the_policy_allows() {
    let proxy = ConnectProxy::start(Manner::Refuse(503)).await.unwrap();
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    let port = receiver.address().port();
    let send = async |origin: &str, allow: &[&str]| {
        let spec = json!({ "type": "webhook", "url": format!("{origin}:{port}/hook") });
        let mut channel = Channel::with(spec, allow, Vec::new()).through(setting(&proxy, &[]));
        channel.send(&opened()).await
    };
    for origin in ["https://127.0.0.1", "https://localhost", "http://localhost"] {
        let outcome = send(origin, &[]).await;
        assert!(outcome.detail().contains("with --allow"), "{outcome:?}");
    }
    assert_eq!(proxy.log(), [""; 0]);
    // Without TLS, nothing else would stop the proxy from resolving the name differently.
    send("http://localhost", &["127.0.0.1"]).await;
    assert_eq!(
        proxy.log(),
        [format!("POST http://127.0.0.1:{port}/hook HTTP/1.1")]
    );
    assert!(receiver.requests().is_empty());
}

#[tokio::test]
async fn mail_and_listed_hosts_do_not_use_the_proxy() {
    let proxy = ConnectProxy::start(Manner::Refuse(503)).await.unwrap();
    let (_receiver, channel) = Channel::to(Service::Slack).await;
    let mut channel = channel.through(setting(&proxy, &["127.0.0.1"]));
    channel.deliver(&opened()).await;
    let server = MailServer::start(Rules::default()).await;
    let mut channel = Channel::new(server.channel("", "")).through(setting(&proxy, &[]));
    channel.deliver(&opened()).await;
    assert_eq!(proxy.log(), [""; 0]);
}

#[tokio::test]
async fn the_coordinator_uses_the_proxy_of_its_flag_and_hides_the_login() {
    for flag in ["--notification-proxy", "--outbound-proxy"] {
        assert_proxied(flag).await;
    }
}

async fn assert_proxied(flag: &str) {
    // A server that accepts any request can stand in for a proxy that forwards plain HTTP.
    let proxy = Receiver::start(Service::Webhook).await.unwrap();
    let url = format!("http://Aladdin:open%20sesame@{}", proxy.address());
    let rig = Rig::start(&[ALLOW, [flag, &url]].concat()).await;
    let receiver = Receiver::start(Service::Webhook).await.unwrap();
    rig.call("PUT", "channels/ops", &receiver.channel()).await;
    let test = async || {
        rig.call("POST", "channels/ops/test", &json!(null))
            .await
            .json()
    };
    assert_eq!(test().await["ok"], true);
    let request = &proxy.messages()[0];
    assert_eq!(request.header("host"), receiver.address().to_string());
    assert!(receiver.requests().is_empty());
    proxy.fail_next(Reply::text(502, request.header("proxy-authorization")));
    assert_eq!(test().await["detail"], "HTTP 502: Basic (hidden)");
    assert!(!rig.log().contains("sesame"));
}

#[tokio::test]
async fn heartbeats_and_pushes_use_the_outbound_proxy() {
    let proxy = ConnectProxy::start(Manner::Refuse(503)).await.unwrap();
    let [heartbeat, push] = [(); 2].map(|()| testbed::free_address());
    let mut rig = Rig::with_server().await;
    let settings = format!(
        "outbound-proxy = 'env'\nheartbeat-url = 'https://{heartbeat}/'\n[push.metrics]\nprotocol = 'remote-write'\nurl = 'https://{push}/'"
    );
    std::fs::write(rig.path("settings.toml"), settings).unwrap();
    rig.variables = vec![
        ("https_proxy", format!("http://{}", proxy.address())),
        ("no_proxy", "example.test".into()),
    ];

    rig.start_coordinator(&["--config", &rig.path("settings.toml")])
        .await;

    for address in [heartbeat, push] {
        let line = format!("CONNECT {address} HTTP/1.1");
        support::wait::until(90, &line, async || proxy.log().contains(&line)).await;
    }
}

//! Agents that probe through Tinyproxy and Squid.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::{ALLOW, Canaries, Rig, warnings};
use support::wait;
use testbed::free_address;
use testbed::receivers::{Receiver, Service};

async fn start_proxy(
    rig: &Rig,
    program: &str,
    flags: [&str; 2],
    config: &str,
    address: SocketAddr,
) -> Daemon {
    std::fs::write(rig.path("proxy.conf"), config).unwrap();
    let mut command = Command::new(program);
    command.args(flags).arg(rig.path("proxy.conf"));
    let proxy = Daemon::run(command, rig.path("proxy.log").as_ref());
    let is_listening = |_: &String| std::net::TcpStream::connect(address).is_ok();
    wait::value(30, "the proxy", async || proxy.log(), is_listening).await;
    proxy
}

async fn add_pager(rig: &Rig) -> Receiver {
    let pager = Receiver::start(Service::Webhook).await.unwrap();
    assert_eq!(
        rig.call("PUT", "channels/pager", &pager.channel())
            .await
            .status,
        201
    );
    pager
}

async fn until_paged(pager: &Receiver, text: &str) {
    let read = async || format!("{:?}", pager.messages());
    wait::value(90, text, read, |sent| {
        sent.contains("critical") && sent.contains(text)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_proxy_is_the_agents_fault_and_a_dead_server_pages() {
    let (mut rig, address) = (Rig::start(&ALLOW).await, free_address());
    let pager = add_pager(&rig).await;
    let config = format!(
        "Listen {}\nPort {}\nMaxClients 50\nBasicAuth user hunter2\n",
        address.ip(),
        address.port()
    );
    let mut proxy = start_proxy(&rig, "tinyproxy", ["-d", "-c"], &config, address).await;
    let url = format!("http://user:hunter2@{address}");
    // Without canaries, only the proxy's own errors keep it from looking like an outage.
    let agent = rig
        .agent("a", "eu/p", &[ALLOW[0], ALLOW[1], "--probe-proxy", &url])
        .await;
    rig.put(json!({ "interval": "10s" })).await;
    rig.until_up().await;
    rig.until("agents", 30, |list| list["proxied"] == json!(["a"]))
        .await;

    proxy.kill();
    rig.until("agents", 60, |list| list["proxy_failing"] == json!(["a"]))
        .await;
    let status = rig
        .until_status(|status| warnings(status).contains("--probe-proxy"))
        .await;
    assert!(rig.parallax("agents").await.contains("(proxy fails)"));
    assert!(pager.messages().is_empty(), "{:?}", pager.messages());
    assert!(!format!("{status}{}{}", agent.log(), rig.log()).contains("hunter2"));

    rig.server.kill();
    let _proxy = start_proxy(&rig, "tinyproxy", ["-d", "-c"], &config, address).await;
    until_paged(&pager, "proxy cannot connect").await;
    rig.until("agents", 30, |list| list["proxy_failing"] == Value::Null)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_local_agent_reaches_a_name_that_only_squid_knows() {
    let (mut rig, address) = (Rig::with_server().await, free_address());
    // Squid gives up root before it reads this file.
    let hosts = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&hosts, "127.0.0.1 mcp.test\n").unwrap();
    std::fs::set_permissions(&hosts, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    let config = format!(
        "http_port {address}\nhttp_access allow localhost\nhosts_file {}\ndns_nameservers 127.0.0.1\nvisible_hostname proxy.test\n\
         pid_filename none\naccess_log none\ncache_log /dev/null\npinger_enable off\n",
        hosts.path().display()
    );
    let _proxy = start_proxy(&rig, "/usr/sbin/squid", ["-N", "-f"], &config, address).await;
    let (canaries, url) = (Canaries::start(&rig).await, address.to_string());
    rig.start_coordinator(
        &[
            &["--local-agent", "--probe-proxy", &url],
            &canaries.args()[..],
        ]
        .concat(),
    )
    .await;
    let pager = add_pager(&rig).await;
    rig.put(json!({ "interval": "10s", "url": rig.url.replace("127.0.0.1", "mcp.test") }))
        .await;
    rig.until_up().await;
    rig.server.kill();
    until_paged(&pager, "proxy cannot connect").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_mention_an_ignored_proxy_variable() {
    let rig = Rig::start(&ALLOW).await;
    let pager = add_pager(&rig).await;
    let request = json!({ "region": "eu", "provider": "p" });
    let token = rig.call("POST", "tokens", &request).await.json();
    let closed = free_address();
    let start = |program: &str, args: &str, log: &str| {
        let mut command = support::process::command(program);
        command
            .args(args.split(' '))
            .args(["--resolver", &closed.to_string()])
            .env_clear();
        command
            .env("HTTPS_PROXY", closed.to_string())
            .env("PARALLAX_TOKEN", token["token"].as_str().unwrap());
        Daemon::run(command, rig.path(log).as_ref())
    };
    let lost = start(
        "parallax-agent",
        "--in-memory --coordinator mesh.test:443",
        "lost.log",
    );
    let _agent = start(
        "parallax-agent",
        "--in-memory --allow 127.0.0.0/8",
        "agent.log",
    );
    let detour = format!("mcp.test:443:{closed}");
    rig.put(json!({ "interval": "10s", "url": "https://mcp.test/mcp", "connect_to": [detour] }))
        .await;

    let mut probe = rig.command(&format!("probe https://mcp.test/mcp --connect-to {detour}"));
    let output = probe
        .env_clear()
        .env("HTTPS_PROXY", closed.to_string())
        .output()
        .await
        .unwrap();
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("HTTPS_PROXY is set"),
        "{output:?}"
    );
    wait::value(
        30,
        "the hint",
        async || lost.log(),
        |log| log.contains("--link-proxy"),
    )
    .await;
    until_paged(&pager, "ignores HTTPS_PROXY without --probe-proxy env").await;
}

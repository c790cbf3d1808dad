//! Request validation, authentication and the address policy of `/probe`.

use std::net::{Ipv4Addr, Ipv6Addr};

use testbed::decoy::Decoy;

use super::*;

/// A caller cannot make the agent connect to a private address that is not on its allow list.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_requests_cannot_reach_private_addresses() {
    let ipv4 = Decoy::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    // This fails on a host without IPv6.
    let ipv6 = Decoy::bind((Ipv6Addr::LOCALHOST, 0)).ok();
    let (agent, to) = Agent::start_serving(Config {
        allow: Vec::new(),
        ..unenrolled_config()
    })
    .await;
    let port = ipv4.address().port();
    let mut table = vec![
        format!("http://{}/mcp", ipv4.address()),
        format!("https://127.0.0.1:{port}/mcp"),
        format!("http://localhost:{port}/mcp"),
        format!("http://2130706433:{port}/mcp"),
        format!("https://[::ffff:127.0.0.1]:{port}/mcp"),
    ];
    table.extend(
        ipv6.iter()
            .map(|decoy| format!("http://{}/mcp", decoy.address())),
    );
    for url in table {
        let response = get(to, &probe_path(&url), &[]).await;
        response.assert_values(&[
            ("probe_success", 0.0),
            ("probe_mcp_outcome{outcome=\"inconclusive\"}", 1.0),
            (
                "probe_mcp_failure_info{reason=\"dns_blocked_addr\",class=\"ours\",step=\"\",phase=\"\"}",
                1.0,
            ),
        ]);
    }
    assert_eq!(ipv4.connections(), 0);
    assert_eq!(ipv6.as_ref().map_or(0, Decoy::connections), 0);
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_get_an_explanation() {
    let (agent, to) = Agent::start_serving(unenrolled_config()).await;
    let table = [
        (
            "/probe",
            400,
            "target: is missing; use /probe?target=https://",
        ),
        ("/probe?target=", 400, "target: is missing"),
        (
            "/probe?target=https://x/&hostname=a%2Fb",
            400,
            "hostname: `a/b` is not a valid host",
        ),
        (
            "/probe?target=ftp%3A%2F%2Fx",
            400,
            "target: scheme `ftp` is not supported",
        ),
        (
            "/probe?target=https://u:p@x/",
            400,
            "target: remove the user name and password",
        ),
        (
            "/probe?target=https://x/&module=no",
            400,
            "module: `no` is not configured on this agent; available modules: mcp",
        ),
        (
            "/probe?target=https://x/&modul=mcp",
            400,
            "`modul` is not a valid parameter; use target",
        ),
        (
            "/probe?target=https://x/&target=https://y/",
            400,
            "target: is given more than once",
        ),
        ("/probes", 404, "not found; the available paths are /probe"),
        ("/livez", 200, "ok"),
    ];
    for (path, status, message) in table {
        let response = get(to, path, &[]).await;
        assert_eq!(response.status, status, "{path}");
        assert!(
            response.body.starts_with(message),
            "{path}: {}",
            response.body
        );
    }
    let own = get(to, "/metrics", &[]).await;
    own.assert_values(&[
        (
            "parallax_agent_probe_requests_refused_total{code=\"400\"}",
            8.0,
        ),
        (
            "parallax_agent_probes_started_total{cause=\"request\"}",
            0.0,
        ),
        ("parallax_agent_connected", 0.0),
    ]);
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_headers_are_validated() {
    let (agent, to) = Agent::start_serving(unenrolled_config()).await;
    let timeout = "x-prometheus-scrape-timeout-seconds: soon";
    let response = get(to, "/probe?target=https://x/", &[timeout]).await;
    assert_eq!(response.status, 400);
    assert!(
        response
            .body
            .starts_with("X-Prometheus-Scrape-Timeout-Seconds: must be a positive")
    );
    for line in ["origin: https://evil.example", "host: evil.example"] {
        let response = get(to, "/probe?target=https://x/", &[line]).await;
        assert_eq!(response.status, 403, "{line}");
    }
    let long = format!("/probe?target=https://x/{}", "a".repeat(32 << 10));
    assert_eq!(get(to, &long, &[]).await.status, 431);
    get(to, "/metrics", &[]).await.assert_values(&[(
        "parallax_agent_probe_requests_refused_total{code=\"403\"}",
        2.0,
    )]);
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_token_protects_probe_and_metrics() {
    let server = server(Dialect::Modern).await;
    let mut config = unenrolled_config();
    let http = config.http.as_mut().unwrap();
    http.probe_token = Some("0123456789abcdef".parse().unwrap());
    let (agent, to) = Agent::start_serving(config).await;
    let path = probe_path(&server.url());
    for wrong in [
        "x-no: x",
        "authorization: Bearer 0123456789abcdeg",
        "authorization: Basic 0123456789abcdef",
    ] {
        for path in [&path[..], "/metrics"] {
            let response = get(to, path, &[wrong]).await;
            assert_eq!(response.status, 401, "{path} with {wrong}");
            let challenge = response.header("www-authenticate").unwrap();
            assert!(challenge.starts_with("Bearer"), "{challenge}");
        }
    }
    assert_eq!(server.log().methods().len(), 0);
    let right = "authorization: bearer 0123456789abcdef";
    // With a token, any `Host` is accepted, so the exporter works behind a proxy.
    let response = get(to, &path, &[right, "host: agent.example"]).await;
    response.assert_values(&[("probe_success", 1.0)]);
    assert_eq!(get(to, "/metrics", &[right]).await.status, 200);
    assert_eq!(get(to, "/livez", &[]).await.status, 200);
    agent.stop().await;
}

/// A caller cannot send a module's credentials to a target that the module does not list.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn module_credentials_go_only_to_its_targets() {
    let (own, other) = (server(Dialect::Modern).await, server(Dialect::Modern).await);
    let modules = json!({ "docs": {
        "targets": [format!("http://{}", own.address())],
        "headers": { "authorization": "Bearer s3cret-of-docs" },
        "expect": { "tools": ["no_such_tool"] },
        "severities": { "list.expected": "degrade" },
    }});
    let mut config = unenrolled_config();
    let modules = Modules::read(modules.as_object().unwrap(), &|_| None).unwrap();
    config.http.as_mut().unwrap().modules = modules;
    let (agent, to) = Agent::start_serving(config).await;
    let path = |server: &Server| format!("{}&module=docs&debug=true", probe_path(&server.url()));
    let response = get(to, &path(&own), &[]).await;
    response.assert_values(&[
        ("probe_success", 1.0),
        (
            "probe_mcp_check_violated{check=\"list.expected\",severity=\"degrade\"}",
            1.0,
        ),
    ]);
    assert!(!response.body.contains("s3cret"), "{}", response.body);
    let response = get(to, &path(&other), &[]).await;
    assert_eq!(response.status, 403);
    assert!(
        response
            .body
            .starts_with("module: `docs` cannot be used for this target")
    );
    assert_eq!(other.log().methods().len(), 0);
    agent.stop().await;
}

/// Two modules can route one URL to different servers, so each needs its own cached protocol era.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protocol_era_is_cached_per_module() {
    let (old, new) = (server(Dialect::Legacy).await, server(Dialect::Modern).await);
    let module_for = |server: &Server| {
        let port = server.address().port();
        json!({ "connect_to": [format!("mcp.test:80:127.0.0.1:{port}")] })
    };
    let modules = json!({ "old": module_for(&old), "new": module_for(&new) });
    let mut config = unenrolled_config();
    let modules = Modules::read(modules.as_object().unwrap(), &|_| None).unwrap();
    config.http.as_mut().unwrap().modules = modules;
    let (agent, to) = Agent::start_serving(config).await;
    for (module, era) in [("old", "legacy"), ("new", "modern"), ("old", "legacy")] {
        let path = format!("{}&module={module}", probe_path("http://mcp.test/mcp"));
        let response = get(to, &path, &[]).await;
        response.assert_values(&[("probe_success", 1.0)]);
        let series = format!("probe_mcp_era_info{{era=\"{era}\"");
        assert!(response.body.contains(&series), "{}", response.body);
    }
    let call_count = |server: &Server, method: &str| server.log().methods().get(method).copied();
    assert_eq!(call_count(&new, "initialize"), Some(1));
    // Only the first probe sends this. The second uses the cached era.
    assert_eq!(call_count(&old, "server/discover"), Some(1));
    agent.stop().await;
}

/// As in `blackbox_exporter`, `hostname` sets the `Host` header and the TLS server name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blackbox_targets_and_hostnames_are_accepted() {
    let plain = server(Dialect::Modern).await;
    let ca = Ca::new().unwrap();
    let mut options = Options::new(Dialect::Modern);
    options.tls = Some(ca.loopback(Flaw::None).unwrap());
    let secure = Server::start(options).await.unwrap();
    let mut roots = tempfile::NamedTempFile::new().unwrap();
    roots.write_all(ca.pem().as_bytes()).unwrap();
    let modules = json!({
        "fixed": { "host_header": "a.test" },
        "private": {
            "targets": [format!("http://{}", plain.address()), "http://a.test"],
            "headers": { "authorization": "Bearer s3cret-of-docs" },
        },
    });
    let mut config = unenrolled_config();
    config.extra_roots = vec![roots.path().to_owned()];
    let modules = Modules::read(modules.as_object().unwrap(), &|_| None).unwrap();
    config.http.as_mut().unwrap().modules = modules;
    let (agent, to) = Agent::start_serving(config).await;
    let (bare, url) = (format!("{}/mcp", plain.address()), secure.url());
    for (target, more, status, text) in [
        (&bare, "", 200, "probe_success 1"),
        (&bare, "&hostname=", 200, "probe_success 1"),
        (
            &bare,
            "&hostname=a.test&module=private",
            200,
            "probe_success 1",
        ),
        (
            &bare,
            "&hostname=b.test&module=private",
            403,
            "hostname: http://b.test is not in",
        ),
        (
            &bare,
            "&hostname=b.test&module=fixed",
            400,
            "hostname: differs from",
        ),
        (&url, "&hostname=localhost:8443", 200, "probe_success 1"),
        (&url, "&hostname=b.test", 200, "reason=\"tls_cert_name\""),
    ] {
        let response = get(to, &format!("{}{more}", probe_path(target)), &[]).await;
        assert_eq!(response.status, status, "{more}: {}", response.body);
        assert!(response.body.contains(text), "{more}: {}", response.body);
    }
    let hosts = [plain.address().to_string(), "a.test".to_owned()];
    assert_eq!(plain.log().hosts(), hosts.into());
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scrape_job_of_blackbox_exporter_gets_a_result() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let (agent, to) = Agent::start_serving(unenrolled_config()).await;
    let path = format!("{}&module=http_2xx", probe_path(&server.url()));
    let response = get(to, &path, &[]).await;
    response.assert_values(&[("probe_success", 1.0)]);
    agent.stop().await;
}

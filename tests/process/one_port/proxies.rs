//! Each example of the reverse proxy page, with the real proxy.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use support::process::Daemon;
use support::real::{installed_for_long_tests, nginx};
use support::wait;
use tokio::time::Instant;

use super::{MESH, NAMES, Site, assert_connected_at};
use crate::namespace;
use crate::reverse_proxy::{documented, start_nginx};

const HTTP_LISTEN: &str = "127.0.0.1:7080";
/// The longest wait that the API accepts.
const LONG_POLL: Duration = Duration::from_secs(55);

/// Returns a program that `make real-long` installs, or prints that the test is skipped.
fn from_conda(name: &str) -> Option<PathBuf> {
    let program = installed_for_long_tests()?.join(format!("{name}/bin/{name}"));
    if !program.exists() {
        eprintln!("skipped: {name} is not installed; `make real-long` needs micromamba for it");
        return None;
    }
    Some(program)
}

/// Returns Debian's `haproxy`, or prints that the test is skipped.
fn haproxy() -> Option<&'static Path> {
    let program = Path::new("/usr/sbin/haproxy");
    if !program.exists() {
        let is_required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!is_required, "haproxy is required; run `make real-long`");
        eprintln!("skipped: haproxy is not installed");
        return None;
    }
    Some(program)
}

/// Returns the local addresses of the agent's connections to `port`.
fn local_addresses(agent: &Daemon, port: u16) -> Vec<String> {
    let filter = format!("dport = :{port}");
    let output = Command::new("ss")
        .args(["-tnp", "state", "established", &filter])
        .output();
    let sockets = String::from_utf8(output.unwrap().stdout).unwrap();

    let owner = format!("pid={},", agent.pid());
    let owned = sockets.lines().filter(|socket| socket.contains(&owner));
    owned
        .map(|socket| socket.split_whitespace().nth(2).unwrap().to_owned())
        .collect()
}

/// Waits for changes for the longest time. The mesh must have no monitor, so that none arrives.
fn assert_long_poll_completes(site: &Site) {
    let first = site.call("GET", "changes", None);
    let cursor = first["next_cursor"].as_str().unwrap();
    let seconds = LONG_POLL.as_secs();
    let url = format!("{MESH}/api/v1/changes?after={cursor}&wait={seconds}s");

    let started = Instant::now();
    let body = site.request(&url, &["-m", "120", "--oauth2-bearer", &site.rig.key()]);

    let page: Value = serde_json::from_str(&body).expect(&body);
    assert_eq!(page["changes"], json!([]), "{page}");
    assert!(started.elapsed() >= LONG_POLL, "the request did not wait");
}

/// Runs a mesh with the documented settings in which agents connect to `port`.
async fn assert_works_behind_proxy(site: &mut Site, port: u16) {
    let endpoint = format!("endpoint = \"mesh.example.com:{port}\"");
    site.start(&documented("toml", &endpoint)).await;
    let login = site.request(&format!("{MESH}/ui/login"), &["-f"]);
    assert!(login.contains(r#"name="key""#), "{login}");

    let agent = site.enrol("eu").await;
    let read = async || site.call("GET", "agents", None);
    let is_connected = |list: &Value| list["agents"][0]["connected"] == true;
    wait::value(90, "the agent connects", read, is_connected).await;
    assert_connected_at(&agent, port);

    // The proxy must also keep an idle agent's connection open.
    let before = local_addresses(&agent, port);
    assert_long_poll_completes(site);
    let after = local_addresses(&agent, port);
    let is_kept = after.iter().any(|address| before.contains(address));
    assert!(is_kept, "the agent reconnected: {before:?}, {after:?}");

    site.publish().await;
    site.assert_serves_people_and_visitors().await;
}

#[tokio::test]
async fn documented_caddy_leaves_agents_on_the_grpc_port() {
    let Some(program) = from_conda("caddy") else {
        return;
    };
    if !namespace::enter(&NAMES) {
        return;
    }
    let mut site = Site::new(HTTP_LISTEN, "caddy/pki/authorities/local/root.crt").await;

    // Caddy uses its own CA instead of a public one, and does not add it to the system's roots.
    let options = "{\nlocal_certs\nskip_install_trust\n}";
    let config = options.to_owned() + &documented("caddyfile", "mesh.example.com");
    std::fs::write(site.rig.path("Caddyfile"), config).unwrap();

    let folder = site.rig.folder.path();
    let mut command = Command::new(program);
    command.arg("run").current_dir(folder);
    command.envs([("XDG_DATA_HOME", folder), ("XDG_CONFIG_HOME", folder)]);
    let _caddy = Daemon::run(command, &folder.join("caddy.log"));

    assert_works_behind_proxy(&mut site, 7443).await;
}

#[tokio::test]
async fn documented_traefik_passes_agents_through() {
    let Some(program) = from_conda("traefik") else {
        return;
    };
    if !namespace::enter(&NAMES) {
        return;
    }
    let mut site = Site::new(HTTP_LISTEN, "tls.crt").await;

    // Traefik ignores flags beside a configuration file, so the file turns the update check off.
    let offline = "global: {checkNewVersion: false, sendAnonymousUsage: false}\n";
    for (name, config) in [
        ("traefik.yml", documented("yaml", "entryPoints:") + offline),
        ("parallax.yml", documented("yaml", "http:")),
    ] {
        let config = config.replace("/etc/traefik/", &site.rig.path(""));
        std::fs::write(site.rig.path(name), config).unwrap();
    }

    let mut command = Command::new(program);
    command.arg(format!("--configFile={}", site.rig.path("traefik.yml")));
    let _traefik = Daemon::run(command, site.rig.path("traefik.log").as_ref());

    assert_works_behind_proxy(&mut site, 443).await;
}

#[tokio::test]
async fn documented_haproxy_passes_agents_through() {
    let Some(program) = haproxy() else {
        return;
    };
    if !namespace::enter(&NAMES) {
        return;
    }
    let mut site = Site::new(HTTP_LISTEN, "tls.crt").await;
    let pair = ["tls.crt", "tls.key"].map(|name| std::fs::read(site.rig.path(name)).unwrap());
    std::fs::write(site.rig.path("tls.pem"), pair.concat()).unwrap();

    // These are Debian's timeouts, which the example must override.
    let defaults =
        "defaults\nmode http\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n";
    let sections = documented("haproxy", "frontend").replace("/etc/haproxy/", &site.rig.path(""));
    let file = site.rig.path("haproxy.cfg");
    std::fs::write(&file, format!("global\nmaxconn 100\n{defaults}{sections}")).unwrap();

    let mut command = Command::new(program);
    command.args(["-db", "-f", &file]);
    let _haproxy = Daemon::run(command, site.rig.path("haproxy.log").as_ref());

    assert_works_behind_proxy(&mut site, 443).await;
}

#[tokio::test]
async fn documented_nginx_passes_agents_through() {
    let Some(program) = nginx() else {
        return;
    };
    if !namespace::enter(&NAMES) {
        return;
    }
    let mut site = Site::new(HTTP_LISTEN, "tls.crt").await;

    let stream = documented("nginx", "stream");
    let main = format!("load_module /usr/lib/nginx/modules/ngx_stream_module.so; {stream}");
    let server = documented("nginx", "server");
    let front = SocketAddr::from((Ipv4Addr::LOCALHOST, 443));
    let _nginx = start_nginx(program, &site.rig, front, &main, &server);

    assert_works_behind_proxy(&mut site, 443).await;
}

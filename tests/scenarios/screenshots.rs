//! `make screenshots`: captures and audits every page of an empty coordinator, and of one with 30
//! days of history and several current faults.
//!
//! The history is synthetic: `past` and `evidence` write probe results and verdicts to the store,
//! and the real coordinator derives the rollups, incidents and SLOs from them. The current faults
//! are real: eight agents probe the local servers of `network`.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a terminal program that panics if it cannot continue"
)]

#[path = "screenshots/company.rs"]
mod company;
#[path = "screenshots/evidence.rs"]
mod evidence;
#[path = "screenshots/network.rs"]
mod network;
#[path = "screenshots/past.rs"]
mod past;
#[path = "screenshots/present.rs"]
mod present;
#[path = "screenshots/site.rs"]
mod site;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::{Value, json};
use support::browser;
use tokio::io::AsyncWriteExt as _;

use network::Network;
use present::Present;
use site::Site;

const USAGE: &str =
    "usage: screenshots FOLDER [IMAGES]   capture all pages, and write those for the docs to IMAGES
       screenshots --serve           run the seeded coordinator until it is interrupted";

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let work = async {
        match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["--serve"] => serve().await,
            [folder] if !folder.starts_with('-') => capture_all(folder, folder).await,
            [folder, images] if !folder.starts_with('-') => capture_all(folder, images).await,
            _ => {
                println!("{USAGE}");
                ExitCode::from(2)
            }
        }
    };
    // Dropping the work kills its processes and deletes their files.
    let terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate());
    let mut terminate = terminate.unwrap();
    tokio::select! {
        code = work => code,
        _ = tokio::signal::ctrl_c() => ExitCode::FAILURE,
        _ = terminate.recv() => ExitCode::FAILURE,
    }
}

/// Starts the coordinator with history, and waits until it has detected the current faults.
async fn seeded() -> (Present, Site, Network) {
    let mut site = Site::new();
    let network = Network::start(&site).await;
    println!("replaying past incidents");
    past::replay(&mut site, &network).await;
    println!("writing 30 days of probe results");
    evidence::write(&site).await;
    let present = Present::start(&mut site, &network).await;
    (present, site, network)
}

async fn serve() -> ExitCode {
    let (_present, site, _network) = seeded().await;
    println!("web UI       {}/ui", site.url());
    println!("API key      {}", site.path(site::KEY_FILE).display());
    println!("status page  {}", site.status_page_url());
    println!("process      {}", std::process::id());
    std::future::pending().await
}

async fn capture_all(folder: &str, images: &str) -> ExitCode {
    let [folder, images] = [folder, images].map(|path| {
        std::fs::create_dir_all(path).unwrap();
        PathBuf::from(path)
    });
    let mut empty = Site::new();
    empty.start(None).await;
    let is_empty_clean = capture(&empty, &folder, "empty", empty_pages(&empty)).await;
    drop(empty);
    let (present, site, _network) = seeded().await;
    let pages = seeded_pages(&site, &present, &images);
    let is_seeded_clean = capture(&site, &folder, "seeded", pages).await;
    println!("the screenshots are in {}", folder.display());
    ExitCode::from(u8::from(!(is_empty_clean && is_seeded_clean)))
}

/// Runs the browser. Returns `true` if it found no problem.
async fn capture(site: &Site, folder: &Path, prefix: &str, pages: Vec<Value>) -> bool {
    let plan = json!({
        "base": site.url(), "key": site.key(), "folder": folder, "prefix": prefix, "pages": pages,
    });
    let script = browser::script("screenshots.mjs");
    let mut browser = script.expect("a browser is required").spawn().unwrap();
    let mut input = browser.stdin.take().unwrap();
    input.write_all(plan.to_string().as_bytes()).await.unwrap();
    drop(input);
    browser.wait().await.unwrap().success()
}

fn page(site: &Site, name: &str, path: &str) -> Value {
    json!({ "name": name, "url": format!("{}/ui{path}", site.url()) })
}

/// Returns the pages that exist without any data, except the overview.
fn lists(site: &Site) -> [Value; 8] {
    [
        "incidents",
        "deploys",
        "slos",
        "mesh",
        "add",
        "alerts",
        "maintenance",
        "status-pages",
    ]
    .map(|name| page(site, name, &format!("/{name}")))
}

fn forms(site: &Site) -> [Value; 9] {
    [
        "monitors/docs/edit",
        "channels/new",
        "routes/new",
        "add-slo",
        "status-pages/new",
        "maintenance/new",
        "incidents/new",
        "agents/new",
        "keys/invite",
    ]
    .map(|path| page(site, &path.replace('/', "-"), &format!("/{path}")))
}

fn empty_pages(site: &Site) -> Vec<Value> {
    let mut missing = page(site, "not-found", "/monitors/missing");
    missing["status"] = json!(404);
    let mut pages = vec![page(site, "overview", ""), missing];
    pages.extend(lists(site));
    // Without agents, these pages have no data either.
    let mut monitor = page(site, "monitor", "/add");
    monitor["fill"] = json!({ "Server URL": "https://docs.example.com/mcp" });
    monitor["press"] = json!(["Continue", "Save monitor"]);
    pages.extend([monitor, page(site, "overview-without-agents", "")]);
    pages
}

fn seeded_pages(site: &Site, present: &Present, images: &Path) -> Vec<Value> {
    let page = |name: &str, path: &str| page(site, name, path);
    let pictured = |mut page: Value, [width, height]: [u32; 2]| {
        let path = images.join(format!("{}.png", page["name"].as_str().unwrap()));
        page["picture"] = json!({ "path": path, "width": width, "height": height });
        page
    };
    let status = json!({ "name": "status-page", "url": site.status_page_url() });
    let mut pages = vec![
        pictured(page("overview", ""), [1440, 930]),
        pictured(
            page("incident", &format!("/incidents/{}", present.outage)),
            [1440, 940],
        ),
        pictured(
            page("gate", &format!("/gates/{}", present.running_gate)),
            [1440, 800],
        ),
        pictured(page("monitor", "/monitors/docs"), [1440, 900]),
        pictured(status, [960, 1190]),
        page("overview-filtered", "?label=team%3Dplatform"),
        page("monitor-latency", "/monitors/docs?range=30d"),
        page("monitor-slow", "/monitors/crm"),
        page("monitor-outage", "/monitors/checkout"),
        page("monitor-regional", "/monitors/search"),
        page("monitor-details", "/monitors/docs?tab=details"),
        page(
            "monitor-incident",
            &format!(
                "/monitors/checkout?incident={}&probes=failures",
                present.outage
            ),
        ),
        page("monitor-drift", "/monitors/tickets?tab=tools"),
        page(
            "incident-regional",
            &format!("/incidents/{}", present.regional),
        ),
        page(
            "incident-tool-change",
            &format!("/incidents/{}", present.tool_change),
        ),
        page("incident-resolved", "/incidents/1"),
        page("deploy", &format!("/deploys/{}", present.bad_deploy)),
        page("gate-rollback", &format!("/gates/{}", present.failed_gate)),
        page("slo", "/slos/docs"),
        page("manual-search", "/manual?q=reverse+proxy"),
    ];
    pages.extend(lists(site));
    pages.extend(forms(site));
    let mut probe = page("probe", "/monitors/docs");
    probe["press"] = json!("Probe now");
    let mut trial = page("add-trial", "/add");
    trial["fill"] = json!({ "Server URL": network::url("wiki") });
    trial["press"] = json!("Try the server");
    let mut invalid = page("add-invalid", "/add");
    invalid["fill"] = json!({ "Server URL": "ftp://example.com" });
    invalid["press"] = json!("Try the server");
    let form = pictured(page("monitor-form", "/monitors/docs/edit"), [1440, 1040]);
    pages.extend([probe, trial, invalid, form]);
    pages
}

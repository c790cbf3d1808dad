//! `make page-load`: measures the web pages of a coordinator that has many monitors.
//!
//! The coordinator is a real process with the embedded store. A simulated agent uploads results
//! while clients request a public status page as fast as they can. Then one client loads the
//! operator's overview.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a terminal program that panics if it cannot continue"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use store::Store as _;
use store_rocksdb::{Durability, RocksStore};
use support::flooding::{MonitorRef, ReportStream};
use support::http_client::{Response, client};
use support::ledger::{failed_checks, report_failures, table};
use support::member::Member;
use support::oracle::percentile;
use support::processes::Mesh;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// The region of the simulated agent and of all monitors.
const REGION: &str = "eu";
const COMPONENTS: usize = 10;
const MONITORS_PER_COMPONENT: usize = 10;
/// Number of monitors whose uploads are timed. Each gets one upload per probe interval.
const TIMED_MONITORS: usize = 200;
const UPLOAD_PERIOD: Duration = Duration::from_millis(50);
const CONNECTIONS: usize = 32;
/// The unit of the CPU times in `/proc`, which is fixed on Linux.
const TICKS_PER_SECOND: f64 = 100.0;
const MIN_REQUESTS_PER_CPU_SECOND: f64 = 2000.0;
/// The most by which the load may raise the 99th percentile of the verdict delay.
const MAX_ADDED_DELAY_MS: f64 = 100.0;
const OVERVIEW_REQUESTS: usize = 100;
const MAX_OVERVIEW_MS: f64 = 100.0;
const MAX_OVERVIEW_KILOBYTES: f64 = 200.0;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let mut args = std::env::args()
        .skip(1)
        .map(|text| text.parse::<usize>().ok());
    let (Some(Some(seconds @ 1..)), Some(Some(monitors @ TIMED_MONITORS..))) =
        (args.next(), args.next())
    else {
        println!(
            "usage: page-load SECONDS MONITORS (length of each phase, at least {TIMED_MONITORS} monitors)"
        );
        return ExitCode::from(2);
    };
    let (folder, public) = (tempfile::tempdir().unwrap(), free_address());
    seed(&folder.path().join("data"), monitors).await;
    let mut mesh = start(folder.path(), public).await;
    let member = Member::enrol(mesh.grpc, &mesh.token(REGION).await, &mesh.path(REGION)).await;
    println!("{monitors} monitors, {seconds} s for each phase");
    let mut failed = status_page(&mesh, &member, public, Duration::from_secs(seconds as u64)).await;
    failed.extend(overview(&mesh).await);
    mesh.stop_coordinator().await;
    report_failures(&failed)
}

/// Starts a coordinator without agents.
async fn start(folder: &Path, public: SocketAddr) -> Mesh {
    let settings = format!("public-listen = \"{public}\"\n");
    std::fs::write(folder.join("coordinator.toml"), settings).unwrap();
    let unused = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    Mesh::start(folder, &unused, Vec::new()).await
}

fn monitor_name(number: usize) -> String {
    format!("monitor-{number:05}")
}

/// Writes the monitors into a new store, which is much faster than the API. Nothing probes them.
async fn seed(data_dir: &Path, count: usize) {
    let options = store_rocksdb::Options {
        durability: Durability::Process,
        seed: 0,
        secrets_key: None,
    };
    let store = RocksStore::open(data_dir, &options).unwrap();
    for number in 0..count {
        let url = format!("http://127.0.0.1:9/mcp/{number}");
        let spec = json!({ "url": url, "interval": "10s", "regions": [REGION] });
        let id = monitor_name(number).parse().unwrap();
        let spec = serde_json::from_value(spec).unwrap();
        store.put_monitor(&id, spec).await.unwrap();
    }
}

/// Prints the request rate of a status page and its effect on verdicts. Returns the failed checks.
async fn status_page(
    mesh: &Mesh,
    agent: &Member,
    public: SocketAddr,
    duration: Duration,
) -> Vec<&'static str> {
    let component = |number: usize| {
        let monitors = (number * MONITORS_PER_COMPONENT..).take(MONITORS_PER_COMPONENT);
        let monitors: Vec<String> = monitors.map(monitor_name).collect();
        json!({ "name": format!("Component {number}"), "monitors": monitors })
    };
    let components: Vec<Value> = (0..COMPONENTS).map(component).collect();
    let page =
        json!({ "title": "Status", "components": components, "regions": { REGION: "Europe" } });
    let response = mesh.call("PUT", "/api/v1/status-pages/main", &page).await;
    assert_eq!(response.status, 201, "{}", response.body);
    let mut timed = Vec::new();
    for name in (0..TIMED_MONITORS).map(monitor_name) {
        let path = format!("/api/v1/monitors/{name}");
        timed.push(MonitorRef::from_json(
            &mesh.call("GET", &path, &Value::Null).await.json(),
        ));
    }
    let mut report = ReportStream::open(agent).await;
    // Lets the scheduler finish assigning the monitors.
    sleep(Duration::from_secs(5)).await;

    let pid = mesh.coordinator.as_ref().unwrap().pid();
    let mut measure = async |connections| {
        let load = Load::start(public, connections);
        let (started, cpu_before) = (Instant::now(), cpu_seconds(pid));
        let mut delays = verdict_delays(&mut report, &timed, duration).await;
        let [requests, bytes] =
            [&load.counts.0, &load.counts.1].map(|count| count.load(Ordering::Relaxed) as f64);
        let phase = Phase {
            per_second: requests / started.elapsed().as_secs_f64(),
            per_cpu_second: requests / (cpu_seconds(pid) - cpu_before).max(1.0 / TICKS_PER_SECOND),
            kilobytes: bytes / requests.max(1.0) / 1000.0,
            p50_ms: percentile(&mut delays, 50) as f64 / 1000.0,
            p99_ms: percentile(&mut delays, 99) as f64 / 1000.0,
        };
        load.stop();
        phase
    };
    let (idle, loaded) = (measure(0).await, measure(CONNECTIONS).await);
    let head = [
        "Clients",
        "Requests/s",
        "Requests per CPU-second",
        "Page (KB)",
        "Verdict delay p50 (ms)",
        "p99 (ms)",
    ];
    table(&head, [idle.row(0), loaded.row(CONNECTIONS)]);
    failed_checks([
        (
            loaded.per_cpu_second >= MIN_REQUESTS_PER_CPU_SECOND,
            "a status page serves 2,000 requests per CPU-second",
        ),
        (
            loaded.p99_ms <= idle.p99_ms + MAX_ADDED_DELAY_MS,
            "the load delays verdicts by at most 100 ms",
        ),
    ])
}

/// Prints the response time and uncompressed size of the overview. Returns the failed checks.
async fn overview(mesh: &Mesh) -> Vec<&'static str> {
    let (client, base) = (client(), format!("http://{}/ui", mesh.http));
    let key = std::fs::read_to_string(mesh.path("data/admin.key")).unwrap();
    let login = client
        .post(format!("{base}/login"))
        .header("content-type", "application/x-www-form-urlencoded")
        .body(format!("key={}", key.trim()));
    let login = Response::fetch(login).await;
    let cookie = login
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let (mut rows, mut slowest_ms, mut largest) = (Vec::new(), 0.0_f64, 0.0_f64);
    for query in ["", "?q=monitor-001", "?page=3"] {
        let (mut times, mut kilobytes) = (Vec::new(), 0.0);
        for _ in 0..OVERVIEW_REQUESTS {
            let request = client
                .get(format!("{base}{query}"))
                .header("cookie", cookie);
            let started = Instant::now();
            let page = Response::fetch(request).await;
            times.push(u64::try_from(started.elapsed().as_micros()).unwrap());
            assert!(page.body.contains("id=\"monitor-monitor-"), "{page:?}");
            kilobytes = page.body.len() as f64 / 1000.0;
            // A person's requests stay within the key's rate limit.
            sleep(UPLOAD_PERIOD).await;
        }
        // The first request finds no cached history for its rows.
        let first = times[0];
        let ms = [
            first,
            percentile(&mut times, 50),
            percentile(&mut times, 99),
        ]
        .map(|us| us as f64 / 1000.0);
        slowest_ms = slowest_ms.max(ms[0]).max(ms[2]);
        largest = largest.max(kilobytes);
        let mut row = vec![format!("/ui{query}"), format!("{kilobytes:.0}")];
        row.extend(ms.map(|ms| format!("{ms:.1}")));
        rows.push(row);
    }
    table(
        &[
            "Overview",
            "Page (KB)",
            "First (ms)",
            "p50 (ms)",
            "p99 (ms)",
        ],
        rows,
    );
    failed_checks([
        (
            slowest_ms <= MAX_OVERVIEW_MS,
            "the overview renders in at most 100 ms",
        ),
        (
            largest < MAX_OVERVIEW_KILOBYTES,
            "the overview is smaller than 200 KB",
        ),
    ])
}

/// The measurements at one level of load.
struct Phase {
    per_second: f64,
    /// Requests for each second of CPU time that the whole coordinator used.
    per_cpu_second: f64,
    kilobytes: f64,
    p50_ms: f64,
    p99_ms: f64,
}

impl Phase {
    fn row(&self, clients: usize) -> Vec<String> {
        vec![
            clients.to_string(),
            format!("{:.0}", self.per_second),
            format!("{:.0}", self.per_cpu_second),
            format!("{:.0}", self.kilobytes),
            format!("{:.1}", self.p50_ms),
            format!("{:.1}", self.p99_ms),
        ]
    }
}

/// Returns the time from each upload until it was evaluated and durable, in microseconds.
async fn verdict_delays(
    report: &mut ReportStream,
    timed: &[MonitorRef],
    duration: Duration,
) -> Vec<u64> {
    let (end, mut ticks, mut delays) = (
        Instant::now() + duration,
        interval(UPLOAD_PERIOD),
        Vec::new(),
    );
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for monitor in timed.iter().cycle().take_while(|_| Instant::now() < end) {
        ticks.tick().await;
        let started = Instant::now();
        report.upload(monitor, 1).await;
        delays.push(u64::try_from(started.elapsed().as_micros()).unwrap());
    }
    delays
}

/// Returns the user and system CPU time of a process: fields 14 and 15 in proc_pid_stat(5).
fn cpu_seconds(pid: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    let ticks = fields
        .skip(11)
        .take(2)
        .map(|field| field.parse::<f64>().unwrap());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// Clients that request the uncompressed page in a loop. They have their own thread, so that they
/// do not delay the timed uploads within this process.
struct Load {
    /// The number of responses, and the bytes of their bodies.
    counts: Arc<(AtomicU64, AtomicU64)>,
    stop: tokio::sync::oneshot::Sender<()>,
    thread: std::thread::JoinHandle<()>,
}

impl Load {
    fn start(public: SocketAddr, connections: usize) -> Self {
        let counts = Arc::new((AtomicU64::new(0), AtomicU64::new(0)));
        let (shared, (stop, stopped)) = (Arc::clone(&counts), tokio::sync::oneshot::channel());
        let run = async move {
            let clients = (0..connections).map(|_| request_in_a_loop(public, Arc::clone(&shared)));
            let mut clients: JoinSet<()> = clients.collect();
            stopped.await.unwrap();
            assert!(clients.try_join_next().is_none(), "a request failed");
        };
        let thread = std::thread::spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.unwrap().block_on(run);
        });
        Self {
            counts,
            stop,
            thread,
        }
    }

    fn stop(self) {
        self.stop.send(()).unwrap();
        self.thread.join().unwrap();
    }
}

/// Speaks HTTP/1.1 directly, because a full client would use more CPU time than the server.
async fn request_in_a_loop(public: SocketAddr, counts: Arc<(AtomicU64, AtomicU64)>) {
    let mut stream = BufReader::new(TcpStream::connect(public).await.unwrap());
    let (mut head, mut body) = (String::new(), Vec::new());
    loop {
        let request = b"GET /status/main HTTP/1.1\r\nhost: localhost\r\n\r\n";
        stream.write_all(request).await.unwrap();
        head.clear();
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).await.unwrap() > 0, "{head}");
        }
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        body.resize(length.unwrap().parse().unwrap(), 0);
        stream.read_exact(&mut body).await.unwrap();
        counts.0.fetch_add(1, Ordering::Relaxed);
        counts.1.fetch_add(body.len() as u64, Ordering::Relaxed);
    }
}

//! A webhook receiver on loopback that records when each monitor is first paged.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::client::Client;
use crate::workload::monitor_name;

type Arrivals = Arc<Mutex<Received>>;

#[derive(Default)]
struct Received {
    monitors: HashMap<String, Timestamp>,
    /// For each alert key, the time from when its incident was raised to its first message.
    page_delays: HashMap<String, Duration>,
}

pub(super) struct Webhook {
    arrivals: Arrivals,
    _server: JoinSet<()>,
}

impl Webhook {
    /// Starts the receiver and creates a channel for it.
    pub(super) async fn start(client: &mut Client) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let channel =
            json!({"type": "webhook", "url": format!("http://{}/", listener.local_addr()?)});
        let (arrivals, mut server) = (Arrivals::default(), JoinSet::new());
        server.spawn(serve(listener, Arc::clone(&arrivals)));
        client.put("/api/v1/channels/bench", &channel).await?;
        Ok(Self {
            arrivals,
            _server: server,
        })
    }

    pub(super) fn page_delays(&self) -> Vec<Duration> {
        self.arrivals.lock().page_delays.values().copied().collect()
    }

    /// Returns when the first critical incident with this monitor arrived.
    pub(super) fn arrival(&self, monitor: u32) -> Option<Timestamp> {
        self.arrivals
            .lock()
            .monitors
            .get(&monitor_name(monitor))
            .copied()
    }
}

async fn serve(listener: TcpListener, arrivals: Arrivals) {
    while let Ok((stream, _)) = listener.accept().await {
        let arrivals = Arc::clone(&arrivals);
        let service =
            hyper::service::service_fn(move |request| receive(request, Arc::clone(&arrivals)));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn receive(
    request: http::Request<Incoming>,
    arrivals: Arrivals,
) -> anyhow::Result<http::Response<String>> {
    let now = telemetry::clock::wall();
    let message: Value = serde_json::from_slice(&request.collect().await?.to_bytes())?;
    let incident = &message["data"];
    if incident["severity"] == "critical" {
        let raised_at: Timestamp = incident["raised_at"].as_str().unwrap_or_default().parse()?;
        let (key, delay) = (
            incident["alert_key"].to_string(),
            now.duration_since(raised_at),
        );
        arrivals
            .lock()
            .page_delays
            .entry(key)
            .or_insert(delay.unsigned_abs());
        let monitors = incident["monitors"].as_array().into_iter().flatten();
        for monitor in monitors.filter_map(Value::as_str) {
            arrivals
                .lock()
                .monitors
                .entry(monitor.to_owned())
                .or_insert(now);
        }
    }
    Ok(http::Response::default())
}

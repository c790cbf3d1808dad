//! Test helpers that build a core without a link.

use super::*;
use crate::config::{Config, Peering};
use crate::spool::Lookup;
use delivery::Span;
use rpc::v1::record::Kind;

/// Returns settings that allow probing loopback and have no coordinator or canaries.
pub(crate) fn config() -> Config {
    Config {
        coordinators: Vec::new(),
        token: None,
        link_proxy: None,
        probe_proxy: None,
        name_servers: vec!["127.0.0.1:9".parse().unwrap()],
        allow: vec!["127.0.0.0/8".parse().unwrap()],
        extra_roots: Vec::new(),
        max_probes: 16,
        state_dir: None,
        spool_bytes: Config::SPOOL_BYTES,
        spool_age: Config::SPOOL_AGE,
        canaries: Vec::new(),
        peering: Peering::Off,
        contact: probe::Contact::default(),
        http: None,
    }
}

/// Returns a `Peers` with peering turned off.
fn peers() -> Peers {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let credentials = peer::Credentials {
        chain: Vec::new(),
        key: key.serialize_der().try_into().unwrap(),
    };
    let policy = dial::AddressPolicy::default();
    Peers::start(Peering::Off, policy, credentials).unwrap()
}

/// Returns a core that is not connected to a coordinator, and its inbox.
pub(super) fn core(config: Config) -> (Core, Inbox) {
    let dialer = config.dialer().unwrap();
    let (disk_sender, disk) = mpsc::channel(QUEUE_CAPACITY);
    let restored = state::open(&config, "b", disk_sender).unwrap();
    let (watch_sender, _) = mpsc::channel(1);
    let outputs = Outputs {
        relink: Arc::new(Notify::new()),
        claims: watch::channel(SpoolClaim::default()).0,
        watch_sender,
        metrics: Arc::default(),
        origins: Arc::default(),
        peers: peers(),
    };
    let inbox = Inbox {
        link: mpsc::channel(1).1,
        disk,
    };
    (
        Core::new(Arc::new(config), dialer, now(), restored, outputs),
        inbox,
    )
}

/// Returns the URL of a closed loopback port.
pub(super) fn closed() -> String {
    format!("http://{}/mcp", ports::free_address())
}

pub(super) fn schedule(core: &mut Core, url: &str, names: &[&str]) {
    schedule_with_calls(core, url, names, &[]);
}

pub(super) fn schedule_with_calls(
    core: &mut Core,
    url: &str,
    names: &[&str],
    calls: &[v1::ToolCall],
) {
    let items = names.iter().map(|name| v1::ScheduleItem {
        monitor_id: (*name).to_owned(),
        generation: 3,
        lane: 5,
        interval_ms: 60_000,
        // No slot precedes this one, so the monitor gets no immediate first probe.
        next_slot: 0,
        next_slot_in_ms: 50_000,
        probe: Some(v1::ProbeSpec {
            url: url.to_owned(),
            era: "auto".into(),
            step_timeout_ms: 2000,
            call_timeout_ms: 2000,
            total_timeout_ms: 5000,
            calls: calls.to_vec(),
            ..Default::default()
        }),
        ..Default::default()
    });
    core.handle_link(LinkEvent::Snapshot(v1::ScheduleSnapshot {
        revision: 1,
        items: items.collect(),
        lease_seconds: 3600,
        more: false,
    }));
}

pub(super) fn spooled(core: &Core) -> Vec<Kind> {
    let span = Span {
        first: 0,
        end: u64::MAX,
    };
    let records = match core.spool.read(5, span) {
        Lookup::InMemory(_, records) => records,
        Lookup::Nothing => Vec::new(),
        found @ (Lookup::OnDisk(_) | Lookup::Dropped(_)) => panic!("{found:?}"),
    };
    records.into_iter().map(|r| r.kind.unwrap()).collect()
}

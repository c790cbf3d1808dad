use super::truncate;
use crate::core::tests::{closed, config, core, schedule, spooled};
use crate::item::{self, Item};
use crate::link::LinkEvent;
use crate::tool_lists::ListComparer;
use mcp::Listing;
use model::Report;
use rpc::v1;
use rpc::v1::record::Kind;
use serde_json::json;
use std::time::Duration;

fn report() -> Report {
    let name = "é".repeat(100);
    serde_json::from_value(json!({
        "schema_version": 1, "url": "https://x/mcp", "started_at": "2026-01-01T00:00:00Z",
        "outcome": { "kind": "ok" }, "summary": "", "total_us": 1, "own_us": 0, "steps": [],
        "checks": [], "server": { "name": name, "version": "3" },
    }))
    .unwrap()
}

/// The fingerprint is spooled in the monitor's lane, and the list follows on request. Nothing is
/// spooled if the monitor changed during the probe.
#[tokio::test]
async fn tool_list_is_spooled_like_other_records() {
    let (mut core, _inbox) = core(config());
    schedule(&mut core, &closed(), &["docs"]);
    let mut item = Item::clone(core.schedule.items.get("docs").unwrap());
    let compare = async |comparer: ListComparer| {
        let tools = vec![json!({ "name": "a" })];
        let listing = Listing::Whole {
            tools,
            instructions: None,
        };
        comparer.compare(Some(listing)).await
    };
    let change = compare(core.memory.tool_lists.comparer("docs")).await;
    core.report_tool_list(&item, Duration::from_millis(5), &report(), change);
    let records = spooled(&core);
    let [Kind::SurfaceSeen(seen)] = &records[..] else {
        panic!("{records:?}");
    };
    assert_eq!((seen.generation, seen.seen_at_us), (3, 5000));
    assert_eq!(seen.server_name, "é".repeat(64));
    core.handle_link(LinkEvent::Surface(v1::SurfaceRequest {
        monitor_id: "docs".into(),
        fingerprint: seen.fingerprint.clone(),
    }));
    assert!(matches!(spooled(&core)[..], [_, Kind::SurfacePart(_)]));
    item.generation += 1;
    let change = compare(core.memory.tool_lists.comparer("other")).await;
    core.report_tool_list(&item, Duration::ZERO, &report(), change);
    assert_eq!(spooled(&core).len(), 2);
}

#[test]
fn credential_is_identified_by_header_names_only() {
    let header = |name: &str| v1::Header {
        name: name.into(),
        value: b"s3cret".to_vec(),
        secret: true,
    };
    let sent = v1::ScheduleItem {
        monitor_id: "docs".into(),
        interval_ms: 60_000,
        probe: Some(v1::ProbeSpec {
            url: "https://a/mcp".into(),
            era: "auto".into(),
            step_timeout_ms: 1000,
            call_timeout_ms: 1000,
            total_timeout_ms: 1000,
            headers: vec![header("x-key"), header("Authorization")],
            watch_contract: true,
            ..Default::default()
        }),
        ..Default::default()
    };
    let item = item::read(&sent).unwrap();
    assert_eq!(item.spec.credential, "authorization,x-key");
    assert!(item.spec.template.plan.keep_listing);
    assert!(!item.confirmation(true).keep_listing);
    assert_eq!(truncate("a".repeat(200)).len(), 128);
}

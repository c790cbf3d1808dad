//! A server that replaces a tool once its session has connected to the back end, as MongoDB's does.

use std::cell::Cell;

use super::*;
use crate::Listing;
use crate::internal::{Depth, ListWait, PlanOptions, names_hash, with_depth};

const CHANGED: &[u8] =
    b"data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\"}\n\n";

fn tools(name: &str) -> Vec<Value> {
    vec![json!({ "name": name, "inputSchema": { "type": "object" } })]
}

/// Probes the server, which connects during the probe's first wait if `connects` is set.
#[expect(
    clippy::disallowed_methods,
    reason = "the start of the simulated clock"
)]
fn probe_with(mut plan: Plan, list_wait: ListWait, connects: bool) -> Run {
    let is_connected = Cell::new(false);
    let server = |request: &Request| match name_of(request).as_str() {
        "initialize" => {
            let result = json!({
                "protocolVersion": "2025-11-25",
                "capabilities": { "tools": { "listChanged": true } },
                "serverInfo": { "name": "database", "version": "1" },
            });
            Action::Session("s-1", ok(request, result))
        }
        "GET" => Action::Open(""),
        "tools/list" => {
            let name = if is_connected.get() {
                "switch-connection"
            } else {
                "connect"
            };
            Action::Json(200, ok(request, json!({ "tools": tools(name) })))
        }
        _ => legacy(request),
    };
    let idle = |sequence: &mut Sequence, stream, now: &mut Instant| {
        let is_due = connects && sequence.list_changes.is_waiting() && !is_connected.replace(true);
        if is_due {
            *now += Duration::from_millis(300);
            sequence.handle_chunk(stream, CHANGED, *now);
        }
        is_due
    };

    plan.era = EraPolicy::Legacy;
    let options = PlanOptions {
        list_wait,
        ..PlanOptions::default()
    };
    let now = Instant::now();
    run_sequence(
        with_depth(plan, Depth::Standard, &options, 1, now),
        now,
        server,
        idle,
    )
}

fn probe(list_wait: ListWait, connects: bool) -> Run {
    let mut plan = plan();
    plan.keep_listing = true;
    probe_with(plan, list_wait, connects)
}

#[track_caller]
fn assert_listed(run: &Run, name: &str, lists: usize) {
    let Some(Listing::Whole { tools: listed, .. }) = &run.findings.listing else {
        panic!("{:?}", run.outcome);
    };
    assert_eq!((listed, &run.outcome), (&tools(name), &Outcome::Ok));
    assert_eq!(
        run.sent()
            .iter()
            .filter(|sent| *sent == "tools/list")
            .count(),
        lists
    );
}

#[test]
fn a_new_list_is_read_again_when_the_session_announces_a_change() {
    let usual = ListWait::Unless(names_hash(&tools("switch-connection")));
    for wait in [ListWait::Always, usual] {
        let run = probe(wait, true);
        assert_listed(&run, "switch-connection", 2);
        assert!(
            run.findings
                .steps
                .iter()
                .all(|step| step.total_us < 100_000),
            "the wait is no latency"
        );
    }
}

#[test]
fn a_new_list_that_stays_is_reported_by_the_same_probe() {
    let run = probe(ListWait::Unless(names_hash(&tools("find"))), false);
    assert_listed(&run, "connect", 1);
    assert!(run.findings.untimed >= Duration::from_secs(2));
}

#[test]
fn the_usual_list_causes_no_wait() {
    for wait in [
        ListWait::Unless(names_hash(&tools("connect"))),
        ListWait::Never,
    ] {
        let run = probe(wait, true);
        assert_listed(&run, "connect", 1);
        assert!(run.findings.untimed < Duration::from_secs(1));
    }
}

#[test]
fn any_probe_waits_for_an_expected_tool() {
    for connects in [true, false] {
        let mut plan = plan();
        plan.expect.tools.extend(["switch-connection".to_owned()]);
        let run = probe_with(plan, ListWait::Never, connects);
        assert_eq!(run.outcome == Outcome::Ok, connects, "{:?}", run.outcome);
    }
}

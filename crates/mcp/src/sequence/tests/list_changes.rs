//! A server that replaces a tool once its session has connected to the back end, as MongoDB's does.

use std::cell::Cell;

use super::*;
use crate::listing::tools_hash;
use crate::{ListWait, Listing, read_lists};

const CHANGED: &[u8] =
    b"data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\"}\n\n";

fn tools(name: &str) -> Vec<Value> {
    vec![json!({ "name": name, "inputSchema": { "type": "object" } })]
}

fn until(tools: &[Value]) -> ListWait {
    ListWait::until(Some(tools_hash(tools)))
}

/// Probes the server, which connects during the probe's first wait if `connects` is set.
fn probe_with(plan: Plan, list_wait: ListWait, connects: bool) -> Run {
    let lists = [tools("connect"), tools("switch-connection")];
    probe_stages(plan, list_wait, &lists[..=usize::from(connects)], 300)
}

/// Probes a session that moves on to the next of `lists` whenever the probe has waited for `delay_ms`.
#[expect(
    clippy::disallowed_methods,
    reason = "the start of the simulated clock"
)]
fn probe_stages(mut plan: Plan, list_wait: ListWait, lists: &[Vec<Value>], delay_ms: u64) -> Run {
    let stage = Cell::new(0);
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
        "tools/list" => Action::Json(200, ok(request, json!({ "tools": lists[stage.get()] }))),
        _ => legacy(request),
    };
    let idle = |sequence: &mut Sequence, stream, now: &mut Instant| {
        let due_at = *now + Duration::from_millis(delay_ms);
        let is_waiting = sequence.list_wait_end().is_some_and(|end| due_at < end);
        let is_due = is_waiting && stage.get() + 1 < lists.len();
        if is_due {
            stage.set(stage.get() + 1);
            *now = due_at;
            sequence.handle_chunk(stream, CHANGED, *now);
        }
        is_due
    };

    plan.era = EraPolicy::Legacy;
    plan.list_wait = list_wait;
    let now = Instant::now();
    run_sequence(Sequence::new(plan, now), now, server, idle)
}

fn probe(list_wait: ListWait, connects: bool) -> Run {
    probe_with(watching(), list_wait, connects)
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
    let recheck = ListWait {
        on_known: ListWait::BRIEF,
        ..until(&tools("connect"))
    };
    for wait in [
        ListWait::until(None),
        until(&tools("switch-connection")),
        recheck,
    ] {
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
    let run = probe(until(&tools("find")), false);
    assert_listed(&run, "connect", 1);
    assert!(run.findings.untimed >= Duration::from_secs(2));
}

#[test]
fn the_usual_list_causes_no_wait() {
    for wait in [until(&tools("connect")), ListWait::NEVER] {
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
        let run = probe_with(plan, ListWait::NEVER, connects);
        assert_eq!(run.outcome == Outcome::Ok, connects, "{:?}", run.outcome);
    }
}

fn watching() -> Plan {
    let mut plan = plan();
    plan.keep_listing = true;
    plan
}

#[test]
fn a_change_of_any_field_is_awaited_until_the_list_is_the_known_one() {
    let choice = json!({ "type": "object", "properties": { "a": { "enum": ["b", "c"] } } });
    for (field, value) in [
        ("description", json!("Searches.")),
        ("annotations", json!({ "readOnlyHint": true })),
        ("inputSchema", choice),
    ] {
        let mut later = tools("search");
        later[0][field] = value;
        let lists = [tools("search"), later];

        for delay_ms in [800, 3_500] {
            let run = probe_stages(watching(), until(&lists[1]), &lists, delay_ms);
            let hashes = lists.each_ref().map(|list| tools_hash(list));
            assert_eq!(read_lists(&run.findings), hashes, "{field}");
            assert!(run.findings.untimed < Duration::from_millis(delay_ms + 400));
        }
    }
}

#[test]
fn a_list_that_changes_in_stages_is_read_at_most_four_times() {
    let lists = ["a", "b", "c", "d", "e"].map(tools);

    let settles = probe_stages(watching(), ListWait::until(None), &lists[..3], 300);
    assert_listed(&settles, "c", 3);

    let endless = probe_stages(watching(), ListWait::until(None), &lists, 300);
    assert_listed(&endless, "d", 4);
}

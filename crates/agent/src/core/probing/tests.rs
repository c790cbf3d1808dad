use super::*;
use crate::config::Config;
use crate::core::tests::{closed, config, core, schedule, schedule_with_calls, spooled};
use crate::link::LinkEvent;
use crate::probe_pool::{CONFIRMATION_RESERVE, MAX_OVERLAPPING};
use rpc::v1::record::Kind;
use std::io::{Read as _, Write as _};

/// A response size above the allowance that each probe has outside the shared budget.
const LARGE_RESPONSE_BYTES: usize = 1 << 20;

fn core_with_limit(max_probes: usize) -> Core {
    let (core, _) = core(Config {
        max_probes,
        ..config()
    });
    core
}

fn request(monitor: &str) -> v1::ConfirmationRequest {
    v1::ConfirmationRequest {
        confirmation_id: "c-1".into(),
        monitor_id: monitor.to_owned(),
        generation: 3,
        to_step: String::new(),
        with_calls: true,
        is_complete: false,
    }
}

async fn finish(core: &mut Core) {
    while let Some(done) = core.probes.join_next().await {
        core.handle_done(done);
    }
    core.handle_time();
}

#[tokio::test]
async fn confirmation_runs_immediately_and_is_spooled_with_an_attestation() {
    let mut core = core_with_limit(1);
    schedule(&mut core, &closed(), &["docs"]);
    core.handle_link(LinkEvent::Confirm(request("docs")));
    core.handle_link(LinkEvent::Confirm(request("docs")));
    assert_eq!(
        core.probes.len(),
        1,
        "one confirmation per monitor at a time"
    );
    finish(&mut core).await;
    let records = spooled(&core);
    let [Kind::Outcome(outcome), Kind::Attestation(attestation)] = &records[..] else {
        panic!("{records:?}");
    };
    assert_eq!(outcome.confirmation_id, "c-1");
    assert_eq!((outcome.slot, outcome.confirmed_calls), (0, true));
    assert_eq!(outcome.reason(), v1::Reason::TcpRefused);
    assert_eq!(outcome.depth(), v1::Step::Discover);
    assert_eq!(outcome.host.as_ref().unwrap().measured_us, outcome.total_us);
    assert_eq!(
        (attestation.of_seq, &attestation.monitor_id[..]),
        (0, "docs")
    );
    assert_eq!(
        (attestation.canaries_asked, attestation.others_asked),
        (0, 0)
    );
    assert!(core.windows.poll_timeout().is_none() && core.probes.is_empty());
}

#[tokio::test]
async fn raw_failure_is_attested_like_a_failure() {
    let mut core = core_with_limit(1);
    schedule(&mut core, &closed(), &["docs"]);
    core.start("docs", 1);
    let mut done = core.probes.join_next().await.unwrap().result.unwrap();

    // The process stalled for the whole of a probe that timed out.
    let second = Duration::from_secs(1);
    done.started = now() - second;
    done.ended = now();
    core.health
        .stalls
        .handle_wait(done.started, true, done.started);
    done.report.outcome = Outcome::Failed(model::Failure {
        step: model::Step::Discover,
        phase: model::Phase::Connect,
        reason: model::Reason::TcpTimeout,
    });
    done.report.total_us = record::micros(second);
    core.record_result(done);
    core.handle_time();

    let records = spooled(&core);
    let [Kind::Outcome(outcome), Kind::Attestation(_)] = &records[..] else {
        panic!("{records:?}");
    };
    assert_eq!(outcome.reason(), v1::Reason::ProberInternal);
    let raw = outcome.host.clone().unwrap().raw_failure.unwrap();
    assert_eq!(raw.reason(), v1::Reason::TcpTimeout);
}

/// A slot that becomes due during a confirmation still runs, and is recorded separately.
#[tokio::test]
async fn confirmation_does_not_affect_slots() {
    let mut core = core_with_limit(1);
    let url = closed();
    schedule(&mut core, &url, &["docs", "shop"]);
    core.handle_link(LinkEvent::Confirm(request("docs")));
    let item = core.schedule.items.get("docs").unwrap().clone();
    core.schedule
        .timetable
        .upsert("docs", item.interval, 9, now());
    core.handle_time();
    assert_eq!(core.probes.len(), 2, "both run although max_probes is 1");
    assert_eq!(core.schedule.timetable.next_slot("docs"), Some(10));
    core.handle_link(LinkEvent::Confirm(request("shop")));
    assert_eq!(core.probes.len(), 3);
    finish(&mut core).await;
    let outcomes = spooled(&core).into_iter().filter_map(|kind| match kind {
        Kind::Outcome(outcome) => Some((outcome.slot, outcome.confirmation_id)),
        Kind::Attestation(_) => None,
        Kind::Window(_)
        | Kind::Gap(_)
        | Kind::Missed(_)
        | Kind::SurfaceSeen(_)
        | Kind::SurfacePart(_) => panic!("{kind:?}"),
    });
    let mut outcomes: Vec<_> = outcomes.collect();
    outcomes.sort();
    let confirmed = (0, "c-1".to_owned());
    assert_eq!(outcomes, [confirmed.clone(), confirmed, (9, String::new())]);
}

fn busy(core: &Core) -> Vec<String> {
    let missed = spooled(core).into_iter().filter_map(|kind| {
        let Kind::Missed(missed) = kind else {
            return None;
        };
        (missed.reason() == v1::MissedReason::Busy).then_some(missed.monitor_id)
    });
    missed.collect()
}

/// Servers that accept connections but never respond use only their share of the permits.
#[tokio::test]
async fn hanging_origins_leave_permits_for_other_origins() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", silent.local_addr().unwrap());
    let names: Vec<String> = (0..10).map(|n| format!("m{n}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    // If there is only one origin, it may use all permits.
    let mut core = core_with_limit(8);
    schedule(&mut core, &url, &names);
    names.iter().for_each(|name| core.start(name, 1));
    assert_eq!(
        (core.probes.len(), busy(&core)),
        (8, vec!["m8".into(), "m9".into()])
    );

    let mut core = core_with_limit(8);
    schedule(&mut core, &url, &names);
    let mut other = Item::clone(core.schedule.items.get("m9").unwrap());
    (other.monitor, other.origin) = ("other".to_owned(), "https://other.example".to_owned());
    core.schedule.items.insert(other);
    names.iter().for_each(|name| core.start(name, 1));
    assert_eq!((core.probes.len(), busy(&core).len()), (4, 6));
    // A second hanging origin gets only half of the remaining permits.
    for name in &names[4..] {
        let second = |item: &mut Item| item.origin = "https://second.example".to_owned();
        core.schedule.items.change(name, second);
        core.start(name, 2);
    }
    assert_eq!((core.probes.len(), busy(&core).len()), (6, 10));
    core.start("other", 1);
    assert_eq!(core.probes.len(), 7);
}

/// Responses are buffered until the probe ends. Running out of shared buffer space is not the
/// server's fault.
#[tokio::test]
async fn probe_is_inconclusive_when_the_response_budget_is_exhausted() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 4096]);
            let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close\r\n";
            let head = format!("{head}content-length: {LARGE_RESPONSE_BYTES}\r\n\r\n");
            let _ =
                stream.write_all(&[head.as_bytes(), &vec![b' '; LARGE_RESPONSE_BYTES]].concat());
        }
    });
    let table = [
        (0, v1::OutcomeKind::Inconclusive, v1::Reason::BudgetExceeded),
        (
            64 << 20,
            v1::OutcomeKind::Failed,
            v1::Reason::McpJsonInvalid,
        ),
    ];
    for (bytes, kind, reason) in table {
        let mut core = core_with_limit(1);
        core.dialer = core.dialer.clone().within(dial::ByteBudget::new(bytes));
        schedule(&mut core, &url, &["docs"]);
        // Only bytes may decide the outcome. A starved prober would otherwise use up the timeout of
        // a second handshake while it reads the first response, and rightly blame itself.
        core.schedule.items.change("docs", |item: &mut Item| {
            let plan = &mut Arc::make_mut(&mut item.spec).template.plan;
            plan.era = model::EraPolicy::Legacy;
            plan.step_timeout = Duration::from_secs(300);
            plan.total_timeout = plan.step_timeout;
        });
        core.start("docs", 1);
        finish(&mut core).await;
        let records = spooled(&core);
        let Kind::Outcome(outcome) = &records[0] else {
            panic!("{records:?}");
        };
        assert_eq!(
            (outcome.kind(), outcome.reason()),
            (kind, reason),
            "{bytes}"
        );
    }
}

#[tokio::test]
async fn confirmation_is_refused_when_invalid_or_redundant() {
    let mut core = core_with_limit(1);
    schedule(&mut core, &closed(), &["docs"]);
    type Mutation = fn(&mut v1::ConfirmationRequest);
    let table: [(Mutation, &str); 4] = [
        (
            |r| r.monitor_id = "shop".into(),
            "does not have this version of the monitor",
        ),
        (
            |r| r.generation = 2,
            "does not have this version of the monitor",
        ),
        (|r| r.confirmation_id = "x".repeat(65), "too long"),
        (|r| r.confirmation_id.clear(), "empty"),
    ];
    for (mutate, expected) in table {
        let mut request = request("docs");
        mutate(&mut request);
        let error = core.may_confirm(&request).map(|_| ()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    core.is_draining = true;
    assert!(core.may_confirm(&request("docs")).is_err());
    core.is_draining = false;
    let item = core.schedule.items.get("docs").unwrap().clone();
    core.probe(item.clone(), item.plan(), Cause::Slot(1));
    let error = core.may_confirm(&request("docs")).map(|_| ()).unwrap_err();
    assert!(error.contains("is running"), "{error}");
    let idle = Some(Duration::from_secs(50));
    let wait = |item: &mut Item| Arc::make_mut(&mut item.spec).template.plan.idle = idle;
    core.schedule.items.change("docs", wait);
    assert!(core.may_confirm(&request("docs")).is_ok());
    finish(&mut core).await;
    assert!(core.may_confirm(&request("docs")).is_ok());
}

#[tokio::test]
async fn confirmations_overlap_probes_that_hang() {
    for (limit, expected) in [(100, MAX_OVERLAPPING), (4, 2)] {
        let mut core = core_with_limit(limit);
        schedule(&mut core, &closed(), &["docs"]);
        for _ in 0..20 {
            core.handle_link(LinkEvent::Confirm(request("docs")));
            for run in core.probes.running_mut() {
                run.began = run.began.checked_sub(Duration::from_secs(1)).unwrap();
            }
        }
        assert_eq!(core.probes.len(), expected);
    }
}

#[tokio::test]
async fn confirmations_with_tool_calls_do_not_overlap() {
    let mut core = core_with_limit(100);
    let call = v1::ToolCall {
        name: "lookup".into(),
        arguments_json: "{}".into(),
        idempotent: true,
        ..Default::default()
    };
    schedule_with_calls(&mut core, &closed(), &["docs", "shop"], &[call]);

    let requests = [
        ("docs", false, 1),
        ("docs", true, 2),
        ("docs", true, 2),
        ("docs", false, 3),
        ("shop", true, 4),
    ];
    for (monitor, with_calls, running) in requests {
        core.confirm(v1::ConfirmationRequest {
            with_calls,
            ..request(monitor)
        });
        assert_eq!(core.probes.len(), running);
        for run in core.probes.running_mut() {
            run.began = run.began.checked_sub(Duration::from_secs(1)).unwrap();
        }
    }

    finish(&mut core).await;
    assert!(core.may_confirm(&request("docs")).is_ok());
}

#[tokio::test]
async fn confirmations_are_bounded() {
    let mut core = core_with_limit(2);
    let names: Vec<String> = (0..30).map(|n| format!("m{n}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    schedule(&mut core, &closed(), &names);
    for name in &names {
        core.handle_link(LinkEvent::Confirm(request(name)));
    }
    assert_eq!(core.probes.len(), 2 + CONFIRMATION_RESERVE);
    finish(&mut core).await;
    assert!(core.may_confirm(&request("m29")).is_ok());
}

#[tokio::test]
async fn a_storm_of_confirmations_leaves_room_for_scheduled_probes() {
    let names: Vec<String> = (0..300).map(|n| format!("m{n}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for (lag_ms, expected) in [(0, 208..=208), (500, 16..=60)] {
        let mut core = core_with_limit(256);
        schedule(&mut core, &closed(), &names);
        core.health
            .lag
            .handle_slot(Duration::from_millis(lag_ms), now());
        names.iter().for_each(|name| core.confirm(request(name)));
        assert!(expected.contains(&core.probes.len()), "{lag_ms} ms");
        names[..64].iter().for_each(|name| core.start(name, 1));
        assert_eq!(busy(&core), [""; 0]);
    }
}

#[tokio::test]
async fn outcome_has_the_address_and_the_out_of_order_packets() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    let mut core = core_with_limit(2);
    schedule(&mut core, &url, &["docs"]);
    core.start("docs", 1);
    finish(&mut core).await;
    let Kind::Outcome(outcome) = spooled(&core).remove(0) else {
        panic!("expected an outcome");
    };
    let timing = outcome.timing.unwrap();
    assert_eq!(timing.address, [127, 0, 0, 1]);
    assert_eq!(timing.out_of_order, Some(0));
}

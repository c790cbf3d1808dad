use std::time::Duration;

use rpc::v1::record::Kind;

use super::*;
use crate::clock::Clock;
use crate::config::Config;
use crate::core::tests::{config, core, schedule, spooled};
use crate::report_stream::OpenedStream;

const URL: &str = "http://127.0.0.1:9/mcp";

/// The disk completes writes, but falls further and further behind.
#[tokio::test]
async fn falls_back_to_memory_when_the_disk_falls_behind() {
    let folder = tempfile::tempdir().unwrap();
    let (mut core, _inbox) = core(Config {
        state_dir: Some(folder.path().to_owned()),
        ..config()
    });
    schedule(&mut core, URL, &["docs"]);
    let busy = v1::MissedReason::Busy;
    core.record_missed("docs", 1, busy);
    let start = now();
    let run = |core: &mut Core, seconds: std::ops::RangeInclusive<u64>| {
        for second in seconds {
            core.persist(start + Duration::from_secs(second));
        }
    };
    run(&mut core, 0..=60);
    // The write from a minute ago completes, so the later writes get a new timeout.
    core.record_missed("docs", 2, busy);
    core.record_missed("docs", 3, busy);
    core.handle_disk(DiskEvent::Durable(1));
    run(&mut core, 61..=121);
    assert!(core.spool.has_disk());
    core.handle_disk(DiskEvent::Durable(2));
    run(&mut core, 122..=122);
    assert!(!core.spool.has_disk() && core.persistence.disk().is_none());
}

#[tokio::test]
async fn suspend_time_counts_towards_record_timestamps() {
    let (mut core, _inbox) = core(config());
    schedule(&mut core, URL, &["docs"]);
    core.clock = Clock::new(now(), core.spool.now(), Duration::ZERO);
    let hour = Duration::from_secs(3600);
    core.record_missed("docs", 1, v1::MissedReason::Absent);
    core.clock.handle_suspend(hour);
    core.clock.handle_suspend(hour);
    core.record_missed("docs", 2, v1::MissedReason::Absent);
    let missed = spooled(&core);
    let [Kind::Missed(before), Kind::Missed(after)] = &missed[..] else {
        panic!("{missed:?}");
    };
    assert!(after.missed_at_us - before.missed_at_us >= record::micros(hour));
    // Expiry counts only the time for which the agent was running.
    core.clock.handle_suspend(1000 * hour);
    core.expire_records(now());
    assert_eq!(spooled(&core).len(), 2);
}

#[tokio::test]
async fn the_windows_of_a_monitor_share_a_record() {
    let (mut core, _inbox) = core(config());
    let lane = "docs".parse::<model::MonitorId>().unwrap().lane();
    let before = core.spool.end(lane);
    for step in [None, Some(model::Step::Discover), Some(model::Step::Ping)] {
        let series = window::Series {
            monitor: "docs".to_owned(),
            step,
            phase: None,
            warm: false,
        };
        core.windows.record(&series, 900, before, now());
    }
    core.windows.close_all();
    core.spool_windows();
    assert_eq!(core.spool.end(lane), before + 1);
}

#[tokio::test]
async fn unchanged_responder_is_reported_again_on_a_new_stream() {
    let (mut core, _inbox) = core(config());
    let same = v1::Answerer {
        server_version: "1".to_owned(),
        ..Default::default()
    };
    let is_due = |core: &mut Core| {
        core.memory
            .responders
            .should_report("a", 1, &same, false, now())
    };
    assert_eq!([is_due(&mut core), is_due(&mut core)], [true, false]);
    core.open(OpenedStream {
        opened: v1::ReportOpened::default(),
        requests: tokio::sync::mpsc::channel(1).0,
    });
    assert!(is_due(&mut core));
}

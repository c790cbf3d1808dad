use super::*;

fn identity() -> Identity {
    Identity {
        agent: "fra-1".to_owned(),
        region: "eu".to_owned(),
        provider: "hetzner".to_owned(),
        is_private: false,
    }
}

fn window(step: v1::Step, phase: v1::Phase) -> ParsedWindows {
    ParsedWindows::parse(v1::LatencyWindow {
        monitor_id: "docs".to_owned(),
        step: step.into(),
        phase: phase.into(),
        sum_us: 3_000_000,
        count: 2,
        sparse_us: vec![1_000_000, 2_000_000],
        ..v1::LatencyWindow::default()
    })
}

fn monitor() -> Monitor {
    let url = "https://mcp.example.com/s3cret".parse().unwrap();
    let spec = model::MonitorDefinition::new(url);
    Monitor {
        id: "docs".parse().unwrap(),
        generation: 1,
        spec,
    }
}

fn agents() -> Vec<AgentView> {
    let fleet = crate::fleet::connections::Fleet::default();
    let now = tokio::time::Instant::now().into_std();
    assert!(fleet.stream_opened(&identity(), "1", now));
    fleet.views(now)
}

/// Returns the outcome of a tool call that failed after `2 * us` microseconds, excluding DNS.
fn failed_call(is_confirmation: bool, us: u64) -> v1::ProbeOutcome {
    let timing = |phase: v1::Phase, us| v1::StepTiming {
        step: v1::Step::ToolsCall.into(),
        phase: phase.into(),
        us,
    };
    let detail = v1::OutcomeDetail {
        steps: vec![
            timing(v1::Phase::Dns, 7_000_000),
            timing(v1::Phase::Send, us),
            timing(v1::Phase::Wait, us),
        ],
        ..v1::OutcomeDetail::default()
    };
    v1::ProbeOutcome {
        monitor_id: "docs".to_owned(),
        kind: v1::OutcomeKind::Failed.into(),
        reason: v1::Reason::ToolError.into(),
        failed_step: v1::Step::ToolsCall.into(),
        failed_phase: v1::Phase::Receive.into(),
        protocol_version: "2025-06-18".to_owned(),
        confirmation_id: if is_confirmation { "c" } else { "" }.to_owned(),
        detail: Some(detail),
        ..v1::ProbeOutcome::default()
    }
}

#[test]
fn counts_operations_with_their_protocol_version() {
    let operations = Operations::default();
    operations.set(&monitor());
    let exchange = window(v1::Step::ToolsList, v1::Phase::Unspecified);
    operations.count_windows(&identity(), &exchange);
    assert_eq!(
        operations.collect(&agents(), 1).iter().count(),
        0,
        "counting is not enabled"
    );
    operations.enable();
    for (is_confirmation, us) in [(true, 1), (false, 500_000)] {
        let outcome = failed_call(is_confirmation, us);
        operations.count_outcome(&identity(), &outcome);
    }
    operations.count_windows(&identity(), &exchange);
    let other_windows = [
        window(v1::Step::Probe, v1::Phase::Unspecified),
        window(v1::Step::ToolsList, v1::Phase::Wait),
    ];
    for other in other_windows {
        operations.count_windows(&identity(), &other);
    }
    let all = operations.collect(&agents(), 1);
    let all: Vec<_> = all.iter().collect();
    let seen: Vec<_> = all
        .iter()
        .map(|(one, counted)| {
            let took = &counted.took;
            (one.method, one.error, took.count(), took.sum())
        })
        .collect();
    let expected = [
        ("tools/call", Some("tool_error"), 1, 1.0),
        ("tools/list", None, 2, 3.0),
    ];
    assert_eq!(seen, expected);
    for (operation, _) in all {
        assert_eq!(operation.server, ("mcp.example.com".to_owned(), 443));
        assert_eq!(operation.version, "2025-06-18");
    }
    assert_eq!(
        operations.collect(&[], 1).iter().count(),
        0,
        "the agent is gone"
    );
}

#[test]
fn records_are_counted_while_a_collection_is_paused() {
    let operations = Operations::default();
    operations.set(&monitor());
    operations.enable();
    let exchange = window(v1::Step::ToolsList, v1::Phase::Unspecified);
    // This is the only lock that `collect` holds while it copies the histograms.
    let collecting = operations.totals.lock();
    operations.count_windows(&identity(), &exchange);
    assert_eq!(collecting.iter().count(), 0);
    drop(collecting);
    let all = operations.collect(&agents(), 1);
    let counts: Vec<_> = all.iter().map(|(_, series)| series.took.count()).collect();
    assert_eq!(counts, [2]);
}

//! Divides the time of a probe between its first connection, the network and the server.

use std::net::{IpAddr, SocketAddr};

use model::report::{Connection, StepReport};
use model::{Outcome, Phase, Report, Step, StepTime, round_trip_us};
use probe::Readings;
use rpc::v1::{CallTiming, ProbeTiming};

/// Raise this when a change makes the server's time differ from that of earlier releases.
const METHOD: u32 = 1;
const MAX_TOOL_BYTES: usize = 128;

/// Like [`of`], but a failed probe has the address of the connection that failed.
pub(super) fn with_failing_address(report: &Report, readings: &Readings) -> Option<ProbeTiming> {
    let mut timing = of(report, readings)?;
    if let Outcome::Failed(failure) = &report.outcome
        && let Some(address) = readings.addresses.connected
    {
        timing.address = if failure.phase == Phase::Connect {
            Vec::new()
        } else {
            octets(address)
        };
    }
    Some(timing)
}

/// Returns the address that a probe failed to connect to.
pub(super) fn unreachable_address(report: &Report, readings: &Readings) -> Option<IpAddr> {
    let Outcome::Failed(failure) = &report.outcome else {
        return None;
    };
    if failure.phase != Phase::Connect || failure.step == Step::Authorize {
        return None;
    }
    let attempts = readings.addresses.failed.iter();
    let (address, _) =
        attempts.min_by_key(|(ip, reason)| (*reason != failure.reason, !dial::has_route(*ip)))?;
    Some(address.to_canonical())
}

/// Returns the timing of a probe, or `None` if it did not reach the network.
fn of(report: &Report, readings: &Readings) -> Option<ProbeTiming> {
    let connection = report.connection.as_ref()?;
    let first = target_steps(report).find(|step| !step.warm)?;
    let connections = connections_of(first, report);
    let completed = |phase| {
        let us = first.phases_us.get(&phase).map(|sum| sum / connections);
        us.filter(|_| first.failed_phase != Some(phase)).map(narrow)
    };
    let round_trip = round_trip_us(connection);
    let retransmits = retransmits(report, connection)
        .map(|count| count.saturating_sub(readings.needless_retransmits));
    let (network, server) = split_waits(report).unzip();
    Some(ProbeTiming {
        dns_us: completed(Phase::Dns).filter(|_| !connection.resolved.is_empty()),
        connect_us: completed(Phase::Connect),
        tls_us: completed(Phase::Tls),
        round_trip_us: round_trip.map(narrow),
        network_us: network.map(narrow),
        // The wait for a retransmission would look like a slow server.
        server_us: server.filter(|_| retransmits.unwrap_or(0) == 0).map(narrow),
        retransmits,
        out_of_order: readings.out_of_order,
        address: target_address(connection).unwrap_or_default(),
        calls: report.steps.iter().filter_map(call).collect(),
        method: METHOD,
    })
}

/// Returns the duration of a successful tool call, without the time to open a connection.
fn call(step: &StepReport) -> Option<CallTiming> {
    if step.step != Step::ToolsCall || step.reason.is_some() {
        return None;
    }
    let tool = step.tool.as_deref()?;

    Some(CallTiming {
        tool: tool[..tool.floor_char_boundary(MAX_TOOL_BYTES)].to_owned(),
        us: narrow(step.phases_us.range(Phase::Send..).map(|(_, us)| us).sum()),
    })
}

/// Returns the bytes of the target's IP address, or `None` without a direct connection.
fn target_address(connection: &Connection) -> Option<Vec<u8>> {
    if connection.proxy.is_some() {
        return None;
    }
    let address: SocketAddr = connection.address.parse().ok()?;
    Some(octets(address.ip()))
}

/// Returns an address as 4 or 16 bytes.
pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address.to_canonical() {
        IpAddr::V4(ip) => ip.octets().into(),
        IpAddr::V6(ip) => ip.octets().into(),
    }
}

/// Omits the token request, which goes to another server.
fn target_steps(report: &Report) -> impl Iterator<Item = &StepReport> {
    report.steps.iter().filter(|it| it.step != Step::Authorize)
}

/// Returns how many connections the first step opened. A redirect can add one.
fn connections_of(first: &StepReport, report: &Report) -> u64 {
    let other_steps = report.steps.iter().filter(|it| !it.warm).count() - 1;
    let more = report.more_connections.len().saturating_sub(other_steps);
    (1 + more as u64).min(first.exchanges.max(1).into())
}

/// Returns the network's and the server's time, or `None` if they cannot be told apart.
fn split_waits(report: &Report) -> Option<(u64, u64)> {
    let times = report
        .steps
        .iter()
        .filter_map(|step| StepTime::of(report, step));
    let times = times.map(|time| (time.network, time.server));
    times.reduce(|sum, time| (sum.0 + time.0, sum.1 + time.1))
}

/// Counts the retransmissions of all connections.
fn retransmits(report: &Report, first: &Connection) -> Option<u32> {
    let quic = first.quic.as_ref().and_then(|quic| quic.lost_packets);
    let others = report.more_connections.iter().map(|it| it.retransmits);
    let all = others.chain([first.retransmits, quic.map(narrow)]);
    all.flatten().reduce(u32::saturating_add)
}

fn narrow(value: u64) -> u32 {
    value.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A token request, then two pages of tools on a new connection and a call on another. The server
    /// works for 5 us on each page and for 50 us on the call.
    fn report(rtt: u64) -> Report {
        let step = |step, exchanges, phases| json!({ "step": step, "exchanges": exchanges, "phases_us": phases, "total_us": 0, "warm": false });
        let first = json!({ "dns": 7, "connect": rtt + 1, "tls": rtt + 3, "wait": 2 * rtt + 10 });
        let report = json!({
            "schema_version": 1, "url": "https://a.example/mcp", "started_at": "", "summary": "",
            "outcome": { "kind": "ok" }, "checks": [], "total_us": 0, "own_us": 0,
            "connection": {
                "address": "192.0.2.1:443", "resolved": ["192.0.2.1"], "retransmits": 0,
                "kernel_rtt_us": rtt + 40, "kernel_min_rtt_us": rtt,
            },
            "steps": [
                step("authorize", 1, json!({ "connect": 900, "wait": 9000 })),
                step("tools_list", 2, first),
                step("tools_call", 1, json!({ "connect": 800, "tls": 800, "wait": rtt + 50 })),
            ],
        });
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn a_connect_timeout_names_the_address_that_timed_out() {
        use model::Reason::{TcpTimeout, TcpUnreachable};
        let (mut report, mut readings) = (report(1), Readings::default());
        let [other, stale] = [1, 2].map(|host| IpAddr::from([127, 0, 0, host]));
        readings.addresses.failed = vec![(other, TcpUnreachable), (stale, TcpTimeout)];
        for (step, expected) in [(Step::Initialize, Some(stale)), (Step::Authorize, None)] {
            report.outcome = Outcome::Failed(model::Failure {
                step,
                phase: Phase::Connect,
                reason: TcpTimeout,
            });
            assert_eq!(unreachable_address(&report, &readings), expected);
        }
    }

    #[test]
    fn slower_network_leaves_the_server_time_unchanged() {
        for rtt in [20, 420] {
            let expected = ProbeTiming {
                dns_us: Some(7),
                connect_us: Some(rtt + 1),
                tls_us: Some(rtt + 3),
                round_trip_us: Some(rtt),
                network_us: Some(3 * rtt),
                server_us: Some(60),
                retransmits: Some(0),
                out_of_order: Some(2),
                address: vec![192, 0, 2, 1],
                calls: Vec::new(),
                method: METHOD,
            };
            let mut readings = Readings::default();
            readings.out_of_order = Some(2);
            assert_eq!(of(&report(rtt.into()), &readings), Some(expected));
        }
    }

    #[test]
    fn needless_retransmissions_are_no_loss_and_keep_the_server_time() {
        let mut report = report(20);
        report.connection.as_mut().unwrap().retransmits = Some(3);
        for (needless, expected) in [(3, (Some(0), Some(60))), (1, (Some(2), None))] {
            let mut readings = Readings::default();
            readings.needless_retransmits = needless;
            let timing = of(&report, &readings).unwrap();
            assert_eq!((timing.retransmits, timing.server_us), expected);
        }
    }

    #[test]
    fn work_after_the_headers_of_a_stream_is_server_time_and_transfer_is_not() {
        // Slow start sends 14,600, 29,200 and 58,400 bytes in its first three flights.
        for (media_type, bytes, receive, server) in [
            ("application/json", 100_000, 400, 60),
            ("text/event-stream", 14_000, 1500, 1560),
            ("text/event-stream", 40_000, 200, 60),
            ("text/event-stream", 100_000, 400 + 1500, 1560),
        ] {
            let mut report = report(200);
            report.largest_response_bytes = bytes;
            report.steps[2].content_type = Some(media_type.to_owned());
            report.steps[2].phases_us.insert(Phase::Receive, receive);
            assert_eq!(
                of(&report, &Readings::default()).unwrap().server_us,
                Some(server),
                "{bytes}"
            );
        }
    }

    #[test]
    fn successful_calls_are_timed_without_their_connection() {
        let mut report = report(200);
        report.steps[2].tool = Some("search".to_owned());
        report.steps[2].phases_us.insert(Phase::Receive, 700);
        let expected = CallTiming {
            tool: "search".to_owned(),
            us: 950,
        };
        assert_eq!(of(&report, &Readings::default()).unwrap().calls, [expected]);

        report.steps[2].reason = Some(model::Reason::ToolError);
        assert_eq!(of(&report, &Readings::default()).unwrap().calls, []);
    }

    #[test]
    fn large_json_response_does_not_hide_the_work_of_a_stream() {
        let mut report = report(200);
        report.largest_response_bytes = 100_000;
        report.steps[1].phases_us.insert(Phase::Receive, 400);
        report.steps[2].content_type = Some("text/event-stream".to_owned());
        report.steps[2].phases_us.insert(Phase::Receive, 300);
        assert_eq!(
            of(&report, &Readings::default()).unwrap().server_us,
            Some(360)
        );
    }

    #[test]
    fn every_request_that_was_awaited_counts() {
        for (untimed_exchanges, wait, server) in [(0, 2 * 700, 1050), (1, 700, 550)] {
            let mut report = report(200);
            report.steps[1].step = Step::Initialized;
            report.steps[1].untimed_exchanges = untimed_exchanges;
            report.steps[1].phases_us.insert(Phase::Wait, wait);
            let timing = of(&report, &Readings::default()).unwrap();
            assert_eq!(timing.server_us, Some(server));
        }
    }

    #[test]
    fn redirect_to_another_host_does_not_double_the_handshake() {
        let mut report = report(200);
        report.steps = vec![report.steps.remove(1)];
        report.steps[0].phases_us.insert(Phase::Connect, 400);
        report.more_connections =
            serde_json::from_value(json!([{ "address": "192.0.2.2:443" }])).unwrap();
        assert_eq!(
            of(&report, &Readings::default()).unwrap().connect_us,
            Some(200)
        );
    }

    #[test]
    fn values_that_were_not_measured_are_absent() {
        let after = |change: fn(&mut Connection)| {
            let mut report = report(20);
            change(report.connection.as_mut().unwrap());
            let it = of(&report, &Readings::default()).unwrap();
            [it.dns_us, it.network_us, it.server_us]
        };
        assert_eq!(after(|it| it.resolved.clear()), [None, Some(60), Some(60)]);
        assert_eq!(
            after(|it| it.retransmits = Some(1)),
            [Some(7), Some(60), None]
        );
        let proxied = after(|it| (it.kernel_rtt_us, it.kernel_min_rtt_us) = (None, None));
        assert_eq!(proxied, [Some(7), None, None]);

        let mut failed = report(20);
        failed.steps[1].failed_phase = Some(Phase::Tls);
        assert_eq!(of(&failed, &Readings::default()).unwrap().tls_us, None);
    }

    #[test]
    fn address_is_sent_only_for_a_direct_connection() {
        for (address, proxy, expected) in [
            ("[::1]:443", None, &1_u128.to_be_bytes()[..]),
            ("192.0.2.7:3128", Some("http://proxy.example:3128"), &[]),
            ("", None, &[]),
        ] {
            let mut report = report(20);
            let connection = report.connection.as_mut().unwrap();
            connection.address = address.to_owned();
            connection.proxy = proxy.map(str::to_owned);
            assert_eq!(of(&report, &Readings::default()).unwrap().address, expected);
        }
    }
}

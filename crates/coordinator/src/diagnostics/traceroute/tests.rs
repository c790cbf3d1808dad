use serde_json::json;

use super::*;

fn answer(trace: &serde_json::Value) -> v1::TraceResult {
    v1::TraceResult {
        trace_id: "t1".to_owned(),
        trace_json: serde_json::to_vec(trace).unwrap(),
        problem: String::new(),
        names: Vec::new(),
    }
}

/// Agents are untrusted, so a response is shown only if it is a valid trace.
#[test]
fn accepts_only_valid_traces() {
    let hop = |hop: u32, address: &str| json!({ "hop": hop, "answers": [{ "address": address, "rtt_us": 1 }] });
    let trace = |hops: Vec<serde_json::Value>| json!({ "target": "203.0.113.9:443", "protocol": "tcp", "end": "silent", "hops": hops, "elapsed_us": 1 });
    assert!(read(None, &answer(&trace(vec![hop(1, "10.0.0.1")]))).is_ok());
    assert!(
        read(
            None,
            &answer(&trace((1..=30).map(|n| hop(n, "::1")).collect()))
        )
        .is_ok()
    );
    for bad in [
        trace(vec![hop(1, "<b>router</b>")]),
        trace((1..=31).map(|n| hop(n, "::1")).collect()),
        trace(vec![hop(2, "10.0.0.1")]),
        trace((1..=30_000).map(|n| hop(n % 200, "::1")).collect()),
        json!({ "end": "\u{1b}[31m" }),
    ] {
        let problem = read(None, &answer(&bad)).unwrap_err();
        assert!(
            problem.len() <= 220 && !problem.contains('\u{1b}'),
            "{problem}"
        );
    }
    let refused = v1::TraceResult {
        problem: "a\nb".to_owned(),
        ..v1::TraceResult::default()
    };
    assert!(!read(None, &refused).unwrap_err().contains('\n'));
}

/// The largest valid trace must fit within the size limit of a response.
#[test]
fn largest_valid_trace_fits_the_size_limit() {
    let address: IpAddr = "2001:db8:1111:2222:3333:4444:5555:6666".parse().unwrap();
    let answer = model::trace::HopAnswer {
        address,
        rtt_us: 10_000_000,
    };
    let hops = (1..=model::trace::MAX_HOPS).map(|hop| model::trace::Hop {
        hop,
        answers: vec![answer.clone(); model::trace::TRIES.into()],
    });
    let trace = Trace {
        target: std::net::SocketAddr::new(address, 65535),
        protocol: model::trace::Protocol::Tcp,
        end: model::trace::TraceEnd::Unreachable,
        by: Some(address),
        hops: hops.collect(),
        mtu: Some(9216),
        elapsed_us: 10_000_000,
    };
    assert!(trace.is_sound());
    assert!(serde_json::to_vec(&trace).unwrap().len() <= limits::MAX_TRACE_BYTES);
}

#[test]
fn accepts_only_the_requested_address_and_the_host_names_of_its_hops() {
    let hops = json!([{ "hop": 1, "answers": [{ "address": "10.0.0.1", "rtt_us": 1 }] }]);
    let mut result = answer(
        &json!({ "target": "203.0.113.9:443", "protocol": "tcp", "end": "silent", "hops": hops, "elapsed_us": 1 }),
    );
    assert!(read(Some([203, 0, 113, 8].into()), &result).is_err());
    let trace = read(Some([203, 0, 113, 9].into()), &result).unwrap();
    for (address, name, expected) in [
        ("10.0.0.1", "ae-1.example.net", 1),
        ("10.0.0.2", "ae-1.example.net", 0),
        ("10.0.0.1", "<b>a</b>", 0),
        ("10.0.0.1", "a\nb", 0),
        ("10.0.0.1", "", 0),
        ("10.0.0.1", &"a".repeat(254), 0),
    ] {
        result.names = vec![v1::HopName {
            address: address.into(),
            name: name.into(),
        }];
        assert_eq!(read_names(&result, &trace).len(), expected, "{name}");
    }
}

use super::*;

const TIMED: HostFacts = HostFacts {
    is_over_tls: true,
    has_http_status: false,
    durations: Some(Durations {
        total: 10_000,
        stalls: 0,
        lookups: 0,
    }),
    canary_lookup: None,
    unsent: None,
    is_unproven_copy: false,
    has_wrong_clock: false,
    canaries: Canaries::Absent,
};
const CUT_OFF: Examination = Examination {
    network: Attested::Bad(Fault::SelfTest),
    is_lagging: false,
    reaches_canaries: false,
};

fn spending(stalls: Ms, lookups: Ms) -> HostFacts {
    let durations = Durations {
        total: 10_000,
        stalls,
        lookups,
    };
    HostFacts {
        durations: Some(durations),
        ..TIMED
    }
}

#[test]
fn no_fault_excuses_a_response_over_tls() {
    let everything = HostFacts {
        has_http_status: true,
        canary_lookup: Some(5000),
        is_unproven_copy: true,
        ..spending(9000, 9000)
    };
    let lag = Examination::from(Attested::Bad(Fault::Lag));

    for reason in [
        Reason::Upstream5xx,
        Reason::Server5xx,
        Reason::Forbidden,
        Reason::AuthServerDown,
        Reason::McpRpcError,
        Reason::ToolError,
    ] {
        assert_eq!(Excuse::of_probe(reason, &everything), None, "{reason}");
        assert_eq!(CUT_OFF.excuse(reason, &everything), None, "{reason}");
        assert_eq!(lag.excuse(reason, &everything), None, "{reason}");
    }
}

#[test]
fn a_wrong_clock_excuses_only_the_dates_of_a_certificate() {
    let host = HostFacts {
        has_wrong_clock: true,
        ..TIMED
    };
    let excused = Reason::ALL
        .iter()
        .filter(|reason| Excuse::of_probe(**reason, &host).is_some());
    assert!(excused.eq(&[Reason::TlsCertExpired, Reason::TlsCertNotYetValid]));
}

#[test]
fn a_captive_portal_can_forge_a_plain_response_but_no_tool_error() {
    let plain = HostFacts {
        is_over_tls: false,
        ..TIMED
    };
    let excuse = |reason| CUT_OFF.excuse(reason, &plain);
    assert_eq!(excuse(Reason::Upstream5xx), Some(Excuse::CutOff));
    assert_eq!(excuse(Reason::ToolError), None);
}

#[test]
fn a_stall_or_a_lookup_excuses_only_a_timeout_that_it_mostly_fills() {
    let slow = |lookups| HostFacts {
        canary_lookup: Some(2000),
        ..spending(0, lookups)
    };
    for (reason, host, expected) in [
        (Reason::TlsTimeout, spending(6000, 0), Some(Excuse::Stall)),
        (Reason::TlsTimeout, spending(4000, 0), None),
        (Reason::TcpRefused, spending(6000, 0), None),
        (Reason::TlsTimeout, slow(6000), Some(Excuse::SlowResolver)),
        (Reason::TlsTimeout, slow(2000), None),
        (Reason::DnsNxdomain, slow(6000), None),
        // Only the target's name servers are slow.
        (Reason::DnsTimeout, spending(0, 10_000), None),
    ] {
        assert_eq!(Excuse::of_probe(reason, &host), expected, "{host:?}");
    }
}

#[test]
fn lag_excuses_a_timeout_unless_the_agent_shows_that_it_ran() {
    // Peers and other targets can attest the network, but do not show that the agent ran.
    let lagging = |reaches_canaries| Examination {
        network: Attested::Full,
        is_lagging: true,
        reaches_canaries,
    };
    let excuse = |reaches, host| lagging(reaches).excuse(Reason::HttpTimeoutHeaders, &host);
    assert_eq!(excuse(true, TIMED), None);
    assert_eq!(excuse(false, TIMED), Some(Excuse::Lag));
    assert_eq!(excuse(true, HostFacts::default()), Some(Excuse::Lag));
}

#[test]
fn a_fault_excuses_only_the_checks_that_it_can_violate() {
    let degraded = |check| Outcome::Degraded {
        checks: vec![check],
    };
    for (fault, check, expected) in [
        (Fault::Lag, CheckId::PerfTotal, true),
        (Fault::Lag, CheckId::AuthAs, false),
        (Fault::SelfTest, CheckId::AuthAs, true),
        (Fault::SelfTest, CheckId::NetCertExpiry, false),
        (Fault::Minority, CheckId::PerfTotal, false),
    ] {
        let is_excused = excuses_checks(Some(fault), &degraded(check));
        assert_eq!(is_excused, expected, "{fault} and {check}");
    }
}

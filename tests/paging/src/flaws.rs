//! What agents measure and report about a server that has a [`Flaw`].

use std::net::{IpAddr, Ipv4Addr};

use alerting::{Expiries, ExpiryCheck, Inputs, ResultState, WidgetCheck};
use api_types::Time;
use model::verdict::Verdict;
use model::{CheckId, ErrorResult, Outcome, Reason, Widget, WidgetReport, WidgetState};
use verdict::{AddressReport, Attempt, AttemptKind, DnsFacts, ProbeResult, Timing};

use crate::agents::TOOL;
use crate::history::Flaw;
use crate::hosts::Breakage;
use crate::truth::Monitor;
use crate::{Ms, SECOND, START};

const ROUND_TRIP_US: u32 = 20_000;
const SERVER_US: u32 = 40_000;
/// The round trips of a probe: two for the handshakes, and one for its request.
const ROUND_TRIPS: u32 = 3;
/// How long a lost packet delays a probe.
const RETRANSMISSION: Ms = 400;
const DAY_SECONDS: i64 = 86_400;

const WORKING_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const OTHER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

/// The measurements of one probe. By default there are none, as for a probe through a proxy.
#[derive(Debug, Clone, Default)]
pub(crate) struct Measurements {
    pub(crate) timing: Timing,
    pub(crate) addresses: AddressReport,
}

/// Returns only what a successful probe shows about the name's addresses.
pub(crate) fn resolve(seen: &ProbeResult, breakage: Option<Breakage>) -> Measurements {
    let mut measurements = Measurements::default();
    if seen.outcome == Outcome::Ok {
        let has_ipv4 = breakage != Some(Breakage::Ipv4Gone);
        measurements.addresses.address = has_ipv4.then_some(WORKING_ADDRESS);
        measurements.addresses.dns = Some(DnsFacts {
            has_public_ipv4: has_ipv4,
            has_public_ipv6: true,
            private_address: None,
        });
    }
    measurements
}

/// Applies a flaw to a successful probe, and returns what its agent measures.
pub(crate) fn measure(seen: &mut ProbeResult, flaw: Flaw, agent: usize) -> Measurements {
    if seen.outcome != Outcome::Ok {
        return Measurements::default();
    }

    let (mut round_trip_us, mut server_us, mut retransmits) = (ROUND_TRIP_US, SERVER_US, 0);
    if flaw == Flaw::SlowServer {
        server_us += 2_000_000;
    } else if flaw == Flaw::SlowPath && agent == 0 {
        round_trip_us *= 15;
    } else if flaw == Flaw::LossyPath && agent == 0 {
        retransmits = 2;
    } else if flaw == Flaw::ExpiringCertificate {
        seen.outcome = Outcome::Degraded {
            checks: vec![CheckId::NetCertExpiry],
        };
    }
    let added_us = ROUND_TRIPS * (round_trip_us - ROUND_TRIP_US) + server_us - SERVER_US;
    seen.took += Ms::from(added_us / 1000) + Ms::from(retransmits) * RETRANSMISSION;

    let check = Attempt {
        address: OTHER_ADDRESS,
        kind: AttemptKind::Request,
        error: (flaw == Flaw::BadAddress).then_some(Reason::TcpRefused),
        began: seen.began,
    };
    Measurements {
        timing: Timing {
            round_trip_us: Some(round_trip_us),
            server_us: Some(server_us),
            retransmits: Some(retransmits),
            out_of_order: Some(0),
            handshake_us: Some((ROUND_TRIPS - 1) * round_trip_us),
            network_us: Some(round_trip_us),
            address: Some(WORKING_ADDRESS),
            ..Timing::default()
        },
        addresses: AddressReport {
            address: Some(WORKING_ADDRESS),
            attempts: vec![check],
            dns: None,
        },
    }
}

/// Adds a server's widget, tool result and certificate, as of its latest successful probe.
pub(crate) fn add_inputs(inputs: &mut Inputs, monitor: &Monitor, verdict: Verdict, now: Ms) {
    if monitor.succeeded_at <= monitor.flaw_since {
        return;
    }
    let (name, flaw) = (&monitor.name, monitor.flaw);

    let widgets = WidgetCheck::Report(Box::new(widgets(flaw)));
    inputs.widgets.insert(name.clone(), widgets);
    inputs
        .results
        .insert(name.clone(), results(flaw, monitor.flaw_since));
    inputs
        .expiries
        .insert(name.clone(), expiries(flaw, verdict, now));
}

fn widgets(flaw: Flaw) -> WidgetReport {
    let mut widget = Widget {
        tool: TOOL.to_owned(),
        uri: "ui://lookup".to_owned(),
        ..Widget::default()
    };
    if flaw == Flaw::BrokenWidget {
        widget.state = WidgetState::Broken;
    }
    WidgetReport {
        items: vec![widget],
        ..WidgetReport::default()
    }
}

fn results(flaw: Flaw, since: Ms) -> ResultState {
    if flaw != Flaw::ErrorResults {
        return ResultState::Sound { since };
    }

    let error = ErrorResult {
        tool: TOOL.to_owned(),
        quote: "Error: no database".to_owned(),
        assertion: None,
    };
    ResultState::Errors {
        since,
        errors: vec![error],
        may_have_ended: false,
    }
}

fn expiries(flaw: Flaw, verdict: Verdict, now: Ms) -> Expiries {
    let days = if flaw == Flaw::ExpiringCertificate {
        3
    } else {
        80
    };
    Expiries {
        certificate: Some((START / SECOND).cast_signed() + days * DAY_SECONDS),
        certificate_lifetime: None,
        check: ExpiryCheck::Default,
        credential: None,
        login_lifetime: None,
        verdict,
        is_probed: true,
        wall: Time::from_unix_ms(now).0,
    }
}

//! Renders the network details of a report: overrides, the responding instance and per-address
//! results.

use model::report::{AddressReport, Connection, Difference, DifferenceKind, Edge};
use model::{Outcome, Report};

use super::wrap;
use crate::style::{Canvas, Tone};
use crate::table::{micros, plural};

/// Returns short facts about the responding server and the connection, for the report's header.
pub(super) fn facts(report: &Report) -> Vec<String> {
    let mut facts = Vec::new();
    facts.extend(report.edge.as_ref().map(edge));
    if let Some(instance) = &report.instance {
        let more = match report.more_instances.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        facts.push(format!(
            "instance {}{more}",
            model::text::line(instance, 40)
        ));
    }
    if !report.more_servers.is_empty() {
        let count = report.more_servers.len() + 1;
        facts.push(format!("{count} server versions"));
    }
    let connection = report.connection.as_ref();
    let tls = connection.and_then(|connection| connection.tls.as_ref());
    let resumption = tls.and_then(|tls| tls.resumption.as_ref());
    match resumption.and_then(|resumption| resumption.resumed) {
        Some(true) => facts.push("resumes TLS".to_owned()),
        Some(false) => facts.push("does not resume TLS".to_owned()),
        None => {}
    }
    let mut alternatives = report.alt_svc.iter();
    if alternatives.any(|alternative| alternative.protocol == "h3") {
        facts.push(match &report.http3 {
            Some(result) if matches!(result.outcome, Outcome::Ok | Outcome::Degraded { .. }) => {
                format!("HTTP/3 as advertised, in {}", micros(result.total_us))
            }
            Some(_) => "advertises HTTP/3, which fails".to_owned(),
            None => "advertises HTTP/3".to_owned(),
        });
    }
    if let Some(quic) = connection.and_then(|connection| connection.quic) {
        facts.push(format!("QUIC handshake {}", micros(quic.handshake_us)));
        if let Some(rtt) = quic.min_rtt_us {
            facts.push(format!("QUIC round trip {}", micros(rtt)));
        }
        if let Some(lost @ 1..) = quic.lost_packets {
            facts.push(format!("{} lost", plural(lost, "packet", "packets")));
        }
    }
    facts
}

fn edge(edge: &Edge) -> String {
    match &edge.pop {
        Some(pop) => format!("{} {}", edge.provider, model::text::line(pop, 16)),
        None => edge.provider.to_string(),
    }
}

/// Renders the result of the `--health` request.
pub(super) fn health(report: &Report, canvas: Canvas) -> String {
    let Some(result) = &report.health else {
        return String::new();
    };
    let status = result
        .http_status
        .map_or_else(|| "no response".to_owned(), |status| status.to_string());
    #[expect(clippy::cast_precision_loss, reason = "only used for display")]
    let millis = result.total_us as f64 / 1000.0;
    let (mark, tone) = if result.passed {
        (canvas.pick("\u{2714}", "+"), Tone::Good)
    } else {
        (canvas.pick("\u{2718}", "x"), Tone::Bad)
    };
    let detail = result.detail.as_ref();
    let detail = detail.map_or_else(String::new, |detail| format!(": {detail}"));
    let url = result.url.as_url();
    let text = format!("{mark} health {status} in {millis:.1} ms, {url}{detail}");
    wrap(&text, canvas.width.saturating_sub(4), |n, line| {
        let line = if n == 0 {
            canvas.paint(tone, line)
        } else {
            line.to_owned()
        };
        format!("   {line}\n")
    })
}

/// Renders a warning if the address, TLS name or `Host` header differs from the URL.
pub(super) fn overrides(report: &Report, canvas: Canvas) -> String {
    let Some(Connection { overrides, .. }) = &report.connection else {
        return String::new();
    };
    let mut parts = Vec::new();
    parts.extend(
        overrides
            .connect_to
            .as_ref()
            .map(|to| format!("connected to {to}")),
    );
    parts.extend(
        overrides
            .sni
            .as_ref()
            .map(|name| format!("TLS name {name}")),
    );
    parts.extend(overrides.host.as_ref().map(|host| format!("Host {host}")));
    if parts.is_empty() {
        return String::new();
    }
    let text = format!("overrides: {}", parts.join(", "));
    wrap(&text, canvas.width.saturating_sub(4), |_, line| {
        format!("   {}\n", canvas.paint(Tone::Warn, line))
    })
}

/// Renders one line per address, followed by the differences between the addresses.
pub(super) fn addresses(report: &Report, canvas: Canvas) -> String {
    let mut out = String::new();
    let now = report
        .started_at
        .parse()
        .ok()
        .map(jiff::Timestamp::as_second);
    for address in &report.addresses {
        let (mark, tone) = match &address.outcome {
            Outcome::Ok => (canvas.pick("\u{2714}", "ok"), Tone::Good),
            Outcome::Degraded { .. } => (canvas.pick("\u{26a0}", "!"), Tone::Warn),
            Outcome::Failed(_) => (canvas.pick("\u{2718}", "X"), Tone::Bad),
            Outcome::Inconclusive { .. } => ("?", Tone::Warn),
        };
        let text = format!(
            "{mark} {} {}",
            address.address,
            describe_address(address, now)
        );
        out.push_str(&wrap(&text, canvas.width.saturating_sub(6), |n, line| {
            let lead = if n == 0 { "   " } else { "     " };
            format!("{lead}{}\n", canvas.paint(tone, line))
        }));
    }
    for difference in report.differences.iter().filter(|one| !is_check(one)) {
        let text = format!("{}: {}", difference.kind, difference.detail);
        out.push_str(&wrap(&text, canvas.width.saturating_sub(6), |n, line| {
            let lead = if n == 0 { " ! " } else { "     " };
            format!("{lead}{}\n", canvas.paint(Tone::Warn, line))
        }));
    }
    out
}

/// Returns `true` if a violated check already reports this difference.
const fn is_check(difference: &Difference) -> bool {
    match difference.kind {
        DifferenceKind::Failing
        | DifferenceKind::Versions
        | DifferenceKind::Revisions
        | DifferenceKind::Tools
        | DifferenceKind::Certificates
        | DifferenceKind::Walls
        | DifferenceKind::Challenges => true,
        DifferenceKind::Ipv6Broken | DifferenceKind::Ipv4Broken | DifferenceKind::NoRoute => false,
    }
}

fn describe_address(address: &AddressReport, now: Option<i64>) -> String {
    let mut parts = vec![match &address.outcome {
        Outcome::Failed(failure) => format!("{} in {}", failure.reason, failure.phase),
        Outcome::Inconclusive { reason } => reason.to_string(),
        Outcome::Ok | Outcome::Degraded { .. } => {
            #[expect(clippy::cast_precision_loss, reason = "only used for display")]
            let millis = address.total_us as f64 / 1000.0;
            format!("{millis:.1} ms")
        }
    }];
    if let Some(server) = &address.server {
        let name_and_version = format!("{} {}", server.name, server.version);
        parts.push(model::text::line(name_and_version.trim(), 40));
    }
    if let (Some(end), Some(now)) = (address.certificate_not_after, now) {
        let sha256 = address.certificate_sha256.as_deref().unwrap_or_default();
        let days = (end - now).div_euclid(86_400);
        let short = sha256.get(..8).unwrap_or_default();
        parts.push(format!("certificate {short} {days} d left"));
    }
    parts.extend((address.walled == Some(true)).then(|| "requires authentication".to_owned()));
    parts.extend(address.edge.as_ref().map(edge));
    let instance = address.instance.as_ref();
    parts.extend(instance.map(|name| format!("instance {}", model::text::line(name, 40))));
    parts.join(", ")
}

//! Adds each agent's latest and usual route to the paths, and writes them as plain text.

use api_types::Time;
use api_types::network_findings::NetworkFinding;
use api_types::routes::{Routes, TimedTrace};
use api_types::status::Status;
use model::trace::{Hop, Trace};

use super::{Path, Paths, hop_text};
use crate::Frame;
use crate::format::{Number as _, Text as _};
use crate::state::Tone;

/// How long a trace is shown for a monitor without a fault, in milliseconds.
const MAX_HEALTHY_AGE_MS: i64 = 3_600_000;
/// The length of the longest valid DNS name.
const MAX_NAME: usize = 253;

const fn is_fault(tone: Tone) -> bool {
    matches!(tone, Tone::Down | Tone::Warn | Tone::Degraded)
}

fn known(timed: Option<&TimedTrace>) -> Option<(Time, &Trace)> {
    Some((timed?.at, timed?.trace.known()?))
}

/// Returns the start of the oldest present fault. Without a fault, returns a recent time.
fn present_since(status: &Status, findings: &[NetworkFinding], now: Time) -> Time {
    let verdict = is_fault(crate::state::of_verdict(status).tone).then_some(status.since);
    let starts = findings.iter().map(|finding| finding.since).chain(verdict);
    let recent = u64::try_from(now.0.as_millisecond() - MAX_HEALTHY_AGE_MS).unwrap_or(0);
    starts
        .min()
        .unwrap_or_else(|| status.since.max(Time::from_unix_ms(recent)))
}

impl Path<'_> {
    /// Returns the start of the newest fault that affects this agent.
    fn fault_since(&self, status: &Status, findings: &[NetworkFinding]) -> Option<Time> {
        let own = findings
            .iter()
            .filter(|finding| finding.agents.iter().any(|agent| agent == self.agent));
        let mut since = own.map(|finding| finding.since).max();
        if self.cause.is_none()
            && is_fault(self.state.tone)
            && is_fault(crate::state::of_verdict(status).tone)
        {
            since = since.max(Some(status.since));
        }
        since
    }

    /// Returns a row for the usual route, if the trace leaves it or ends early.
    pub(super) fn usual_row(&self) -> Option<Self> {
        let (at, usual) = self.usual?;
        let ends_early =
            self.trace.is_some_and(|trace| !trace.end.is_there()) && usual.end.is_there();
        (self.changed_hop.is_some() || ends_early).then(|| Self {
            trace: Some(usual),
            at: Some(at),
            is_usual: true,
            ..Self::new(self.agent, "", "", Tone::Unknown.named("Usual route"))
        })
    }

    pub(super) fn changes_at(&self, hop: &Hop) -> bool {
        self.changed_hop == Some(hop.hop)
    }
}

impl<'a> Paths<'a> {
    /// Adds the usual routes, and the traces that ran since the present fault began.
    pub(crate) fn add_routes(
        &mut self,
        routes: &'a Routes,
        status: &Status,
        findings: &[NetworkFinding],
        frame: Frame<'a>,
    ) {
        let present = present_since(status, findings, frame.now);
        let mut rows = std::mem::take(&mut self.rows);
        for row in &mut rows {
            let Some(route) = routes.routes.iter().find(|route| route.agent == row.agent) else {
                continue;
            };
            row.region = &route.region;
            row.provider = &route.provider;
            row.usual = known(route.usual_trace.as_ref());
            let Some((at, trace)) = known(route.trace.as_ref()) else {
                continue;
            };
            let fault = row.fault_since(status, findings);
            let current = (at >= fault.unwrap_or(present)).then_some(trace);
            if row.trace.is_some() && row.trace != current {
                // The verdict's summary describes a trace that is no longer shown.
                self.comparison = None;
            }
            row.set_trace(current, fault.is_some(), status.reason.as_deref());
            row.at = current.and(Some(at));
            row.changed_hop = current.and(route.first_changed_hop);
        }
        self.routes = Some(routes);
        self.frame = frame;
        self.lay_out(&status.monitor, rows);
    }

    pub(super) fn is_pending(&self) -> bool {
        self.routes.is_some_and(|routes| routes.pending)
    }

    /// Returns the reverse DNS names of a hop on one line, if it has any.
    pub(super) fn names(&self, hop: &Hop) -> Option<String> {
        let known = &self.routes?.names;
        let mut addresses = Vec::from_iter(hop.answers.iter().map(|answer| answer.address));
        addresses.sort_by_key(ToString::to_string);
        addresses.dedup();
        let names = Vec::from_iter(
            addresses
                .iter()
                .filter_map(|address| Some(known.get(address)?.cut(MAX_NAME))),
        );
        (!names.is_empty()).then(|| names.join(" or "))
    }

    fn named_hop(&self, hop: &Hop) -> String {
        let names = self.names(hop).map(|names| format!(" ({names})"));
        hop_text(hop) + &names.unwrap_or_default()
    }

    /// Returns the number of the first hop that differs, and that hop on the present and the usual route.
    pub(super) fn change(&self, row: &Path) -> Option<(u8, String, String)> {
        let describe = |trace: &Trace| {
            let hop = trace.hops.iter().find(|hop| row.changes_at(hop));
            hop.map_or_else(|| "no such hop".to_owned(), |hop| self.named_hop(hop))
        };
        Some((
            row.changed_hop?,
            describe(row.trace?),
            describe(row.usual?.1),
        ))
    }

    /// Returns the traces as text for a provider. It omits the monitor's URL, which can be secret.
    pub(super) fn ticket(&self) -> Option<String> {
        let sections = self.agents().filter_map(|row| {
            let mut text = format!(
                "From {} (region {}, provider {}): {}. {}.\n",
                row.agent,
                row.region,
                row.provider,
                row.state.word,
                row.finding()
            );
            if let Some(finding) = row.cause {
                text += &format!("Since {}: {}\n", utc(finding.since), finding.summary);
            }
            text += &self.listing("Route", row, (row.at?, row.trace?));
            text.extend(
                row.usual
                    .map(|usual| self.listing("Usual route", row, usual)),
            );
            Some(text)
        });
        Some(Vec::from_iter(sections).join("\n")).filter(|text| !text.is_empty())
    }

    /// Formats a trace as `traceroute` does.
    fn listing(&self, title: &str, row: &Path, (at, trace): (Time, &Trace)) -> String {
        let mut text = format!(
            "{title} to {} ({}) at {}\n",
            trace.target,
            trace.protocol,
            utc(at)
        );
        for hop in &trace.hops {
            text += &format!("{:>3}", hop.hop);
            for answers in hop.answers.chunk_by(|a, b| a.address == b.address) {
                let address = answers[0].address;
                text += &match self.routes.and_then(|routes| routes.names.get(&address)) {
                    Some(name) => format!("  {} ({address})", name.cut(MAX_NAME)),
                    None => format!("  {address}"),
                };
                text.extend(
                    answers
                        .iter()
                        .map(|answer| format!("  {}", answer.rtt_us.us())),
                );
            }
            if hop.answers.is_empty() {
                text += "  *";
            }
            if row.changes_at(hop) {
                text += "  [first difference]";
            }
            text.push('\n');
        }
        text
    }
}

fn utc(at: Time) -> String {
    at.0.strftime("%F %T UTC").to_string()
}

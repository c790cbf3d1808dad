//! The pairs that cannot hold, with the reason and with what the monitor's team is told instead.
//!
//! A pair does not belong here merely because it fails. `docs/when-woken.md` shows this table.

use std::fmt::Write as _;

use super::distractions::{Distraction, INTERRUPTION, NEIGHBOUR_OVERLAP, Response};
use super::{FAULT_START, Fault, Order, Pair, rules};
use crate::hosts::{Breakage, Trouble};
use crate::truth::Obstacle;
use crate::world::Account;

/// What the monitor's team is told, and how many minutes after both problems have begun.
#[derive(Debug, Clone, Copy)]
enum Told {
    Page(u64),
    Warning(u64),
    /// A page that waits for at most this long, if the server is down.
    LatePage(u64),
    /// A warning or a page that blames the server, although it may be healthy.
    Blame(u64),
    /// The page on time, and a start and an end that are off by at most this much.
    RoughTimes(u64),
    /// The page on time, and no resolution while the distraction lasts.
    OpenPage,
    /// An update of another monitor's alert, and a page this long after that monitor has recovered.
    PageAfterNeighbour(u64),
}

struct BlindSpot {
    situation: &'static str,
    reason: &'static str,
    told: Told,
    covers: fn(&Pair) -> bool,
}

/// The troubles that leave an agent without any usable result.
const DISABLING: &[Trouble] = &[
    Trouble::Stopped,
    Trouble::Disconnected,
    Trouble::Quarantined,
    Trouble::Offline,
    Trouble::DeadResolver,
    Trouble::DeadProxy,
    Trouble::NeverHadIpv4,
    Trouble::LostIpv4,
];

/// Returns whether the agents' trouble can cause the same error as the fault, so that it excuses it.
fn looks_alike(pair: &Pair) -> bool {
    let Some(fault) = pair.fault else {
        return false;
    };
    let is_timeout = matches!(fault, Fault::Hang | Fault::Broken(Breakage::SiteCutOff));
    let is_unsent = matches!(
        fault,
        Fault::Broken(Breakage::Ipv4Gone | Breakage::NoEndpoints)
    );
    pair.has(&[Trouble::CanariesBlocked]) && !fault.is_response()
        || pair.has(&[Trouble::Overloaded])
            && (is_timeout || pair.agents > 3 && !fault.is_response())
        || pair.has(&[Trouble::PreviousRelease]) && is_unsent
}

/// Returns whether the agents' clocks end their probes at a valid certificate, before any fault shows.
fn is_stopped_by_clock(pair: &Pair) -> bool {
    let needs_no_valid_certificate = matches!(
        pair.fault,
        Some(Fault::Refused | Fault::PlainUnavailable | Fault::Broken(_))
    );
    pair.has(&[Trouble::WrongClock]) && !needs_no_valid_certificate
}

fn is_inside_cut_off_site(pair: &Pair) -> bool {
    pair.has(&[Trouble::Inside]) && pair.fault == Some(Fault::Broken(Breakage::SiteCutOff))
}

#[cfg(test)]
pub(super) const ROWS: usize = BLIND_SPOTS.len();

const BLIND_SPOTS: &[BlindSpot] = &[
    BlindSpot {
        situation: "Every agent is stopped, disconnected or quarantined, or lacks its network, resolver, proxy or the server's address family.",
        reason: "No probe reaches the server, or no result arrives.",
        told: Told::Page(7),
        covers: |pair| pair.is_total() && (pair.has(DISABLING) || is_inside_cut_off_site(pair)),
    },
    BlindSpot {
        situation: "Every agent's clock is outside the dates of the server's valid certificate.",
        reason: "No probe gets past the TLS handshake.",
        told: Told::Page(7),
        covers: |pair| pair.is_total() && is_stopped_by_clock(pair),
    },
    BlindSpot {
        situation: "The same, and the server fails before or at its certificate.",
        reason: "The agents see the outage, but not the recovery.",
        told: Told::OpenPage,
        covers: |pair| {
            let is_unreachable = matches!(pair.fault, Some(Fault::Refused | Fault::Broken(_)));
            pair.is_total() && pair.has(&[Trouble::WrongClock]) && is_unreachable
        },
    },
    BlindSpot {
        situation: "Every agent has lost its route to the server's address.",
        reason: "A dead container and a lost VPN look the same.",
        told: Told::Page(2),
        covers: |pair| pair.is_total() && pair.has(&[Trouble::LostVpn]),
    },
    BlindSpot {
        situation: "The server fails in DNS, TCP or TLS, times out, or sends an error over plain HTTP, and no agent reaches its canaries. Agents up to 0.8.0 also excuse a lost IPv4 address and `EPERM`.",
        reason: "The agents' network or overload, or a captive portal, can cause the same error.",
        told: Told::Page(7),
        covers: |pair| pair.is_total() && looks_alike(pair),
    },
    BlindSpot {
        situation: "Three of four agents have just got one of those faults.",
        reason: "A large fleet waits for its quorum, because the last agent may share the fault.",
        told: Told::LatePage(6),
        covers: |pair| {
            let is_unable =
                pair.has(DISABLING) || pair.has(&[Trouble::LostVpn]) || is_stopped_by_clock(pair);
            (pair.affected, pair.agents) == (3, 4)
                && (is_unable || looks_alike(pair) || is_inside_cut_off_site(pair))
        },
    },
    BlindSpot {
        situation: "Overload, a slow resolver or a copied agent spoils many probes of most agents.",
        reason: "The first failure or the first success may be among them.",
        told: Told::RoughTimes(2),
        covers: |pair| {
            let troubles = [Trouble::Overloaded, Trouble::SlowResolver, Trouble::Copied];
            pair.fault.is_some() && 2 * pair.affected > pair.agents && pair.has(&troubles)
        },
    },
    BlindSpot {
        situation: "The server blocks an agent, or its probes are lost although its canaries respond, as after a new firewall rule, or when a default route replaces its VPN.",
        reason: "That looks like a fault for the agent's region, or for all users if most agents have it.",
        told: Told::Blame(2),
        covers: |pair| {
            let is_lossy = pair.is_total() && pair.has(&[Trouble::Lossy]) && pair.fault.is_none();
            is_lossy || pair.has(&[Trouble::Firewall, Trouble::Blocked])
        },
    },
    BlindSpot {
        situation: "The name loses its IPv4 address, and some agents have IPv6.",
        reason: "The server still works for some clients.",
        told: Told::Warning(2),
        covers: |pair| !pair.is_total() && falls_back_to_ipv6(pair),
    },
    BlindSpot {
        situation: "The same, and every agent has IPv6.",
        reason: "Probes use the address that is left, and a DNS answer must last for a minute.",
        told: Told::Warning(3),
        covers: |pair| pair.is_total() && falls_back_to_ipv6(pair),
    },
    BlindSpot {
        situation: "The server rejects the monitor's login, or its quota is used up.",
        reason: "The refusal hides the faults behind it. A quota on calls hides only those of the tools.",
        told: Told::Warning(3),
        covers: is_hidden_by_refusal,
    },
    BlindSpot {
        situation: "The server begins to reject the monitor's login during an outage, or seconds before it.",
        reason: "A new refusal shows no recovery.",
        told: Told::OpenPage,
        covers: |pair| {
            use Obstacle::{EndedLogin, RejectedCredential};
            let is_rejected = matches!(
                pair.distraction,
                Distraction::Obstacle(EndedLogin | RejectedCredential)
            );
            is_rejected && pair.order != Order::LongBefore
        },
    },
    BlindSpot {
        situation: "A server that rate-limits every request stops accepting connections.",
        reason: "After a 429, agents pause for up to 5 minutes.",
        told: Told::LatePage(6),
        covers: |pair| pair.distraction == Distraction::Obstacle(Obstacle::RequestQuota),
    },
    BlindSpot {
        situation: "Another monitor with the same host or error has just paged, and was acknowledged only at the pager.",
        reason: "One fault pages once, and Parallax does not see that acknowledgement.",
        told: Told::PageAfterNeighbour(2),
        covers: |pair| {
            pair.distraction == Distraction::SameHost(Response::AcknowledgedAtPager)
                && pair.order == Order::JustBefore
        },
    },
    BlindSpot {
        situation: "The coordinator is cut off from its agents for a few minutes.",
        reason: "The agents buffer their results, and the page comes when those arrive.",
        told: Told::LatePage(1 + INTERRUPTION.div_ceil(60)),
        covers: |pair| {
            pair.distraction == Distraction::CoordinatorCutOff && pair.order == Order::JustBefore
        },
    },
];

fn falls_back_to_ipv6(pair: &Pair) -> bool {
    pair.has(&[Trouble::DualStack]) && pair.fault == Some(Fault::Broken(Breakage::Ipv4Gone))
}

fn is_hidden_by_refusal(pair: &Pair) -> bool {
    let Distraction::Obstacle(obstacle) = pair.distraction else {
        return false;
    };
    match obstacle {
        Obstacle::EndedLogin | Obstacle::RejectedCredential => {
            matches!(pair.fault, None | Some(Fault::ToolError | Fault::Lockout))
        }
        Obstacle::CallQuota => matches!(pair.fault, None | Some(Fault::ToolError)),
        Obstacle::RequestQuota => !matches!(pair.fault, Some(Fault::Refused | Fault::Broken(_))),
        Obstacle::Warning | Obstacle::IgnoredWarning | Obstacle::SlowCall => false,
    }
}

/// Returns the row that covers a pair with this `breach`, if the team was told what that row promises.
pub(super) fn check(
    pair: &Pair,
    account: &Account,
    expected: Option<&Account>,
    breach: String,
) -> Result<usize, String> {
    let row = BLIND_SPOTS.iter().position(|spot| (spot.covers)(pair));
    let row = row.ok_or(breach)?;
    let told = BLIND_SPOTS[row].told;

    rules::check_no_false_recovery(account)?;
    if pair.fault.is_none() && !matches!(told, Told::Blame(_)) {
        rules::check_blameless(pair, account)?;
    }

    // The other agents still see an outage as soon as they would alone.
    if let (Told::Blame(_), Some(expected)) = (told, expected)
        && pair.affected * 2 <= pair.agents
    {
        let paged_at = |account| rules::page(account).map(|page| page.at);
        let deadline = paged_at(expected).map(|at| at + rules::MAX_DELAY);
        if paged_at(account).is_none_or(|at| Some(at) > deadline) {
            return Err("no prompt page beside the blamed agent".to_owned());
        }
    }

    let (needs_page, minutes) = match told {
        Told::LatePage(_) | Told::Blame(_) if pair.fault.is_none() => return Ok(row),
        Told::RoughTimes(minutes) => {
            let expected = expected.ok_or("a healthy server has no times")?;
            return rules::compare(pair, account, expected, minutes * 60).map(|()| row);
        }
        Told::OpenPage => {
            let expected = expected.and_then(rules::page).ok_or("no page to compare")?;
            return rules::check_page(pair, account, expected).map(|()| row);
        }
        Told::PageAfterNeighbour(minutes) => {
            let deadline = FAULT_START + NEIGHBOUR_OVERLAP + minutes * 60 + rules::MAX_DELAY;
            if rules::page(account).is_none_or(|page| page.at > deadline) {
                return Err("no page after the other monitor's recovery".to_owned());
            }
            (true, 2)
        }
        Told::Page(minutes) | Told::LatePage(minutes) => (true, minutes),
        Told::Warning(minutes) | Told::Blame(minutes) => (false, minutes),
    };
    let start = pair
        .order
        .second()
        .max(pair.fault.map_or(0, |_| FAULT_START));
    let is_told = account.alerts.iter().any(|(opening, end)| {
        (opening.content.is_critical || !needs_page)
            && opening.at <= start + minutes * 60
            && end.as_ref().is_none_or(|(at, _)| *at > start)
    });
    if is_told {
        Ok(row)
    } else {
        Err(format!("not told as blind spot {} promises", row + 1))
    }
}

/// Returns the blind spots as a Markdown table.
#[must_use]
pub fn blind_spots_table() -> String {
    let mut table = "| Situation | Why | The monitor's team gets |\n|---|---|---|\n".to_owned();
    for spot in BLIND_SPOTS {
        let told = match spot.told {
            Told::Page(minutes) => {
                format!("A page that Parallax cannot see the server, within {minutes} minutes")
            }
            Told::Warning(minutes) => format!("A warning within {minutes} minutes"),
            Told::LatePage(minutes) => format!("The page up to {minutes} minutes late"),
            Told::Blame(minutes) => {
                format!("A warning or a page that **blames the server**, within {minutes} minutes")
            }
            Told::RoughTimes(minutes) => {
                format!("The page on time, but a duration that can be off by {minutes} minutes")
            }
            Told::PageAfterNeighbour(minutes) => {
                format!("An update, and a page {minutes} minutes after that monitor recovers")
            }
            Told::OpenPage => "The page on time, but no resolution until probes succeed".to_owned(),
        };
        let _ = writeln!(table, "| {} | {} | {told} |", spot.situation, spot.reason);
    }
    table
}

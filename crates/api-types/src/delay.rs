//! Finds the part of a traced path that adds the most delay.

use model::trace::{Hop, Trace};

/// A smaller rise is within the noise of three packets.
const MIN_RISE_US: u64 = 50_000;

/// The part of a path on which its round trip rises most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delay {
    /// The last hop that responds without the delay, or 0 for the agent itself.
    pub after: u8,
    /// The first hop that responds with it.
    pub at: u8,
    /// The rise, in microseconds.
    pub us: u64,
}

/// Returns the main delay that remains after subtracting each hop's usual round trip, so that a
/// link that is always long is not blamed.
#[must_use]
pub fn added_delay(trace: &Trace, usual: Option<&Trace>) -> Option<Delay> {
    let usual = usual.map_or(&[][..], |it| &it.hops);
    let fastest_us = |hops: &[Hop]| {
        hops.iter()
            .flat_map(|it| &it.answers)
            .map(|it| it.rtt_us)
            .min()
    };
    let total = fastest_us(&usual[usual.len().saturating_sub(1)..]);
    let mut excess = trace.clone();
    for (index, hop) in excess.hops.iter_mut().enumerate() {
        let so_far = usual.get(index..).and_then(fastest_us).or(total);
        for answer in &mut hop.answers {
            let usual_us = if answer.address == trace.target.ip() {
                total
            } else {
                so_far
            };
            answer.rtt_us = answer.rtt_us.saturating_sub(usual_us.unwrap_or(0));
        }
    }
    main_delay(&excess)
}

/// Returns the part that adds at least half of the round trip to the target. Routers answer traces
/// slowly, so a hop's delay counts only as far as every later hop has it too.
fn main_delay(trace: &Trace) -> Option<Delay> {
    let hops = trace.hops.iter().filter(|_| trace.end.is_there());
    let fastest =
        hops.filter_map(|it| Some((it.hop, it.answers.iter().map(|it| it.rtt_us).min()?)));
    let mut backwards = fastest.rev().chain([(0, 0)]);
    let last = backwards.next()?;
    let parts = backwards.scan(last, |later, (after, us)| {
        let (at, later_us) = std::mem::replace(later, (after, us.min(later.1)));
        Some(Delay {
            after,
            at,
            us: later_us.saturating_sub(us),
        })
    });
    parts
        .max_by_key(|it| it.us)
        .filter(|it| it.us >= MIN_RISE_US.max(last.1 / 2))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_delay_that_continues_to_the_target_counts() {
        for (times, end, expected) in [
            ([1, 9, 409, 420], "reached", Some((2, 3, 400))),
            ([1, 900, 12, 20], "reached", None),
            ([400, 900, 410, 420], "reached", Some((0, 1, 400))),
            ([100, 200, 300, 400], "reached", None),
            ([1, 9, 409, 420], "silent", None),
        ] {
            let hops = (1..).zip(times).map(|(hop, ms)| json!({"hop": hop, "answers": [{"address": format!("192.0.2.{hop}"), "rtt_us": ms * 1000}]}));
            let trace = json!({"target": "192.0.2.4:443", "protocol": "tcp", "end": end, "hops": Vec::from_iter(hops), "elapsed_us": 1});
            let delay = main_delay(&serde_json::from_value(trace).unwrap());
            assert_eq!(delay.map(|it| (it.after, it.at, it.us / 1000)), expected);
        }
    }
}

//! Tests of confirmations at a gateway that limits the requests of all clients together.

use std::collections::BTreeMap;

use super::*;
use crate::{Recovery, StatedQuota, recorded_first_failure};

const MINUTE: Ms = 60 * SECOND;
const REQUESTS_PER_PROBE: u32 = 8;
/// When the fault begins. The first agent probes at that time.
const ONSET: Ms = 5 * MINUTE;

/// Counts requests in fixed windows, like express-rate-limit.
pub(super) struct Gateway {
    limit: u32,
    window: Ms,
    is_stated: bool,
    /// The requests of one probe.
    cost: u32,
    /// The requests that other clients make as each window opens.
    others: u32,
    /// Replaces the stated reset, as an agent does if the limiter states none.
    assumed_reset: Option<Ms>,
    /// The requests of the scheduled probes and of the confirmations, by window.
    used: BTreeMap<Ms, (u32, u32)>,
    rejections: u32,
    /// The end of the pause that the latest 429 asked for.
    paused_until: Ms,
    /// By the probe's sequence number.
    stated: BTreeMap<u64, StatedQuota>,
}

impl Gateway {
    const fn new(limit: u32, window: Ms) -> Self {
        Self {
            limit,
            window,
            is_stated: true,
            cost: REQUESTS_PER_PROBE,
            others: 0,
            assumed_reset: None,
            used: BTreeMap::new(),
            rejections: 0,
            paused_until: 0,
            stated: BTreeMap::new(),
        }
    }

    pub(super) fn admit(
        &mut self,
        behavior: Behavior,
        is_extra: bool,
        seq: u64,
        now: Ms,
    ) -> Behavior {
        if behavior == Behavior::Refused {
            return behavior;
        } else if now < self.paused_until {
            return Behavior::Paused;
        }

        let (scheduled, extra) = self.used.entry(now / self.window).or_default();
        let left = self.limit - self.others - *scheduled - *extra;
        let Some(remaining) = left.checked_sub(self.cost) else {
            self.rejections += 1;
            self.paused_until = now + MINUTE;
            return Behavior::Limited;
        };
        *(if is_extra { extra } else { scheduled }) += self.cost;

        let reset = (self.window - now % self.window).next_multiple_of(SECOND);
        let quota = StatedQuota {
            remaining,
            reset: self.assumed_reset.unwrap_or(reset),
            requests: self.cost,
        };
        self.stated.insert(seq, quota);
        behavior
    }

    pub(super) fn stated(&self, seq: u64) -> Option<StatedQuota> {
        self.stated.get(&seq).copied().filter(|_| self.is_stated)
    }
}

/// Runs a fault of five minutes.
fn run(agents: usize, fault: Behavior, gateway: Option<Gateway>) -> World {
    let mut world = World::every(MINUTE, agents, move |_, now| {
        if (ONSET..2 * ONSET).contains(&now) {
            fault
        } else {
            Behavior::Healthy
        }
    });
    world.gateway = gateway;
    world.retry_after = Some(MINUTE);
    world.run(3 * ONSET);
    world
}

fn page(world: &World) -> &Transition {
    world.log.iter().find(|change| change.page).unwrap()
}

#[test]
fn confirmations_leave_half_of_a_stated_quota_and_still_page_within_a_minute() {
    for (agents, limit, window) in [
        (1, 100, MINUTE),
        (2, 100, MINUTE),
        (3, 100, MINUTE),
        (1, 40, MINUTE),
        (2, 60, MINUTE),
        (8, 200, MINUTE),
        (2, 600, 15 * MINUTE),
    ] {
        let case = format!("{agents} agents, {limit} requests");
        let gateway = Gateway::new(limit, window);
        let world = run(agents, Behavior::ToolFails, Some(gateway));

        let gateway = world.gateway.as_ref().unwrap();
        assert_eq!(gateway.rejections, 0, "{case}");
        let most = gateway.used.values().map(|(_, extra)| *extra).max();
        assert!(most <= Some(limit / 2), "{case}: {:?}", gateway.used);

        let outage = (Verdict::Outage, Some("tool lookup"));
        assert_eq!(world.verdicts(), [UP, outage, UP], "{case}");
        let delay = page(&world).at - ONSET;
        assert!(delay < MINUTE, "{case}: {delay}");
    }
}

#[test]
fn a_quota_delays_no_confirmation_that_it_can_afford_or_does_not_count() {
    for (fault, limit) in [(Behavior::ToolFails, 1000), (Behavior::Refused, 20)] {
        let unlimited = run(1, fault, None);
        let limited = run(1, fault, Some(Gateway::new(limit, MINUTE)));
        assert_eq!(page(&limited).at, page(&unlimited).at, "{fault:?}");
    }
}

#[test]
fn scheduled_probes_page_if_the_quota_has_no_room_for_a_confirmation() {
    let world = run(1, Behavior::ToolFails, Some(Gateway::new(12, MINUTE)));

    assert_eq!(world.confirmations, 0);
    assert!(page(&world).at - ONSET < MINUTE + SECOND);
    assert!(Recovery::of(world.log.last().unwrap()).is_some());
}

#[test]
fn a_429_that_confirmations_caused_erases_no_failure() {
    let gateway = Gateway {
        is_stated: false,
        ..Gateway::new(100, MINUTE)
    };
    let world = run(1, Behavior::ToolFails, Some(gateway));

    assert!(world.gateway.as_ref().unwrap().rejections > 0);
    let page = page(&world);
    let latest = page.evidence.failing[0].began;
    let first = recorded_first_failure(page).unwrap_or(latest - page.evidence.span_ms);
    assert_eq!(first, ONSET);
}

/// Returns a healthy world in which no two agents share a region or a provider.
fn independent(interval: Ms, agents: usize) -> World {
    let mut world = World::every(interval, agents, |_, _| Behavior::Healthy);
    let witness = |(agent, (region, provider)): (String, &(&str, &str))| Witness {
        agent,
        region: (*region).to_owned(),
        provider: (*provider).to_owned(),
        ..Witness::default()
    };
    let panel = names().into_iter().zip(RING.iter().step_by(2)).take(agents);
    world.evaluator.assign(panel.map(witness).collect(), 0);
    world
}

/// Lets a tool fail from `onset` for five minutes. Returns the time from its first failed probe to the page.
fn time_to_page(world: &mut World, onset: Ms) -> Ms {
    world.plan = Box::new(move |_, now| {
        if (onset..onset + ONSET).contains(&now) {
            Behavior::ToolFails
        } else {
            Behavior::Healthy
        }
    });
    world.retry_after = Some(MINUTE);
    world.run(onset);
    let starts = world
        .events
        .iter()
        .filter(|event| matches!(event.2, Event::Start(None)));
    let first_failure = starts.map(|event| event.0).min().unwrap();

    world.run(onset + 2 * ONSET);
    page(world).at - first_failure
}

#[test]
fn a_failing_tool_pages_within_45_seconds_behind_each_kind_of_limiter() {
    // Kong limits each second. Laravel states no reset.
    let limiters = [
        (10, SECOND, None),
        (20, SECOND, None),
        (25, 5 * SECOND, None),
        (60, MINUTE, Some(MINUTE)),
        (60, MINUTE, None),
        (1000, 15 * MINUTE, None),
        (5000, 60 * MINUTE, None),
    ];
    let fleets: [fn() -> World; 7] = [
        || independent(MINUTE, 1),
        || independent(MINUTE, 2),
        || independent(MINUTE / 2, 2),
        || independent(5 * MINUTE, 2),
        || independent(MINUTE, 3),
        || independent(5 * MINUTE, 4),
        // These share a region, so they are one witness.
        || World::every(MINUTE, 2, |_, _| Behavior::Healthy),
    ];

    let mut faults = Vec::new();
    for (limit, window, assumed_reset) in limiters {
        for (number, fleet) in fleets.iter().enumerate() {
            for onset in (0..6).map(|step| ONSET - 10 + step * 10 * SECOND) {
                let mut world = fleet();
                world.gateway = Some(Gateway {
                    cost: 7,
                    assumed_reset,
                    ..Gateway::new(limit, window)
                });

                let delay = time_to_page(&mut world, onset);
                let rejections = world.gateway.unwrap().rejections;
                if delay >= 45 * SECOND || rejections > 0 {
                    faults.push(format!(
                        "{limit} in {window} ms, fleet {number} at {onset}: page after {delay} ms, \
                         {rejections} rejections, confirmations at {:?}",
                        world.asked
                    ));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn only_the_confirmations_that_page_exceed_half_of_what_remains() {
    // The scheduled probe leaves 12 of 20 requests.
    let world = run(1, Behavior::ToolFails, Some(Gateway::new(20, MINUTE)));
    assert!(page(&world).at - ONSET < 45 * SECOND);
    assert_eq!(world.gateway.as_ref().unwrap().rejections, 0);

    // A fault of one agent never pages, so its 15 scheduled failures must not each bring confirmations.
    let mut world = World::every(MINUTE, 3, |agent, now| {
        if agent == 0 && now >= ONSET {
            Behavior::ToolFails
        } else {
            Behavior::Healthy
        }
    });
    world.gateway = Some(Gateway::new(10, SECOND));
    world.run(4 * ONSET);
    assert!(world.confirmations < 5, "{:?}", world.asked);
}

#[test]
fn two_short_restarts_are_no_lasting_fault_if_other_clients_leave_little() {
    const RESTART: Ms = 3500;
    let mut faults = Vec::new();
    for (left, cost) in [
        (12, 1),
        (18, 1),
        (18, 2),
        (18, 3),
        (24, 1),
        (30, 3),
        (40, 3),
        (60, 3),
        (60, 7),
    ] {
        // The second agent probes 18.5 s after the first, and the first 11.5 s after the second.
        for (first, gap) in [
            (0, 18_550),
            (18_550, 11_450),
            (30_000, 18_550),
            (48_550, 11_450),
            (0, 30_000),
        ] {
            for lead in [100, 400, 1000, 2000, 3000] {
                let start = ONSET + first - lead;
                let mut world = independent(30 * SECOND, 2);
                world.plan = Box::new(move |_, now| {
                    let is_down = |start: Ms| (start..start + RESTART).contains(&now);
                    if is_down(start) || is_down(start + gap) {
                        Behavior::Unavailable
                    } else {
                        Behavior::Healthy
                    }
                });
                world.gateway = Some(Gateway {
                    cost,
                    others: 60 - left,
                    ..Gateway::new(60, MINUTE)
                });

                world.run(2 * ONSET);
                if world.verdicts() != [UP] {
                    let asked = Vec::from_iter(world.asked.iter().map(|at| at - start));
                    faults.push(format!(
                        "{left} left, cost {cost}, at {first}-{lead}, gap {gap}: {:?} {asked:?}",
                        world.verdicts()
                    ));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

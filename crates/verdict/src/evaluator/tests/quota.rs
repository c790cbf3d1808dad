//! Tests of confirmations at a gateway that limits the requests of all clients together.

use std::collections::BTreeMap;

use super::*;
use crate::internal::{Recovery, StatedQuota, recorded_first_failure};

const MINUTE: Ms = 60 * SECOND;
const REQUESTS_PER_PROBE: u32 = 8;
/// When the fault begins. The first agent probes at that time.
const ONSET: Ms = 5 * MINUTE;

/// Counts requests in fixed windows, like express-rate-limit.
pub(super) struct Gateway {
    limit: u32,
    window: Ms,
    is_stated: bool,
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
        let Some(remaining) = (self.limit - *scheduled - *extra).checked_sub(REQUESTS_PER_PROBE)
        else {
            self.rejections += 1;
            self.paused_until = now + MINUTE;
            return Behavior::Limited;
        };
        *(if is_extra { extra } else { scheduled }) += REQUESTS_PER_PROBE;

        let quota = StatedQuota {
            remaining,
            reset: (self.window - now % self.window).next_multiple_of(SECOND),
            requests: REQUESTS_PER_PROBE,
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

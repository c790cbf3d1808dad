//! Tests of the load on a slow server, with the default interval and timeouts.
//!
//! The agents run every confirmation that is requested, as those of release 0.6.0 do.

mod long_calls;

use std::collections::BTreeMap;

use model::CallLimit;

use super::*;

const MINUTE: Ms = 60 * SECOND;
const STEP_TIMEOUT: Ms = 10 * SECOND;
const CALL_TIMEOUT: Ms = MINUTE;
const TOTAL_TIMEOUT: Ms = 90 * SECOND;
/// When an agent reports that its scheduled probe is still running.
const SLOW_AFTER: Ms = 3 * SECOND;
/// The start of the fault, and of the first agent's probe.
const START: Ms = 5 * MINUTE;
const TOOL_OUTAGE: (Verdict, Option<&str>) = (Verdict::Outage, Some("tool lookup"));

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trouble {
    /// A call blocks the whole server for this long, and then fails.
    FailsAfter(Ms),
    /// A call blocks the whole server for this long, and then succeeds.
    SucceedsAfter(Ms),
    /// A call never returns, but the server answers other requests.
    ToolHangs,
    /// A call succeeds after this long, and the server answers other requests meanwhile.
    ToolTakes(Ms),
    /// The server accepts connections and answers nothing.
    Frozen,
}

/// A server that handles one request at a time.
#[derive(Debug, Default)]
pub(super) struct SerialServer {
    busy_until: Ms,
    /// The longest time for which a client would have waited for the tool list.
    longest_wait: Ms,
    handshakes: u64,
    calls: u64,
    /// When the latest scheduled probe of each agent ends. The agent skips its slots until then.
    scheduled_until: BTreeMap<usize, Ms>,
    /// The start and the end of each confirmation with calls.
    confirming_calls: Vec<(Ms, Ms)>,
    /// What keeps the probe from completing a call that the tool answers.
    pub(super) call_limit: Option<CallLimit>,
}

impl SerialServer {
    fn serve(&mut self, trouble: Trouble, with_calls: bool, now: Ms) -> (Outcome, Ms) {
        let timeout = |step| failed(step, Reason::HttpTimeoutHeaders);
        let wait = self.busy_until.saturating_sub(now) + 100;
        self.handshakes += 1;
        if trouble == Trouble::Frozen || wait > STEP_TIMEOUT {
            return (timeout(Step::Initialize), STEP_TIMEOUT);
        }
        if !with_calls {
            return (Outcome::Ok, wait);
        }

        self.calls += 1;
        let (outcome, delay) = match trouble {
            Trouble::FailsAfter(delay) => (failed(Step::ToolsCall, Reason::ToolError), delay),
            Trouble::SucceedsAfter(delay) => (Outcome::Ok, delay),
            Trouble::ToolTakes(delay) if self.call_limit.is_some() => {
                let checks = vec![CheckId::CallExpected];
                return (Outcome::Degraded { checks }, wait + delay);
            }
            Trouble::ToolTakes(delay) => return (Outcome::Ok, wait + delay),
            Trouble::ToolHangs | Trouble::Frozen => {
                return (timeout(Step::ToolsCall), wait + CALL_TIMEOUT);
            }
        };

        self.busy_until = now + wait + delay;
        self.longest_wait = self.longest_wait.max(wait + delay);
        (outcome, wait + delay)
    }
}

impl World {
    /// Returns the outcome and the duration of a probe of the serial server.
    pub(super) fn probe_serial(
        &mut self,
        index: usize,
        trouble: Trouble,
        ask: Option<&Ask>,
    ) -> (Outcome, Ms) {
        let with_calls = ask.is_none_or(|ask| ask.with_calls);
        let (outcome, took) = self.serial.serve(trouble, with_calls, self.now);
        if ask.is_none() {
            self.serial.scheduled_until.insert(index, self.now + took);
        } else if with_calls {
            let call = (self.now, self.now + took);
            self.serial.confirming_calls.push(call);
        }
        if ask.is_none() && took > SLOW_AFTER {
            self.events
                .push((self.now + SLOW_AFTER, index, Event::Slow(self.now)));
        }
        (outcome, took)
    }

    /// Returns whether an agent's scheduled probe of the serial server is still running.
    pub(super) fn is_busy(&self, index: usize) -> bool {
        Some(&self.now) < self.serial.scheduled_until.get(&index)
    }

    fn suffer(&mut self, trouble: Trouble, duration: Ms) {
        self.plan = Box::new(move |_, _| Behavior::Struggles(trouble));
        self.run(self.now + duration);
    }

    fn outages(&self) -> Vec<(Verdict, Option<&str>)> {
        let mut verdicts = self.verdicts();
        verdicts.retain(|(verdict, _)| *verdict == Verdict::Outage);
        verdicts.dedup();
        verdicts
    }

    fn time_to_page(&self) -> Ms {
        let page = self.log.iter().find(|change| change.page);
        page.map_or(Ms::MAX, |change| change.at - START)
    }
}

/// Returns healthy fleets at [`START`], each with its number of agents.
fn fleets() -> impl Iterator<Item = (u64, World)> {
    let fleets = [(1, 1), (2, 1), (2, 2), (3, 1), (3, 3), (4, 4)];
    fleets.into_iter().map(|(agents, sites)| {
        let mut world = fleet(agents, sites);
        world.run(START);
        (agents as u64, world)
    })
}

fn fleet(agents: usize, sites: usize) -> World {
    let mut world = World::every(MINUTE, agents, |_, _| Behavior::Healthy);
    let panel = (0..agents).map(|index| Witness {
        agent: names()[index].clone(),
        region: format!("region-{}", index % sites),
        provider: format!("provider-{}", index % sites),
        ..Witness::default()
    });
    world.evaluator.assign(panel.collect(), 0);
    world.evaluator.policy.timeout = TOTAL_TIMEOUT;
    world.name = format!("{agents} agents at {sites} sites");
    world
}

#[test]
fn slow_failing_tool_pages_with_at_most_twice_the_scheduled_calls() {
    let delays = [2, 4, 8].map(|seconds| Trouble::FailsAfter(seconds * SECOND));
    let mut wrong = Vec::new();
    for trouble in delays {
        for (agents, mut world) in fleets() {
            world.suffer(trouble, 270 * SECOND);

            let (server, paged) = (&world.serial, world.time_to_page());
            let case = format!(
                "{trouble:?}, {}: {server:?}, {paged} ms, {:?}",
                world.name,
                world.outages()
            );
            let scheduled = (agents * 270).div_ceil(60);
            // A scheduled call can still queue behind a confirmation.
            let has_queue = matches!(trouble, Trouble::FailsAfter(delay) if server.longest_wait > 2 * delay + SECOND);
            let is_paged = world.outages() == [TOOL_OUTAGE] && paged <= 2 * MINUTE;
            // A single agent has fewer scheduled probes than a verdict needs.
            let allowed = scheduled + scheduled.max(6);
            if server.calls > allowed || has_queue || !is_paged {
                wrong.push(case);
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn slow_working_tool_gets_only_its_scheduled_calls() {
    for (agents, mut world) in fleets() {
        world.suffer(Trouble::SucceedsAfter(8 * SECOND), 5 * MINUTE);
        assert_eq!((world.serial.calls, world.pages()), (5 * agents, 0));
    }
}

#[test]
fn tool_that_fails_at_once_is_confirmed_at_full_pace() {
    for usual in [100, 4 * SECOND] {
        for (_, mut world) in fleets() {
            world.suffer(Trouble::SucceedsAfter(usual), 2 * MINUTE);
            world.suffer(Trouble::FailsAfter(0), 18 * SECOND);
            assert_eq!(world.outages(), [TOOL_OUTAGE], "{}", world.name);
        }
    }
}

#[test]
fn frozen_server_pages_after_few_handshakes() {
    let mut wrong = Vec::new();
    for (agents, mut world) in fleets() {
        world.suffer(Trouble::Frozen, 2 * MINUTE);

        let extra = world.serial.handshakes - 2 * agents;
        let paged = world.time_to_page();
        let is_asked_later = world
            .asked
            .iter()
            .any(|at| at.saturating_sub(START) > paged);
        if extra > 15 || paged > 30 * SECOND || is_asked_later {
            wrong.push((world.name, extra, paged));
        }
    }
    assert_eq!(wrong, []);
}

#[test]
fn outage_of_a_slow_tool_widens_when_the_server_freezes() {
    for (_, mut world) in fleets() {
        world.suffer(Trouble::FailsAfter(4 * SECOND), 3 * MINUTE);
        world.suffer(Trouble::Frozen, 45 * SECOND);

        let expected = [TOOL_OUTAGE, (Verdict::Outage, Some("protocol"))];
        assert_eq!(world.outages(), expected, "{}", world.name);
    }
}

#[test]
fn first_success_restores_the_full_pace() {
    // A hung call delays the next one until it has timed out.
    for (trouble, recovery) in [
        (Trouble::FailsAfter(4 * SECOND), 10 * SECOND),
        (Trouble::ToolHangs, CALL_TIMEOUT + MINUTE),
        (Trouble::Frozen, 10 * SECOND),
    ] {
        for (_, mut world) in fleets() {
            world.suffer(trouble, 3 * MINUTE);
            world.suffer(Trouble::SucceedsAfter(0), recovery);

            let verdict = world.evaluator.standing().verdict;
            assert_eq!(verdict, Verdict::Up, "{trouble:?}, {}", world.name);
        }
    }
}

#[test]
fn recovery_does_not_wait_for_a_long_interval() {
    let mut world = World::every(15 * MINUTE, 3, |_, _| Behavior::Healthy);
    world.run(15 * MINUTE);
    world.suffer(Trouble::FailsAfter(4 * SECOND), 6 * MINUTE);
    assert_eq!(world.outages(), [TOOL_OUTAGE]);

    world.suffer(Trouble::SucceedsAfter(0), 100 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}

#[test]
fn agent_that_cannot_connect_does_not_lift_the_limits() {
    let (agents, mut world) = fleets().last().unwrap();
    world.plan = Box::new(|index, _| match index {
        0 => Behavior::Refused,
        _ => Behavior::Struggles(Trouble::FailsAfter(4 * SECOND)),
    });
    world.run(START + 5 * MINUTE);

    assert!(world.serial.calls <= 2 * 5 * agents, "{:?}", world.serial);
    assert_eq!(world.outages(), [TOOL_OUTAGE]);
}

#[test]
fn slowdown_outlasts_the_agents_that_stop_and_ends_when_the_last_one_is_fast() {
    for agents in [2, 3] {
        let mut world = World::every(MINUTE, agents, |index, now| match now / MINUTE {
            ..30 => Behavior::Takes(100),
            minute if minute >= 40 && index > 0 => Behavior::Dead,
            30..60 => Behavior::Takes(2000),
            _ => Behavior::Takes(100),
        });

        world.run(40 * MINUTE);
        let verdicts = world.verdicts().len();
        assert_eq!(world.verdicts().last().unwrap().0, Verdict::Degraded);

        world.run(60 * MINUTE);
        let later = &world.verdicts()[verdicts..];
        assert!(
            later.iter().all(|(verdict, _)| *verdict != Verdict::Up),
            "{agents}: {later:?}"
        );

        world.run(75 * MINUTE);
        assert_eq!(world.verdicts().last().unwrap().0, Verdict::Up, "{agents}");
    }
}

#[test]
fn slowdown_that_outlasts_stopped_agents_does_not_hide_an_outage() {
    for agents in [2, 3] {
        let mut world = World::every(MINUTE, agents, |index, now| match now / MINUTE {
            ..30 => Behavior::Takes(100),
            minute if minute >= 40 && index > 0 => Behavior::Dead,
            30..60 => Behavior::Takes(2000),
            _ => Behavior::Struggles(Trouble::Frozen),
        });

        world.run(60 * MINUTE);
        assert_eq!(world.verdicts().last().unwrap().0, Verdict::Degraded);

        world.run(63 * MINUTE);
        let (verdict, _) = *world.verdicts().last().unwrap();
        assert_eq!(verdict, Verdict::Outage, "{agents}");
    }
}

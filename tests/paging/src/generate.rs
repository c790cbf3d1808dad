//! Derives a history from a seed.
//!
//! The generator is frozen, so that counts of failures stay comparable. Test a new kind of step with
//! a written history, or give it a new range of seeds.

use fastrand::Rng;

use crate::history::{
    Channel, Destination, Flaw, History, Login, Pipeline, Receiver, Route, Setup, Slo, Step, Target,
};
use crate::truth::SHORT_RESTART;

/// Steps are added until they span this many seconds.
const DURATION: u64 = 45 * 60;
/// How long a coordinator keeps crashing, in seconds.
const CRASH_LOOP: u64 = 15 * 60;

/// The histories from this seed on also have flaws.
pub const FIRST_SEED_WITH_FLAWS: u64 = 1_000_000_000;
/// The seconds before the first step of such a history, in which the usual timing is learnt.
const WARM_UP: u64 = 15 * 60;

/// A kind of step.
type Family = fn(&mut Rng, &Setup) -> Step;

/// Each history uses some of these kinds, besides changes of targets. A history with all of them
/// would rarely stay still for long enough to owe anybody a page.
const FAMILIES: [Family; 12] = [
    |rng, setup| Step::Deploy(rng.usize(..setup.monitors)),
    |rng, _| Step::Acknowledge(pager(rng)),
    |rng, _| Step::AcknowledgeAtPager(pager(rng)),
    |rng, _| match pick(rng, &[0, 0, 600, 1200, 86_400]) {
        0 => Step::Resolve(pager(rng)),
        seconds => Step::Snooze(pager(rng), seconds),
    },
    |rng, setup| match (rng.usize(..setup.monitors), rng.u8(..6)) {
        (monitor, 0) => Step::Delete(monitor),
        (monitor, 1 | 2) => Step::Create(monitor),
        (monitor, choice) => Step::Pause(monitor, choice == 3),
    },
    |rng, setup| Step::Maintenance(rng.usize(..setup.monitors), rng.u8(..5) < 2),
    |rng, setup| Step::Relabel(rng.usize(..setup.monitors)),
    edit_channel,
    |rng, _| Step::SetRoute(pick(rng, &Route::ALL), rng.bool()),
    break_receiver,
    |rng, setup| match (rng.usize(..setup.agents), rng.u8(..12)) {
        (_, 0) => Step::StopAgents,
        (agent, 1 | 2) => Step::StopAgent(agent),
        (agent, 3 | 4) => Step::Disconnect(agent),
        (agent, _) => Step::Return(agent),
    },
    |rng, _| Step::Restart(pick(rng, &[1, 1, 10, 70, 400])),
];

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

fn pager(rng: &mut Rng) -> Channel {
    pick(rng, &[Channel::PagerA, Channel::PagerB])
}

fn edit_channel(rng: &mut Rng, setup: &Setup) -> Step {
    let channel = pick(rng, &Channel::ALL);
    let destination = match channel {
        _ if rng.u8(..4) == 0 => return Step::DeleteChannel(channel),
        Channel::Chat => Destination::Slack(rng.usize(..2)),
        Channel::PagerB if setup.has_alertmanager && rng.bool() => {
            Destination::Alertmanager(rng.usize(..2))
        }
        Channel::PagerA | Channel::PagerB | Channel::Manager => {
            Destination::PagerDuty(pick(rng, &[channel as usize, 3, 4]))
        }
    };
    Step::Point(channel, destination)
}

fn break_receiver(rng: &mut Rng, setup: &Setup) -> Step {
    let pager_b = if setup.has_alertmanager { 5 } else { 1 };
    let index = pick(rng, &[0, 0, 0, pager_b, pager_b, 2, 3, 7, 7]);
    let receiver = match rng.u8(..12) {
        0 => Receiver::Unreachable,
        1 => Receiver::Mute,
        2..6 => Receiver::Status(pick(rng, &[400, 404, 429, 503])),
        _ => Receiver::Working,
    };
    Step::Answer(Destination::from_index(index), receiver)
}

fn change_target(rng: &mut Rng, setup: &Setup) -> Step {
    let target = match rng.u8(..22) {
        0..4 => Target::Stopped,
        4 => Target::Hanging,
        5 => Target::Erroring,
        6 => Target::Unavailable,
        7 | 8 => Target::ToolFailing,
        9 => Target::Forbidding,
        10 => Target::RateLimiting,
        11 => Target::Regional,
        12 => Target::Failing(pick(rng, &[2, 33, 70, 95])),
        13 => Target::Flapping(rng.u64(10..300), rng.u64(10..300)),
        _ => Target::Healthy,
    };
    if rng.u8(..8) == 0 {
        Step::SetAll(target)
    } else {
        Step::Set(rng.usize(..setup.monitors), target)
    }
}

/// Turns some changes of targets into releases, and adds the steps that concern gates and the page.
fn add_releases(rng: &mut Rng, setup: &Setup, steps: Vec<(u64, Step)>) -> Vec<(u64, Step)> {
    use Pipeline::{Anonymous, Backdated, Latest, Numbered, Retrying, Unmarked};
    let all = [Numbered, Backdated, Retrying, Latest, Unmarked, Anonymous];
    let pipelines = [pick(rng, &all), pick(rng, &all)];
    let mut changed = Vec::new();
    for (mut wait, mut step) in steps {
        if wait > 1 && rng.bool() {
            let (monitor, before) = (rng.usize(..setup.monitors.min(2)), rng.u64(1..wait));
            let release =
                |rng: &mut Rng, target| Step::Release(monitor, pick(rng, &pipelines), target);
            let added = match rng.u8(..12) {
                0 | 1 => Step::Withdraw(monitor),
                2 => Step::Announce(monitor),
                3 => release(rng, Target::Reworded),
                4 => release(rng, Target::Refusing(75)),
                5 => release(rng, Target::Erroring),
                _ => release(rng, Target::Healthy),
            };
            changed.push((before, added));
            wait -= before;
        }
        if let Step::Set(monitor, target) = step
            && rng.bool()
        {
            step = Step::Release(monitor, pick(rng, &pipelines), target);
        }
        changed.push((wait, step));
    }
    changed
}

/// Returns the history of a seed.
#[must_use]
pub fn generate(seed: u64) -> History {
    let (mut history, rng) = (faults(seed), &mut Rng::with_seed(!seed));
    if rng.bool() {
        add_ordinary_life(rng, &mut history);
    }
    if rng.u8(..3) == 0 {
        add_lockouts(rng, &mut history);
    }
    if rng.u8(..4) == 0 {
        add_obstacles(rng, &mut history);
    }
    if rng.u8(..5) == 0 {
        add_login_checks(rng, &mut history);
    }
    if rng.u8(..8) == 0 {
        add_crash_loop(rng, &mut history);
    }
    if rng.u8(..8) == 0 {
        let destination = pick(
            rng,
            &[
                Destination::PagerDuty(0),
                Destination::PagerDuty(1),
                Destination::Slack(0),
            ],
        );
        let limit = Receiver::Limited(rng.u32(1..=3));
        history
            .steps
            .insert(0, (0, Step::Answer(destination, limit)));
    }
    if seed >= FIRST_SEED_WITH_FLAWS {
        add_flaws(rng, &mut history);
    }
    history
}

/// Replaces most changes of targets with the start or the end of a flaw.
fn add_flaws(rng: &mut Rng, history: &mut History) {
    let flaws = [
        pick(rng, &Flaw::PROBLEMS),
        pick(rng, &Flaw::PROBLEMS),
        Flaw::None,
    ];
    for (wait, step) in &mut history.steps {
        // A warning needs minutes.
        *wait *= 2;
        if matches!(step, Step::Set(_, target) if !target.serves()) && rng.u8(..4) > 0 {
            *step = if rng.bool() {
                Step::SetFlaws(pick(rng, &flaws))
            } else {
                Step::SetFlaw(rng.usize(..history.setup.monitors), pick(rng, &flaws))
            };
        }
    }

    history.setup.is_measured = true;
    history.steps.insert(0, (WARM_UP, Step::SetFlaws(flaws[0])));
}

/// Kills the coordinator every 40 to 200 s for a quarter of an hour. The other steps keep their times.
fn add_crash_loop(rng: &mut Rng, history: &mut History) {
    let period = pick(rng, &[40, 60, 75, 100, 200]);
    let restart = Step::Restart(pick(rng, &[1, 1, 10]));
    let mut until_crash = rng.u64(1..DURATION - CRASH_LOOP);
    let mut crashes = CRASH_LOOP / period;
    for (mut wait, step) in std::mem::take(&mut history.steps) {
        while crashes > 0 && until_crash < wait {
            history.steps.push((until_crash, restart));
            wait -= until_crash;
            until_crash = period;
            crashes -= 1;
        }
        until_crash = until_crash.saturating_sub(wait);
        history.steps.push((wait, step));
    }
}

/// Gives all servers one issuer, and replaces some steps with its faults and with faults of some clients.
fn add_login_checks(rng: &mut Rng, history: &mut History) {
    history.setup.login = Login::Checked;
    let harms = [
        Target::LegacyBroken,
        Target::SignUpBroken,
        Target::Unprotected,
    ];
    for (_, step) in &mut history.steps {
        *step = match rng.u8(..12) {
            0..3 => Step::Issuer(rng.bool()),
            3 => Step::Set(rng.usize(..history.setup.monitors), pick(rng, &harms)),
            _ => *step,
        };
    }
}

/// Makes rate limits long, and replaces some steps with firewalls and with changes of `--allow`.
fn add_obstacles(rng: &mut Rng, history: &mut History) {
    let setup = history.setup;
    for (_, step) in &mut history.steps {
        let monitor = rng.usize(..setup.monitors);
        *step = match rng.u8(..16) {
            // For a single agent, a firewall is a lockout.
            0 | 1 if setup.agents > 1 => Step::Block(monitor, rng.bool()),
            2 | 3 => Step::Disallow(monitor, rng.bool()),
            _ => *step,
        };
    }
    history
        .steps
        .insert(0, (0, Step::RetryAfter(pick(rng, &[60, 600, 3600]))));
}

/// Gives the first server a login, and turns some failures into lockouts.
fn add_lockouts(rng: &mut Rng, history: &mut History) {
    history.setup.login = pick(rng, &[Login::None, Login::Challenged, Login::Tokens]);
    for (_, step) in &mut history.steps {
        if let Step::Set(_, target) = step
            && !target.serves()
            && rng.u8(..3) == 0
        {
            *target = Target::LockedOut(pick(rng, &[401, 403, 429]));
        }
        // A challenge would hide this lockout, so the login fails instead.
        if history.setup.login == Login::Challenged && *step == Step::Set(0, Target::LockedOut(401))
        {
            *step = Step::Set(0, Target::LoginFailing);
        }
    }
}

/// Replaces some steps with slow answers, short restarts, edits and new agents.
fn add_ordinary_life(rng: &mut Rng, history: &mut History) {
    if rng.u8(..6) == 0 {
        history.setup.interval = pick(rng, &[120, 300]);
    }
    for (_, step) in &mut history.steps {
        let monitor = rng.usize(..history.setup.monitors);
        *step = match rng.u8(..24) {
            0 => Step::Set(monitor, Target::Slow),
            1 | 2 => Step::Set(monitor, Target::Flapping(SHORT_RESTART, rng.u64(120..900))),
            3 | 4 => Step::Edit(monitor),
            5 => Step::ReplaceAgents,
            _ => *step,
        };
    }
}

/// Returns the history of a seed without [`add_ordinary_life`].
pub(crate) fn faults(seed: u64) -> History {
    let rng = &mut Rng::with_seed(seed);
    let setup = Setup {
        monitors: pick(rng, &[1, 2, 2, 3, 3, 4]),
        agents: pick(rng, &[1, 2, 2, 3, 3, 4]),
        interval: pick(rng, &[10, 30, 30, 60, 60]),
        shares_domain: rng.u8(..5) > 0,
        has_routes: rng.u8(..6) > 0,
        pages_warnings: rng.u8(..3) == 0,
        escalates: rng.u8(..3) == 0,
        has_alertmanager: rng.u8(..6) == 0,
        slo: match rng.u8(..8) {
            0 => Slo::New,
            1 => Slo::Established,
            _ => Slo::None,
        },
        login: Login::None,
        is_measured: false,
    };
    let share = pick(rng, &[2, 3, 6]);
    let mut families = FAMILIES.to_vec();
    families.retain(|_| rng.u8(..12) < share);
    let (mut steps, mut elapsed) = (Vec::new(), 0);
    while elapsed < DURATION {
        let longest = pick(rng, &[10, 60, 120, 240, 600]);
        let wait = rng.u64(1..=longest);
        let family = if families.is_empty() || rng.u8(..5) < 2 {
            change_target
        } else {
            pick(rng, &families)
        };
        steps.push((wait, family(rng, &setup)));
        elapsed += wait;
    }
    if rng.u8(..4) == 0 {
        steps = add_releases(rng, &setup, steps);
    }
    History { setup, steps }
}

//! A sample of seeded histories, the limits on noise, and histories that once broke a promise.

mod blocked;
mod browser_challenges;
mod disagreements;
mod endings;
mod episodes;
mod eras;
mod fallback;
mod flaws;
mod gates;
mod handovers;
mod known_faults;
mod lockouts;
mod logins;
mod messages;
mod outputs;
mod regressions;
mod restarts;
mod tools;
mod unseen;

use crate::Channel::{PagerA, PagerB};
use crate::Destination::{PagerDuty, Slack};
use crate::Step::{Acknowledge, Answer, Restart, Set, SetAll};
use crate::Target::{Erroring, Flapping, Hanging, Healthy, Stopped, ToolFailing, Unavailable};
use crate::{
    History, Promise, Receiver, Report, Setup, Slo, Step, generate, messages, run, shrink, trace,
};

/// Number of seeds in the samples of `make test-long` and `make test`.
const SAMPLE: u64 = 120;
const QUICK_SAMPLE: u64 = 20;

/// Plays a history, and panics with its trace if it breaks a promise.
#[track_caller]
fn play(setup: Setup, steps: &[(u64, Step)]) -> Report {
    let steps = steps.to_vec();
    let history = History { setup, steps };
    match run(&history) {
        Ok(report) => report,
        Err(violation) => panic!("{}\n{history}\n{violation}", trace(&history).join("\n")),
    }
}

/// Returns the second and the text of each message in the chat.
fn chat(setup: Setup, steps: &[(u64, Step)]) -> Vec<(u64, String)> {
    let steps = steps.to_vec();
    let all = messages(&History { setup, steps });
    let own = all.iter().filter_map(|line| {
        let (second, rest) = line.split_once(" chat-ops ")?;
        let (_event, text) = rest.split_once(' ')?;
        Some((second.parse().unwrap(), text.to_owned()))
    });
    own.collect()
}

/// Returns setups with every size of fleet and every interval.
fn fleets() -> impl Iterator<Item = Setup> {
    let sizes = [(1, 30), (2, 10), (2, 60), (3, 30), (4, 60)].into_iter();
    sizes.map(|(agents, interval)| Setup {
        agents,
        interval,
        ..Setup::PLAIN
    })
}

#[test]
fn seeded_histories_break_no_promise() {
    check_seeds(QUICK_SAMPLE, 3);
}

#[test]
fn seeded_histories_break_no_promise_at_full_size() {
    check_seeds(SAMPLE, 30);
}

/// Runs the first `seeds`, which must give at least `min_outputs` of each kind.
fn check_seeds(seeds: u64, min_outputs: u32) {
    let (mut alerts_due, mut outputs) = (0, [0; 3]);
    for seed in 0..seeds {
        let history = generate(seed);
        match run(&history) {
            Ok(report) => {
                assert!(report.seconds >= 3600, "seed {seed}: {report:?}");
                alerts_due += u64::from(report.alerts_due);
                let own = [report.public_incidents, report.promotions, report.rollbacks];
                outputs = std::array::from_fn(|at| outputs[at] + own[at]);
            }
            Err(violation) => {
                let (history, violation) = shrink(history, violation);
                panic!("seed {seed}: {violation}\n{history}");
            }
        }
    }
    assert!(alerts_due > 2 * seeds, "only {alerts_due} alerts were due");
    assert!(
        outputs.iter().all(|count| *count >= min_outputs),
        "{outputs:?}"
    );
}

#[test]
fn a_seed_always_has_the_same_trace() {
    assert_eq!(trace(&generate(7)), trace(&generate(7)));
}

#[test]
fn a_lost_page_is_found_and_shrunk_to_its_causes() {
    let causes = [Answer(PagerDuty(0), Receiver::Discarding), Set(0, Stopped)];
    let steps = [
        Set(1, Erroring),
        causes[0],
        Acknowledge(PagerB),
        Restart(10),
        causes[1],
        Set(1, Healthy),
    ];
    let history = History {
        setup: Setup::PLAIN,
        steps: steps.map(|step| (100, step)).into(),
    };
    let violation = run(&history).unwrap_err();
    let (history, violation) = shrink(history, violation);
    assert_eq!(violation.promise, Promise::DownMeansPaged);
    assert_eq!(Vec::from_iter(history.steps.iter().map(|it| it.1)), causes);
}

#[test]
fn an_ordinary_outage_gives_one_page_and_one_resolution() {
    let faults = [Stopped, Hanging, Erroring, Unavailable, ToolFailing];
    for (index, setup) in fleets().enumerate() {
        for (fault, slo) in faults
            .into_iter()
            .zip([Slo::Established, Slo::New].repeat(3))
        {
            let duration = [180, 900][index % 2];
            let steps = [(120, Set(0, fault)), (duration, Set(0, Healthy))];
            let report = play(Setup { slo, ..setup }, &steps);
            let counts = |place| (report.pages(place), report.resolutions(place));
            let counts = [PagerDuty(0), Slack(0), PagerDuty(1)].map(counts);
            assert_eq!(counts, [(1, 1), (1, 1), (0, 0)], "{fault:?} in {setup:?}");
        }
    }
}

#[test]
fn an_hour_of_flapping_gives_few_pages() {
    let rhythms = [(100, 80), (90, 30), (120, 120), (90, 240), (300, 200)];
    for setup in fleets() {
        for (index, (down, up)) in rhythms.into_iter().enumerate() {
            // An acknowledgement ends after 2 healthy minutes.
            for is_acknowledged in [false, up + setup.interval < 100] {
                let mut steps = vec![(120, Set(0, Flapping(down, up)))];
                if is_acknowledged {
                    steps.extend([(30, Acknowledge(PagerA)); 119]);
                }
                steps.push((if is_acknowledged { 30 } else { 3600 }, Set(0, Healthy)));
                let slo = [Slo::Established, Slo::None, Slo::None][index % 3];
                let pages = play(Setup { slo, ..setup }, &steps).pages(PagerDuty(0));
                // A relapse pages after 2 minutes, and the next after 4.
                let relapses =
                    (down + setup.interval) / 120 * u64::from(up + setup.interval >= 120);
                assert!(
                    (1..=2 + relapses.min(2)).contains(&u64::from(pages)),
                    "{pages} pages for {down} s down and {up} s up, with {slo:?} in {setup:?}; \
                     acknowledged: {is_acknowledged}"
                );
            }
        }
    }
}

#[test]
fn a_hosting_fault_under_500_monitors_gives_one_page_for_each_team() {
    let setup = Setup {
        monitors: 500,
        interval: 60,
        ..Setup::PLAIN
    };
    let report = play(setup, &[(120, SetAll(Stopped)), (300, SetAll(Healthy))]);
    for pager in [PagerDuty(0), PagerDuty(1)] {
        assert_eq!((report.pages(pager), report.resolutions(pager)), (1, 1));
    }
}

#[test]
fn a_storm_gives_a_few_pages_at_a_pager_with_a_rate_limit() {
    let setup = Setup {
        monitors: 100,
        interval: 60,
        shares_domain: false,
        ..Setup::PLAIN
    };
    let steps = [
        (0, Answer(PagerDuty(0), Receiver::Limited(5))),
        (120, SetAll(Stopped)),
        (600, SetAll(Healthy)),
    ];
    let report = play(setup, &steps);
    for pager in [PagerDuty(0), PagerDuty(1)] {
        assert!((11..=13).contains(&report.pages(pager)), "{report:?}");
        assert_eq!(report.resolutions(pager), report.pages(pager));
    }
}

#[test]
fn retries_make_progress_under_a_rate_limit_of_one_request() {
    let setup = Setup {
        agents: 4,
        has_routes: false,
        ..Setup::PLAIN
    };
    let steps = [
        (1, Answer(PagerDuty(0), Receiver::Limited(1))),
        (394, Set(0, crate::Target::Unprotected)),
        (480, SetAll(Stopped)),
        (17, Acknowledge(PagerB)),
    ];
    play(setup, &steps);
}

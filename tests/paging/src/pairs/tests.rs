mod durations;

use std::collections::BTreeSet;

use super::*;
use crate::world::Message;

/// Checks pairs, and returns the blind spots that they have met.
#[track_caller]
fn check(pairs: impl IntoIterator<Item = Pair>) -> BTreeSet<usize> {
    let mut table = Table::default();
    let (mut rows, mut surprises) = (BTreeSet::new(), Vec::new());
    for pair in pairs {
        let finding = table.check(&pair);
        if let Finding::BlindSpot(row) = finding {
            rows.insert(row);
        } else if finding.is_surprise() {
            surprises.push(format!("{pair}: {finding}"));
        }
    }

    let hint = "`simulate-paging --pairs 'NAME'` prints the trace of a pair";
    assert!(surprises.is_empty(), "{}\n{hint}", surprises.join("\n"));
    rows
}

/// Returns, for each distraction, the story without a fault and a few with one. Those take turns
/// through the faults, orders and fleets.
fn sample() -> Vec<Pair> {
    const STRIDE: usize = 101;
    let all = Pair::all();
    let mut sample = BTreeSet::from_iter(all.iter().copied().step_by(STRIDE));

    // An only agent shows most clearly what its trouble excuses.
    for distraction in Distraction::all() {
        let faults = [None, Some(Fault::Unavailable), Some(Fault::Refused)];
        let is_about_agents = matches!(distraction, Distraction::Agent(_));
        let faults = &faults[..if is_about_agents { 3 } else { 2 }];
        sample.extend(faults.iter().map(|&fault| Pair {
            fault,
            distraction,
            order: distraction.orders()[0],
            agents: 1,
            affected: 1,
        }));
    }

    // The site's own agent, and the only agent with IPv6, each beside two others.
    sample.extend(all.into_iter().filter(|pair| {
        (pair.affected, pair.agents) == (1, 3) && pair.has(&[Trouble::Inside, Trouble::DualStack])
    }));
    sample.into_iter().collect()
}

#[test]
fn a_sample_with_every_fault_and_distraction_holds() {
    let sample = sample();
    let faults = BTreeSet::from_iter(sample.iter().filter_map(|pair| pair.fault));
    assert_eq!(faults, BTreeSet::from(Fault::ALL));
    check(sample);
}

#[test]
fn a_wrong_clock_hides_no_outage_at_full_size() {
    let has_clock = |pair: &Pair| pair.has(&[Trouble::WrongClock]) && pair.agents <= 2;
    check(Pair::all().into_iter().filter(has_clock));
}

fn check_fleet(agents: usize) -> BTreeSet<usize> {
    check(Pair::all().into_iter().filter(|pair| pair.agents == agents))
}

#[test]
fn every_pair_holds_with_one_or_four_agents_at_full_size() {
    // A row that no pair needs any more must be deleted.
    let rows = &check_fleet(1) | &check_fleet(4);
    assert_eq!(rows, BTreeSet::from_iter(0..blind_spots::ROWS));
}

#[test]
fn every_pair_holds_with_two_agents_at_full_size() {
    check_fleet(2);
}

#[test]
fn every_pair_holds_with_three_agents_at_full_size() {
    check_fleet(3);
}

#[test]
fn the_last_failure_of_a_stopped_agent_outweighs_no_success() {
    let mut acts = Fault::Unavailable.acts();
    acts.push((0, Act::Trouble(1, Trouble::CanariesBlocked)));
    acts.push((FAULT_START + 100, Act::Trouble(0, Trouble::Stopped)));

    let account = tell(setup(1, 2), &acts, STORY_END, true);
    let [(_, Some((_, headline)))] = &account.alerts[..] else {
        panic!("{:#?}", account.trace);
    };
    assert!(headline.starts_with("RESOLVED: srv0 is down"), "{headline}");
}

#[test]
fn a_route_that_was_lost_long_ago_does_not_page_when_another_agent_reboots() {
    let acts = [
        (300, Act::Trouble(0, Trouble::LostVpn)),
        (900, Act::Step(Step::StopAgent(1))),
        (1020, Act::Step(Step::Return(1))),
    ];
    let account = tell(setup(1, 2), &acts, STORY_END, true);
    let is_page = |(opening, _): &(Message, _)| opening.content.is_critical;
    assert!(!account.alerts.iter().any(is_page), "{:#?}", account.trace);
}

/// Set `PARALLAX_ACCEPT_MESSAGES=1` to rewrite the table.
#[test]
fn the_manual_lists_the_blind_spots() {
    const START: &str = "<!-- generated from tests/paging/src/pairs/blind_spots.rs -->\n";
    const END: &str = "<!-- end -->\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/when-woken.md");
    let manual = std::fs::read_to_string(path).unwrap();
    let (before, rest) = manual.split_once(START).unwrap();
    let (_, after) = rest.split_once(END).unwrap();

    let expected = format!("{before}{START}{}{END}{after}", blind_spots_table());
    if std::env::var_os("PARALLAX_ACCEPT_MESSAGES").is_some() {
        std::fs::write(path, expected).unwrap();
    } else {
        assert!(manual == expected, "run `make generate`");
    }
}

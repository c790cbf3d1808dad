use std::collections::{BTreeMap, BTreeSet};

use super::*;
use proptest::prelude::*;

/// A test agent: (name, region, provider, is alive).
type Agent = (String, String, String, bool);

fn candidates(fleet: &[Agent]) -> Vec<Candidate<'_>> {
    let all = fleet.iter();
    all.map(|(agent, region, provider, is_alive)| Candidate {
        agent,
        region,
        provider,
        is_alive: *is_alive,
    })
    .collect()
}

/// Builds live agents from names. `r1-p2` is in region `r1` at provider `p2`, and a further suffix
/// distinguishes agents with the same location.
fn fleet(names: &[&str]) -> Vec<Agent> {
    let agent = |name: &&str| {
        let mut parts = name.split('-').map(str::to_owned);
        let (region, provider) = (parts.next().unwrap(), parts.next().unwrap());
        ((*name).to_owned(), region, provider, true)
    };
    names.iter().map(agent).collect()
}

fn any_fleet(limit: usize) -> impl Strategy<Value = Vec<Agent>> {
    let place = (0..4_u8, 0..4_u8, prop::bool::weighted(0.8));
    prop::collection::vec(place, 1..limit).prop_map(|places| {
        let agent = |(n, (region, provider, is_alive)): (usize, &(u8, u8, bool))| {
            let name = format!("agent-{n}");
            (
                name,
                format!("r{region}"),
                format!("p{provider}"),
                *is_alive,
            )
        };
        places.iter().enumerate().map(agent).collect()
    })
}

fn bits(set: u32, of: usize) -> impl Iterator<Item = usize> {
    (0..of).filter(move |index| set >> index & 1 == 1)
}

/// Counts the independent agents by brute force.
fn independent(agents: &[&Agent]) -> usize {
    let differ = |set: &u32| {
        let of = || bits(*set, agents.len()).map(|index| agents[index]);
        let regions: BTreeSet<&str> = of().map(|agent| agent.1.as_str()).collect();
        let providers: BTreeSet<&str> = of().map(|agent| agent.2.as_str()).collect();
        regions.len() == of().count() && providers.len() == of().count()
    };
    let sets = (0_u32..1 << agents.len()).filter(differ);
    sets.map(|set| set.count_ones() as usize).max().unwrap()
}

/// Finds, by brute force, how many of `current` can be retained in an assignment with the maximum
/// number of witnesses.
fn max_retained(alive: &[&Agent], current: &[String], limit: usize) -> usize {
    let wanted = independent(alive).min(limit);
    let sets = (0_u32..1 << alive.len()).filter(|set| set.count_ones() as usize <= limit);
    let sets = sets.map(|set| bits(set, alive.len()).map(|index| alive[index]).collect());
    let good = sets.filter(|set: &Vec<&Agent>| independent(set) == wanted);
    let staying = good.map(|set| {
        set.iter()
            .filter(|agent| current.contains(&agent.0))
            .count()
    });
    staying.max().unwrap()
}

fn chosen<'a>(fleet: &'a [Agent], names: &[String]) -> Vec<&'a Agent> {
    let find = |name: &String| fleet.iter().find(|agent| agent.0 == *name).unwrap();
    names.iter().map(find).collect()
}

proptest! {
    // Many cases are needed, because few fleets have augmenting paths with different costs.
    #![proptest_config(ProptestConfig::with_cases(3000))]

    /// Compares the result with a brute-force search, for any previous assignment.
    #[test]
    fn assignment_is_optimal_and_retains_as_many_agents_as_possible(
        fleet in any_fleet(9), current in prop::collection::vec(0..12_u8, 0..6), limit in 0..6_usize,
    ) {
        let current: Vec<String> = current.iter().map(|n| format!("agent-{n}")).collect();
        let assigned = assign("docs", &candidates(&fleet), &current, limit);
        let names: BTreeSet<&String> = assigned.iter().collect();
        prop_assert_eq!(names.len(), assigned.len(), "no agent is assigned twice");
        prop_assert_eq!(assigned.len(), limit.min(fleet.len()));
        let alive: Vec<&Agent> = fleet.iter().filter(|agent| agent.3).collect();
        let assigned_agents = chosen(&fleet, &assigned);
        let assigned_alive: Vec<&Agent> = assigned_agents.into_iter().filter(|a| a.3).collect();
        prop_assert_eq!(assigned_alive.len(), limit.min(alive.len()), "live agents come first");
        prop_assert_eq!(independent(&assigned_alive), independent(&alive).min(limit));
        let staying = assigned_alive.iter().filter(|agent| current.contains(&agent.0)).count();
        prop_assert_eq!(staying, max_retained(&alive, &current, limit));
        // Retained agents keep their order and precede the new ones.
        let mut order = current;
        let mut seen = BTreeSet::new();
        order.retain(|name| names.contains(name) && seen.insert(name.clone()));
        prop_assert_eq!(&assigned[..order.len()], &order[..]);
        prop_assert_eq!(&assign("docs", &candidates(&fleet), &assigned, limit), &assigned, "the assignment is stable");
    }

    #[test]
    fn new_agent_displaces_others_only_to_add_a_witness(
        fleet in any_fleet(10), limit in 1..7_usize, monitor in "[a-z]{1,8}",
    ) {
        let all = candidates(&fleet);
        let before = assign(&monitor, &all[1..], &[], limit);
        let after = assign(&monitor, &all, &before, limit);
        let alive = |names: &[String]| -> Vec<&Agent> {
            chosen(&fleet, names).into_iter().filter(|agent| agent.3).collect()
        };
        let left: Vec<&Agent> = alive(&before).into_iter()
            .filter(|agent| !after.contains(&agent.0)).collect();
        let gained = independent(&alive(&after)) - independent(&alive(&before));
        prop_assert!(gained <= 1);
        prop_assert!(gained == 1 || left.is_empty(), "{left:?}");
    }

    #[test]
    fn order_of_candidates_is_irrelevant(
        fleet in any_fleet(20), by in 0..20_usize, limit in 1..8_usize,
    ) {
        let mut rotated = fleet.clone();
        rotated.rotate_left(by % fleet.len());
        let (one, other) = (candidates(&fleet), candidates(&rotated));
        prop_assert_eq!(assign("docs", &one, &[], limit), assign("docs", &other, &[], limit));
    }
}

#[test]
fn dead_agent_is_replaced_and_returns_only_to_a_vacancy() {
    let mut fleet = fleet(&["r1-p1", "r2-p2", "r3-p3"]);
    let current = assign("docs", &candidates(&fleet), &[], 2);
    let (first, last) = (current[0].clone(), current[1].clone());
    let set_alive = |fleet: &mut Vec<Agent>, name: &str, is_alive| {
        fleet.iter_mut().find(|agent| agent.0 == name).unwrap().3 = is_alive;
    };
    set_alive(&mut fleet, &first, false);
    let third = fleet
        .iter()
        .find(|agent| !current.contains(&agent.0))
        .unwrap();
    let third = third.0.clone();
    let replaced = assign("docs", &candidates(&fleet), &current, 2);
    assert_eq!(replaced, [last.clone(), third.clone()]);
    // A dead agent stays assigned if no live agent can replace it.
    set_alive(&mut fleet, &third, false);
    let alone = assign("docs", &candidates(&fleet), &replaced, 2);
    assert_eq!(alone, [last.clone(), third]);
    set_alive(&mut fleet, &first, true);
    let back = assign("docs", &candidates(&fleet), &alone, 2);
    assert_eq!(back, [last, first]);
}

#[test]
fn new_witness_replaces_one_agent() {
    let assigned_agents = ["r1-p1", "r1-p2", "r1-p3"];
    let current: Vec<String> = assigned_agents.map(str::to_owned).to_vec();
    let same = fleet(&["r1-p1", "r1-p2", "r1-p3", "r1-p4"]);
    assert_eq!(assign("docs", &candidates(&same), &current, 3), current);
    let better = fleet(&["r1-p1", "r1-p2", "r1-p3", "r2-p3"]);
    let assigned = assign("docs", &candidates(&better), &current, 3);
    assert_eq!(assigned.len(), 3);
    assert_eq!(assigned[2], "r2-p3");
}

/// The new agent `r3-p1` adds a third witness only together with the unassigned `r1-p3`, so any
/// optimal assignment must replace two agents.
#[test]
fn new_witness_can_require_replacing_two_agents() {
    let current: Vec<String> = ["r1-p1", "r2-p2", "r2-p4"].map(str::to_owned).to_vec();
    let fleet = fleet(&["r1-p1", "r1-p3", "r2-p2", "r2-p4", "r3-p1"]);
    let assigned = assign("docs", &candidates(&fleet), &current, 3);
    assert_eq!(independent(&chosen(&fleet, &assigned)), 3);
    let staying = assigned.iter().filter(|name| current.contains(name));
    assert_eq!(staying.count(), 1);
    assert_eq!(
        max_retained(&fleet.iter().collect::<Vec<_>>(), &current, 3),
        1
    );
}

/// One of two regions has many more agents, but does not get more of the positions.
#[test]
fn remaining_positions_are_spread_over_locations() {
    let names = [
        "r1-p1-a", "r1-p1-b", "r1-p1-c", "r1-p2-a", "r1-p2-b", "r2-p1", "r2-p2",
    ];
    let fleet = fleet(&names);
    for monitor in ["a", "b", "c", "d"] {
        let assigned = assign(monitor, &candidates(&fleet), &[], 4);
        let places: BTreeSet<(&str, &str)> = chosen(&fleet, &assigned)
            .into_iter()
            .map(|agent| (agent.1.as_str(), agent.2.as_str()))
            .collect();
        assert_eq!(places.len(), 4, "{assigned:?}");
    }
}

/// Returns the largest and the smallest number of monitors per agent.
fn load(fleet: &[Agent], monitors: usize, limit: usize) -> (usize, usize) {
    let candidates = candidates(fleet);
    let pool = Pool::new(&candidates);
    let mut load: BTreeMap<&str, usize> = candidates.iter().map(|known| (known.agent, 0)).collect();
    for monitor in 0..monitors {
        let assigned = pool.assign(&format!("monitor-{monitor}"), &[], limit);
        assert_eq!(assigned.len(), limit);
        for agent in assigned {
            *load.get_mut(agent.as_str()).unwrap() += 1;
        }
    }
    let (max, min) = (load.values().max(), load.values().min());
    (*max.unwrap(), *min.unwrap())
}

#[test]
fn monitors_spread_over_a_large_fleet() {
    // Five agents in each of 20 regions, and ten at each of 10 providers.
    let even: Vec<String> = (0..100)
        .map(|n| format!("r{}-p{}-{n}", n % 20, n / 2 % 10))
        .collect();
    // The same size with pseudo-random locations, as in a real fleet.
    let place = |n: u64, of: u64| xxh3_64(&(n * 1000 + of).to_be_bytes()) % of;
    let any: Vec<String> = (0..100)
        .map(|n| format!("r{}-p{}-{n}", place(n, 20), place(n, 10)))
        .collect();
    for names in [even, any] {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let (max, min) = load(&fleet(&names), 1000, 10);
        assert!(max <= 300 && min >= 20, "{max} and {min}; the mean is 100");
    }
}

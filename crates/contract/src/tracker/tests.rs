use super::*;
use crate::limits::{MAX_HELD_BYTES, MAX_KNOWN};
use crate::lock::Seen;
use proptest::prelude::*;

fn facts(fingerprint: &str) -> Known {
    Known {
        fingerprint: fingerprint.to_owned(),
        tools: 2,
        first_seen_ms: 1,
        seen: Seen::default(),
        is_sendable: true,
        held_bytes: 0,
        class: None,
    }
}

fn sighting(region: &str, fingerprint: &str, at_ms: u64) -> Sighting {
    Sighting {
        fingerprint: Some(fingerprint.to_owned()),
        unfit: None,
        region: region.to_owned(),
        credential: String::new(),
        generation: 1,
        at_ms,
        since_ms: 0,
        judged: None,
        is_live: true,
    }
}

fn see(state: &mut Standing, agent: &str, fingerprint: &str, at: u64) -> bool {
    let seen = sighting(&agent[..2], fingerprint, at);
    state.handle_sighting(agent, seen, Some(facts(fingerprint)), at)
}

fn store(state: &mut Standing, fingerprint: &str, bytes: usize) {
    state.handle_held(facts(fingerprint), bytes);
}

/// Returns each group as (fingerprint, is pinned, agents).
fn groups(state: &Standing) -> Vec<(String, bool, Vec<String>)> {
    let groups = state.groups().into_iter();
    groups
        .map(|group| {
            let agents = group.agents.iter().map(|(agent, _)| (*agent).to_owned());
            let fingerprint = group.fingerprint.unwrap_or("-").to_owned();
            (fingerprint, group.is_pinned, agents.collect())
        })
        .collect()
}

fn pin(state: &Standing) -> (&str, PinnedBy) {
    let pin = state.pin().unwrap();
    (&pin.fingerprint, pin.by)
}

#[test]
fn pins_first_list_then_tracks_drift_and_approvals() {
    let mut state = Standing::default();
    assert!(see(&mut state, "eu-1", "a", 10));
    assert!(see(&mut state, "us-1", "a", 11));
    assert_eq!(pin(&state), ("a", PinnedBy::FirstSeen));
    assert!(!state.is_drifting() && state.drift_since_ms().is_none());
    // A repeated observation does not need to be persisted.
    assert!(!see(&mut state, "eu-1", "a", 20));
    assert_eq!(state.sightings()["eu-1"].at_ms, 20);
    assert_eq!(state.sightings()["eu-1"].since_ms, 10);

    assert!(see(&mut state, "eu-1", "b", 30));
    assert_eq!(state.drift_since_ms(), Some(30));
    let mixed = [
        ("a".to_owned(), true, vec!["us-1".to_owned()]),
        ("b".to_owned(), false, vec!["eu-1".to_owned()]),
    ];
    assert_eq!(groups(&state), mixed);
    assert!(see(&mut state, "us-1", "b", 40));
    assert_eq!(state.drift_since_ms(), Some(30), "the same drift continues");
    assert_eq!(state.changes(), 1, "both agents saw one change");

    let unknown = state.approve("c", "ann", None, 50);
    assert_eq!(unknown, Err(NotPinned::NotSeen));
    let comment = "reviewed\u{1b}[2J";
    assert_eq!(state.approve("b", "ann", Some(comment), 60), Ok(()));
    assert!(!state.is_drifting() && state.drift_since_ms().is_none());
    let approved = state.pin().unwrap();
    assert_eq!((approved.by, approved.at_ms), (PinnedBy::Approval, 60));
    assert_eq!(approved.actor.as_deref(), Some("ann"));
    assert!(!approved.comment.as_ref().unwrap().contains('\u{1b}'));
    assert_eq!(state.history().len(), 2);
    // Returning to an earlier pin is also drift.
    assert!(see(&mut state, "eu-1", "a", 70));
    assert_eq!(state.drift_since_ms(), Some(70));
    assert_eq!(state.approve("a", "ben", None, 80), Ok(()));
    assert!(
        state.is_drifting(),
        "the other agent still sees the old pin"
    );
}

#[test]
fn a_former_pin_is_behind_only_while_another_agent_sees_the_present_one() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "old", 1);
    see(&mut state, "ap-1", "old", 1);
    see(&mut state, "eu-1", "new", 2);
    assert!(!is_behind(&state, "ap-1") && !is_behind(&state, "eu-1"));

    state.approve("new", "ann", None, 3).unwrap();
    assert!(is_behind(&state, "ap-1"));
    assert_eq!(behind_since(&state, &state.groups()[1]), Some(3));

    see(&mut state, "eu-1", "old", 4);
    assert!(!is_behind(&state, "ap-1"), "the server was rolled back");

    see(&mut state, "eu-1", "new", 5);
    see(&mut state, "ap-1", "new", 5);
    see(&mut state, "ap-1", "old", 3_600_000);
    assert!(!is_behind(&state, "ap-1"), "the region was rolled back");
}

#[test]
fn declared_pin_blocks_approval_until_removed() {
    let mut state = Standing::default();
    assert!(state.declare(Some("a"), 1));
    assert!(!state.declare(Some("a"), 2), "the pin is unchanged");
    assert!(!state.is_drifting(), "there are no observations yet");
    see(&mut state, "eu-1", "b", 3);
    assert_eq!(pin(&state), ("a", PinnedBy::Monitor));
    assert_eq!(state.drift_since_ms(), Some(3));
    let refused = state.approve("b", "ann", None, 4);
    assert_eq!(refused, Err(NotPinned::Declared));
    assert!(state.declare(None, 5));
    assert_eq!(pin(&state), ("a", PinnedBy::Monitor), "the pin remains");
    assert_eq!(state.approve("b", "ann", None, 6), Ok(()));
    assert!(!state.is_drifting());
}

#[test]
fn tool_lists_are_requested_stored_and_compared_with_the_pin() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    see(&mut state, "us-1", "a", 1);
    assert_eq!(state.wanted(), [("a", vec!["eu-1", "us-1"])]);
    store(&mut state, "a", 10);
    assert_eq!(state.wanted(), []);
    see(&mut state, "us-1", "b", 2);
    assert_eq!(state.wanted(), [("b", vec!["us-1"])]);
    assert_eq!(state.poll_unjudged(), None, "b is not stored yet");
    store(&mut state, "b", 10);
    let both = ("a".to_owned(), "b".to_owned());
    assert_eq!(state.poll_unjudged(), Some(both));
    assert_eq!(state.worst(), None);
    let serious = BTreeSet::from([ChangeClass::Breaking, ChangeClass::SecurityRelevant]);
    state.judge("a", "b", Some(ChangeClass::SecurityRelevant));
    assert_eq!(state.poll_unjudged(), None);
    assert_eq!(state.worst(), Some(ChangeClass::SecurityRelevant));
    assert!(state.is_changed("us-1", &serious) && !state.is_changed("eu-1", &serious));
    assert!(!state.is_changed("us-1", &BTreeSet::from([ChangeClass::Additive])));

    state.approve("b", "ann", None, 3).unwrap();
    state.judge("a", "b", Some(ChangeClass::Breaking));
    let back = ("b".to_owned(), "a".to_owned());
    assert_eq!(
        state.poll_unjudged(),
        Some(back),
        "compare with the new pin"
    );
    assert_eq!(state.worst(), None);
    state.handle_lost("a");
    assert_eq!(state.wanted(), [("a", vec!["eu-1"])]);
}

#[test]
fn lists_that_cannot_be_uploaded_drift_but_are_not_requested() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    let large = Known {
        is_sendable: false,
        ..facts("b")
    };
    state.handle_sighting("eu-1", sighting("eu", "b", 2), Some(large), 2);
    assert!(state.wanted().is_empty() && state.is_drifting());
    let unfit = Sighting {
        fingerprint: None,
        unfit: Some("too_large".to_owned()),
        ..sighting("eu", "", 3)
    };
    assert!(state.handle_sighting("eu-1", unfit, None, 3));
    assert!(state.is_drifting() && state.worst().is_none());
    assert_eq!(groups(&state)[0].0, "-");
}

#[test]
fn ignores_stale_and_out_of_order_observations() {
    let mut state = Standing::default();
    let old = |fingerprint: &str, at| Sighting {
        is_live: false,
        ..sighting("eu", fingerprint, at)
    };
    assert!(!state.handle_sighting("eu-1", old("a", 9), Some(facts("a")), 9));
    assert!(state.pin().is_none() && state.known().is_empty());
    assert!(state.sightings().is_empty());
    assert!(see(&mut state, "eu-1", "a", 9));
    assert!(!state.handle_sighting("eu-1", old("b", 10), Some(facts("b")), 10));
    assert!(see(&mut state, "eu-1", "c", 11));
    assert!(!see(&mut state, "eu-1", "a", 10), "out of order");
    assert_eq!(state.sightings()["eu-1"].fingerprint.as_deref(), Some("c"));
}

#[test]
fn credential_change_needs_persisting() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    let other = Sighting {
        credential: "authorization".to_owned(),
        generation: 2,
        ..sighting("eu", "a", 2)
    };
    assert!(state.handle_sighting("eu-1", other, Some(facts("a")), 2));
    assert_eq!(state.sightings()["eu-1"].credential, "authorization");
}

#[test]
fn ignores_agents_that_are_no_longer_assigned() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    see(&mut state, "us-1", "b", 2);
    assert!(state.is_drifting());
    state.assign(BTreeSet::new(), 3);
    assert!(state.is_drifting(), "an empty assignment is ignored");
    let agents = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect();
    state.assign(agents(&["eu-1", "ap-1"]), 4);
    assert!(!state.is_drifting() && state.drift_since_ms().is_none());
    assert_eq!(state.groups().len(), 1);
    state.assign(agents(&["eu-1", "us-1"]), 5);
    assert_eq!(state.drift_since_ms(), Some(5), "us-1 is assigned again");
    // Assigned agents always fit, because unassigned ones are evicted.
    for n in 0..2 * MAX_SIGHTINGS {
        let agent = format!("ap-{n}");
        state.assign(agents(&["eu-1", "us-1", &agent]), 6);
        assert!(see(&mut state, &agent, "a", 6));
    }
    assert_eq!(state.sightings().len(), MAX_SIGHTINGS);
    assert_eq!(state.groups().len(), 2);
}

#[test]
fn observations_from_unassigned_agents_change_nothing() {
    let mut state = Standing::default();
    state.assign(BTreeSet::from(["eu-1".to_owned()]), 1);
    assert!(!see(&mut state, "us-1", "b", 2));
    assert_eq!(state, {
        let mut untouched = Standing::default();
        untouched.assign(BTreeSet::from(["eu-1".to_owned()]), 1);
        untouched
    });
    assert!(see(&mut state, "eu-1", "a", 3));
    assert_eq!(pin(&state), ("a", PinnedBy::FirstSeen));
}

/// Simulates a target whose tool list changes on every probe, faster than it can be compared.
#[test]
fn constantly_changing_list_retains_its_last_classification() {
    let serious = BTreeSet::from([ChangeClass::Breaking]);
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    store(&mut state, "a", 10);
    see(&mut state, "eu-1", "b", 2);
    assert!(
        !state.is_changed("eu-1", &serious),
        "b has not been compared yet"
    );
    store(&mut state, "b", 10);
    state.judge("a", "b", Some(ChangeClass::Breaking));
    for n in 0..3 * MAX_KNOWN as u64 {
        see(&mut state, "eu-1", &format!("nonce {n}"), 3 + n);
        assert!(state.is_changed("eu-1", &serious), "{n}");
        assert_eq!(state.worst(), Some(ChangeClass::Breaking));
    }
    assert!(state.entry("b").is_none(), "b was evicted");
    let unfit = Sighting {
        fingerprint: None,
        unfit: Some("too_large".to_owned()),
        ..sighting("eu", "", 50)
    };
    state.handle_sighting("eu-1", unfit, None, 50);
    assert!(
        state.is_changed("eu-1", &serious),
        "an oversized list does not clear the class"
    );

    see(&mut state, "eu-1", "c", 60);
    store(&mut state, "c", 10);
    state.judge("a", "c", Some(ChangeClass::Additive));
    assert_eq!(state.worst(), Some(ChangeClass::Additive), "c was compared");
    see(&mut state, "eu-1", "a", 70);
    assert_eq!(state.worst(), None, "a is the pin");
    see(&mut state, "eu-1", "d", 80);
    assert_eq!(state.worst(), None, "d has not been compared");

    see(&mut state, "eu-1", "c", 90);
    see(&mut state, "eu-1", "e", 91);
    assert_eq!(state.worst(), Some(ChangeClass::Additive));
    state.approve("c", "ann", None, 92).unwrap();
    assert_eq!(state.worst(), None, "the class applied to the old pin");
}

#[test]
fn each_agents_latest_copy_outlasts_lists_without_one() {
    let mut state = Standing::default();
    set_sampled(&mut state, true);
    for number in 0..40 {
        for (agent, last_upload) in [("eu-1", 3), ("us-1", 5)] {
            let list = format!("{agent} {number}");
            see(&mut state, agent, &list, number);
            if number <= last_upload {
                store(&mut state, &list, 10);
            }
        }
    }

    let samples =
        ["eu-1", "us-1", "ap-1"].map(|agent| &sample_of(&state, agent).unwrap().fingerprint);
    assert_eq!(samples, ["eu-1 3", "us-1 5", "us-1 5"]);
    assert_eq!(state.known().len(), MAX_KNOWN);
}

#[test]
fn unclassified_lists_are_requested_first() {
    let mut state = Standing::default();
    for agent in ["ap-1", "eu-1"] {
        see(&mut state, agent, "a", 1);
    }
    store(&mut state, "a", 10);
    see(&mut state, "ap-1", "b", 2);
    store(&mut state, "b", 10);
    state.judge("a", "b", Some(ChangeClass::Breaking));
    see(&mut state, "ap-1", "c", 3);
    see(&mut state, "eu-1", "d", 3);
    let wanted = [("d", vec!["eu-1"]), ("c", vec!["ap-1"])];
    assert_eq!(state.wanted(), wanted);
}

#[test]
fn observations_alone_do_not_change_the_revision() {
    let mut state = Standing::default();
    let mut last = state.revision();
    let mut has_changed = |state: &Standing| {
        let before = std::mem::replace(&mut last, state.revision());
        before != last
    };
    see(&mut state, "eu-1", "a", 1);
    assert!(has_changed(&state), "after pinning");
    for n in 0..3 * MAX_KNOWN as u64 {
        see(&mut state, "eu-1", &format!("nonce {n}"), 2 + n);
        assert!(!has_changed(&state), "{n}");
    }
    see(&mut state, "eu-1", "b", 50);
    store(&mut state, "b", 10);
    assert!(has_changed(&state), "after storing");
    state.judge("a", "b", Some(ChangeClass::Breaking));
    assert!(has_changed(&state), "after comparing");
    state.approve("b", "ann", None, 51).unwrap();
    assert!(has_changed(&state), "after approval");
    state.declare(Some("a"), 52);
    assert!(has_changed(&state), "after declaring a pin");
}

#[test]
fn restore_accepts_observations_after_the_clock_moved_back() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1000);
    assert!(!see(&mut state, "eu-1", "b", 500));
    state.handle_restored(400);
    assert!(see(&mut state, "eu-1", "b", 500));
}

#[test]
fn serialization_round_trips() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 1);
    store(&mut state, "a", 10);
    see(&mut state, "eu-1", "b", 2);
    state.judge("a", "b", Some(ChangeClass::Breaking));
    let text = serde_json::to_string(&state).unwrap();
    let read: Standing = serde_json::from_str(&text).unwrap();
    assert_eq!(serde_json::to_string(&read).unwrap(), text);
    assert_eq!(read.drift_since_ms(), Some(2));
    assert_eq!(pin(&read), ("a", PinnedBy::FirstSeen));
}

proptest! {
    /// For any sequence of observations, approvals and uploads, the limits hold and the pinned list
    /// is never evicted.
    #[test]
    fn limits_hold_and_pin_is_never_evicted(
        steps in prop::collection::vec((0_u8..4, 0_u8..5, 0_u32..30, 1..MAX_HELD_BYTES), 1..200),
    ) {
        let mut state = Standing::default();
        for (at, (action, agent, n, bytes)) in (1_u64..).zip(steps) {
            let (agent, fingerprint) = (format!("ag-{agent}"), n.to_string());
            let stored = |state: &Standing| -> Vec<String> {
                let held = state.known().iter().filter(|known| known.held_bytes > 0);
                held.map(|known| known.fingerprint.clone()).collect()
            };
            let before = stored(&state);
            match action {
                0 | 1 => { see(&mut state, &agent, &fingerprint, at); }
                2 => { let _ = state.approve(&fingerprint, "ann", None, at); }
                _ => {
                    if state.entry(&fingerprint).is_some() {
                        store(&mut state, &fingerprint, bytes);
                    }
                }
            }
            let held: usize = state.known().iter().map(|known| known.held_bytes).sum();
            prop_assert!(state.known().len() <= MAX_KNOWN);
            prop_assert!(held <= MAX_HELD_BYTES);
            let after = stored(&state);
            let mut evicted: Vec<String> =
                before.into_iter().filter(|held| !after.contains(held)).collect();
            let pinned = state.pin().map(|pin| pin.fingerprint.clone());
            prop_assert!(pinned.is_none_or(|pin| !evicted.contains(&pin)));
            let mut dropped = Vec::new();
            while let Some(fingerprint) = state.poll_dropped() {
                dropped.push(fingerprint);
            }
            dropped.sort();
            evicted.sort();
            // The lists reported as dropped are those that were evicted, plus possibly the one just
            // stored.
            prop_assert!(evicted.iter().all(|one| dropped.contains(one)));
            prop_assert!(dropped.iter().all(|one| evicted.contains(one) || *one == fingerprint));
            prop_assert_eq!(state.is_drifting(), state.drift_since_ms().is_some());
        }
    }
}

#[test]
fn a_breaking_change_does_not_inherit_the_start_of_a_lesser_one() {
    let mut state = Standing::default();
    see(&mut state, "eu-1", "a", 10);
    for (list, at, class, since) in [
        ("b", 20, ChangeClass::Cosmetic, None),
        ("c", 30, ChangeClass::Breaking, Some(30)),
        ("d", 40, ChangeClass::Breaking, Some(30)),
        ("b", 50, ChangeClass::Cosmetic, None),
    ] {
        see(&mut state, "eu-1", list, at);
        state.judge("a", list, Some(class));
        assert_eq!(breaking_since(&state), since);
    }
}

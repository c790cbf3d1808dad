use std::collections::{BTreeMap, BTreeSet};

use crate::Author;
use api_types::incidents::{IncidentKind, IncidentSeverity, MemberState};
use proptest::prelude::*;
use proptest::sample::select;

use super::World;

const MONITORS: &[&str] = &["a@h", "b@h", "c@h", "d@i", "e@i"];
const STATES: &[&str] = &[
    "up",
    "up",
    "outage!",
    "outage",
    "outage tool x",
    "regional eu",
    "regional us+",
    "partial",
    "degraded",
    "auth_walled",
    "maintenance",
    "unknown paused",
    "unknown mesh_anomaly",
    "unknown too_few_to_tell",
    "unknown witnesses_silent",
];

/// A transition, the seconds that follow it, and a number that selects an action.
type Step = (&'static str, &'static str, u64, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let seconds = select(&[1_u64, 1, 30, 60, 290, 700][..]);
    prop::collection::vec((select(MONITORS), select(STATES), seconds, 0..12_u8), 0..40)
}

fn apply(world: &mut World, (monitor, state, seconds, action): Step) {
    world.set(monitor, state);
    let (id, now) = (world.engine.last_id(), world.now());
    let _ = match action {
        0 => world
            .engine
            .acknowledge(id, None, Author::unrestricted("ops"), now),
        1 => world
            .engine
            .resolve(id, None, Author::unrestricted("ops"), None, now),
        _ => Ok(()),
    };
    world.commit();
    world.wait(seconds);
}

proptest! {
    #[test]
    fn restarts_change_nothing(steps in steps()) {
        let (mut steady, mut restarted) = (World::default(), World::default());
        for step in steps {
            apply(&mut steady, step);
            apply(&mut restarted, step);
            restarted.restart();
        }
        prop_assert_eq!(steady.rows, restarted.rows);
    }

    #[test]
    fn monitor_is_in_one_incident_until_it_recovers(steps in steps()) {
        let (mut world, mut resolved_at) = (World::default(), 0);
        for step in steps {
            apply(&mut world, step);
            let mut severities = BTreeMap::new();
            for incident in world.incidents() {
                if incident.is_resolved() || incident.kind != IncidentKind::Availability {
                    continue;
                }
                let present = [MemberState::Failing, MemberState::Muted];
                for member in incident.members {
                    if present.iter().any(|state| member.state == *state) {
                        let severity = incident.severity.clone();
                        prop_assert!(severities.insert(member.monitor, severity).is_none());
                    }
                }
            }
            if step.3 == 1 {
                resolved_at = world.elapsed - step.2 * 1000 + 1;
            }
            let may_be_snoozed = resolved_at > 0 && world.elapsed < resolved_at + 299_999;
            if step.1.starts_with("outage") && !may_be_snoozed {
                prop_assert_eq!(&severities[&step.0[..1]], &IncidentSeverity::Critical);
            }
        }
        for monitor in MONITORS {
            world.set(monitor, "up");
        }
        world.wait(600);
        prop_assert!(world.incidents().iter().all(|incident| incident.is_resolved()));
        world.wait(900);
        prop_assert!(world.engine.subjects().is_empty() && world.engine.records().count() == 0);
    }

    /// Each monitor appears twice in `order`: first with any lesser verdict, then with its outage.
    #[test]
    fn hosting_fault_is_one_incident_in_any_order(
        order in Just((0..8).chain(0..8).collect::<Vec<usize>>()).prop_shuffle(),
        lesser in prop::collection::vec(select(&[
            "up", "degraded", "partial", "regional eu+", "regional us", "unknown too_few_to_tell",
        ][..]), 8),
    ) {
        let (mut world, mut seen) = (World::default(), BTreeSet::new());
        for index in order {
            let state = if seen.insert(index) { lesser[index] } else { "outage!" };
            world.set(&format!("m{index}@h"), state);
            world.wait(1);
        }
        let (resolved, open): (Vec<_>, Vec<_>) =
            world.incidents().into_iter().partition(|incident| incident.is_resolved());
        prop_assert_eq!(open.len(), 1);
        prop_assert_eq!(open[0].members.len(), 8);
        prop_assert!(resolved.iter().all(|other| other.severity == IncidentSeverity::Warning));
        prop_assert_eq!(world.pages, 1);
    }
}

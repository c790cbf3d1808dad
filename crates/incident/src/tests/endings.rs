//! Problems that end without a recovery, or that another alert covers.

use api_types::incidents::IncidentKind;
use api_types::{is_closed_without_recovery, is_ended_by_edit};
use assessment::Closure;

use super::*;
use crate::Update;

impl World {
    /// Reports that a monitor's problem has ended without a recovery.
    pub(super) fn close(&mut self, monitor: &str, closure: Closure) {
        let subject = Subject::new(IncidentKind::Availability, monitor);
        let mut update = Update::from(crate::Observation::new(
            subject,
            crate::Signal::Clear,
            self.now(),
        ));
        update.closure = Some(closure);
        self.engine.handle(update, self.now());
    }
}

#[test]
fn an_edit_keeps_the_reason_and_closes_a_group_only_if_it_ends_the_last_failure() {
    for (edited, is_closed) in [("a", false), ("b", true)] {
        let mut world = World::run("a@x outage; b@x outage; 99; a@x up; 10; b@x up");
        let before = world.incident(1);
        world.close(edited, Closure::Edited);
        world.wait(60);
        let incident = world.incident(1);
        assert_eq!(is_closed_without_recovery(&incident), is_closed);
        for member in &incident.members {
            assert_eq!(member.reason, before.reason);
            assert_eq!(
                is_ended_by_edit(member, &BTreeMap::new()),
                member.monitor == edited
            );
        }
    }
}

#[test]
fn a_page_about_missing_evidence_covers_the_missing_verdict() {
    let mut world = World::run("a unknown witnesses_silent; 300");
    let [mut gap, _] = world.change("a", "outage").observations();
    gap.subject.kind = IncidentKind::Mesh;
    world.engine.handle(gap.clone().into(), world.now());
    world.wait(3600);
    assert_eq!(world.outline(), "critical");
    (gap.signal, gap.at) = (crate::Signal::Clear, world.now());
    world.engine.handle(gap.into(), world.now());
    world.wait(3600);
    assert_eq!(world.outline(), "resolved warning");
}

#[test]
fn stored_facts_outlast_a_restart_and_any_wording() {
    let mut world = World::default();
    let change = world.change("a", "outage");
    let assessment = change.assess();
    let [update, _] = crate::updates(change, assessment, None);
    world.engine.handle(update, world.now());
    world.wait(99);
    world.set("a", "up");
    world.close("a", Closure::Edited);
    world.commit();
    for member in world
        .rows
        .members
        .values_mut()
        .flat_map(BTreeMap::values_mut)
    {
        *member = serde_json::from_value(serde_json::json!(member)).unwrap();
        member.problems.worst.details.summary = "Other words".to_owned();
    }
    world.restart();
    world.wait(60);
    let detail = world.rows.record(1).render_detail(|_| true);
    assert_eq!(
        [&detail.facts["a"].impact, &detail.facts["a"].cause],
        ["all_users", "failures"]
    );
    assert!(api_types::has_ended_without_recovery(
        &detail.incident,
        &detail.facts
    ));
    assert!(
        detail
            .incident
            .timeline
            .last()
            .unwrap()
            .text
            .starts_with("Closed")
    );
    assert!(
        world
            .rows
            .record(1)
            .render_detail(|_| false)
            .facts
            .is_empty()
    );
}

#[test]
fn a_pause_closes_without_a_recovery_only_while_the_problem_continues() {
    for (script, is_closed) in [
        ("a outage!; 99; a unknown paused", true),
        ("a outage!; 99; a up; 10; a unknown paused", false),
        (
            "a outage!; a up; 40; a outage!; a up; 10; a unknown paused",
            true,
        ),
        (
            "a outage!; a up; 40; a outage!; a up; 60; a unknown paused",
            false,
        ),
        ("a outage!; 99; a up; 100; a unknown paused", false),
        (
            "a@h outage!; b@h outage!; a@h up; 10; a@h unknown paused; b@h up; 60",
            false,
        ),
    ] {
        let incident = World::run(&format!("{script}; = resolved")).incident(1);
        assert_eq!(is_closed_without_recovery(&incident), is_closed, "{script}");
    }

    World::run("a outage!; a up; 10; a unknown paused; a outage!; = resolved critical");
}

#[test]
fn slowness_waits_until_the_recovery_from_a_flapping_outage_has_settled() {
    let mut world = World::run("a outage!; 60; a up; 40; a outage!; 90; pages 1");
    let recovered_at = world.now() - 30_000;
    // The second transition is that of an edit.
    for ended_at in [Some(recovered_at), None] {
        let mut change = world.change("a", "degraded latency");
        change.since = recovered_at;
        let [observation, _] = change.observations();
        let mut update = Update::from(observation);
        update.ended_at = ended_at;
        world.engine.handle(update, world.now());
        world.commit();
        world.restart();
        world.wait(60);
    }

    for _ in 0..60 {
        world.wait(10);
        assert!(world.incident(1).members[0].until.is_some());
    }
    assert_eq!(world.outline(), "resolved warning");
    assert_eq!(world.pages, 1);
}

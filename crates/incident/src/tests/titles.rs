//! The grammar of titles with several monitors.

use assessment::{Assessment, Cause, Harm, Impact, Lockout, Number, Part};

use super::*;
use crate::{Update, updates};

/// Each problem, with the title that two monitors get for it.
#[expect(clippy::too_many_lines, reason = "a table")]
fn problems() -> Vec<(Assessment, &'static str)> {
    let of = |cause, impact| {
        let mut assessment = Assessment::of_verdict(Verdict::Regional, None, None, true);
        (assessment.cause, assessment.impact) = (cause, impact);
        assessment
    };
    let plain = |cause| of(cause, Impact::SomeClients);
    let changed = |mut assessment: Assessment, change: fn(&mut Assessment)| {
        change(&mut assessment);
        assessment
    };
    let down = || of(Cause::Failures, Impact::AllUsers);
    let lockout = |lockout| plain(Cause::Lockout(lockout));
    let rollout = |assessment: &mut Assessment| {
        assessment.rollout.get_or_insert_default().behind = vec!["ap".into()];
    };
    let behind = || changed(plain(Cause::MixedRollout), rollout);

    vec![
        (down(), "are down"),
        (
            changed(down(), |it| it.place.edges = vec!["fra".into()]),
            "are down at fra",
        ),
        (
            changed(down(), |it| it.part = Part::Tool("is its".into())),
            "are failing calls to is its",
        ),
        (
            of(Cause::Failures, Impact::SomeRequests),
            "fail some requests",
        ),
        (
            of(Cause::Failures, Impact::SomePlaces),
            "are failing from eu",
        ),
        (plain(Cause::Flapping), "have repeated short failures"),
        (plain(Cause::Latency), "are slower than usual"),
        (plain(Cause::SlowPath), "are slow from eu"),
        (plain(Cause::LossyPath), "are losing packets from eu"),
        (
            plain(Cause::Addresses),
            "are failing at some of their addresses",
        ),
        (
            plain(Cause::Checks),
            "are failing checks that affect clients",
        ),
        (
            of(Cause::Checks, Impact::NoUsers),
            "are working, but failing checks",
        ),
        (
            plain(Cause::Harm(Harm::Unprotected)),
            "are no longer protected",
        ),
        (
            plain(Cause::Harm(Harm::NewLogins)),
            "are failing logins of new users",
        ),
        (
            plain(Cause::Harm(Harm::RequiredClients)),
            "are failing a required client",
        ),
        (
            plain(Cause::Harm(Harm::OneEra)),
            "are failing the clients of one",
        ),
        (plain(Cause::Harm(Harm::LegacyDown)), "are down for legacy"),
        (plain(Cause::Harm(Harm::ModernDown)), "are down for modern"),
        (plain(Cause::MixedRollout), "have a rollout that is stuck"),
        (behind(), "still serve an earlier tool list in ap"),
        (
            changed(behind(), |it| {
                it.rollout.as_mut().unwrap().earlier_versions = vec!["1.0".into()]
            }),
            "still run 1.0 in ap",
        ),
        (plain(Cause::Refusal), "are denying access"),
        (
            changed(plain(Cause::CredentialRejected), |it| {
                it.is_renewal_failing = true
            }),
            "cannot be watched, because their token endpoint fails",
        ),
        (plain(Cause::RenewalLimited), "have a token endpoint that"),
        (plain(Cause::RateLimit), "are rate-limiting probes"),
        (plain(Cause::Unaccepted), "need access for their probes"),
        (plain(Cause::AgentsBlocked), "are blocking every agent"),
        (plain(Cause::Unconfirmed), "are probably down from eu"),
        (plain(Cause::NoVerdict), "have no verdict"),
        (lockout(Lockout::NewTokenRejected), "are rejecting tokens"),
        (lockout(Lockout::NewDemand), "are demanding a credential"),
        (lockout(Lockout::AfterDeploy), "are rejecting a credential"),
        (
            lockout(Lockout::AfterRotation),
            "are rejecting the monitor's",
        ),
        (lockout(Lockout::RefusesAll), "are refusing every client"),
        (
            changed(lockout(Lockout::RefusesAll), |it| it.place.agents = 1),
            "are refusing the only agent that reports, and perhaps their users",
        ),
        (
            lockout(Lockout::BlockedAddress),
            "no longer resolve to a reachable",
        ),
    ]
}

/// Opens one incident in which `a` and `b` have a problem. `alter` changes each update.
fn share(assessment: &Assessment, alter: impl Fn(&mut Update)) -> World {
    let mut world = World::default();
    for monitor in ["a@h", "b@h"] {
        let mut change = world.change(monitor, "regional region:eu");
        change.monitor.server = "one.h:443".to_owned();
        let [mut update, _] = updates(change, assessment.clone(), None);
        alter(&mut update);
        world.engine.handle(update, world.now());
    }
    world.commit();
    world.wait(3600);
    world
}

/// Returns the title after the rows have been stored.
fn stored_title(world: &World) -> String {
    let mut record = world.rows.record(1);
    for member in record.members.values_mut() {
        *member = serde_json::from_value(serde_json::json!(member)).unwrap();
    }
    record.render(|_| true).title
}

#[test]
fn every_headline_agrees_with_two_monitors() {
    for (assessment, predicate) in problems() {
        let world = share(&assessment, |_| {});
        let incident = world.incident(1);

        let title = incident.title;
        assert!(
            title.starts_with(&format!("a and b {predicate}")),
            "{title}"
        );
        let singular = assessment.headline("eu", Number::Singular);
        assert_eq!(incident.members[1].title, format!("b {singular}"));

        assert_eq!(stored_title(&world), title);
    }
}

#[test]
fn a_headline_without_a_plural_names_one_monitor() {
    let titles = [
        (Some("drop requests"), "a and b drop requests"),
        (None, "a drops requests, and 1 more monitor is affected"),
    ];
    for (plural, title) in titles {
        let world = share(&problems()[0].0, |update| {
            if let crate::Signal::Failing(condition) = &mut update.observation.signal {
                "drops requests".clone_into(&mut condition.details.headline);
                condition.plural = plural.map(str::to_owned);
            }
        });
        assert_eq!(world.incident(1).title, title);
    }
}

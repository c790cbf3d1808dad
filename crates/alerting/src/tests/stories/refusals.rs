//! Outages of a server that refuses its monitor before and after them.

use assessment::Credential;
use incident::Author;
use model::Reason::{AuthTokenRejected, Forbidden, RateLimited};

use super::*;

/// Returns a monitor that has worked, and then meets the error that `plan` gives for each second.
fn refused(agents: &'static [&'static str], plan: impl Fn(i64) -> Reason + 'static) -> World {
    let mut world = World::new(agents, 1, 0, move |_, _, second| {
        Network::with(&[(A, (second >= 0).then(|| plan(second)))])
    });
    world.fleet.credential = Credential::Stored;
    world
}

/// Returns a monitor that gets `before`, an outage from 600 to 900 s, and then `after`, with a second
/// outage from 2000 s.
fn around_outages(agents: &'static [&'static str], before: Reason, after: Reason) -> World {
    refused(agents, move |second| match second {
        ..600 => before,
        900..2000 => after,
        _ => Upstream5xx,
    })
}

fn acknowledge(world: &mut World) {
    let (engine, author) = (&mut world.tracker.engine, Author::unrestricted("ops"));
    let result = engine.acknowledge(engine.last_id(), None, author, world.fleet.now);
    assert_eq!(result, Ok(()), "{}", world.log);
}

/// Returns the first word of each message, without the updates of an acknowledged alert.
fn outline(world: &World) -> String {
    let headlines = world.messages.iter().map(|(headline, _)| headline);
    let news = headlines.filter(|headline| !headline.contains("(acknowledged)"));
    let words = news.filter_map(|headline| headline.split([':', ' ']).next());
    Vec::from_iter(words).join(" ")
}

#[test]
fn a_return_to_the_earlier_refusal_ends_the_outage_and_the_next_one_pages() {
    for agents in FLEETS {
        for refusal in [AuthTokenRejected, Forbidden, RateLimited] {
            let mut world = around_outages(agents, refusal, refusal);

            acknowledge(world.run_until(880));
            world.run_until(2300);

            let expected = "WARNING CRITICAL ACKNOWLEDGED RESOLVED WARNING CRITICAL";
            assert_eq!(outline(&world), expected, "{}", world.log);
            let lasted = duration(&world.incidents[&1]);
            assert!((240..=380).contains(&lasted), "{lasted} s\n{}", world.log);
        }
    }
}

#[test]
fn an_ended_login_warns_again_after_the_outage() {
    let mut world = around_outages(TWO, AuthTokenRejected, AuthTokenRejected);
    world.run_until(0).fleet.credential = Credential::LoginEnded {
        detail: "invalid_grant".into(),
        url: None,
        is_revoked: true,
    };
    world.fleet.logins.ended.insert("m0".into());

    world.run_until(1900);

    let expected = "WARNING CRITICAL RESOLVED WARNING";
    assert_eq!(outline(&world), expected, "{}", world.log);
    assert!(world.messages[3].0.contains("login has ended"));
    let timeline = &world.incidents[&1].timeline;
    assert!(timeline.len() < 10, "{timeline:#?}");
}

#[test]
fn a_refusal_that_pages_does_not_hide_an_outage_behind_its_acknowledgement() {
    let mut world = around_outages(TWO, Forbidden, Forbidden);
    world.fleet.preferences.page_on_refusal = true;

    acknowledge(world.run_until(500));
    acknowledge(world.run_until(1500));
    world.run_until(2300);

    let expected = "CRITICAL ACKNOWLEDGED CRITICAL CRITICAL RESOLVED ACKNOWLEDGED CRITICAL";
    assert_eq!(outline(&world), expected, "{}", world.log);
}

#[test]
fn other_refusals_are_no_recovery() {
    let alternating = refused(TWO, |second| match second {
        ..600 => RateLimited,
        900.. if second % 90 < 45 => RateLimited,
        _ => Upstream5xx,
    });
    let only_after = refused(TWO, |second| match second {
        ..600 | 900..1200 => Upstream5xx,
        _ => Forbidden,
    });
    let mut lockout = around_outages(TWO, Forbidden, Forbidden);
    lockout.fleet.credential = Credential::Absent;
    let new = around_outages(TWO, AuthTokenRejected, Forbidden);

    for mut world in [alternating, only_after, lockout, new] {
        world.run_until(1900);

        let incident = &world.incidents[&1];
        let state = (&incident.resolved_at, incident.severity.to_string());
        assert_eq!(state, (&None, "critical".to_owned()), "{}", world.log);
    }
}

#[test]
fn an_outage_pages_again_after_a_long_refusal_that_showed_no_recovery() {
    let mut world = refused(TWO, |second| match second {
        300..2000 => AuthTokenRejected,
        _ => Upstream5xx,
    });

    acknowledge(world.run_until(200));
    world.run_until(2300);

    let expected = "CRITICAL ACKNOWLEDGED CRITICAL";
    assert_eq!(outline(&world), expected, "{}", world.log);
}

#[test]
fn a_rate_limit_warns_only_if_it_outlasts_the_span() {
    for (seconds, expected) in [(150, ""), (400, "WARNING RESOLVED")] {
        let mut world = World::new(TWO, 1, 0, move |_, _, second| {
            Network::with(&[(A, during(second, seconds, RateLimited))])
        });
        world.fleet.credential = Credential::Stored;
        world.fleet.span = 180_000;

        world.run_until(1200);

        assert_eq!(outline(&world), expected, "{}", world.log);
    }
}

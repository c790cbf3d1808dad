//! A person's login that ends or begins, and the edits before a problem.

use api_types::Time;
use api_types::member_facts::MonitorEdit;
use assessment::{Credential, IssuerChange};
use incident::MINUTE;

use super::*;

/// Returns a monitor whose probes fail for 10 minutes.
fn failing(agents: &'static [&'static str], error: Reason) -> World {
    World::new(agents, 1, 0, move |_, _, second| {
        Network::with(&[(A, during(second, 600, error))])
    })
}

fn log_in(world: &mut World) {
    let fleet = &mut world.fleet;
    fleet.credential = Credential::RenewableLogin { error: None };
    fleet.logins.ended.clear();
    fleet
        .logins
        .renewed
        .insert("m0".into(), fleet.now + 3 * MINUTE);
}

#[test]
fn an_ended_login_has_one_warning_whenever_its_renewal_fails() {
    for agents in FLEETS {
        for refused_at in [-200, 10, 100] {
            let mut world = failing(agents, Reason::AuthTokenRejected);
            world.fleet.credential = Credential::RenewableLogin { error: None };

            world.run_until(refused_at);
            world.fleet.credential = Credential::LoginEnded {
                detail: "invalid_grant".into(),
                url: None,
                is_revoked: true,
            };
            world.fleet.logins.ended.insert("m0".into());
            world.run_until(300).restart_tracker().run_until(600);
            log_in(&mut world);

            // An early refusal warns while the last token still works.
            let lead = -(refused_at + 60).min(0);
            let limit = if lead > 0 { 3 } else { 2 };
            assert_story(&mut world, "login has ended", 600 + lead, limit);
            let (headline, text) = &world.messages[0];
            assert!(headline.starts_with("WARNING"), "{headline}");
            assert!(text.contains("invalid_grant"), "{text}");
            assert!(text.contains("parallax auth login --monitor m0"), "{text}");
        }
    }
}

#[test]
fn a_changed_issuer_has_one_warning_with_its_command() {
    for agents in FLEETS {
        let mut world = failing(agents, Reason::AuthTokenRejected);
        world.run_until(0).fleet.credential = Credential::IssuerChanged(IssuerChange {
            pinned: "https://old.example".into(),
            named: "https://new.example".into(),
        });
        world.run_until(300).restart_tracker().run_until(600);
        world.fleet.credential = Credential::Renewable;

        assert_story(&mut world, "changed its authorization server", 600, 2);
        let (headline, text) = &world.messages[0];
        assert!(headline.starts_with("WARNING"), "{headline}");
        assert!(text.contains("instead of https[:]//old.example"), "{text}");
        let command = "parallax auth accept-issuer new.example --monitor m0";
        assert!(text.contains(command), "{text}");
    }
}

#[test]
fn a_login_that_cannot_be_renewed_keeps_its_warning_while_the_old_token_works() {
    let retried = Credential::RenewableLogin {
        error: Some("Upstream refresh failed".into()),
    };
    let ended = Credential::LoginEnded {
        detail: "Its token cannot be renewed: invalid_grant".into(),
        url: None,
        is_revoked: true,
    };
    for agents in FLEETS {
        for (first, second) in [(&retried, &retried), (&retried, &ended), (&ended, &ended)] {
            let mut world = failing(agents, Reason::AuthTokenRejected);
            let set = |world: &mut World, credential: &Credential| {
                world.fleet.credential = credential.clone();
                world.fleet.logins.ended.clear();
                if *credential == ended {
                    world.fleet.logins.ended.insert("m0".into());
                }
            };

            set(world.run_until(0), first);
            set(world.run_until(1200), &Credential::UnloadedLogin);
            set(world.restart_tracker().run_until(1500), first);
            set(world.run_until(1800), second);
            log_in(world.run_until(2400));
            let is_resolved = |(headline, _): &(String, String)| headline.starts_with("RESOLVED");
            assert!(!world.messages.iter().any(is_resolved), "{}", world.log);

            assert_story(&mut world, "m0", 2400, 4);
            assert_eq!(pages(&world), 0, "{}", world.log);
        }
    }
}

#[test]
fn an_ended_login_does_not_delay_the_resolution_of_a_page() {
    let mut world = failing(TWO, Upstream5xx);
    world.run_until(300).fleet.credential = Credential::LoginEnded {
        detail: "invalid_grant".into(),
        url: None,
        is_revoked: true,
    };
    world.fleet.logins.ended.insert("m0".into());

    let World { messages, log, .. } = world.run_until(2400);
    let kinds = messages.iter().map(|(headline, _)| &headline[..4]);
    assert_eq!(Vec::from_iter(kinds), ["CRIT", "RESO", "WARN"], "{log}");
    assert!(messages[2].0.contains("login has ended"), "{log}");
}

#[test]
fn probes_from_before_the_first_login_do_not_warn() {
    for agents in FLEETS {
        for (login_at, is_late) in [(-570, false), (0, false), (300, true)] {
            let mut world = World::new(agents, 1, 0, move |_, _, second| {
                Network::with(&[(A, (second < login_at).then_some(Reason::AuthRequired))])
            });
            world.fleet.credential = Credential::AwaitingLogin;

            log_in(world.run_until(login_at));
            world.run_until(1200);

            assert_eq!(!world.messages.is_empty(), is_late, "{}", world.log);
        }
    }
}

#[test]
fn an_edit_is_not_suspected_once_a_probe_has_succeeded() {
    for (edited_at, is_suspected) in [(-300, false), (-1, true)] {
        let mut world = failing(TWO, Upstream5xx);
        world.run_until(edited_at);
        world.fleet.edit = Some(MonitorEdit::new(Time::from_unix_ms(world.fleet.now), None));

        world.run_until(300);

        let timeline = &world.incidents[&1].timeline;
        assert_eq!(
            timeline.iter().any(|entry| entry.text.contains("edited")),
            is_suspected,
            "{timeline:?}"
        );
    }
}

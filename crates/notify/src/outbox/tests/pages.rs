//! New attention reaches the destination, and every alert ends.

use api_types::deliveries::ChannelState;

use super::*;

fn pager() -> World {
    World::new(&["pagerduty"], &[])
}

#[test]
fn an_acknowledged_warning_that_becomes_critical_pages_under_a_new_key() {
    let mut world = World::new(&["pagerduty"], &[json!({ "channels": ["pagerduty"] })]);
    let id = world.open(WARNING, &["docs"]);
    world.run(40);
    world.acknowledge(id);
    world.set_severity(id, CRITICAL);
    assert_eq!(world.services.pages, ["k warning", "k critical"]);
    let actions = world.services.column("", "/event_action");
    assert_eq!(actions, ["trigger", "acknowledge", "trigger", "resolve"]);
    assert_eq!(world.services.open(), ["k"]);
    world.resolve(id);
    assert_eq!(world.services.open(), [""; 0]);
}

#[test]
fn only_a_raise_or_an_escalation_pages_again() {
    let escalate = json!({ "after": "15m", "channels": ["pagerduty"] });
    let route = json!({ "channels": ["pagerduty"], "escalate": escalate });
    let mut world = World::new(&["pagerduty"], &[route]);
    let id = world.open(CRITICAL, &["docs"]);
    world.note(id);
    world.change(id, |it, _| it.members.push(member("shop", CRITICAL)));
    world.run(300);
    world.restart();
    world.run(300);
    assert_eq!(world.services.pages.len(), 1);
    world.raise(id);
    assert_eq!(world.services.pages.len(), 2);
    world.run(7200);
    assert_eq!(world.services.pages.len(), 3);
    assert_eq!(world.services.open(), ["k"]);
}

#[test]
fn a_channel_that_heard_of_a_recovery_hears_that_the_failure_is_back() {
    let mut world = World::new(&["slack"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(100);
    world.recover(id, 0);
    world.acknowledge(id);
    world.run(10);
    assert!(world.last_text("slack").starts_with("RECOVERING"));
    world.change(id, |it, _| {
        (it.members[0].state, it.members[0].until) = (MemberState::Failing.into(), None);
    });
    world.run(5);
    assert!(world.last_text("slack").starts_with("CRITICAL"));
}

#[test]
fn a_raise_does_not_postpone_an_escalation() {
    let escalate = json!({ "after": "15m", "channels": ["pagerduty"] });
    let route = json!({ "channels": ["slack"], "escalate": escalate });
    let mut world = World::new(&["pagerduty", "slack"], &[route]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(800);
    world.raise(id);
    assert!(world.services.pages.is_empty());
    world.run(100);
    assert_eq!(world.services.pages, ["k critical"]);
}

#[test]
fn a_raise_keeps_the_labels_by_which_alertmanager_routes() {
    let mut world = World::new(&["alertmanager"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.change(id, |it, _| it.members.push(member("shop", CRITICAL)));
    world.raise(id);
    let (_, alerts) = world.services.received.last().unwrap();
    assert_eq!(alerts[0]["labels"]["team"], "docs");
    assert_ne!(alerts[0]["labels"], alerts[1]["labels"]);
}

#[test]
fn a_team_is_not_told_about_the_incident_that_its_monitor_has_left() {
    let route = json!({ "match": { "labels": { "team": "shop" } }, "channels": ["pagerduty"] });
    let silent = json!({ "match": { "monitors": ["docs"] }, "channels": [] });
    let mut world = World::new(&["pagerduty"], &[route, silent]);
    let id = world.open(CRITICAL, &["docs"]);
    world.change(id, |it, now| {
        let mut moved = member("shop", CRITICAL);
        (moved.state, moved.until) = (MemberState::Moved.into(), Some(now));
        it.members.push(moved);
    });
    world.run(600);
    world.resolve(id);
    assert_eq!(world.services.received, []);
}

#[test]
fn two_channels_with_one_routing_key_have_separate_alerts() {
    let critical = json!({ "match": { "min_severity": "critical" }, "channels": ["pagerduty"] });
    let mut both = resources(&["pagerduty"], &[critical, json!({ "channels": ["all"] })]);
    let all = Resource::new("all", both.channels["pagerduty"].spec.clone(), START);
    both.channels.insert("all".to_owned(), Arc::new(all));
    let mut world = pager();
    world.configure(both);
    let id = world.open(CRITICAL, &["docs"]);
    world.set_severity(id, WARNING);
    assert_eq!(world.services.open(), ["k"]);
}

#[test]
fn every_key_is_resolved_whichever_requests_fail() {
    let replies = [Some(202), None, Some(400), Some(404)];
    for (case, restarts) in (0..replies.len().pow(4)).flat_map(|it| [(it, false), (it, true)]) {
        let mut world = pager();
        let script = (0..4).map(|digit| replies[case / replies.len().pow(digit) % replies.len()]);
        world.services.script = script.collect();
        let id = world.open(CRITICAL, &["docs"]);
        for _ in 0..2 {
            world.raise(id);
            if restarts {
                world.restart();
            }
        }
        if case.count_ones().is_multiple_of(2) {
            world.run(600);
            assert_eq!(world.services.open(), ["k"], "{case}");
        }
        world.resolve(id);
        world.run(900);
        assert_eq!(world.services.open(), [""; 0], "{case}");
        assert!(world.outbox.tracked_incidents().is_empty(), "{case}");
    }
}

#[test]
fn a_trigger_whose_result_was_lost_in_a_crash_is_resolved() {
    let mut world = pager();
    let id = world.create(CRITICAL, &["docs"]);
    for _ in 0..3 {
        let incident = world.incidents.get_mut(&id).unwrap();
        incident.raised_at = Time::from_unix_ms(world.now);
        world
            .outbox
            .handle_incident(id, Some(incident.clone()), world.now);
        assert!(world.step());
        world.now += 1000;
        world.restart();
    }
    world.resolve(id);
    assert_eq!(world.services.open(), [""; 0]);
}

#[test]
fn an_alert_that_was_stored_without_pages_keeps_its_key() {
    let mut world = pager();
    let id = world.create(CRITICAL, &["docs"]);
    let key = format!("parallax-incident-1-{START}");
    world.services.post(
        "",
        &json!({ "routing_key": "k", "event_action": "trigger", "dedup_key": key }),
    );
    // The destination is the first 6 bytes of the SHA-256 of `pagerduty k`, in base64.
    let thread = json!({
        "is_open": true, "severity": "critical", "impact": 2, "has_grown": false,
        "monitors": ["docs"], "sent_at": START, "alerted_at": START,
        "state": { "destination": "M2ZiRUpW", "is_open": true, "is_critical": true },
    });
    let raised = Time::from_unix_ms(START);
    let tracked =
        json!({ "threads": { "pagerduty": thread }, "raised": raised, "raised_at": START });
    let health = json!({ "version": [START, 1], "last_success_at": START, "rejected": [] });
    for (table, key, value) in [
        (Table::Incidents, "1", tracked),
        (Table::Channels, "pagerduty", health),
    ] {
        world
            .disk
            .insert((table, key.to_owned()), value.to_string().into_bytes());
    }
    world.restart();
    world.run(3600);
    assert!(world.requests.is_empty());
    world.acknowledge(id);
    world.resolve(id);
    assert_eq!(
        world.services.column("", "/event_action"),
        ["trigger", "acknowledge", "resolve"]
    );
    assert_eq!(world.services.column("", "/dedup_key"), [&key; 3]);
}

#[test]
fn a_raise_is_a_new_alert_for_every_other_type() {
    let mut world = World::new(&["a", "alertmanager", "slack"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.note(id);
    world.run(100);
    world.raise(id);
    let keys = world.services.column("", "/data/alert_key");
    assert!(
        keys.len() == 3 && keys[0] == keys[1] && keys[1] != keys[2],
        "{keys:?}"
    );
    let bodies = || world.services.received.iter().map(|(_, body)| body);
    let pages: Vec<_> = bodies()
        .filter_map(|it| it["is_new_page"].as_bool())
        .collect();
    assert_eq!(pages, [true, false, true]);
    let alerts: Vec<_> = bodies().filter(|it| it.is_array()).collect();
    let (first, last) = (alerts[0], alerts[alerts.len() - 1]);
    assert_ne!(last[0]["labels"], first[0]["labels"]);
    assert_eq!(last[1]["labels"], first[0]["labels"]);
    assert_eq!(last[1]["endsAt"], json!(Time::from_unix_ms(world.now)));
}

#[test]
fn an_alert_outlasts_a_stopped_coordinator() {
    let mut world = World::new(&["alertmanager"], &[]);
    world.open(CRITICAL, &["docs"]);
    let next_day = Time::from_unix_ms(START + 24 * 3600 * 1000);
    assert_eq!(world.services.received[0].1[0]["endsAt"], json!(next_day));
}

#[test]
fn a_replaced_alert_ends_after_a_long_failure_of_alertmanager() {
    let mut world = World::new(&["alertmanager"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    let first = world.services.received[0].1[0]["labels"].clone();

    world.services.script.extend([Some(503); 1000]);
    world.raise(id);
    let replaced_at = world.now;
    world.run(900);
    world.services.script.clear();
    world.services.received.clear();
    world.run(300);

    let ended = &world.services.received[0].1[1];
    assert_eq!(ended["labels"], first);
    let ends_at: Time = serde_json::from_value(ended["endsAt"].clone()).unwrap();
    assert!((replaced_at..world.now).contains(&ends_at.unix_ms()));
}

#[test]
fn warnings_do_not_push_a_critical_page_into_a_digest() {
    let mut world = World::new(&["slack"], &[]);
    let ids: Vec<u64> = (0..15).map(|_| world.open(WARNING, &["docs"])).collect();
    world.run(45);
    let new = world.open(CRITICAL, &["shop"]);
    world.set_severity(ids[14], CRITICAL);
    world.run(2);
    let latest = world.requests.iter().rev().take(2);
    assert_eq!(
        latest.map(|it| it.incident().id).collect::<Vec<_>>(),
        [ids[14], new]
    );
}

#[test]
fn a_page_arrives_within_two_minutes_of_the_end_of_any_fault() {
    for channel in ["a", "alertmanager", "pagerduty", "slack"] {
        for status in [301, 400, 401, 404, 410, 429, 503] {
            // Retries end after a day, but not for an incident that is still open.
            let longest = if (channel, status) == ("a", 503) {
                90_000
            } else {
                400
            };
            for seconds in [10, longest] {
                let mut world = World::new(&[channel], &[]);
                world.services.broken =
                    [("k", status), ("https://127.0.0.1:9/hook", status)].into();
                for _ in 0..3 {
                    world.open(CRITICAL, &["docs"]);
                }
                world.run(seconds);
                world.restart();
                world.services.broken.clear();
                world.run(120);
                let case = format!("{channel} {status} {seconds}");
                assert!(world.accepted(channel).len() >= 3, "{case}");
                let health = world.health();
                assert_eq!(health.state, ChannelState::Ok, "{case}");
                assert_eq!((health.pending, health.dead), (0, 0), "{case}");
            }
        }
    }
}

#[test]
fn a_disabled_channel_is_tried_once_a_minute() {
    let mut world = pager();
    world.services.broken.insert("k", 403);
    for _ in 0..20 {
        world.open(CRITICAL, &["docs"]);
    }
    world.run(600);
    assert_eq!(world.requests.len(), 11);
    assert_eq!(world.health().state, ChannelState::Disabled);
}

#[test]
fn a_long_retry_after_holds_the_next_page_for_two_minutes() {
    let mut world = World::new(&["a"], &[]);
    let (after, error) = (
        Some(std::time::Duration::from_secs(80_000)),
        "429".to_owned(),
    );
    world.replies.insert("a", Outcome::Retry { after, error });
    world.open(CRITICAL, &["docs"]);
    world.replies.clear();
    world.open(CRITICAL, &["shop"]);
    world.run(600);
    assert_eq!(world.log("a"), ["opened@120", "opened@120"]);
}

#[test]
fn a_backlog_of_retries_does_not_delay_a_new_page() {
    let mut world = pager();
    world.services.broken.insert("k", 503);
    for _ in 0..300 {
        world.open(CRITICAL, &["docs"]);
    }
    world.run(400);
    world.services.broken.clear();
    let id = world.open(CRITICAL, &["shop"]);
    world.run(1);
    assert_eq!(world.accepted("pagerduty")[0].incident().id, id);
}

#[test]
fn an_acknowledgement_does_not_swallow_an_update() {
    let mut world = pager();
    let id = world.open(CRITICAL, &["docs"]);
    world.change(id, |it, _| it.members.push(member("shop", CRITICAL)));
    world.run(50);
    world.acknowledge(id);
    world.run(120);
    let failing = world.services.column("", "/payload/custom_details/Failing");
    assert_eq!(failing, ["docs and shop"]);
    assert_eq!(world.services.pages.len(), 1);
}

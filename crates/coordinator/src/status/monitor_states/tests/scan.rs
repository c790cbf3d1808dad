//! Readers of all monitors do not block evidence ingestion.

use super::*;

fn add_monitor(fixture: &Fixture, name: &str) {
    let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    spec.regions = vec!["eu".into()];
    let monitor = Monitor {
        id: name.parse().unwrap(),
        generation: 1,
        spec,
    };
    fixture.states.set(&monitor, fixture.now);
}

/// Returns a fixture with 100 monitors whose names sort before `docs`.
fn crowded_fixture() -> Fixture {
    let fixture = fixture();
    (0..100).for_each(|n| add_monitor(&fixture, &format!("a{n:02}")));
    fixture
}

#[test]
fn evidence_is_applied_while_a_scrape_is_paused() {
    let fixture = crowded_fixture();
    let identity = identity("a");
    let (context, record) = (
        fixture.context(&identity, true),
        fixture.record(&Outcome::Ok),
    );
    let mut results_of_docs = 0;
    fixture.states.for_each_region(fixture.now, |row| {
        assert!(
            !fixture.states.state.is_locked(),
            "locked at {}",
            row.monitor
        );
        if &*row.monitor == "a50" {
            fixture.states.apply_outcome(&context, &record).unwrap();
        } else if &*row.monitor == "docs" {
            results_of_docs = row.counters.results().len();
        }
    });
    assert_eq!(results_of_docs, 1, "`docs` is copied after the outcome");
}

#[test]
fn scan_visits_each_remaining_monitor_once_when_monitors_change() {
    let fixture = crowded_fixture();
    let mut scan = fixture.states.scan(|name, _, _| name.to_owned());
    let mut names: Vec<String> = scan.by_ref().take(16).collect();
    fixture.states.remove("a15");
    fixture.states.remove("a70");
    add_monitor(&fixture, "z");
    names.extend(scan);
    let numbered = (0..100).filter(|n| *n != 70).map(|n| format!("a{n:02}"));
    let expected: Vec<String> = numbered.chain(["docs".into(), "z".into()]).collect();
    assert_eq!(names, expected);
}

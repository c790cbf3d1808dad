use model::MonitorDefinition;

use super::*;

fn monitor(name: &str, team: &str) -> Monitor {
    let mut spec = MonitorDefinition::new("https://mcp.example.com/mcp".parse().unwrap());
    spec.labels.insert("team".to_owned(), team.to_owned());
    Monitor {
        id: name.parse().unwrap(),
        generation: 1,
        spec,
    }
}

fn summary(verdict: Verdict) -> Summary {
    Summary {
        verdict,
        ..Summary::unknown(7)
    }
}

/// Returns a table in which each of `names` is up.
fn table(names: &[&str]) -> Arc<Summaries> {
    let summaries = Arc::<Summaries>::default();
    for name in names {
        summaries.declare(&monitor(name, "search"), 1);
        summaries.update(name, summary(Verdict::Up));
    }
    summaries
}

fn count(summaries: &Summaries, verdict: Verdict) -> usize {
    let counts = summaries.counts().into_iter();
    let matching = counts.filter(|(class, _)| class.verdict == verdict);
    matching.map(|(_, count)| count).sum()
}

#[test]
fn counts_and_indexes_follow_updates_and_deletions() {
    let summaries = table(&["a", "b", "c"]);
    let troubled = Summary {
        is_drifting: true,
        certificate_expires_at: Some(100),
        ..summary(Verdict::Outage)
    };
    summaries.update("b", troubled.clone());
    summaries.declare(&monitor("b", "billing"), 2);
    assert_eq!(count(&summaries, Verdict::Up), 2);
    assert_eq!(count(&summaries, Verdict::Outage), 1);
    assert_eq!(summaries.drifting().collect::<Vec<_>>(), ["b".into()]);
    let due = 100 - 14 * 86_400 + 540;
    assert_eq!(summaries.expiring(due - 1).count(), 0);
    assert_eq!(summaries.expiring(due).collect::<Vec<_>>(), ["b".into()]);
    let mut edited = monitor("b", "billing");
    edited.spec.expect.certificate_days = Some(30);
    summaries.declare(&edited, 3);
    assert_eq!(summaries.expiring(due - 16 * 86_400).count(), 1);

    summaries.remove("b");
    summaries.update("b", troubled);
    assert!(!summaries.has("b"), "a late update restores nothing");
    assert_eq!(count(&summaries, Verdict::Outage), 0);
    assert_eq!(summaries.expiring(i64::MAX).count(), 0);
    let table = summaries.table.lock();
    assert_eq!((table.drifting.len(), table.labels.len()), (0, 1));
}

#[test]
fn labels_version_changes_only_with_the_labels() {
    let summaries = table(&["a", "b"]);
    let version = summaries.labels_version();
    summaries.declare(&monitor("a", "search"), 2);
    summaries.update("a", summary(Verdict::Up));
    assert_eq!(summaries.labels_version(), version);
    let labels = |name| Arc::clone(&summaries.get(name).unwrap().monitor.labels);
    assert!(Arc::ptr_eq(&labels("a"), &labels("b")));

    summaries.update("a", summary(Verdict::Outage));
    assert_eq!(summaries.labels_version(), version);
    summaries.declare(&monitor("a", "billing"), 2);
    assert_eq!(summaries.labels_version(), version + 1);
}

#[test]
fn each_subscriber_receives_the_latest_summary_once() {
    let summaries = table(&["a", "b", "c"]);
    let (fast, slow) = (summaries.subscribe(), summaries.subscribe());
    assert_eq!((fast.drain(2).len(), fast.drain(2).len()), (2, 1));
    summaries.update("a", summary(Verdict::Up));
    summaries.update("b", summary(Verdict::Degraded));
    summaries.update("b", summary(Verdict::Outage));
    summaries.update("c", summary(Verdict::Outage));
    summaries.remove("c");
    assert_eq!(fast.drain(9), [("b".into(), summary(Verdict::Outage))]);
    assert_eq!(fast.drain(9), []);
    assert_eq!(slow.drain(9).len(), 2);

    drop(slow);
    summaries.update("a", summary(Verdict::Outage));
    assert_eq!(summaries.table.lock().subscribers.len(), 1);
}

#[test]
fn stale_row_is_unknown_until_its_next_update() {
    let summaries = table(&["a"]);
    let shard = monitor("a", "search").id.shard();
    summaries.mark_stale(|lost| lost != shard);
    assert_eq!(count(&summaries, Verdict::Up), 1);
    summaries.mark_stale(|lost| lost == shard);
    assert_eq!(count(&summaries, Verdict::Unknown), 1);
    assert_eq!(summaries.get("a").unwrap().summary, summary(Verdict::Up));
    summaries.update("a", summary(Verdict::Up));
    assert_eq!(count(&summaries, Verdict::Up), 1);
}

#[test]
fn passes_visit_every_row_once_across_batches() {
    let names: Vec<String> = (0..=2 * BATCH_SIZE).map(|n| format!("m{n:04}")).collect();
    let summaries = table(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let rows = summaries.rows().map(|row| row.monitor.name.to_string());
    assert_eq!(rows.collect::<Vec<_>>(), names);
    let up = summaries.names_in(summaries.counts()[0].0);
    assert_eq!(up.map(|name| name.to_string()).collect::<Vec<_>>(), names);
}

#[test]
fn candidates_come_from_the_most_selective_index() {
    let summaries = table(&["a", "b", "c", "d", "e"]);
    summaries.declare(&monitor("d", "billing"), 2);
    summaries.update("e", summary(Verdict::Degraded));
    summaries.update("c", summary(Verdict::Outage));
    let find = |after, verdicts: &[Verdict], team: Option<&str>| {
        let labels = team.map(|team| ("team", team)).into_iter();
        let verdicts = verdicts.iter().copied().collect();
        summaries.candidates(after, &verdicts, labels, 2).concat()
    };
    let bad = [Verdict::Outage, Verdict::Degraded];
    assert_eq!(find("a", &[], None), "bc");
    assert_eq!(find("", &bad, Some("search")), "ce");
    assert_eq!(find("c", &bad, None), "e");
    assert_eq!(find("", &[Verdict::Up], Some("billing")), "d");
    assert_eq!(find("b", &[], Some("search")), "ce");
    summaries.remove("d");
    assert_eq!(find("", &[], Some("billing")), "");
}

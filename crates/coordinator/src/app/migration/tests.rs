use store::MemoryStore;

use super::incidents::{HEAD, ROWS, TRACKS};
use super::*;
use crate::credentials::disclosure_log::DisclosureLog;

const SUMMARY: &str = "Connection refused, seen by 2 of 3 independent agents. Check the port";

async fn store_with(rows: &[(Collection, &str, Value)]) -> DynStore {
    let store = DynStore::new(MemoryStore::new(0));
    put(&store, rows).await;
    store
}

async fn put(store: &DynStore, rows: &[(Collection, &str, Value)]) {
    let mut transaction = Transaction::new();
    for (collection, id, row) in rows {
        transaction = transaction.put(*collection, *id, row.to_string().into_bytes());
    }
    assert!(store.commit(transaction).await.unwrap().is_committed());
}

async fn read(store: &DynStore, collection: Collection, id: &str) -> Value {
    let row = store.read_entry(collection, id).await.unwrap();
    row.map_or(Value::Null, |row| serde_json::from_slice(&row).unwrap())
}

/// Returns the fields that the migration reads of a member from release 0.5.0.
fn member(headline: &str, since: u64) -> Value {
    let details = json!({ "headline": headline, "summary": SUMMARY });
    json!({ "monitor": {}, "since": since, "details": details, "worst": ["outage", details] })
}

fn header() -> Value {
    let why = "It fails. This is weak evidence, because one agent is left. Add another";
    json!({ "kind": "availability", "is_final": true, "evidence": { "why": why } })
}

#[tokio::test]
async fn member_gets_the_facts_in_its_sentences() {
    let old = member("fails for some of its users", 5);
    let store = store_with(&[(ROWS, "1 h", header()), (ROWS, "1 m docs", old)]).await;
    run(&store).await.unwrap();

    let member = read(&store, ROWS, "1 m docs").await;
    assert_eq!(member["plurals"]["worst"], "fail for some of their users");
    let facts = json!({
        "witnesses": { "failing": 2, "total": 3 }, "remark": "Check the port", "ended_by_edit": false,
        "weak_evidence": "This is weak evidence, because one agent is left",
        "weak_evidence_cause": "one agent is left",
    });
    assert_eq!(member["facts"], json!({ "present": facts, "worst": facts }));
}

#[test]
fn old_headlines_get_their_plurals() {
    for (headline, plural) in [
        ("is down in eu", Some("are down in eu")),
        (
            "has a change to its tool list",
            Some("have a change to their tool list"),
        ),
        (
            "needs access for its probes",
            Some("need access for their probes"),
        ),
        ("no longer resolves in eu", Some("no longer resolve in eu")),
        ("drops requests", None),
    ] {
        let found = sentences::plural(&json!(headline));
        assert_eq!(found.as_deref(), plural);
    }
}

#[tokio::test]
async fn member_joins_after_the_notes_that_were_written_without_it() {
    let entry = |at: u64, event: &str, monitor: Option<&str>| json!({ "at": at, "event": event, "monitor": monitor });
    let store = store_with(&[
        (ROWS, "1 h", header()),
        (ROWS, "1 m bank", member("is down", 10)),
        (ROWS, "1 m docs", member("is down", 10)),
        (ROWS, "1 m late", member("is down", 50)),
        (ROWS, "1 t 1", entry(10, "opened", Some("docs"))),
        (ROWS, "1 t 2", entry(20, "note", None)),
        (ROWS, "1 t 3", entry(30, "joined", Some("bank"))),
        // A full timeline has dropped the entries between these, with the one about `late`.
        (ROWS, "1 t 6", entry(40, "note", None)),
        (ROWS, "1 t 9", entry(60, "note", None)),
    ])
    .await;
    run(&store).await.unwrap();

    for (name, entry) in [("docs", 1), ("bank", 3), ("late", 6)] {
        let member = read(&store, ROWS, &format!("1 m {name}")).await;
        assert_eq!(member["joining"]["entry"], entry, "{name}");
    }
}

#[tokio::test]
async fn former_subjects_and_dismissals_are_replaced() {
    let mut of_mesh = member("No agent works", 5);
    of_mesh["monitor"] = Value::Null;
    let store = store_with(&[
        (ROWS, "1 h", json!({ "kind": "mesh", "is_final": false })),
        (ROWS, "1 m agents", of_mesh),
        (ROWS, "2 h", json!({ "kind": "mesh", "is_final": false })),
        (ROWS, "2 m agents", member("has no live agent", 5)),
        (TRACKS, "contract a", json!([{}, { "Dismissed": {} }])),
        (
            HEAD,
            "head",
            json!({ "last_id": 2, "is_synchronised": true }),
        ),
    ])
    .await;
    run(&store).await.unwrap();

    let rows = store.entries_page(ROWS, "", None, 9).await.unwrap();
    let keys = Vec::from_iter(rows.into_iter().map(|(key, _)| key));
    assert_eq!(keys, ["1 h", "1 m all agents", "2 h", "2 m agents"]);
    assert_eq!(read(&store, TRACKS, "contract a").await, Value::Null);
    assert_eq!(
        read(&store, HEAD, "head").await,
        json!({ "last_id": 2, "is_synchronised": false })
    );
}

#[tokio::test]
async fn queued_messages_do_not_turn_into_recoveries() {
    let entry = |id: u64, title: &str, is_resolved: bool| json!({ "id": id, "title": title, "is_resolved": is_resolved });
    let entries = [
        entry(1, "a is down", true),
        entry(2, "b is down (closed without a recovery)", true),
        entry(3, "c is down", false),
    ];
    let open = json!({ "timeline": [{ "text": "it is no longer critical" }] });
    let store = store_with(&[
        (
            MESSAGES,
            "1",
            json!({ "event": { "digest": { "incidents": entries } } }),
        ),
        (
            MESSAGES,
            "2",
            json!({ "event": { "incident": { "change": "resolved", "incident": open } } }),
        ),
    ])
    .await;
    run(&store).await.unwrap();

    assert_eq!(read(&store, MESSAGES, "1").await["recovered"], json!([1]));
    assert_eq!(
        read(&store, MESSAGES, "2").await["channel_ending"],
        "not_critical"
    );
}

#[tokio::test]
async fn log_of_sent_secrets_continues() {
    let times = |last_ms: u64| json!({ "first_ms": 5, "last_ms": last_ms, "generation": 1 });
    let store = store_with(&[
        (
            Kind::SecretsSent.into(),
            "eu-1",
            json!({ "docs": times(6), "shop": times(6) }),
        ),
        (DISCLOSURES, "eu-1/docs", times(9)),
    ])
    .await;
    run(&store).await.unwrap();

    let log = DisclosureLog::open(&store, "eu-1").await.unwrap();
    let last = log
        .monitors()
        .map(|(name, times)| (name.as_str(), times.last_ms));
    assert_eq!(Vec::from_iter(last), [("docs", 9), ("shop", 6)]);
}

/// A kill leaves some batches migrated, and no record of the migration.
#[tokio::test]
async fn interrupted_migration_starts_again_with_the_same_result() {
    let ids = (0..3 * BATCH_SIZE).map(|id| [format!("{id:04} h"), format!("{id:04} m docs")]);
    let ids = Vec::from_iter(ids);
    let rows = ids.iter().flat_map(|[header_id, member_id]| {
        [
            (ROWS, header_id.as_str(), header()),
            (ROWS, member_id.as_str(), member("is down", 5)),
        ]
    });
    let old = Vec::from_iter(rows);
    let store = store_with(&old).await;
    run(&store).await.unwrap();
    let complete = store.entries_page(ROWS, "", None, old.len()).await.unwrap();

    put(&store, &old[2 * BATCH_SIZE..]).await;
    let _ = store
        .commit(MIGRATIONS.delete(Transaction::new(), NAME))
        .await
        .unwrap();
    assert_ne!(
        store.entries_page(ROWS, "", None, old.len()).await.unwrap(),
        complete
    );
    run(&store).await.unwrap();
    assert_eq!(
        store.entries_page(ROWS, "", None, old.len()).await.unwrap(),
        complete
    );
}

#[tokio::test]
async fn rows_that_cannot_be_read_stay_as_they_are() {
    let rows = [
        (ROWS, "1 h", json!(7)),
        (ROWS, "1 m docs", json!("text")),
        (
            TRACKS,
            "a",
            json!([1, { "Pending": { "observation": { "signal": { "Failing": 3 } } } }]),
        ),
        (
            MESSAGES,
            "1",
            json!({ "event": 1, "facts": { "docs": [] } }),
        ),
        (Kind::SecretsSent.into(), "eu-1", json!([])),
    ];
    let store = store_with(&rows).await;
    run(&store).await.unwrap();

    for (collection, id, row) in rows {
        assert_eq!(read(&store, collection, id).await, row);
    }
}

use futures_util::FutureExt as _;
use store::MemoryStore;

use super::scan::PAGE_SIZE;
use super::*;

const NUMBERS: Table<usize> = Table::named("numbers", OnCorrupt::Skip);

async fn store_with(collection: Collection, entries: &[(&str, &str)]) -> DynStore {
    let store = DynStore::new(MemoryStore::new(0));
    let put =
        |all: Transaction, (id, text): &(&str, &str)| all.put(collection, *id, (*text).into());
    let transaction = entries.iter().fold(Transaction::new(), put);
    assert!(store.commit(transaction).await.unwrap().is_committed());
    store
}

#[tokio::test]
async fn stores_plain_json_under_the_given_id() {
    let store = store_with(NUMBERS.collection(), &[("old", "1")]).await;
    let transaction = NUMBERS.put(Transaction::new(), "new", &2).unwrap();
    let outcome = store.commit(NUMBERS.delete(transaction, "old")).await;
    assert!(outcome.unwrap().is_committed());
    let stored = store.entries_page(Collection::named("numbers"), "", None, 9);
    assert_eq!(stored.await.unwrap(), [("new".into(), b"2".to_vec())]);
    assert_eq!(NUMBERS.get(&store, "new").await, Ok(Some(2)));
    assert_eq!(NUMBERS.get(&store, "old").await, Ok(None));
}

#[tokio::test]
async fn scan_returns_each_row_of_the_prefix_once_at_every_page_boundary() {
    for count in [0, 1, PAGE_SIZE - 1, PAGE_SIZE, PAGE_SIZE + 1, 2 * PAGE_SIZE] {
        let store = store_with(NUMBERS.collection(), &[("a", "0"), ("c", "0")]).await;
        let rows: Vec<_> = (0..count).map(|n| (format!("b{n:05}"), n)).collect();
        let put = |all, (id, n): &(String, usize)| NUMBERS.put(all, id, n).unwrap();
        let transaction = rows.iter().fold(Transaction::new(), put);
        assert!(store.commit(transaction).await.unwrap().is_committed());
        let all: Vec<_> = NUMBERS.scan(&store, "b").collect().await.unwrap();
        assert_eq!(all, rows);
        let rest = NUMBERS.scan(&store, "b").after(Some("b00000".to_owned()));
        let rest: Vec<_> = rest.collect().await.unwrap();
        assert_eq!(rest, rows[count.min(1)..]);
    }
}

#[tokio::test]
async fn corrupt_row_is_absent_and_no_secret_is_logged() {
    let entries = [("a", "1"), ("b", "\"s3cret\""), ("c", "3")];
    let store = store_with(NUMBERS.collection(), &entries).await;
    for on_corrupt in [OnCorrupt::Skip, OnCorrupt::Ignore] {
        let table: Table<usize> = Table::named("numbers", on_corrupt);
        assert_eq!(table.get(&store, "b").await, Ok(None));
        let all: Vec<_> = table.scan(&store, "").collect().await.unwrap();
        assert_eq!(all, [("a".to_owned(), 1), ("c".to_owned(), 3)]);
    }
    for (table, quotes_the_value) in [(NUMBERS, true), (NUMBERS.with_secrets(), false)] {
        let error = serde_json::from_str::<usize>(entries[1].1).unwrap_err();
        assert_eq!(table.describe(&error).contains("s3cret"), quotes_the_value);
    }
}

#[tokio::test]
async fn update_does_not_lose_a_concurrent_write() {
    for table in [NUMBERS, Table::builtin(Kind::Trace, OnCorrupt::Skip)] {
        let store = store_with(table.collection(), &[("n", "1")]).await;
        let mut seen = Vec::new();
        let increment = |old: Option<usize>| {
            if seen.is_empty() {
                let other = table.put(Transaction::new(), "n", &10).unwrap();
                let outcome = store.commit(other).now_or_never().unwrap();
                assert!(outcome.unwrap().is_committed());
            }
            seen.push(old);
            old.map(|n| n + 1)
        };
        assert_eq!(table.update(&store, "n", increment).await, Ok(Some(11)));
        assert_eq!(seen, [Some(1), Some(10)]);
        assert_eq!(table.get(&store, "n").await, Ok(Some(11)));
        assert_eq!(table.update(&store, "n", |_| None).await, Ok(None));
        assert_eq!(store.read_entry(table.collection(), "n").await, Ok(None));
    }
}

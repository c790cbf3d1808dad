//! Tests against a real PostgreSQL server, which each test starts for itself.

mod blocks;
mod faults;
mod hosting;
mod leases;
mod opening;
mod proxy;
mod rotation;

use std::cell::Cell;
use std::time::Duration;

use delivery::Applied;
use model::{MonitorDefinition, MonitorId};
use store::{Batch, PIECE_MS, Position, Provenance, Store as _, StoreError};
use tokio::runtime::Handle;

use crate::testing::Server;
use crate::{Options, PostgresStore};

fn options() -> Options {
    Options {
        flush_interval: Duration::from_millis(20),
        ..Options::default()
    }
}

async fn open_with(server: &Server, url: &str, options: Options) -> PostgresStore {
    PostgresStore::connect(&url.parse().unwrap(), &server.key_file(), options)
        .await
        .unwrap()
}

async fn open(server: &Server) -> PostgresStore {
    open_with(server, &server.url(), options()).await
}

/// Opens a store that, after its first flush, writes evidence only on request.
async fn open_lazy(server: &Server, url: &str) -> PostgresStore {
    let options = Options {
        flush_interval: Duration::from_secs(3600),
        ..options()
    };
    let store = open_with(server, url, options).await;
    let fence = store.take_shard(255).await.unwrap();
    let empty = Batch {
        records: Vec::new(),
        ..batch(255, 0)
    };
    let other = Provenance {
        spool_epoch: 2,
        ..empty.provenance.clone()
    };
    let position = store
        .append(
            fence,
            Batch {
                provenance: other,
                ..empty
            },
        )
        .await
        .unwrap();
    durable(&store, position).await;
    store
}

fn id(name: &str) -> MonitorId {
    name.parse().unwrap()
}

fn spec() -> MonitorDefinition {
    MonitorDefinition::new("https://a.test/mcp".parse().unwrap())
}

/// Returns a batch of hour 1 with the record `seq`, after which all up to `seq` are applied.
fn batch(lane: u16, seq: u64) -> Batch {
    Batch {
        provenance: Provenance {
            agent: "agent".to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            spool_epoch: 1,
            boot_id: "boot".to_owned(),
            sent_at_us: seq,
            received_at_ms: PIECE_MS + seq,
        },
        lane,
        applied: Applied::new(seq + 1, Vec::new()).unwrap(),
        records: vec![(seq, vec![7; 40])],
    }
}

/// Returns the sequence numbers of all stored records, in key order.
async fn stored(store: &PostgresStore) -> Vec<u64> {
    let batches = retry(async || store.evidence(0, None, usize::MAX).await).await;
    batches
        .iter()
        .flat_map(|batch| &batch.records)
        .map(|(seq, _)| *seq)
        .collect()
}

async fn eventually<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(45), future)
        .await
        .unwrap()
}

async fn durable(store: &PostgresStore, position: Position) {
    eventually(store.durable().wait_for(|durable| *durable >= position))
        .await
        .unwrap();
}

/// Repeats a call until it succeeds. Every error must be retryable.
async fn retry<T>(call: impl AsyncFn() -> Result<T, StoreError>) -> T {
    eventually(async {
        loop {
            match call().await {
                Ok(value) => return value,
                Err(error) => assert!(error.is_retryable(), "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await
}

/// Waits until a query, run as the superuser, returns `expected`.
async fn wait_for_sql(server: &Server, query: &str, expected: &str) {
    eventually(async {
        while server.sql("parallax", query).unwrap() != expected {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

/// Returns a function that opens a store on a new database.
fn fresh_stores(server: &Server) -> impl Fn(usize) -> PostgresStore {
    let count = Cell::new(0);
    move |feed_capacity| {
        let url = server
            .create_database(&format!("db{}", count.replace(count.get() + 1)))
            .unwrap();
        let options = Options {
            feed_capacity,
            ..options()
        };
        tokio::task::block_in_place(|| Handle::current().block_on(open_with(server, &url, options)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_the_conformance_suite() {
    for server in Server::each_version() {
        let fresh = fresh_stores(&server);
        store::conformance::all(|| fresh(store::DEFAULT_FEED_CAPACITY)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_the_extended_conformance_suite() {
    for server in Server::each_version() {
        let fresh = fresh_stores(&server);
        store::conformance::extended(&fresh).await;
        store::conformance::atomic_monitors(|| fresh(store::DEFAULT_FEED_CAPACITY)).await;
        store::conformance::deletions_in_feed(|| fresh(store::DEFAULT_FEED_CAPACITY)).await;
        store::conformance::batches(|| fresh(store::DEFAULT_FEED_CAPACITY)).await;
    }
}

#[tokio::test]
async fn an_agent_with_a_backlog_does_not_wait_for_the_flush_interval() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open_lazy(&server, &server.url()).await;
    let fence = store.take_shard(0).await.unwrap();
    // The share of an agent's credit that each of three replicas receives.
    let share = 8192 / 3;
    let records = Vec::from_iter((0..share).map(|seq| (seq, vec![7; 40])));
    let position = store
        .append(
            fence,
            Batch {
                records,
                ..batch(0, share - 1)
            },
        )
        .await;
    durable(&store, position.unwrap()).await;
    assert_eq!(stored(&store).await, Vec::from_iter(0..share));
}

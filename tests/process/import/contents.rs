//! Compares an embedded store with its imported copy through the `Store` trait.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use delivery::{Applied, Span};
use model::{MonitorDefinition, MonitorId};
use store::{
    Batch, Collection, EvidenceKey, Kind, PIECE_MS, Provenance, RollupKey, Store, Transaction,
};
use store_postgres::testing::Server;
use store_postgres::{Import, OpenError, PostgresStore};
use store_rocksdb::{Durability, Export, Options, RocksStore};
use window::{Counted, Level, Rollup};

use super::assert_exits;

const COLLECTIONS: [Collection; 5] = [
    Collection::Builtin(Kind::Agent),
    Collection::Builtin(Kind::Surface),
    Collection::Builtin(Kind::Audit),
    Collection::named("one"),
    Collection::named("one-more"),
];
/// Ordinals follow this order, which is not that of the names.
const AGENTS: [&str; 2] = ["us-1", "eu-1"];
/// Ahead of the database's clock, so that identifiers must come from the imported counters.
const SEED: u64 = 1 << 52;
const HOURS: [u32; 2] = [23, 24];

fn open(folder: &Path) -> RocksStore {
    let options = Options {
        durability: Durability::Process,
        seed: SEED,
        secrets_key: None,
    };
    RocksStore::open(folder, &options).unwrap()
}

async fn connect(database: &Server, folder: &Path) -> Result<PostgresStore, OpenError> {
    let (url, key) = (database.url().parse().unwrap(), folder.join("secrets.key"));
    PostgresStore::connect(&url, &key, store_postgres::Options::default()).await
}

#[track_caller]
fn import(database: &Server, folder: &Path, status: i32, message: &str) {
    let (url, data) = (database.url(), folder.to_str().unwrap());
    let args = ["import", "--data-dir", data, "--database-url", &url];
    assert_exits(&args, status, message);
}

fn monitors() -> [MonitorId; 3] {
    ["docs", "docs-2", "shop"].map(|name| name.parse().unwrap())
}

fn spec(round: u64) -> MonitorDefinition {
    let spec = format!(r#"{{"url":"https://a.test/{round}","headers":{{"x-key":"s3cret"}}}}"#);
    serde_json::from_str(&spec).unwrap()
}

fn batch(id: &MonitorId, epoch: u64, hour: u32, seq: u64) -> Batch {
    let (first, end) = (seq + 5, seq + 7);
    Batch {
        provenance: Provenance {
            agent: AGENTS[0].into(),
            region: "us".into(),
            provider: "p".into(),
            spool_epoch: epoch,
            boot_id: "b".into(),
            sent_at_us: seq,
            received_at_ms: u64::from(hour) * PIECE_MS + seq,
        },
        lane: id.lane(),
        applied: Applied::new(seq + 1, vec![Span { first, end }]).unwrap(),
        // Three of these fill a chunk.
        records: vec![(seq, vec![7; 30_000])],
    }
}

/// Writes some of everything. Returns the highest generation, spool epoch, fence, evidence position
/// and feed position that the store issued.
async fn fill(store: &impl Store, round: u64) -> [u64; 5] {
    let epoch = store.spool_epoch(AGENTS[0], 0).await.unwrap();
    let marked = store.mark_spool(AGENTS[0], epoch, round.to_be_bytes().into());
    marked.await.unwrap();
    let (mut generation, mut fence, mut position) = (0, 0, 0);
    for id in monitors() {
        let put = store.put_monitor(&id, spec(round)).await.unwrap();
        generation = put.monitor.generation;
        fence = store.take_shard(id.lane()).await.unwrap();
        let added = store.transition(fence, &id, round, round.to_be_bytes().into());
        assert!(added.await.unwrap());
        for agent in AGENTS {
            store.ordinal(&id, agent).await.unwrap();
        }
        for hour in HOURS {
            for seq in 0..4 {
                let batch = batch(&id, epoch, hour, seq);
                position = store.append(fence, batch).await.unwrap();
            }
            roll_up(store, &id, hour, position).await;
        }
    }
    for collection in COLLECTIONS {
        let value = Some(format!("{collection:?}").into_bytes());
        let write = Transaction::new().write(collection, format!("é\0{round}"), value);
        assert!(store.commit(write).await.unwrap().is_committed());
    }
    let mut durable = store.durable();
    durable.wait_for(|it| *it >= position).await.unwrap();
    let feed = store.feed(0, 100).await.unwrap().entries;
    let name = format!("consumer-{round}");
    let registered = store.register_consumer(&name, feed[0].position);
    registered.await.unwrap();
    let head = feed.last().unwrap().position;
    [generation, epoch, fence, position, head]
}

async fn roll_up(store: &impl Store, id: &MonitorId, hour: u32, position: u64) {
    let lane = id.lane();
    for level in Level::ALL {
        let progress = store.rolled_up(level, hour).await.unwrap();
        let after = BTreeMap::from_iter(progress).remove(&lane).unwrap_or(0);
        let rollups = ["eu", "us"].map(|region| {
            let mut rollup = Rollup::default();
            rollup.results.insert(Counted::Ok, hour.into());
            let key = RollupKey {
                level,
                begin: level.begin(u64::from(hour) * 3600),
                monitor: id.clone(),
                region: region.into(),
            };
            (key, rollup)
        });
        let through = EvidenceKey {
            hour,
            lane,
            position,
        };
        let added = store.roll_up(level, after, through, rollups.into());
        assert!(added.await.unwrap());
    }
}

/// Returns the result of every kind of read, one on each line.
async fn contents(store: &impl Store, epochs: &[u64]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |value: &dyn std::fmt::Debug| lines.push(format!("{value:?}"));
    for monitor in store.monitors().await.unwrap() {
        let id = &monitor.id;
        add(&(&monitor, monitor.spec.headers["x-key"].expose()));
        add(&store.ordinals(std::slice::from_ref(id)).await.unwrap());
        add(&store.transitions(id, 100).await.unwrap());
        for level in Level::ALL {
            add(&store.rollups(level, id, 0, 200_000).await.unwrap());
        }
    }
    for collection in COLLECTIONS {
        add(&store.entries_page(collection, "", None, 100).await.unwrap());
    }
    for agent in AGENTS {
        for epoch in epochs {
            add(&store.spool_mark(agent, *epoch).await.unwrap());
            add(&store.applied(agent, *epoch).await.unwrap());
        }
    }
    for (level, hour) in Level::ALL.into_iter().zip(HOURS.into_iter().cycle()) {
        add(&store.rolled_up(level, hour).await.unwrap());
    }
    add(&store.evidence(0, None, 1000).await.unwrap());
    add(&store.feed(0, 100).await.unwrap());
    add(&store.consumers().await.unwrap());
    lines
}

fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(folder.join("db")).unwrap();
    let paths = paths.map(|found| found.unwrap().path());
    paths
        .map(|path| (path.clone(), std::fs::read(path).unwrap()))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_store_is_copied_whole_after_an_interruption() {
    let Some(database) = Server::start_or_skip() else {
        return;
    };
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let first = fill(&open(folder), 0).await;
    // A restore moves evidence positions far ahead of the database's clock.
    std::fs::create_dir(folder.join("restoring")).unwrap();
    std::fs::rename(folder.join("db"), folder.join("restoring/db")).unwrap();
    store_rocksdb::restored(folder, SEED, None).unwrap();
    let issued = fill(&open(folder), 1).await;
    let epochs = [first[1], issued[1]];
    let expected = contents(&open(folder), &epochs).await;
    let source = files(folder);

    let (export, mut pages) = (Export::open(folder, None).unwrap(), Vec::new());
    let read = export.read(|page| {
        pages.push(page);
        Ok::<_, store::StoreError>(())
    });
    assert_eq!(read, Ok(0));
    let url = database.url().parse().unwrap();
    let unfinished = Import::begin(&url, export.key_file()).await.unwrap();
    for page in pages {
        unfinished.write(page).await.unwrap();
    }
    let refusal = connect(&database, folder).await.unwrap_err().to_string();
    assert!(refusal.contains("was interrupted"), "{refusal}");

    import(&database, folder, 0, "monitors: 3,");
    let late = unfinished.finish(&Default::default()).await;
    assert!(matches!(late, Err(store::StoreError::Fenced { .. })));
    import(&database, folder, 1, "is not empty");
    assert!(files(folder) == source, "the data directory was changed");
    let copy = connect(&database, folder).await.unwrap();
    assert!(contents(&copy, &epochs).await == expected);

    // The SLO counter stores such a position, and counts only what lies above it.
    let idle = *copy.durable().borrow();
    assert!(idle > issued[3]);
    copy.durable().wait_for(|it| *it > idle).await.unwrap();
    for (new, old) in fill(&copy, 2).await.into_iter().zip(issued) {
        assert!(new > old, "{new} is not above {old}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn format_1_is_copied_without_being_upgraded() {
    let Some(database) = Server::start_or_skip() else {
        return;
    };
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let fixture =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/store-rocksdb/fixtures/format-1/.");
    let copied = Command::new("cp")
        .arg("-r")
        .arg(fixture)
        .arg(folder)
        .status();
    assert!(copied.unwrap().success());
    let (key, source) = (folder.join("secrets.key"), files(folder));
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o600)).unwrap();
    let right = std::fs::read(&key).unwrap();
    let mut wrong = [0_u8; 32];
    aws_lc_rs::rand::fill(&mut wrong).unwrap();
    std::fs::write(&key, wrong).unwrap();
    import(&database, folder, 1, "restore the key file");
    std::fs::write(&key, right).unwrap();

    import(&database, folder, 0, "monitors: 2,");
    assert!(files(folder) == source, "the data directory was changed");
    let copy = connect(&database, folder).await.unwrap();
    assert_eq!(
        contents(&copy, &[8]).await,
        contents(&open(folder), &[8]).await
    );
}

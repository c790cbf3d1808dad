//! Key rotation while stores write, and after an interruption.

use std::path::{Path, PathBuf};

use store::Kind;

use super::*;
use crate::{OpenError, rotate_key};

/// Enough entries for several pages.
const ENTRIES: usize = 450;

fn new_key(server: &Server, name: &str) -> PathBuf {
    let path = server.key_file().with_file_name(name);
    vault::Key::open_or_create(&path).unwrap();
    path
}

async fn connect(
    server: &Server,
    key: &Path,
    next: Option<&Path>,
) -> Result<PostgresStore, OpenError> {
    let options = Options {
        next_key_file: next.map(Path::to_owned),
        ..options()
    };
    PostgresStore::connect(&server.url().parse()?, key, options).await
}

async fn fill(store: &PostgresStore) {
    store.put_monitor(&id("docs"), spec()).await.unwrap();
    let writes = (0..ENTRIES).map(|number| store::EntryValue {
        collection: Kind::Token.into(),
        id: number.to_string(),
        value: Some(vec![7; 3000]),
    });
    let writes: Vec<_> = writes.collect();
    let statements = crate::entries::write(store.shared.keys.ring(), &writes).unwrap();
    store.write(statements).await.unwrap();
}

async fn assert_whole(store: &PostgresStore) {
    assert_eq!(store.monitors().await.unwrap()[0].spec, spec());
    let tokens = crate::entries::all(store, Kind::Token.into())
        .await
        .unwrap();
    assert_eq!(tokens.len(), ENTRIES);
    assert!(tokens.iter().all(|(_, value)| *value == [7; 3000]));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_write_is_lost_and_no_old_key_writes_afterwards() {
    for server in Server::each_version() {
        let publish = "CREATE PUBLICATION everything FOR ALL TABLES";
        server.sql("parallax", publish).unwrap();
        let (url, mut old) = (server.url().parse().unwrap(), server.key_file());
        fill(&open(&server).await).await;
        // The second rotation finds the constraints of the first.
        for name in ["second.key", "third.key"] {
            let new = new_key(&server, name);
            let frozen = connect(&server, &old, None).await.unwrap();
            let member = frozen.join("frozen", b"info".to_vec()).await.unwrap();
            let refused = rotate_key(&url, &old, &new).await.unwrap_err().to_string();
            assert!(refused.contains("new key: frozen"), "{refused}");
            frozen.renew(member, Duration::ZERO).await.unwrap();

            let store = connect(&server, &old, Some(&new)).await.unwrap();
            let me = store.join("running", b"info".to_vec()).await.unwrap();
            let mut last = None;
            let is_done = Cell::new(false);
            let write = async {
                for number in (0_u32..).take_while(|_| !is_done.get()) {
                    let value = Some(number.to_be_bytes().to_vec());
                    let expected = std::mem::replace(&mut last, value.clone());
                    // On a busy machine, the store may switch keys only after a rejected write.
                    let replace = async || {
                        store
                            .replace(Kind::Wall, name, expected.as_deref(), value.clone())
                            .await
                    };
                    assert!(retry(replace).await);
                    store.renew(me, Duration::from_secs(60)).await.unwrap();
                }
            };
            let rotate = async {
                rotate_key(&url, &old, &new).await.unwrap();
                is_done.set(true);
            };
            tokio::join!(write, rotate);
            store.leave(me).await.unwrap();

            assert!(frozen.put_monitor(&id("late"), spec()).await.is_err());
            let late = frozen.replace(Kind::Wall, "late", None, Some(vec![1]));
            assert!(late.await.is_err());
            let error = connect(&server, &old, None).await.unwrap_err();
            assert!(matches!(error, OpenError::OtherKey { .. }), "{error}");
            let store = connect(&server, &new, None).await.unwrap();
            assert_whole(&store).await;
            assert_eq!(store.entry(Kind::Wall, name).await, Ok(last));
            rotate_key(&url, &old, &new).await.unwrap();
            old = new;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resumes_after_the_server_crashed_with_some_rows_left() {
    let Some(mut server) = Server::start_or_skip() else {
        return;
    };
    let (url, old) = (server.url().parse().unwrap(), server.key_file());
    let new = new_key(&server, "new.key");
    let store = open(&server).await;
    fill(&store).await;
    // The second page of entries waits for longer than the test.
    let pause = "CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(600); RETURN NEW; END';
        CREATE TRIGGER pause BEFORE UPDATE ON parallax.entries FOR EACH ROW
            WHEN (NEW.id = '400') EXECUTE FUNCTION pause()";
    server.sql("parallax", pause).unwrap();
    let keys = "SELECT count(DISTINCT substring(value FOR 8)) FROM parallax.entries";
    tokio::select! {
        result = rotate_key(&url, &old, &new) => panic!("{result:?}"),
        () = wait_for_sql(&server, keys, "2") => {}
    }
    server.kill().unwrap();
    server.restart().unwrap();

    for key in [&old, &new] {
        let error = connect(&server, key, None).await.unwrap_err().to_string();
        assert!(error.contains("rotation is unfinished"), "{error}");
    }
    assert_whole(&connect(&server, &old, Some(&new)).await.unwrap()).await;
    let other = new_key(&server, "other.key");
    for (from, to) in [(&new, &old), (&old, &other), (&new, &other)] {
        let error = rotate_key(&url, from, to).await.unwrap_err().to_string();
        assert!(error.contains("rotation is unfinished"), "{error}");
    }
    let resume = "DROP FUNCTION pause CASCADE";
    server.sql("parallax", resume).unwrap();
    rotate_key(&url, &old, &new).await.unwrap();
    assert_whole(&connect(&server, &new, None).await.unwrap()).await;
}

//! Logical replication, and names with several addresses.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use store::NewTransition;
use tokio::net::TcpListener;

use super::*;
use crate::connector::Connector;
use crate::database::{Database, QUERY_TIMEOUT};
use crate::schema::STEPS;
use crate::sql::sql;
use crate::{DatabaseUrl, migrate_and_repair};

const WITHOUT_PRIMARY_KEY: &str = "SELECT count(*) FROM pg_class
    WHERE relnamespace = 'parallax'::regnamespace AND relkind IN ('r', 'p')
    AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisprimary)";

/// Creates the schema as release 0.2.0 did.
fn create_released_schema(server: &Server, database: &str) {
    let script = format!(
        "SET ROLE parallax; CREATE SCHEMA parallax; {}
         UPDATE parallax.schema_info SET version = 1, oldest_program = 1",
        STEPS[0].script
    );
    server.sql(database, &script).unwrap();
}

async fn add_transition(store: &PostgresStore) {
    let monitor = id("docs");
    store.put_monitor(&monitor, spec()).await.unwrap();
    let new = NewTransition {
        fence: store.take_shard(monitor.lane()).await.unwrap(),
        monitor,
        expected: 0,
        row: vec![1],
    };
    assert_eq!(store.append_transitions(vec![new]).await, Ok(vec![true]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_database_that_publishes_all_tables_works() {
    for server in Server::each_version() {
        let publish = "CREATE PUBLICATION everything FOR ALL TABLES";
        server.sql("parallax", publish).unwrap();
        let store = open(&server).await;
        add_transition(&store).await;
        let fence = store.take_shard(3).await.unwrap();
        durable(&store, store.append(fence, batch(3, 0)).await.unwrap()).await;
        assert_eq!(server.sql("parallax", WITHOUT_PRIMARY_KEY).unwrap(), "0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_with_the_released_schema_follows_the_repaired_one() {
    for mut server in Server::each_version() {
        server.configure("wal_level = logical").unwrap();
        server.restart().unwrap();
        server.create_database("copy").unwrap();
        create_released_schema(&server, "parallax");
        create_released_schema(&server, "copy");
        let run = |database, text: &str| server.sql(database, text).unwrap();
        run("parallax", "CREATE PUBLICATION everything FOR ALL TABLES");
        let slot = "SELECT pg_create_logical_replication_slot('copy', 'pgoutput')";
        run("parallax", slot);
        let socket = server.key_file().parent().unwrap().display().to_string();
        let subscribe = format!(
            "CREATE SUBSCRIPTION copy CONNECTION 'host={socket} port={} dbname=parallax'
             PUBLICATION everything WITH (create_slot = false, copy_data = false)",
            server.port()
        );
        run("copy", &subscribe);

        add_transition(&open(&server).await).await;
        assert_eq!(run("parallax", WITHOUT_PRIMARY_KEY), "0");
        let versions = "SELECT version, oldest_program FROM parallax.schema_info";
        assert_eq!(run("parallax", versions), "2|2");
        eventually(async {
            while run("copy", "SELECT entries FROM parallax.feed_state") != "1" {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_without_primary_keys_opens_during_a_backup_and_without_migrations() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    create_released_schema(&server, "parallax");
    let url = server.url().parse().unwrap();

    let database = Database::new(&url, 1, QUERY_TIMEOUT).unwrap();
    let mut backup = database.begin(Vec::new()).await.unwrap();
    let statements = vec![
        sql("SET LOCAL idle_in_transaction_session_timeout = 0"),
        sql("LOCK parallax.feed_state IN ACCESS SHARE MODE"),
    ];
    backup.run(statements).await.unwrap();
    open(&server).await;
    let unmigrated = Options {
        migrate: false,
        ..options()
    };
    add_transition(&open_with(&server, &server.url(), unmigrated).await).await;
    let error = migrate_and_repair(&url).await.unwrap_err().to_string();
    assert!(error.contains("running backup"), "{error}");
    assert_eq!(server.sql("parallax", WITHOUT_PRIMARY_KEY).unwrap(), "2");
    backup.rollback().await;
    assert!(migrate_and_repair(&url).await.unwrap().1);
    assert!(!migrate_and_repair(&url).await.unwrap().1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_address_is_passed_over_and_then_avoided() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let url: DatabaseUrl = server.url().parse().unwrap();
    let connector = Connector {
        host: url.hosts[0].clone(),
        tls: Arc::new(crate::tls::Tls::new(url.tls.clone()).unwrap()),
        url,
        working: Arc::default(),
        notifications: Arc::default(),
    };
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let real = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
    let addresses = vec![silent.local_addr().unwrap(), real];
    for _ in 0..2 {
        let session = connector.connect_to_any(addresses.clone()).await.unwrap();
        assert!(!session.is_pooled);
    }
    let silent = silent.into_std().unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

//! Connecting: errors, migrations, encryption, TLS and PgBouncer.

use std::path::Path;
use std::process::{Child, Stdio};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use store::Kind;

use super::*;
use crate::database::{Database, QUERY_TIMEOUT};
use crate::schema::{STEPS, Step, upgrade, was_used_with_schema_1};
use crate::sql::sql;
use crate::testing::{self, PASSWORD};
use crate::{Migration, OpenError, migrate};

async fn connect(url: &str, key_file: &Path) -> Result<PostgresStore, OpenError> {
    PostgresStore::connect(&url.parse()?, key_file, options()).await
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, OpenError>, expected: &str) {
    let error = result.unwrap_err();
    let text = format!("{error} {error:?}");
    assert!(
        text.contains(expected) && !text.contains(PASSWORD) && !error.is_retryable(),
        "{text}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_give_the_fix_and_change_nothing() {
    let Some(mut server) = Server::start_or_skip() else {
        return;
    };
    let (url, key) = (server.url(), server.key_file());
    server
        .sql(
            "postgres",
            &format!("CREATE ROLE guest LOGIN PASSWORD '{PASSWORD}'"),
        )
        .unwrap();
    let guest = url.replace("//parallax", "//guest");
    let table = [
        (url.replace('@', "x@"), "check the user and password"),
        (url.replace(PASSWORD, ""), "check the user and password"),
        (format!("{url}2"), "CREATE DATABASE"),
        (format!("{url}?sslmode=require"), "check sslmode"),
        (guest.clone(), "GRANT CONNECT, CREATE"),
    ];
    for (url, expected) in table {
        assert_rejected(connect(&url, &key).await, expected);
    }
    let options = Options {
        migrate: false,
        ..options()
    };
    let unmigrated = PostgresStore::connect(&url.parse().unwrap(), &key, options.clone()).await;
    assert_rejected(unmigrated, "run the migration");
    assert_eq!(
        server
            .sql("parallax", "SELECT to_regnamespace('parallax')")
            .unwrap(),
        ""
    );

    migrate(&url.parse().unwrap()).await.unwrap();
    open_with(&server, &url, options).await;
    assert_rejected(connect(&guest, &key).await, "GRANT parallax TO guest");
    let other_key = key.with_file_name("other.key");
    assert_rejected(connect(&url, &other_key).await, "other.key");
    vault::Key::open_or_create(&other_key).unwrap();
    assert_rejected(
        connect(&url, &other_key).await,
        "the key file that the database was set up with",
    );
    server.sql("postgres", "GRANT parallax TO guest").unwrap();
    connect(&guest, &key).await.unwrap();

    server.stop().unwrap();
    let error = connect(&url, &key).await.unwrap_err();
    assert!(
        error.is_retryable() && error.to_string().contains(&server.port().to_string()),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_release_runs_after_an_expansion_but_not_after_a_contraction() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let url = server.url().parse().unwrap();
    let current = u32::try_from(STEPS.len()).unwrap();
    let (first, second) = tokio::try_join!(migrate(&url), migrate(&url)).unwrap();
    assert_eq!(
        (first.from + second.from, first.to, second.to),
        (current, current, current),
        "one migrates"
    );

    let database = Database::new(&url, 1, QUERY_TIMEOUT).unwrap();
    let mut steps: Vec<Step> = STEPS.iter().map(|step| Step { ..*step }).collect();
    steps.push(Step {
        script: "CREATE TABLE parallax.added ()",
        oldest_program: current,
    });
    steps.push(Step {
        script: "DROP TABLE parallax.misspelt",
        oldest_program: current + 1,
    });
    assert_rejected(upgrade(&database, &steps).await, "misspelt");
    steps.pop();
    let expanded = upgrade(&database, &steps).await.unwrap();
    assert_eq!(
        expanded,
        Migration {
            from: current,
            to: current + 1
        },
        "the failure was rolled back"
    );
    open(&server).await;

    steps.push(Step {
        script: "DROP TABLE parallax.added",
        oldest_program: current + 1,
    });
    upgrade(&database, &steps).await.unwrap();
    assert_rejected(
        connect(&server.url(), &server.key_file()).await,
        "upgrade this coordinator",
    );
    assert_rejected(migrate(&url).await, "upgrade this coordinator");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_from_schema_1_records_whether_the_database_was_in_use() {
    for is_used in [false, true] {
        let Some(server) = Server::start_or_skip() else {
            return;
        };
        let url = server.url().parse().unwrap();
        let database = Database::new(&url, 1, QUERY_TIMEOUT).unwrap();
        if is_used {
            open(&server).await;
            let first_version =
                sql("UPDATE parallax.schema_info SET version = 1, oldest_program = 1");
            database
                .write(Vec::new(), vec![first_version])
                .await
                .unwrap();
        } else {
            upgrade(&database, &STEPS[..1]).await.unwrap();
        }

        assert_eq!(migrate(&url).await.unwrap(), Migration { from: 1, to: 2 });
        let store = open(&server).await;
        assert_eq!(was_used_with_schema_1(&store).await, Ok(is_used));
        let refused = upgrade(&database, &STEPS[..1]).await;
        assert_rejected(refused, "upgrade this coordinator");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_encrypted_and_bound_to_their_rows() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let spec = serde_json::json!({
        "url": "https://a.test/mcp", "headers": { "X-Key": "s3cret" }, "client_cert": "PEM", "client_key": "s3cret",
        "authorization": { "grant": "client_credentials", "client_id": "me", "client_secret": "s3cret" },
    });
    let put = store
        .put_monitor(&id("docs"), serde_json::from_value(spec).unwrap())
        .await;
    assert_eq!(store.monitors().await, Ok(vec![put.unwrap().monitor]));
    store
        .replace(Kind::Token, "a", None, Some(b"s3cret".to_vec()))
        .await
        .unwrap();
    store.join("a", b"s3cret".to_vec()).await.unwrap();
    let dump = server
        .command("pg_dump")
        .arg("parallax")
        .output()
        .unwrap()
        .stdout;
    let dump = String::from_utf8(dump).unwrap();
    assert!(dump.contains("docs") && !dump.contains("s3cret") && !dump.contains("733363726574"));

    server
        .sql(
            "parallax",
            "UPDATE parallax.entries SET collection = 'ApiKey'",
        )
        .unwrap();
    assert!(
        !store
            .entry(Kind::ApiKey, "a")
            .await
            .unwrap_err()
            .is_retryable()
    );
    assert_eq!(store.entry(Kind::Token, "nul\0").await, Ok(None));
}

/// Gives the server a certificate for 127.0.0.1. Returns the paths of its CA, another CA and its key.
fn enable_tls(server: &mut Server) -> [String; 3] {
    let new_ca = || {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "CA");
        CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap()
    };
    let (ca, key) = (
        new_ca(),
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
    );
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()])
        .unwrap()
        .signed_by(&key, &ca)
        .unwrap();
    let write = |name, pem: String| server.write_file(name, &pem).unwrap().display().to_string();
    write("data/server.crt", certificate.pem());
    let key_file = write("data/server.key", key.serialize_pem());
    let (trusted, other) = (
        write("ca.pem", ca.pem()),
        write("other.pem", new_ca().pem()),
    );
    server.configure("ssl = on").unwrap();
    server.restart().unwrap();
    [trusted, other, key_file]
}

#[tokio::test(flavor = "multi_thread")]
async fn verifies_the_server_as_sslmode_requires() {
    let Some(mut server) = Server::start_or_skip() else {
        return;
    };
    let [trusted, other, not_a_certificate] = enable_tls(&mut server);
    let table = [
        ("127.0.0.1", "sslmode=disable".to_owned(), Ok(false)),
        ("127.0.0.1", String::new(), Ok(true)),
        (
            "127.0.0.1",
            "sslmode=require&channel_binding=require".to_owned(),
            Ok(true),
        ),
        (
            "127.0.0.1",
            format!("sslmode=verify-full&sslrootcert={trusted}"),
            Ok(true),
        ),
        (
            "localhost",
            format!("sslmode=verify-ca&sslrootcert={trusted}"),
            Ok(true),
        ),
        (
            "localhost",
            format!("sslmode=verify-full&sslrootcert={trusted}"),
            Err("not valid for name"),
        ),
        (
            "127.0.0.1",
            format!("sslmode=verify-ca&sslrootcert={other}"),
            Err("invalid peer certificate"),
        ),
        (
            "127.0.0.1",
            format!("sslmode=require&sslrootcert={other}"),
            Err("invalid peer certificate"),
        ),
        (
            "127.0.0.1",
            "sslmode=verify-full".to_owned(),
            Err("sslrootcert"),
        ),
        (
            "127.0.0.1",
            format!("sslrootcert={not_a_certificate}"),
            Err("contains no certificate"),
        ),
    ];
    for (host, query, expected) in table {
        let url = format!("{}?{query}", server.url().replace("127.0.0.1", host));
        let connected = connect(&url, &server.key_file()).await;
        match expected {
            Err(expected) => assert_rejected(connected, expected),
            Ok(is_encrypted) => {
                let ssl = sql("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()");
                let rows = connected.unwrap().read(ssl).await.unwrap();
                assert_eq!(rows[0].get::<_, bool>(0), is_encrypted, "{query}");
            }
        }
    }
}

const PGBOUNCER: &str = "/usr/sbin/pgbouncer";

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn works_through_pgbouncer_in_transaction_mode() {
    if !Path::new(PGBOUNCER).exists() {
        let is_required = std::env::var("PARALLAX_REQUIRE_REAL").is_ok_and(|value| value == "1");
        assert!(!is_required, "install the package `pgbouncer`");
        return eprintln!("skipped: {PGBOUNCER} is not installed");
    }
    for server in Server::each_version() {
        check_pgbouncer(server).await;
    }
}

/// Asserts that other clients of the pooler inherit nothing, and that reads are still limited.
async fn assert_no_session_state(server: &Server, url: &str, store: &PostgresStore) {
    let query = "SELECT current_setting('statement_timeout'), (SELECT count(*) FROM pg_listening_channels())";
    // The pooler hands out its three connections in turn.
    for _ in 0..12 {
        let mut psql = server.command("psql");
        let output = psql.args(["-XAt", url, "-c", query]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "0|0\n");
    }
    let limit = sql("SELECT current_setting('statement_timeout')");
    assert_eq!(store.read(limit).await.unwrap()[0].get::<_, &str>(0), "5s");
}

async fn check_pgbouncer(server: Server) {
    let port = ports::free_address().port();
    server
        .write_file("users", &format!("\"parallax\" \"{PASSWORD}\"\n"))
        .unwrap();
    let settings = format!(
        "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
         unix_socket_dir =\nauth_type = plain\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 3\n\
         server_round_robin = 1\n",
        server.port()
    );
    let settings = server.write_file("pgbouncer.ini", &settings).unwrap();
    let _pgbouncer = KillOnDrop(
        server
            .command(PGBOUNCER)
            .arg(settings)
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    let url = testing::url(&[port], "parallax");
    eventually(async {
        while migrate(&url.parse().unwrap())
            .await
            .is_err_and(|error| error.is_retryable())
        {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
    assert_rejected(
        connect(&url.replace('@', "x@"), &server.key_file()).await,
        "password",
    );
    let (writer, reader) = (
        open_with(&server, &url, options()).await,
        open_with(&server, &url, options()).await,
    );
    leases::check_watches(&writer, &reader).await;
    let fence = writer.take_shard(3).await.unwrap();
    for seq in 0..20 {
        writer.append(fence, batch(3, seq)).await.unwrap();
        let (flushed, read) = tokio::join!(writer.flush(), reader.monitors());
        assert_eq!((flushed, read.unwrap().len()), (Ok(()), 1));
    }
    assert_eq!(stored(&reader).await, Vec::from_iter(0..20));
    assert_no_session_state(&server, &url, &reader).await;
}

//! Schema versions and migrations.
//!
//! A migration that only adds to the schema (*expand*) leaves `oldest_program` unchanged, so that
//! the previous release keeps running during a rolling upgrade. A later release removes what is no
//! longer used (*contract*) and raises it.

use std::time::Duration;

use store::StoreError;
use tokio_postgres::Row;

use crate::database::{Database, QUERY_TIMEOUT};
use crate::keys::Keys;
use crate::sql::{Columns as _, Statement, sql};
use crate::{DatabaseUrl, OpenError, PostgresStore};

/// One change to the schema.
pub(crate) struct Step {
    pub(crate) script: &'static str,
    /// The lowest schema version that a program may be built for and still run after this step.
    pub(crate) oldest_program: u32,
}

/// The step at index `n` leads to version `n + 1`.
pub(crate) const STEPS: &[Step] = &[
    Step {
        script: include_str!("../migrations/1.sql"),
        oldest_program: 1,
    },
    Step {
        script: include_str!("../migrations/2.sql"),
        oldest_program: 2,
    },
];

/// Adds what the first release of schema 1 lacked. It can be repeated.
const PRIMARY_KEYS: &str = include_str!("../migrations/primary_keys.sql");

/// Stored in place of the key's ID while an import is unfinished.
pub(crate) const IMPORTING: &str = "importing";

/// The time limit for one step, and for waiting for another replica's migration.
pub(crate) const MIGRATION_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits for other migrations, and creates the schema. `CREATE SCHEMA IF NOT EXISTS` would need the
/// privilege to create one even if it exists.
const PREPARE: &str = "SET LOCAL statement_timeout = '590s';
    SELECT pg_advisory_xact_lock(1886547058, -1);
    DO $$ BEGIN
        IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'parallax') THEN
            CREATE SCHEMA parallax;
        END IF;
    END $$";

/// The schema versions before and after [`migrate`]. An empty database has version 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Migration {
    /// The version that the database had.
    pub from: u32,
    /// The version that it has now.
    pub to: u32,
}

/// Brings the schema up to this release's version, in one transaction. Several processes can call
/// this at the same time. A newer schema that this release can use is left unchanged.
///
/// # Errors
/// Fails if the database is unreachable, the role lacks privileges, or the schema is too new.
pub async fn migrate(url: &DatabaseUrl) -> Result<Migration, OpenError> {
    Ok(migrate_and_repair(url).await?.0)
}

/// Like [`migrate`], and also returns whether it added primary keys to an existing schema.
///
/// # Errors
/// Fails like [`migrate`].
pub async fn migrate_and_repair(url: &DatabaseUrl) -> Result<(Migration, bool), OpenError> {
    let database = Database::new(url, 1, QUERY_TIMEOUT)?;
    let migration = upgrade(&database, STEPS).await?;
    Ok((migration, add_primary_keys(&database).await?))
}

async fn lacks_primary_keys(database: &Database) -> Result<bool, OpenError> {
    let count = sql("SELECT count(*) < 2 FROM pg_index WHERE indisprimary
         AND indrelid IN ('parallax.schema_info'::regclass, 'parallax.feed_state'::regclass)");
    Ok(database.read(count).await?.column(0)?)
}

/// Returns whether any key was missing.
pub(crate) async fn add_primary_keys(database: &Database) -> Result<bool, OpenError> {
    if !lacks_primary_keys(database).await? {
        return Ok(false);
    }
    let mut transaction = database.begin(Vec::new()).await?;
    transaction.run_script(PREPARE, MIGRATION_TIMEOUT).await?;
    match transaction.run_script(PRIMARY_KEYS, QUERY_TIMEOUT).await {
        Err(error) if error.code() == Some("55P03") => Err(OpenError::Rejected {
            problem: "cannot add primary keys, because another session has locked the tables"
                .to_owned(),
            fix: "wait for any running backup, and then run `parallax-coordinator migrate`",
        }),
        result => {
            result?;
            transaction.commit(Vec::new()).await?;
            Ok(true)
        }
    }
}

/// Checks the schema and the key, and migrates if necessary and allowed. The first key that is used
/// with a database becomes its key.
pub(crate) async fn prepare(
    database: &Database,
    keys: &Keys,
    may_migrate: bool,
) -> Result<(), OpenError> {
    let info = inspect(database, STEPS).await?;
    if let Some(stored) = &info.key_id {
        reject_import(stored)?;
        keys.follow(stored)?;
    }
    let (found, needed) = (info.version, version_of(STEPS));
    if found < needed {
        if !may_migrate {
            return Err(OpenError::SchemaTooOld { found, needed });
        }
        let Migration { from, to } = upgrade(database, STEPS).await?;
        if from < to {
            tracing::info!(from, to, "migrated the database schema");
        }
    }
    // Only logical replication needs the keys, so a replica also starts without them.
    if may_migrate {
        if let Err(error) = add_primary_keys(database).await {
            tracing::warn!(%error, "two tables lack the primary keys that logical replication needs");
        }
    } else if lacks_primary_keys(database).await? {
        tracing::warn!(
            "two tables lack the primary keys that logical replication needs; run `parallax-coordinator migrate`"
        );
    }
    if info.key_id.is_some() {
        return Ok(());
    }
    let adopt =
        sql("UPDATE parallax.schema_info SET key_id = coalesce(key_id, $1) RETURNING key_id");
    let adopt = adopt.bind(keys.ring().id().to_string());
    let stored: String = database.write(Vec::new(), vec![adopt]).await?.column(0)?;
    reject_import(&stored)?;
    keys.follow(&stored)
}

/// Fails unless a coordinator or an import has given the database a key.
pub(crate) async fn require_key(database: &Database) -> Result<(), OpenError> {
    let Some(stored) = inspect(database, STEPS).await?.key_id else {
        return Err(OpenError::Rejected {
            problem: "the database has no key, because no coordinator has used it".to_owned(),
            fix: "check the name of the database in the URL",
        });
    };
    reject_import(&stored)?;
    add_primary_keys(database).await.map(drop)
}

fn reject_import(key_id: &str) -> Result<(), OpenError> {
    if key_id != IMPORTING {
        return Ok(());
    }
    Err(OpenError::Rejected {
        problem: "an import into the database is running or was interrupted".to_owned(),
        fix: "wait for it to finish, or run `parallax-coordinator import` again",
    })
}

/// Applies the steps that the database lacks.
pub(crate) async fn upgrade(database: &Database, steps: &[Step]) -> Result<Migration, OpenError> {
    let latest = version_of(steps);
    let from = inspect(database, steps).await?.version;
    if from >= latest {
        return Ok(Migration { from, to: from });
    }
    if from > 0 {
        // Only a published table needs its key for the update below. The callers report a failure.
        add_primary_keys(database).await.ok();
    }
    let mut transaction = database.begin(Vec::new()).await?;
    transaction.run_script(PREPARE, MIGRATION_TIMEOUT).await?;
    // Another process may have migrated while this one waited for the lock.
    let mut from = 0;
    if is_installed(&transaction.run(vec![find_schema()]).await?)? {
        from = Info::parse(transaction.run(vec![read_info()]).await?, steps)?.version;
    }
    for (version, step) in (1_u32..).zip(steps).filter(|(version, _)| *version > from) {
        transaction
            .run_script(step.script, MIGRATION_TIMEOUT)
            .await?;
        // In a database that publishes all tables, the next statement needs a primary key.
        if version == 1 {
            transaction.run_script(PRIMARY_KEYS, QUERY_TIMEOUT).await?;
        }
        let record = sql("UPDATE parallax.schema_info SET version = $1, oldest_program = $2");
        transaction
            .run(vec![record.bind(version).bind(step.oldest_program)])
            .await?;
    }
    transaction.commit(Vec::new()).await?;
    Ok(Migration {
        from,
        to: from.max(latest),
    })
}

/// Returns whether a coordinator had used the database before its migration from schema 1.
///
/// # Errors
/// Fails if the database does.
pub async fn was_used_with_schema_1(store: &PostgresStore) -> Result<bool, StoreError> {
    let find = sql("SELECT FROM parallax.counters WHERE name = 'used with schema 1'");
    Ok(!store.read(find).await?.is_empty())
}

fn version_of(steps: &[Step]) -> u32 {
    u32::try_from(steps.len()).unwrap_or(u32::MAX)
}

/// The row of `parallax.schema_info`.
#[derive(Default)]
struct Info {
    version: u32,
    key_id: Option<String>,
}

impl Info {
    /// Fails if a program that knows `steps` must not use the schema.
    fn parse(rows: Vec<Row>, steps: &[Step]) -> Result<Self, OpenError> {
        let (found, needed, supported) = (rows.number(0)?, rows.number(1)?, version_of(steps));
        if needed > supported {
            return Err(OpenError::SchemaTooNew {
                found,
                needed,
                supported,
            });
        }
        Ok(Self {
            version: found,
            key_id: rows.column(2)?,
        })
    }
}

async fn inspect(database: &Database, steps: &[Step]) -> Result<Info, OpenError> {
    if !is_installed(&database.read(find_schema()).await?)? {
        return Ok(Info::default());
    }
    Info::parse(database.read(read_info()).await?, steps)
}

fn find_schema() -> Statement<'static> {
    sql(
        "SELECT pg_has_role(relowner, 'USAGE'), relowner::regrole::text, quote_ident(current_user)
         FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
         WHERE nspname = 'parallax' AND relname = 'schema_info'",
    )
}

fn read_info() -> Statement<'static> {
    sql("SELECT version::bigint, oldest_program::bigint, key_id FROM parallax.schema_info")
}

/// Interprets the result of [`find_schema`]. Only the owner of a table can add and drop partitions.
fn is_installed(rows: &[Row]) -> Result<bool, OpenError> {
    let Some(row) = rows.first() else {
        return Ok(false);
    };
    if row.column::<bool>(0)? {
        return Ok(true);
    }
    Err(OpenError::NotOwner {
        owner: row.column(1)?,
        role: row.column(2)?,
    })
}

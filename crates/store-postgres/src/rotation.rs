//! Replaces the master key of a database while replicas are running.
//!
//! 1. `schema_info` names both keys. Replicas switch to the new one, and need both to start.
//! 2. Each encrypted table gets a constraint that admits only the new key. From then on, not even
//!    a replica that was frozen can write with the old one.
//! 3. The rows are encrypted again in pages, and validating the constraint proves that none is left.
//! 4. `schema_info` names only the new key.
//!
//! Every transaction leaves a database that the two keys can read, and every step can be repeated.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use tokio_postgres::Row;

use crate::database::{Database, QUERY_TIMEOUT, Transaction};
use crate::error::SqlError;
use crate::keys::{KeyState, Keys, replicas_without};
use crate::schema::{self, MIGRATION_TIMEOUT};
use crate::sql::{Columns as _, sql};
use crate::{DatabaseUrl, OpenError, entries, leases, monitors, watcher};

/// Maximum number of rows that one transaction locks and encrypts.
const PAGE_SIZE: usize = 200;
/// How often a step is tried while other transactions hold its locks.
const MAX_ATTEMPTS: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A table with an encrypted column.
struct Table {
    name: &'static str,
    column: &'static str,
    /// SQL for a text and a `bytea` that together identify a row, in the order of an index.
    key: &'static str,
    /// Returns the context that binds a ciphertext to the row with that key.
    context: fn(&str, &[u8]) -> Vec<u8>,
}

const REPLICAS: Table = Table {
    name: "replicas",
    column: "info",
    key: "id, ''::bytea",
    context: |id, _| leases::context(id),
};
const MONITORS: Table = Table {
    name: "monitors",
    column: "spec",
    key: "id, ''::bytea",
    context: |id, _| monitors::context(id),
};
const ENTRIES: Table = Table {
    name: "entries",
    column: "value",
    key: "collection, id",
    context: entries::context,
};

/// Encrypts all secrets of a database with the key in `new`, and returns that key's ID. Resumes an
/// interrupted rotation, and changes nothing after a finished one.
///
/// # Errors
/// Fails without a change if a key is wrong, or if a running replica does not hold the new key.
pub async fn rotate_key(url: &DatabaseUrl, old: &Path, new: &Path) -> Result<String, OpenError> {
    let keys = Keys::open(old, Some(new))?;
    let ids = keys.ids();
    if ids[0] == ids[1] {
        return Err(OpenError::Rejected {
            problem: "the new key is the same as the current one".to_owned(),
            fix: "create a new key with `openssl rand -hex 32`",
        });
    }
    let state = KeyState {
        current: &ids[1],
        previous: Some(&ids[0]),
    };
    let rotation = Rotation {
        database: Database::new(url, 1, QUERY_TIMEOUT)?,
        state: state.to_string(),
        keys,
    };
    schema::require_key(&rotation.database).await?;
    if retry(async || rotation.start(state).await).await? {
        // Otherwise the writes of replicas that have not switched yet would be rejected.
        sleep(2 * watcher::POLL_INTERVAL).await;
        for table in [&REPLICAS, &MONITORS, &ENTRIES] {
            retry(async || rotation.constrain(table).await).await?;
        }
        for table in [&MONITORS, &ENTRIES] {
            retry(async || rotation.convert(table).await).await?;
        }
        let finish = sql("UPDATE parallax.schema_info SET key_id = $1").bind(state.current);
        rotation.begin().await?.commit(vec![finish]).await?;
    }
    Ok(state.current.to_owned())
}

async fn retry<T>(step: impl AsyncFn() -> Result<T, OpenError>) -> Result<T, OpenError> {
    for _ in 1..MAX_ATTEMPTS {
        match step().await {
            Err(error) if error.is_retryable() => sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
    match step().await {
        Err(OpenError::Unavailable(problem)) => Err(OpenError::Rejected {
            problem,
            fix: "the rotation is unfinished; keep both keys, wait for any running backup, and run the command again",
        }),
        result => result,
    }
}

struct Rotation {
    database: Database,
    keys: Keys,
    /// The value of `schema_info.key_id` during this rotation.
    state: String,
}

impl Rotation {
    /// Marks the rotation as started. Returns `false` if it has already finished.
    async fn start(&self, wanted: KeyState<'_>) -> Result<bool, OpenError> {
        let (mut transaction, stored) = self.lock().await?;
        self.keys.follow(&stored)?;
        if stored == wanted.current {
            return Ok(false);
        }
        if stored != self.state && Some(stored.as_str()) != wanted.previous {
            return Err(OpenError::Rejected {
                problem: format!("a rotation is unfinished, with key {stored}"),
                fix: "swap the two key files to finish it",
            });
        }
        let lacking = transaction.run(vec![replicas_without(wanted.current)]);
        let lacking = lacking.await?;
        let lacking: Result<Vec<&str>, _> = lacking.iter().map(|row| row.column(0)).collect();
        let lacking = lacking?.join(", ");
        if !lacking.is_empty() {
            return Err(OpenError::Rejected {
                problem: format!("these replicas do not have the new key: {lacking}"),
                fix: "restart every replica with the new key as --next-secrets-key-file, or stop it; a replica that was killed counts as running for 10 s",
            });
        }
        // The constraints of an earlier rotation would reject the new key.
        for Table { name, .. } in [REPLICAS, MONITORS, ENTRIES] {
            if stored != self.state {
                let alter =
                    format!("ALTER TABLE parallax.{name} DROP CONSTRAINT IF EXISTS current_key");
                transaction.run(vec![sql(alter)]).await?;
            }
        }
        let mark = sql("UPDATE parallax.schema_info SET key_id = $1").bind(self.state.as_str());
        transaction.commit(vec![mark]).await?;
        self.keys.follow(&self.state)?;
        Ok(true)
    }

    /// Starts a transaction that excludes other rotations. Returns it with `schema_info.key_id`.
    async fn lock(&self) -> Result<(Transaction, String), OpenError> {
        let mut transaction = self.database.begin(Vec::new()).await?;
        let statements = vec![
            // The replicas' statements queue behind a waiting lock request.
            sql("SET LOCAL lock_timeout = '500ms'"),
            sql("SELECT key_id FROM parallax.schema_info FOR UPDATE"),
        ];
        let stored = transaction.run(statements).await?.column(0)?;
        Ok((transaction, stored))
    }

    /// Starts a transaction, unless another command has finished the rotation.
    async fn begin(&self) -> Result<Transaction, OpenError> {
        let (transaction, stored) = self.lock().await?;
        if stored != self.state {
            return Err(OpenError::Rejected {
                problem: format!("another command has changed the database's key to {stored}"),
                fix: "run only one rotation at a time",
            });
        }
        Ok(transaction)
    }

    /// Makes a table reject values that are not encrypted with the new key.
    async fn constrain(&self, table: &Table) -> Result<(), OpenError> {
        let (Table { name, column, .. }, id) = (table, self.keys.ring().id());
        let mut transaction = self.begin().await?;
        let alter = sql(format!(
            "ALTER TABLE parallax.{name} DROP CONSTRAINT IF EXISTS current_key,
             ADD CONSTRAINT current_key CHECK (substring({column} FOR 8) = decode('{id}', 'hex')) NOT VALID"
        ));
        transaction.run(vec![alter]).await?;
        // A renewal updates its replica's row, which must therefore satisfy the constraint at once.
        if *name == REPLICAS.name {
            let start = Default::default();
            self.convert_page(&mut transaction, table, &start, usize::MAX)
                .await?;
        }
        transaction.commit(Vec::new()).await?;
        Ok(())
    }

    /// Encrypts a table with the new key. Fails with a retryable error if it had to skip a row.
    async fn convert(&self, table: &Table) -> Result<(), OpenError> {
        let mut next = Some(Default::default());
        while let Some(after) = next {
            let mut transaction = self.begin().await?;
            let page = self.convert_page(&mut transaction, table, &after, PAGE_SIZE);
            next = page.await?;
            transaction.commit(Vec::new()).await?;
        }
        let validate = format!(
            "SET LOCAL statement_timeout = '590s';
             ALTER TABLE parallax.{} VALIDATE CONSTRAINT current_key",
            table.name
        );
        let mut transaction = self.begin().await?;
        transaction.run_script(&validate, MIGRATION_TIMEOUT).await?;
        transaction.commit(Vec::new()).await?;
        Ok(())
    }

    /// Encrypts the rows that follow a key, and returns the last key. It skips locked rows, because
    /// waiting for one could deadlock with a replica.
    async fn convert_page(
        &self,
        transaction: &mut Transaction,
        table: &Table,
        after: &(String, Vec<u8>),
        limit: usize,
    ) -> Result<Option<(String, Vec<u8>)>, OpenError> {
        let (name, column, key) = (table.name, table.column, table.key);
        let select = sql(format!(
            "SELECT {key}, {column}, ctid::text FROM parallax.{name} WHERE ({key}) > ($1, $2)
             ORDER BY 1, 2 LIMIT $3 FOR NO KEY UPDATE SKIP LOCKED"
        ));
        let select = select.bind(after.0.as_str()).bind(after.1.as_slice());
        let rows = transaction.run(vec![select.bind(limit)]).await?;
        let (mut places, mut values) = (Vec::new(), Vec::new());
        for row in &rows {
            if !self.keys.ring().is_current(row.column(2)?) {
                places.push(row.column::<&str>(3)?);
                values.push(self.encrypt_again(table, row)?);
            }
        }
        let update = sql(format!(
            "UPDATE parallax.{name} SET {column} = given.sealed FROM unnest($1, $2) AS given (place, sealed)
             WHERE ctid = given.place::tid AND ctid = ANY ($1::tid[])"
        ));
        let update = update.bind_all(places).bind_all(values);
        transaction.run(vec![update]).await?;
        let key_of = |row: &Row| Ok::<_, SqlError>((row.column(0)?, row.column(1)?));
        Ok(rows.last().map(key_of).transpose()?)
    }

    fn encrypt_again(&self, table: &Table, row: &Row) -> Result<Vec<u8>, OpenError> {
        let (first, second): (&str, &[u8]) = (row.column(0)?, row.column(1)?);
        let (ring, context) = (self.keys.ring(), (table.context)(first, second));
        let plain = ring.open(&context, row.column(2)?);
        let sealed = plain.and_then(|plain| ring.seal(&context, &plain));
        sealed.map_err(|error| OpenError::Rejected {
            problem: format!(
                "the row {first:?} {:?} of parallax.{}: {error}",
                String::from_utf8_lossy(second),
                table.name
            ),
            fix: "the rotation is unfinished; keep both keys, delete the row or restore it from a backup, and run the command again",
        })
    }
}

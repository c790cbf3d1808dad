//! Encrypted entries, and transactions on them.

use std::collections::{BTreeMap, BTreeSet};

use store::{Collection, CommitOutcome, EntryValue, Kind, StoreError, Transaction};
use vault::Keyring;

use crate::error::corrupt;
use crate::sql::{Columns as _, Statement, sql};
use crate::{PostgresStore, database, feed};

/// Number of advisory locks over which the entries are spread. One lock per entry would overflow the
/// server's lock table in a large transaction.
const LOCKS: u16 = 251;
/// Maximum number of entries that one statement reads.
const PAGE_SIZE: usize = 2000;

/// Returns the stored name of a collection. A named collection has no upper-case letters, so it
/// cannot collide with a built-in one.
const fn name(collection: Collection) -> &'static str {
    match collection {
        Collection::Named(name) => name.as_str(),
        Collection::Builtin(kind) => match kind {
            Kind::Authority => "Authority",
            Kind::Agent => "Agent",
            Kind::Token => "Token",
            Kind::ApiKey => "ApiKey",
            Kind::Assignment => "Assignment",
            Kind::Managed => "Managed",
            Kind::Credential => "Credential",
            Kind::Maintenance => "Maintenance",
            Kind::Wall => "Wall",
            Kind::Contract => "Contract",
            Kind::Trace => "Trace",
            Kind::Audit => "Audit",
            Kind::Surface => "Surface",
            Kind::SecretsSent => "SecretsSent",
        },
    }
}

/// Returns the context that binds a ciphertext to its row.
pub(crate) fn context(collection: &str, id: &[u8]) -> Vec<u8> {
    [b"entry\0", collection.as_bytes(), b"\0", id].concat()
}

/// Decrypts the value of an entry, where `None` stands for an absent one.
pub(crate) async fn decrypt(
    store: &PostgresStore,
    collection: Collection,
    id: &str,
    sealed: Option<&[u8]>,
) -> Result<Option<Vec<u8>>, StoreError> {
    let Some(sealed) = sealed else {
        return Ok(None);
    };
    let context = context(name(collection), id.as_bytes());
    crate::keys::decrypt(store, &context, sealed)
        .await
        .map(Some)
}

/// Returns the value of an entry, or `None` if it does not exist.
pub(crate) async fn read(
    store: &PostgresStore,
    collection: Collection,
    id: &str,
) -> Result<Option<Vec<u8>>, StoreError> {
    let select = sql("SELECT value FROM parallax.entries WHERE collection = $1 AND id = $2");
    let rows = store
        .read(select.bind(name(collection)).bind(id.as_bytes()))
        .await?;
    let sealed = rows.first().map(|row| row.column(0)).transpose()?;
    let context = context(name(collection), id.as_bytes());
    let value = sealed.map(|sealed| store.shared.keys.ring().open(&context, sealed));
    value.transpose().map_err(|error| {
        StoreError::permanent(format_args!("entry {id} of {}: {error}", name(collection)))
    })
}

/// Implements [`store::Store::read_entries`].
pub(crate) async fn read_all(
    store: &PostgresStore,
    collection: Collection,
    ids: &[String],
) -> Result<Vec<Option<Vec<u8>>>, StoreError> {
    let select = sql(
        "SELECT (SELECT value FROM parallax.entries WHERE collection = $1 AND id = given.id)
         FROM unnest($2) WITH ORDINALITY AS given (id, n) ORDER BY n",
    );
    let select = select
        .bind(name(collection))
        .bind_all(ids.iter().map(String::as_bytes));
    let mut values = Vec::with_capacity(ids.len());
    for (id, row) in ids.iter().zip(store.read(select).await?) {
        let sealed: Option<&[u8]> = row.column(0)?;
        values.push(decrypt(store, collection, id, sealed).await?);
    }
    Ok(values)
}

/// Implements [`store::Store::entries_page`] in one statement.
pub(crate) async fn page(
    store: &PostgresStore,
    collection: Collection,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
    let next = after.map(|after| [after.as_bytes(), &[0]].concat());
    let start = next.unwrap_or_default().max(prefix.as_bytes().to_vec());
    // No UTF-8 text contains this byte.
    let end = [prefix.as_bytes(), &[0xff]].concat();
    let select = sql(
        "SELECT id, value FROM parallax.entries WHERE collection = $1 AND id >= $2 AND id < $3 ORDER BY id LIMIT $4",
    );
    let mut entries = Vec::new();
    for row in store
        .read(
            select
                .bind(name(collection))
                .bind(start)
                .bind(end)
                .bind(limit),
        )
        .await?
    {
        let id = String::from_utf8(row.column(0)?).map_err(|_| corrupt("an entry's ID"))?;
        let value = decrypt(store, collection, &id, row.column(1)?).await?;
        entries.extend(value.map(|value| (id, value)));
        tokio::task::consume_budget().await;
    }
    Ok(entries)
}

/// Returns all entries of a collection. Reads them in pages, to stay within the statement timeout.
pub(crate) async fn all(
    store: &PostgresStore,
    collection: Collection,
) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
    let mut entries: Vec<(String, Vec<u8>)> = Vec::new();
    loop {
        let after = entries.last().map(|(id, _)| id.as_str());
        let next = page(store, collection, "", after, PAGE_SIZE).await?;
        let is_last = next.len() < PAGE_SIZE;
        entries.extend(next);
        if is_last {
            return Ok(entries);
        }
    }
}

/// Implements [`store::Store::commit`].
pub(crate) async fn commit(
    store: &PostgresStore,
    transaction: Transaction,
) -> Result<CommitOutcome, StoreError> {
    let mut open = begin(store, &transaction).await?;
    match prepare(store, &mut open, &transaction).await? {
        Ok(statements) => {
            open.commit(statements).await?;
            Ok(CommitOutcome::Committed)
        }
        Err(conflict) => {
            open.rollback().await;
            Ok(conflict)
        }
    }
}

/// Prepares a database transaction under the handle's lease and the fence of `transaction`.
pub(crate) async fn begin(
    store: &PostgresStore,
    transaction: &Transaction,
) -> Result<database::Transaction, StoreError> {
    let fences = store.guard.into_iter().chain(transaction.fence).collect();
    Ok(store.shared.database.begin(fences).await?)
}

/// Checks the cursor and the preconditions. Returns the statements that apply the transaction, or
/// its conflict.
pub(crate) async fn prepare<'a>(
    store: &'a PostgresStore,
    open: &mut database::Transaction,
    transaction: &'a Transaction,
) -> Result<Result<Vec<Statement<'a>>, CommitOutcome>, StoreError> {
    let Transaction {
        preconditions,
        writes,
        cursor,
        ..
    } = transaction;
    let keyring = store.shared.keys.ring();
    let mut statements = write(keyring, writes)?;
    if let Some(advance) = cursor {
        if let Some(conflict) = feed::check_cursor(open, advance).await? {
            return Ok(Err(conflict));
        }
        statements.extend(feed::advance_cursor(store, advance));
    }
    let lock = lock(preconditions.iter().chain(writes));
    if preconditions.is_empty() {
        statements.insert(0, lock);
    } else if let Some(conflict) = check(open, store, lock, preconditions).await? {
        return Ok(Err(conflict));
    }
    let affects_trust = |entry: &EntryValue| {
        matches!(
            entry.collection,
            Collection::Builtin(Kind::Agent | Kind::Authority)
        )
    };
    if writes.iter().any(affects_trust) {
        statements.push(sql("SELECT parallax.announce('trust')"));
    }
    Ok(Ok(statements))
}

/// Returns a statement that locks entries, whether or not they exist. All releases that share a
/// database must compute the same lock numbers.
fn lock<'a>(entries: impl Iterator<Item = &'a EntryValue>) -> Statement<'static> {
    let number = |entry: &EntryValue| {
        let bytes = name(entry.collection).bytes().chain(entry.id.bytes());
        bytes.fold(0, |hash, byte| (hash * 131 + u16::from(byte)) % LOCKS)
    };
    let sorted: BTreeSet<u16> = entries.map(number).collect();
    sql("SELECT count(pg_advisory_xact_lock(1886547058, number)) FROM unnest($1) AS number")
        .bind_all(sorted)
}

/// Takes the locks, and returns the conflict of the first precondition that does not hold.
async fn check(
    open: &mut database::Transaction,
    store: &PostgresStore,
    lock: Statement<'static>,
    preconditions: &[EntryValue],
) -> Result<Option<CommitOutcome>, StoreError> {
    let select = sql("SELECT (SELECT value FROM parallax.entries WHERE collection = given.collection AND id = given.id)
         FROM unnest($1, $2) WITH ORDINALITY AS given (collection, id, n) ORDER BY n")
        .bind_all(preconditions.iter().map(|entry| name(entry.collection)))
        .bind_all(preconditions.iter().map(|entry| entry.id.as_bytes()));
    let rows = open.run(vec![lock, select]).await?;
    for (expected, row) in preconditions.iter().zip(rows) {
        let sealed: Option<&[u8]> = row.column(0)?;
        if decrypt(store, expected.collection, &expected.id, sealed).await? != expected.value {
            return Ok(Some(expected.conflict()));
        }
    }
    Ok(None)
}

/// Returns the statements that encrypt and apply writes. The last write to an entry wins.
pub(crate) fn write<'a>(
    keyring: &Keyring,
    writes: &'a [EntryValue],
) -> Result<Vec<Statement<'a>>, StoreError> {
    let mut last = BTreeMap::new();
    for entry in writes {
        last.insert((name(entry.collection), entry.id.as_bytes()), &entry.value);
    }
    let mut puts: (Vec<&str>, Vec<&[u8]>, Vec<Vec<u8>>) = Default::default();
    let mut deletes: (Vec<&str>, Vec<&[u8]>) = Default::default();
    for ((collection, id), value) in last {
        match value {
            Some(value) => {
                let sealed = keyring.seal(&context(collection, id), value);
                puts.extend([(collection, id, sealed.map_err(StoreError::retryable)?)]);
            }
            None => deletes.extend([(collection, id)]),
        }
    }
    let mut statements = Vec::new();
    if !puts.0.is_empty() {
        let upsert = sql(
            "INSERT INTO parallax.entries SELECT * FROM unnest($1, $2, $3)
             ON CONFLICT (collection, id) DO UPDATE SET value = excluded.value",
        );
        statements.push(upsert.bind_all(puts.0).bind_all(puts.1).bind_all(puts.2));
    }
    if !deletes.0.is_empty() {
        let delete = sql(
            "DELETE FROM parallax.entries WHERE (collection, id) IN (SELECT * FROM unnest($1, $2))",
        );
        statements.push(delete.bind_all(deletes.0).bind_all(deletes.1));
    }
    Ok(statements)
}

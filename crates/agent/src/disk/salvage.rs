//! Replaces a database that has a corrupt page with a copy of its rows.
//!
//! redb does not verify a file that was closed cleanly, and a write over a corrupt page can panic.
//! Records have their own checksums, so the copy loses only those that are corrupt.

use std::path::Path;

use redb::{
    Database, Error, Key, ReadTransaction, ReadableDatabase as _, ReadableTable as _,
    TableDefinition, Value, WriteTransaction,
};
use tablefile::{Guarded, guarded, is_damage};

use super::layout::{CURRENT_FORMAT, FORMAT, ITEMS, LANES, NUMBERS, RECORDS, open_database};
use super::sent::SENT;

/// Opens the database at `path`, and makes sure that all of its pages are intact.
pub(super) fn open_verified(path: &Path) -> Result<Guarded, Error> {
    let mut database = Guarded::from(open_database(path)?);
    let damage = match database.get_mut()?.check_integrity().map_err(Error::from) {
        Ok(_) => return Ok(database),
        Err(error) if is_damage(&error) => error,
        Err(error) => return Err(error),
    };
    let partial = path.with_extension("partial");
    // A crash may have left one.
    let _ = std::fs::remove_file(&partial);
    match guarded(|| copy(database.get()?, &partial)) {
        Ok(copy) => {
            std::fs::rename(&partial, path)?;
            tracing::warn!(error = %damage, "the spool was corrupt and has been rewritten; unreadable records will be reported as lost");
            Ok(copy)
        }
        Err(error) => {
            let _ = std::fs::remove_file(&partial);
            // After a full disk, the next start can still save the rows.
            Err(if matches!(error, Error::Io(_)) {
                error
            } else {
                damage
            })
        }
    }
}

fn copy(source: &Database, path: &Path) -> Result<Guarded, Error> {
    let read = source.begin_read()?;
    let numbers = read.open_table(NUMBERS)?;
    let format = numbers.get(FORMAT)?;
    if format.map(|format| format.value()) != Some(CURRENT_FORMAT) {
        return Err(Error::Corrupted(
            "the tables have another format".to_owned(),
        ));
    }
    let copy = open_database(path)?;
    let write = copy.begin_write()?;
    copy_table(&read, &write, RECORDS)?;
    copy_table(&read, &write, LANES)?;
    copy_table(&read, &write, ITEMS)?;
    copy_table(&read, &write, NUMBERS)?;
    copy_table(&read, &write, SENT)?;
    write.commit()?;
    Ok(copy.into())
}

fn copy_table<K: Key + 'static, V: Value + 'static>(
    read: &ReadTransaction,
    write: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<(), Error> {
    let mut copy = write.open_table(table)?;
    for row in read.open_table(table)?.iter()? {
        let (key, value) = row?;
        copy.insert(key.value(), value.value())?;
    }
    Ok(())
}

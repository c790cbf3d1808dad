//! Stores audit entries in the transaction of their change, so that a crash cannot separate them.
//!
//! A request's entries reach the log only when its response is known. Until then, each of its
//! transactions carries a row of the *journal*. The write to the log deletes those rows, and the next
//! start moves any that remain into the log.

use std::cell::RefCell;

use store::{StoreError, Transaction};

use super::{Call, Entry};
use crate::base::table::{OnCorrupt, Table};

/// The entries of one transaction, by an ID that sorts by time.
pub(super) const JOURNAL: Table<Vec<Entry>> = Table::named("audit-journal", OnCorrupt::Skip);

/// A row that a request has added to one of its transactions.
pub(crate) struct Row {
    pub(crate) id: String,
    /// The target of the row's last entry.
    pub(crate) target: String,
    /// The monitors that the row's calls edited without changing their probes.
    pub(crate) kept_probes: Vec<String>,
}

struct Request {
    /// An entry with the key, the actor and the address of the request.
    author: Entry,
    rows: RefCell<Vec<Row>>,
}

tokio::task_local! {
    static REQUEST: Request;
}

/// Runs an audited request. Returns its output and the journal rows that it added.
pub(crate) async fn scope<T>(author: Entry, request: impl Future<Output = T>) -> (T, Vec<Row>) {
    let rows = RefCell::default();
    let run = async { (request.await, REQUEST.with(|request| request.rows.take())) };
    REQUEST.scope(Request { author, rows }, run).await
}

/// Adds entries for `calls` to the transaction that makes those changes. Adds nothing outside of an
/// audited request, such as for a change in the monitors directory.
pub(crate) fn add(transaction: Transaction, calls: Vec<Call>) -> Result<Transaction, StoreError> {
    let Ok(author) = REQUEST.try_with(|request| request.author.clone()) else {
        return Ok(transaction);
    };
    let Some(target) = calls.last().map(|call| call.target.clone()) else {
        return Ok(transaction);
    };
    let kept = calls.iter().filter(|call| call.keeps_probe);
    let kept_probes = kept.map(|call| call.target.clone()).collect();

    let at = super::now();
    let entries = calls.into_iter().map(|call| Entry {
        at,
        action: call.action.to_owned(),
        target: Some(call.target),
        status: Some(call.status),
        keeps_probe: call.keeps_probe,
        ..author.clone()
    });
    let id = format!("{:016} {:016x}", at.as_millisecond(), fastrand::u64(..));
    REQUEST.with(|request| {
        request.rows.borrow_mut().push(Row {
            id: id.clone(),
            target,
            kept_probes,
        })
    });
    JOURNAL.put(transaction, id, &entries.collect())
}

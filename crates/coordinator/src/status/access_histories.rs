//! The stored [`AccessHistory`] of each monitor, and a copy for those who only read it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use verdict::AccessHistory;

use crate::base::table::{OnCorrupt, Table};

/// The histories by monitor name. They are committed together with the incidents.
pub(crate) const ACCESS_HISTORIES: Table<AccessHistory> =
    Table::named("access-histories", OnCorrupt::Skip);

/// The histories as they were last committed.
pub(crate) type AccessHistories = Arc<RwLock<BTreeMap<String, AccessHistory>>>;

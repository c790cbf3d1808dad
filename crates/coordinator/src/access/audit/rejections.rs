//! Counts rejected requests in memory until they are written to the audit log.

use std::collections::BTreeMap;
use std::net::IpAddr;

use jiff::Timestamp;

use super::{Entry, Outcome};
use crate::base::client_addr::rate_limit_key;

/// Maximum number of groups with their own count. All further rejections share one count.
const MAX_GROUPS: usize = 16;

/// What rejections are grouped by: client address, key ID, action and HTTP status.
type Group = (IpAddr, Option<String>, &'static str, u16);

/// The rejections of one minute. Each count is stored with the time of its first rejection.
#[derive(Debug, Clone, Default)]
pub(super) struct RejectionCounts {
    counts: BTreeMap<Group, (Timestamp, u64)>,
    others: Option<(Timestamp, u64)>,
}

impl RejectionCounts {
    pub(super) fn count(
        &mut self,
        address: IpAddr,
        key: Option<&str>,
        action: &'static str,
        status: u16,
        now: Timestamp,
    ) {
        let group = (
            rate_limit_key(address),
            key.map(str::to_owned),
            action,
            status,
        );
        let has_own_count = self.counts.contains_key(&group) || self.counts.len() < MAX_GROUPS;
        let (_, count) = if has_own_count {
            self.counts.entry(group).or_insert((now, 0))
        } else {
            self.others.get_or_insert((now, 0))
        };
        *count = count.saturating_add(1);
    }

    /// Converts each count into an audit entry.
    pub(super) fn entries(self) -> Vec<Entry> {
        let entry = |at, count| Entry {
            at,
            key: None,
            actor: None,
            address: None,
            action: "other".to_owned(),
            target: None,
            outcome: Outcome::Refused,
            status: None,
            count,
            keeps_probe: false,
        };
        let counts = self.counts.into_iter();
        let counted = counts.map(|((address, key, action, status), (at, count))| Entry {
            address: Some(address.to_string()),
            key,
            action: action.to_owned(),
            status: Some(status),
            ..entry(at, count)
        });
        let others = self.others.map(|(at, count)| entry(at, count));
        counted.chain(others).collect()
    }
}

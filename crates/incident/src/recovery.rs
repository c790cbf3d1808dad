//! Tells when a recovering incident resolves.

use api_types::Time;
use api_types::incidents::MemberState;

use crate::Record;

impl Record {
    /// Returns when the incident resolves, if it is open only until the recoveries have lasted.
    #[must_use]
    pub fn closes_at(&self) -> Option<Time> {
        let mut active = self.members.values().filter(|member| member.is_active());
        let latest = active.try_fold(None, |latest, member| {
            (member.state == MemberState::Recovered).then_some(member.settles_at.max(latest))
        })?;
        latest
            .filter(|_| self.header.resolved_at.is_none())
            .map(Time::from_unix_ms)
    }
}

//! Explains the failed call of a tool that the server does not list.

use model::{CheckId, Reason, text};

use super::Sequence;
use crate::reply::Fault;

const MAX_NAMED: usize = 3;

impl Sequence {
    pub(super) fn calls_unlisted_tool(&self) -> bool {
        let call = self.plan.calls.get(self.next_call);
        let is_listed = |name: &String| self.tools.names.contains(name);
        // A tool is only known to be missing if the whole list was read.
        self.findings.tools.is_some() && call.is_some_and(|call| !is_listed(&call.name))
    }

    /// Returns the fault, with the listed tools whose names are nearest.
    pub(super) fn missing_tool(&self, error: &str) -> Fault {
        let called = self
            .plan
            .calls
            .get(self.next_call)
            .map_or("", |call| &call.name);
        let mut listed = Vec::from_iter(self.tools.names.iter().filter(|name| name.len() <= 128));
        listed.sort_by_cached_key(|name| {
            (!name.contains(called), strsim::osa_distance(called, name))
        });
        let nearest = listed.into_iter().take(MAX_NAMED);
        let nearest = Vec::from_iter(nearest.map(|name| text::line(name, 64))).join(", ");

        let detail = if nearest.is_empty() {
            error.to_owned()
        } else {
            format!(
                "{}; the nearest listed tools are: {nearest}",
                text::line(error, 120)
            )
        };
        Fault::new(Reason::ToolMissing, CheckId::CallIsError, detail)
    }
}

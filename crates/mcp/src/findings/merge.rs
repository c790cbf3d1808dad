//! Separates and joins the findings of the two handshakes that detect an era.

use model::CheckId;

use super::Findings;

impl Findings {
    /// Returns new findings with the network checks that have passed, which a request on the same
    /// connection does not repeat.
    pub(crate) fn about_connection(&self) -> Self {
        let mut connection = Self::default();
        for id in [CheckId::NetDns, CheckId::NetTcp, CheckId::NetTls] {
            if self.checks.contains_key(&id) {
                connection.pass(id);
            }
        }
        connection
    }

    /// Adds the findings of an unfinished handshake, as if it had followed the steps so far.
    pub(crate) fn append(&mut self, handshake: Self) {
        let offset = self.steps.len();
        self.steps.extend(handshake.steps);
        for (index, response) in handshake.responses {
            self.responses.insert(offset + index, response);
        }

        self.largest_response = self.largest_response.max(handshake.largest_response);
        self.longest_ttfb = self.longest_ttfb.max(handshake.longest_ttfb);
        self.retry_after = self.retry_after.or(handshake.retry_after);
        if self.quota.latest.is_none() && handshake.quota.has_limit {
            self.quota = handshake.quota;
        }

        for (id, added) in handshake.checks {
            let state = self.checks.entry(id).or_default();
            state.violation = state.violation.take().or(added.violation);
            for (client, mut breakage) in added.broken {
                breakage.position += offset;
                state.broken.entry(client).or_insert(breakage);
            }
        }
    }
}

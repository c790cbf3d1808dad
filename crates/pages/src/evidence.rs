//! The evidence for a verdict: the agents' votes and their traceroutes.

use std::collections::BTreeSet;

use api_types::failures::IncidentFailure;
use api_types::incidents::IncidentWitness;
use api_types::status::TraceComparison;
use askama::Template;
use askama::filters::HtmlSafe;
use model::trace::Hop;

use crate::format::{Number as _, Text as _};
use crate::state::{Stateful as _, Tone};

/// The agents' votes, with a row for each region and a column for each provider.
#[derive(Template)]
#[template(path = "parts/votes.html")]
pub(crate) struct Votes<'a>(
    pub(crate) &'a [IncidentWitness],
    pub(crate) &'a [IncidentFailure],
);

impl HtmlSafe for Votes<'_> {}

impl Votes<'_> {
    /// Returns whether the witness has the only failure, which the page already shows.
    fn is_stated(&self, witness: &IncidentWitness) -> bool {
        matches!(self.1, [only] if witness.reason.as_ref() == Some(&only.reason))
    }

    fn regions(&self) -> BTreeSet<&str> {
        self.0.iter().map(|witness| &*witness.region).collect()
    }

    fn providers(&self) -> BTreeSet<&str> {
        self.0.iter().map(|witness| &*witness.provider).collect()
    }

    fn cell(&self, region: &str, provider: &str) -> Vec<&IncidentWitness> {
        let is_here = |w: &&IncidentWitness| w.region == region && w.provider == provider;
        self.0.iter().filter(is_here).collect()
    }
}

/// Traceroutes side by side.
#[derive(Template)]
#[template(path = "parts/traces.html")]
pub(crate) struct Traces<'a>(pub(crate) &'a TraceComparison);

impl HtmlSafe for Traces<'_> {}

impl Traces<'_> {
    fn is_last_common(&self, hop: &Hop) -> bool {
        let mut addresses = hop.answers.iter().map(|answer| Some(answer.address));
        addresses.any(|address| address == self.0.last_common_hop)
    }
}

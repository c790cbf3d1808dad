//! The evidence for a verdict: the agents' votes.

use std::collections::BTreeSet;

use api_types::failures::IncidentFailure;
use api_types::incidents::IncidentWitness;
use askama::Template;
use askama::filters::HtmlSafe;

use crate::format::Text as _;
use crate::state::{State, Stateful as _};

/// The agents' votes, with a row for each region and a column for each provider.
#[derive(Template)]
#[template(path = "parts/votes.html")]
pub(crate) struct Votes<'a>(
    pub(crate) &'a [IncidentWitness],
    pub(crate) &'a [IncidentFailure],
    /// The incident's reason.
    pub(crate) Option<&'a str>,
);

impl HtmlSafe for Votes<'_> {}

impl Votes<'_> {
    /// Returns whether the witness has the only failure, which the page already shows.
    fn is_stated(&self, witness: &IncidentWitness) -> bool {
        let reason = witness.reason.as_ref();
        !self.1.is_empty() && self.1.iter().all(|failure| reason == Some(&failure.reason))
    }

    fn state(&self, witness: &IncidentWitness) -> State {
        crate::paths::vote(witness, self.2)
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

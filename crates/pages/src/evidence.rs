//! The evidence for a verdict: the agents' votes.

use api_types::failures::IncidentFailure;
use api_types::incidents::IncidentWitness;
use askama::Template;
use askama::filters::HtmlSafe;

use crate::format::Text as _;
use crate::state::{State, Stateful as _};

/// The agents' votes.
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

    fn by_place(&self) -> Vec<&IncidentWitness> {
        let mut witnesses = Vec::from_iter(self.0);
        witnesses.sort_by_key(|witness| (&witness.region, &witness.provider));
        witnesses
    }
}

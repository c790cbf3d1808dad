//! Metrics for monitor credentials and authentication checks. They contain no secrets.

use model::credential::{CredentialState, WallState};

use super::MetricsDetail::{Full, Standard};
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::credentials::CredentialSummary;

const EXPIRY: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_credential_expiry_timestamp_seconds",
    help: "Time at which the monitor's credential expires, if it is known.",
};
const STATE: Family = Family {
    level: Full,
    kind: Kind::Gauge,
    name: "parallax_credential_state",
    help: "1 for the current state of the monitor's credential, 0 for the other states.",
};
const WALL: Family = Family {
    level: Full,
    kind: Kind::Gauge,
    name: "parallax_wall_state",
    help: "1 for the result of checking how the target responds to an unauthenticated client, 0 for the other states.",
};

impl Page<'_> {
    pub(super) fn credentials(&self, out: &mut dyn Sink, all: &[CredentialSummary]) -> Result {
        let name: fn(&CredentialSummary) -> &str = |summary| summary.0.as_str();
        self.each_value(out, &EXPIRY, all, name, |out, monitor, (_, end, ..)| {
            end.map_or(Ok(()), |end| out.integer(&[monitor], end))
        })?;
        self.each_value(out, &STATE, all, name, |out, monitor, (_, _, state, _)| {
            let Some(state) = state else { return Ok(()) };
            CredentialState::ALL.iter().try_for_each(|known| {
                out.integer(
                    &[monitor, ("state", known.as_str())],
                    (state == known).into(),
                )
            })
        })?;
        self.each_value(out, &WALL, all, name, |out, monitor, (.., state)| {
            let Some(state) = state else { return Ok(()) };
            WallState::ALL.iter().try_for_each(|known| {
                out.integer(
                    &[monitor, ("state", known.as_str())],
                    (state == known).into(),
                )
            })
        })
    }
}

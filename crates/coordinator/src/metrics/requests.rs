//! Counters of the requests that the coordinator sends to agents and to authorization servers.

use super::Result;
use super::control_plane::ControlValues;
use super::sink::{Kind, Sink};

impl ControlValues {
    pub(super) fn requests(&self, out: &mut dyn Sink) -> Result {
        let (asked, dropped) = self.confirmations;
        let counters = [
            (
                "parallax_coordinator_confirmations_asked",
                "Number of confirmation probes that the coordinator requested from agents.",
                asked,
            ),
            (
                "parallax_coordinator_confirmations_dropped",
                "Number of confirmation requests that could not be sent to an agent.",
                dropped,
            ),
            (
                "parallax_coordinator_holds_told",
                "Number of pause requests sent to agents because a target rate-limited other agents.",
                self.pauses,
            ),
        ];
        for (name, help, value) in counters {
            out.family(Kind::Counter, name, help)?;
            out.count(&[], value)?;
        }
        let by_result = [
            (
                "parallax_coordinator_on_demand_probes",
                "Number of on-demand probes that users requested, one per agent, by whether the agent returned a report or why it did not.",
                &self.on_demand,
            ),
            (
                "parallax_coordinator_traces",
                "Number of verdicts that a traceroute could help to explain, by whether one was attached or why it was not.",
                &self.traces,
            ),
            (
                "parallax_coordinator_token_requests",
                "Number of token requests sent to OAuth authorization servers, by result.",
                &self.token_requests,
            ),
        ];
        for (name, help, counts) in by_result {
            out.family(Kind::Counter, name, help)?;
            for (result, count) in counts {
                let labels = [("result", *result)];
                out.count(&labels, *count)?;
            }
        }
        Ok(())
    }
}

//! What the agent remembers about each monitor between its probes. None of it survives a restart.

mod call_pauses;
mod dns_history;
mod era_checks;
mod pause_limits;
mod responder;
mod responses;
mod routes;
mod server_clocks;
mod slow;
mod unusual;

use crate::other_monitors::OtherMonitors;
use crate::tool_lists::ToolLists;
use call_pauses::CallPauses;
use dns_history::DnsHistories;
pub(crate) use dns_history::address_change;
use era_checks::EraChecks;
use pause_limits::PauseLimits;
use responder::ResponderLog;
use responses::ResponseLog;
pub(crate) use routes::MissingRoute;
use routes::MissingRoutes;
use server_clocks::ServerClocks;
pub(crate) use server_clocks::has_only_date_faults;
use slow::SlowDetector;
use unusual::UnusualRequests;

#[derive(Default)]
pub(crate) struct MonitorMemory {
    pub(crate) responders: ResponderLog,
    pub(crate) responses: ResponseLog,
    pub(crate) slow_detector: SlowDetector,
    pub(crate) era_checks: EraChecks,
    pub(crate) unusual: UnusualRequests,
    pub(crate) tool_lists: ToolLists,
    pub(crate) pause_limits: PauseLimits,
    pub(crate) call_pauses: CallPauses,
    pub(crate) other_monitors: OtherMonitors,
    pub(crate) missing_routes: MissingRoutes,
    pub(crate) dns_histories: DnsHistories,
    pub(crate) server_clocks: ServerClocks,
}

impl MonitorMemory {
    /// Makes the next records repeat what was already reported, because a new stream may lead to
    /// another coordinator.
    pub(crate) fn handle_opened(&mut self) {
        self.tool_lists.handle_opened();
        self.responders.handle_opened();
        self.responses.handle_opened();
    }

    /// Discards everything about a monitor that has left the schedule.
    pub(crate) fn remove(&mut self, monitor: &str) {
        // The pattern has no `..`, so that a new field cannot be overlooked.
        let Self {
            responders,
            responses,
            slow_detector,
            era_checks,
            unusual,
            tool_lists,
            pause_limits,
            call_pauses,
            other_monitors,
            missing_routes,
            dns_histories,
            server_clocks,
        } = self;
        responders.remove(monitor);
        responses.remove(monitor);
        slow_detector.remove(monitor);
        era_checks.reset(monitor);
        unusual.reset(monitor);
        tool_lists.remove(monitor);
        pause_limits.remove(monitor);
        call_pauses.remove(monitor);
        other_monitors.remove(monitor);
        missing_routes.remove(monitor);
        dns_histories.remove(monitor);
        server_clocks.remove(monitor);
    }
}

//! Collects the facts about this host that the coordinator needs to weigh a probe's result.

use std::net::IpAddr;
use std::time::Duration;

use dial::{LocalFailure, LocalFailures};
use model::Report;
use rpc::v1;
use tokio_util::sync::CancellationToken;

use super::{Core, FinishedProbe, now};
use crate::local_failure;
use crate::lost_time::{LostTime, SLOW_RESOLVER, lookup_us};
use crate::monitor_memory::MissingRoute;
use crate::record::micros;
use crate::resolver_timer::ResolverTimer;
use crate::self_test::may_be_resolver_fault;

/// Observes the host from a probe's task.
pub(super) struct HostWatch {
    local_failures: LocalFailures,
    resolver: ResolverTimer,
    /// The mask of the canaries whose lookups show the resolver's speed.
    canaries: u64,
    /// The time of the self-test's latest lookups.
    canary_lookup: Option<Duration>,
}

/// What a probe's task has observed.
pub(super) struct HostReadings {
    /// An address of any name to which this host had no route.
    unroutable: Option<IpAddr>,
    /// The local failure of a connection to the target itself.
    local_failure: Option<LocalFailure>,
    canary_lookup: Option<Duration>,
    /// It is decided before slow lookups are subtracted from the report.
    pub(super) may_be_resolver_fault: bool,
    /// How long the task waited for the canaries' lookups.
    pub(super) waited: Duration,
}

impl HostWatch {
    /// Ends the observation. Measures the resolver again if it may have affected the probe.
    pub(super) async fn finish(self, report: &Report, cancel: &CancellationToken) -> HostReadings {
        let began = now();
        let may_be_resolver_fault = may_be_resolver_fault(report);
        let mut canary_lookup = self.canary_lookup;
        if may_be_resolver_fault || lookup_us(report) >= micros(SLOW_RESOLVER) {
            let measuring = Box::pin(self.resolver.measure(self.canaries));
            let measured = cancel.run_until_cancelled(measuring).await;
            canary_lookup = measured.unwrap_or(canary_lookup);
        }

        HostReadings {
            unroutable: self.local_failures.unroutable(),
            local_failure: self.local_failures.of(&report.url),
            canary_lookup,
            may_be_resolver_fault,
            waited: now().saturating_duration_since(began),
        }
    }
}

impl Core {
    /// Starts to observe the host for the probe that uses `dialer`.
    pub(super) fn watch_host(&self, dialer: &mut dial::Dialer) -> HostWatch {
        HostWatch {
            local_failures: LocalFailures::watch(dialer),
            resolver: self.health.resolver.clone(),
            canaries: self.health.self_test.resolvable(now()),
            canary_lookup: self.health.self_test.dns_time(),
        }
    }

    /// Takes the host's lost time out of the report. Returns the facts if the record needs them.
    pub(super) fn host_facts(&mut self, done: &mut FinishedProbe) -> Option<v1::HostFacts> {
        let lost = LostTime {
            stalls: self
                .health
                .stalls
                .within(&(done.started..done.ended), now()),
            lookup: done.host.canary_lookup,
        };
        let mut facts = lost.remove_from(&mut done.report, &done.item.spec.template.plan);
        self.add_route_facts(done, &mut facts);
        facts.certificate_dates = self.rejected_dates(done);

        if let Some((began, canaries)) = self.health.self_test.last_counted() {
            let ended = done.started + Duration::from_micros(facts.measured_us);
            facts.self_test_age_us = Some(micros(ended.saturating_duration_since(began)));
            facts.has_failed_self_test = canaries.is_bad();
        }

        let is_success =
            done.report.outcome.reason().is_none() && !done.calls.have_erred(&done.readings);
        let is_ordinary = is_success && self.stream.is_open() && !facts.has_failed_self_test;
        (!is_ordinary).then_some(facts)
    }

    /// Returns the dates of a certificate that this host's clock may have made it reject. Also remembers
    /// the server's time for later probes.
    fn rejected_dates(&mut self, done: &FinishedProbe) -> Option<v1::CertificateDates> {
        let (monitor, clocks) = (&done.item.monitor, &mut self.memory.server_clocks);
        if let Some(date) = done.readings.server_date
            && self.schedule.items.contains(monitor)
        {
            clocks.handle_date(monitor, date);
        }

        let tls = done.report.connection.as_ref()?.tls.as_ref()?;
        let own_time = telemetry::clock::wall().as_second();
        clocks.rejected_dates(monitor, tls, own_time, done.started)
    }

    /// Also remembers the routes for later probes and for the heartbeat.
    fn add_route_facts(&mut self, done: &mut FinishedProbe, facts: &mut v1::HostFacts) {
        let item = &done.item;
        let current = self.schedule.items.get(&item.monitor);
        let mut lost_address = None;
        if let Some(failure) = &done.host.local_failure {
            let previous = self.reached.previous_route(item, failure);
            if let Some((address, v1::PreviousRoute::Lost)) = previous {
                lost_address = Some(address);
            }
            local_failure::describe(failure, previous, &mut done.report, facts);
        } else if current.is_some_and(|current| current.destination == item.destination) {
            let disk = self.persistence.disk();
            self.reached.handle_probe(item, &done.report, disk, now());

            // A proxy resolves the name itself.
            if self.config.probe_proxy.is_none() {
                let answer = &done.readings.addresses.allowed;
                let histories = &mut self.memory.dns_histories;
                facts.address_change = histories.handle_probe(item, &done.report, answer, now());
            }
        }
        facts.has_reached_since_start = self.reached.has_responded(item);

        if current.is_some() {
            let missing = done.host.unroutable.map(|address| MissingRoute {
                address: lost_address.unwrap_or(address),
                has_name_changed: facts.local_failure() == v1::LocalFailure::NoRoute
                    && facts.previous_route() == v1::PreviousRoute::Intact,
            });
            let routes = &mut self.memory.missing_routes;
            routes.handle_probe(&item.monitor, missing);
        }
    }
}

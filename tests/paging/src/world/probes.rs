//! The agents: their probes, their pauses, and the results that they buffer.

use verdict::{Ask, HostFacts, ProbeResult, SelfTest};

use super::{Event, World};
use crate::coordinator::{Request, Upload};
use crate::flaws::{self, Measurements};
use crate::history::{Login, Target};
use crate::hosts::{self, Trouble};
use crate::truth::{Link, MAX_PROBE_GAP, Obstacle};
use crate::{Ms, SECOND, agents};

/// How long a message takes between an agent and the coordinator.
const NETWORK_DELAY: Ms = 50;

/// How long a probe runs before its agent reports that it is slow.
const SLOW_AFTER: Ms = 3 * SECOND;

/// How long each of two processes with one identity keeps the connection.
const COPY_TURN: Ms = 20 * SECOND;

/// One agent's state for one monitor.
#[derive(Debug, Clone, Default)]
pub(super) struct Prober {
    /// The end of the pause that the target asked for.
    limited_until: Ms,
    /// The end of the pause of the tool calls.
    calls_paused_until: Ms,
    /// The end of the pause that the coordinator asked for.
    told_until: Ms,
    /// When the latest scheduled probe started.
    probed_at: Ms,
    /// The results that wait for a connection.
    spool: Vec<Upload>,
    /// When the latest scheduled probe ends. The agent skips the slots until then.
    busy_until: Ms,
    pub(super) next_slot: Ms,
    /// Whether the agent was last told that a gate runs, and whether an extra slot is scheduled.
    pub(super) is_gated: bool,
    pub(super) has_extra_slots: bool,
}

impl Prober {
    /// An agent does not store its pauses, so a restart ends them.
    pub(super) const fn forget_pauses(&mut self) {
        (self.limited_until, self.told_until) = (0, 0);
        self.calls_paused_until = 0;
    }

    /// Returns the start of each failed probe that waits for a connection.
    pub(super) fn unsent_failures(&self) -> impl Iterator<Item = Ms> {
        let failed = self.spool.iter().filter(|it| agents::has_failed(&it.seen));
        failed.map(|it| it.seen.began)
    }
}

impl World {
    pub(super) fn use_slot(&mut self, monitor: usize, agent: usize) {
        let (prober, interval) = (&mut self.probers[monitor][agent], self.truth.interval());
        prober.next_slot = self.now + interval;
        self.oracle
            .handle_slot(&self.truth, monitor, agent, self.now);
        self.schedule(interval, Event::Slot(monitor, agent));
        self.start_probe(monitor, agent, None, false);
        if self.truth.hosts[agent].has(Trouble::Copied) {
            self.start_copy(monitor, agent, None);
        }
    }

    pub(super) fn start_probe(
        &mut self,
        monitor: usize,
        agent: usize,
        ask: Option<&Ask>,
        is_extra: bool,
    ) {
        let (now, link) = (self.now, self.truth.agents[agent]);
        let (server, prober) = (
            &mut self.truth.monitors[monitor],
            &mut self.probers[monitor][agent],
        );
        let is_busy = ask.is_none() && now <= prober.busy_until;
        if link == Link::Stopped || !server.is_probed() || is_busy {
            return;
        }
        // Each process takes the connection from the other in turns.
        let has_copy_link = (now / COPY_TURN).is_multiple_of(2);
        if ask.is_some() && has_copy_link && self.truth.hosts[agent].has(Trouble::Copied) {
            return self.start_copy(monitor, agent, ask);
        }
        let is_overdue = ask.is_none() && prober.next_slot > prober.probed_at + MAX_PROBE_GAP;
        if now < prober.limited_until.max(prober.told_until) && !is_overdue {
            if ask.is_none() && link == Link::Connected {
                let is_limited = now < prober.limited_until;
                self.coordinator
                    .handle_held(monitor, agent, is_limited, now);
            }
            return;
        }
        let generation = server.generation;
        let list = server.rewordings * u32::from(server.target == Target::Reworded);
        let mut seen = self.probe(monitor, agent, ask, is_extra);
        let host = self.disturb(&mut seen, monitor, agent);
        let measurements = if self.truth.setup.is_measured {
            flaws::measure(&mut seen, self.truth.monitors[monitor].flaw, agent)
        } else {
            flaws::resolve(&seen, self.truth.monitors[monitor].breakage)
        };
        let target = self.truth.monitors[monitor].target;
        let eras = crate::eras::check(&mut seen, target, &mut self.rng);
        // The checks of an era are probes too.
        self.truth.monitors[monitor].failed_probes +=
            u32::from(target == Target::LegacyFailing(100));
        let (prober, took) = (&mut self.probers[monitor][agent], seen.took);
        if ask.is_none() {
            (prober.probed_at, prober.busy_until) = (now, now + took);
        }
        if took > SLOW_AFTER && ask.is_none() {
            self.schedule(SLOW_AFTER, Event::Slow(monitor, agent, now));
        }
        let upload = Upload {
            generation,
            tool_list: seen.outcome.reason().is_none().then_some(list),
            is_extra,
            host,
            measurements,
            eras,
            self_test: self.self_test(agent, &seen),
            seen,
        };
        let result = Event::Result(monitor, agent, Box::new(upload));
        self.schedule(took + NETWORK_DELAY, result);
    }

    /// Returns the result of a probe that starts now, and records it in the truth.
    fn probe(
        &mut self,
        monitor: usize,
        agent: usize,
        ask: Option<&Ask>,
        is_extra: bool,
    ) -> ProbeResult {
        let (now, server) = (self.now, &mut self.truth.monitors[monitor]);
        // The last token outlasts its issuer.
        let target = server
            .issuer_down_since
            .map_or(server.target, |_| Target::Healthy);
        let is_blocked = server.is_blocked && agent == 0;
        let target = if server.is_disallowed {
            Target::MISDIRECTED
        } else if is_blocked {
            Target::LockedOut(403)
        } else {
            target
        };
        let target = self.truth.hosts[agent].sees(target, server.breakage);
        let mut seen = agents::probe(target, agent, ask, self.rng.u8(..100), now);
        seen.seq = self.sequence;
        server
            .probes
            .push((now, (agent, server.agent_restarts), seen.outcome.clone()));
        if target == Target::MISDIRECTED {
            server.failed_probes += u32::from(!server.is_disallowed);
            return seen;
        } else if target == Target::RateLimiting {
            seen.retry_after = Some(self.truth.retry_after);
        }
        let has_failed = agents::has_failed(&seen);
        if server.login == Login::Challenged && !has_failed {
            seen.outcome = agents::probe(Target::LockedOut(401), agent, ask, 0, now).outcome;
        }
        // For a monitor that has seen nothing better, a refusal can be the usual answer.
        let is_refused = server.target.refuses() || matches!(server.target, Target::LockedOut(_));
        if is_refused && !self.oracle.has_worked(monitor) {
            server.succeeded_at = now;
            if server.target == Target::LockedOut(401) {
                server.passed_at = now;
                server.regular_successes += 1;
            }
        }
        if has_failed {
            server.failed_probes += 1;
        } else if server.target != Target::ToolFailing {
            server.succeeded_at = now;
            server.regular_successes += u64::from(ask.is_none() && !is_extra);
        }
        if !has_failed || server.target == Target::ToolFailing {
            server.passed_at = now;
        }
        if !(has_failed && server.target.refuses()) {
            server.answered_at = now;
        }
        seen
    }

    /// Applies what the agent's host and the monitor's obstacle do to a probe, and returns what the
    /// agent reports about its host.
    fn disturb(&mut self, seen: &mut ProbeResult, monitor: usize, agent: usize) -> HostFacts {
        let (server, host) = (&self.truth.monitors[monitor], self.truth.hosts[agent]);
        if let Some(obstacle) = server.obstacle {
            agents::obstruct(seen, obstacle);
        }

        let paused_until = &mut self.probers[monitor][agent].calls_paused_until;
        if self.now < *paused_until {
            agents::obstruct(seen, Obstacle::CallQuota);
            seen.retry_after.take_if(|_| seen.tool.is_some());
        } else if let Some(pause) = agents::pause(seen, self.truth.interval())
            && seen.tool.is_some()
        {
            *paused_until = self.now + pause.min(MAX_PROBE_GAP);
        }

        // The histories have no trouble, and must keep their random numbers.
        let roll = host.trouble.map_or(0, |_| self.rng.u8(..100));
        let circumstance = host.disturb(seen, server.breakage, roll);
        let has_wrong_clock = server.has_tls && host.misread_certificate(seen);
        let is_connected = self.truth.agents[agent] == Link::Connected;
        let mut facts = host.report(seen, circumstance, is_connected);
        facts.has_wrong_clock = has_wrong_clock;
        facts.is_over_tls &= server.has_tls;
        facts
    }

    fn self_test(&self, agent: usize, seen: &ProbeResult) -> SelfTest {
        self.truth.hosts[agent].self_test(self.truth.agents.len(), seen.began + seen.took)
    }

    fn start_copy(&mut self, monitor: usize, agent: usize, ask: Option<&Ask>) {
        let mut seen = hosts::probe_of_copy(ask, self.now);
        seen.seq = self.sequence;
        let delay = seen.took + NETWORK_DELAY;
        let upload = Upload {
            generation: self.truth.monitors[monitor].generation,
            tool_list: None,
            is_extra: false,
            host: HostFacts {
                is_unproven_copy: true,
                ..HostFacts::default()
            },
            measurements: Measurements::default(),
            eras: None,
            self_test: self.self_test(agent, &seen),
            seen,
        };
        self.schedule(delay, Event::Result(monitor, agent, Box::new(upload)));
    }

    pub(super) fn report_slow(&mut self, monitor: usize, agent: usize, began: Ms) {
        if self.truth.agents[agent] == Link::Connected {
            self.coordinator
                .handle_slow(monitor, agent, began, self.now);
        }
    }

    pub(super) fn end_probe(&mut self, monitor: usize, agent: usize, upload: Upload) {
        let prober = &mut self.probers[monitor][agent];
        if let Some(pause) = agents::pause(&upload.seen, self.truth.interval())
            && upload.seen.tool.is_none()
        {
            prober.limited_until = self.now + pause.min(MAX_PROBE_GAP);
        }
        match self.truth.agents[agent] {
            Link::Connected => self.upload(monitor, agent, upload),
            Link::Reconnecting | Link::Disconnected => prober.spool.push(upload),
            Link::Stopped => {}
        }
    }

    fn upload(&mut self, monitor: usize, agent: usize, upload: Upload) {
        let (truth, now) = (&self.truth, self.now);
        self.coordinator
            .handle_result(truth, monitor, agent, upload, now);
    }

    /// Connects an agent as soon as the coordinator runs, and uploads its buffered results.
    pub(super) fn connect(&mut self, agent: usize) {
        if !self.truth.is_running {
            self.truth.agents[agent] = Link::Reconnecting;
            return;
        }
        self.truth.agents[agent] = Link::Connected;
        self.coordinator.handle_hello(agent, self.now);
        for monitor in 0..self.probers.len() {
            for upload in std::mem::take(&mut self.probers[monitor][agent].spool) {
                self.upload(monitor, agent, upload);
            }
        }
    }

    pub(super) fn send_requests_to_agents(&mut self) {
        while let Some((monitor, request)) = self.coordinator.poll_request() {
            match request {
                Request::Confirm(agent, ask) if self.truth.agents[agent] == Link::Connected => {
                    self.schedule(NETWORK_DELAY, Event::Confirm(monitor, agent, ask));
                }
                Request::Confirm(..) => {}
                Request::Pause(duration) => {
                    let probers = self.probers[monitor].iter_mut().zip(&self.truth.agents);
                    for (prober, _) in probers.filter(|(_, link)| **link == Link::Connected) {
                        prober.told_until = self.now + duration;
                    }
                }
            }
        }
    }
}

//! Applies the steps of a history. A step that is impossible in the present state has no effect.

use super::{Event, Prober, World};
use crate::history::{Channel, Destination, Flaw, Login, Route, Step, Target};
use crate::oracle::{Silence, Violation};
use crate::truth::{ChannelSettings, Link, Monitor};
use crate::{Ms, SECOND};

/// The longest time that an agent takes to notice that the coordinator is back.
const MAX_BACKOFF: Ms = 60 * SECOND;

impl World {
    pub(super) fn apply(&mut self, step: Step) -> Result<(), Violation> {
        self.coordinator.note(self.now, || format!("STEP {step:?}"));
        self.change(step)?;
        self.truth.count_absences(0);
        self.oracle.handle_step(step, &self.truth, self.now);
        if self.truth.is_running {
            let uncovered = self.coordinator.uncovered_monitors(&self.truth);
            self.oracle
                .run(|it| it.check_coverage(&self.truth, uncovered, self.now))?;
        }
        self.oracle
            .check(&self.truth, &mut self.services, self.now)?;
        self.settle()
    }

    pub(super) fn change(&mut self, step: Step) -> Result<(), Violation> {
        let agents = self.truth.agents.len();
        match step {
            Step::Set(monitor, target) => self.set_target(monitor, target),
            Step::Block(monitor, is_on) => self.obstruct(monitor, |it| it.is_blocked = is_on),
            Step::Disallow(monitor, is_on) => self.disallow(monitor, is_on),
            Step::Issuer(works) => self.set_issuer(works),
            Step::RetryAfter(seconds) => self.truth.retry_after = seconds * SECOND,
            Step::SetAll(target) => {
                for monitor in 0..self.truth.monitors.len() {
                    self.set_target(monitor, target);
                }
            }
            Step::SetFlaw(monitor, flaw) => self.set_flaw(monitor, flaw),
            Step::SetFlaws(flaw) => {
                for monitor in 0..self.truth.monitors.len() {
                    self.set_flaw(monitor, flaw);
                }
            }
            Step::Answer(destination, receiver) => {
                self.services[destination.index()].receiver = receiver;
            }
            Step::StopAgent(agent) if agent < agents => self.truth.agents[agent] = Link::Stopped,
            Step::StopAgents => self.truth.agents.fill(Link::Stopped),
            Step::Disconnect(agent) if agent < agents => {
                self.truth.agents[agent] = Link::Disconnected;
            }
            Step::Return(agent) if agent < agents => self.connect(agent),
            Step::AcknowledgeAtPager(channel) => {
                if let Some(destination) = self.truth.destination(channel) {
                    self.services[destination.index()].acknowledge_all(self.now);
                }
            }
            Step::StopAgent(_) | Step::Disconnect(_) | Step::Return(_) => {}
            // The remaining steps need the coordinator.
            _ if !self.truth.is_running => {}
            Step::Restart(seconds) => self.kill_coordinator(seconds * SECOND),
            Step::Acknowledge(channel) => self.respond(channel, Silence::Acknowledged),
            Step::Resolve(channel) => self.respond(channel, Silence::Resolved(None)),
            Step::Snooze(channel, seconds) => {
                self.respond(channel, Silence::Resolved(Some(seconds * SECOND)));
            }
            Step::Deploy(monitor) => self.deploy(monitor),
            Step::Release(monitor, pipeline, target) => self.release(monitor, pipeline, target)?,
            Step::Withdraw(monitor) => self.withdraw(monitor),
            Step::Announce(monitor) => self.announce(monitor),
            Step::Pause(monitor, is_paused) => self.edit(monitor, |it| {
                it.generation += u64::from(it.is_paused != is_paused);
                it.is_paused = is_paused;
            }),
            Step::Maintenance(monitor, is_on) => self.edit(monitor, |it| it.in_maintenance = is_on),
            Step::Delete(monitor) => self.edit(monitor, |it| it.exists = false),
            Step::Create(monitor) => self.edit(monitor, |it| {
                it.generation += u64::from(!it.exists);
                it.exists = true;
            }),
            Step::Relabel(monitor) => self.edit(monitor, |it| {
                it.generation += 1;
                it.team = [Route::TeamB, Route::TeamA][it.team as usize];
            }),
            Step::Edit(monitor) => self.edit(monitor, |it| it.generation += 1),
            Step::ReplaceAgents => self.replace_agents(),
            Step::Point(channel, destination) => self.set_channel(channel, Some(destination)),
            Step::DeleteChannel(channel) => self.set_channel(channel, None),
            Step::SetRoute(route, exists) => {
                let has_channel = self.truth.destination(route.channel()).is_some();
                self.truth.routes[route as usize] = exists && has_channel;
                self.coordinator.handle_resources(&self.truth, self.now);
            }
        }
        Ok(())
    }

    fn set_flaw(&mut self, index: usize, flaw: Flaw) {
        if let Some(monitor) = self.truth.monitors.get_mut(index)
            && monitor.flaw != flaw
        {
            monitor.flaw = flaw;
            monitor.flaw_since = self.now;
        }
    }

    /// Restarts the agents with another `--allow`.
    fn disallow(&mut self, monitor: usize, is_on: bool) {
        if self
            .truth
            .monitors
            .get(monitor)
            .is_some_and(|it| it.is_disallowed != is_on)
        {
            self.truth.monitors[monitor].agent_restarts += 1;
            for prober in &mut self.probers[monitor] {
                prober.forget_pauses();
            }
        }
        self.obstruct(monitor, |it| it.is_disallowed = is_on);
    }

    /// Changes what lies between the agents and a server.
    fn obstruct(&mut self, index: usize, change: impl FnOnce(&mut Monitor)) {
        if let Some(monitor) = self.truth.monitors.get_mut(index) {
            change(monitor);
        }
    }

    fn replace_agents(&mut self) {
        let (count, interval) = (self.truth.agents.len(), self.truth.interval());
        if count > 2 {
            return;
        }
        self.truth.agents = vec![Link::Stopped; 2 * count];
        for agent in count..2 * count {
            let offset = 1 + interval * (agent - count) as Ms / count as Ms;
            for monitor in 0..self.probers.len() {
                self.probers[monitor].push(Prober::default());
                self.probers[monitor][agent].next_slot = self.now + offset;
                self.schedule(offset, Event::Slot(monitor, agent));
            }
            self.connect(agent);
        }
        for monitor in 0..self.probers.len() {
            if self.truth.monitors[monitor].exists {
                self.edit(monitor, |_| {});
            }
        }
    }

    fn announce(&mut self, index: usize) {
        if let Some(monitor) = self.truth.monitors.get_mut(index).filter(|it| it.exists) {
            (monitor.is_announced, monitor.announced_at) = (!monitor.is_announced, self.now);
            self.coordinator.announce(&self.truth, index, self.now);
        }
    }

    fn set_issuer(&mut self, works: bool) {
        for index in 0..self.truth.monitors.len() {
            let server = &self.truth.monitors[index];
            let failing = match server.login {
                Login::Tokens => Target::LockedOut(401),
                Login::Checked | Login::Challenged => Target::LoginFailing,
                Login::None => continue,
            };
            let (from, to) = if works {
                (failing, Target::Healthy)
            } else {
                (Target::Healthy, failing)
            };
            if server.target == from {
                self.set_target(index, to);
            }
        }
    }

    pub(super) fn set_target(&mut self, monitor: usize, target: Target) {
        let Some(server) = self.truth.monitors.get_mut(monitor) else {
            return;
        };
        let is_lockout = matches!(target, Target::LockedOut(_));
        let is_issuer_down = is_lockout && server.login == Login::Tokens;
        // The checks of a token endpoint are probes too.
        server.failed_probes += u32::from(is_issuer_down);
        if server.issuer_down_since.is_some() && !is_issuer_down {
            server.succeeded_at = self.now + 1;
        }
        server.issuer_down_since =
            is_issuer_down.then(|| server.issuer_down_since.unwrap_or(self.now));
        // A challenge hides whatever is behind it.
        let is_hidden = is_lockout
            || target.harm().is_some()
            || matches!(
                target,
                Target::ToolFailing | Target::Reworded | Target::Slow
            );
        let target = if is_hidden && server.login == Login::Challenged {
            Target::Healthy
        } else {
            target
        };
        server.rewordings += u32::from(target == Target::Reworded);
        if let Target::Flapping(down, up) = target {
            server.target = Target::Healthy;
            self.rhythms[monitor] = Some((down, up, self.now));
            self.truth.has_flapped = true;
            self.flap(monitor);
        } else {
            (server.target, self.rhythms[monitor]) = (target, None);
        }
    }

    pub(super) fn flap(&mut self, monitor: usize) {
        let Some((down, up, _)) = self.rhythms[monitor].filter(|it| it.2 == self.now) else {
            return;
        };
        let target = &mut self.truth.monitors[monitor].target;
        let seconds;
        (*target, seconds) = if *target == Target::Healthy {
            (Target::Stopped, down)
        } else {
            (Target::Healthy, up)
        };
        self.rhythms[monitor] = Some((down, up, self.now + seconds * SECOND));
        self.schedule(seconds * SECOND, Event::Flap(monitor));
        self.oracle.observe(&self.truth, self.now);
    }

    fn edit(&mut self, index: usize, change: impl FnOnce(&mut Monitor)) {
        if let Some(monitor) = self.truth.monitors.get_mut(index) {
            change(monitor);
            self.coordinator
                .handle_monitor(&self.truth, index, self.now);
        }
    }

    fn set_channel(&mut self, channel: Channel, destination: Option<Destination>) {
        let settings = &mut self.truth.channels[channel as usize];
        *settings = destination.map(|destination| match *settings {
            Some(old) => ChannelSettings {
                destination,
                generation: old.generation + u64::from(old.destination != destination),
                ..old
            },
            None => ChannelSettings {
                destination,
                generation: 1,
                created_at: self.now,
            },
        });
        for route in Route::ALL {
            let has_channel = self.truth.destination(route.channel()).is_some();
            self.truth.routes[route as usize] &= has_channel;
        }
        self.coordinator.handle_resources(&self.truth, self.now);
    }

    /// Opens each incident that a pager shows, and acknowledges or resolves it.
    fn respond(&mut self, channel: Channel, silence: Silence) {
        for id in self.incidents_at(channel) {
            let (truth, now) = (&self.truth, self.now);
            let page = self.coordinator.shown(id);
            // An outdated alert can lead to a page that lists only the monitors of others.
            if page.is_some_and(|page| self.oracle.own(truth, channel) & page == 0) {
                continue;
            }
            if self.coordinator.respond(id, silence, now)
                && let Some(page) = page
            {
                self.oracle
                    .handle_silence(truth, channel, silence, page, now);
            }
        }
    }

    fn kill_coordinator(&mut self, downtime: Ms) {
        self.truth.is_running = false;
        self.events
            .retain(|_, event| !matches!(event, Event::Attempt(_) | Event::Reconnect(_)));
        for link in &mut self.truth.agents {
            if *link == Link::Connected {
                *link = Link::Reconnecting;
            }
        }
        self.schedule(downtime, Event::StartCoordinator);
        for agent in 0..self.truth.agents.len() {
            let backoff = self.rng.u64(1..=(2 * downtime).min(MAX_BACKOFF));
            self.schedule(downtime + backoff, Event::Reconnect(agent));
        }
    }

    pub(super) fn start_coordinator(&mut self) {
        self.truth.is_running = true;
        self.coordinator.start(&self.truth, self.now);
    }
}

//! The pipelines: their releases, and the faster probes while a gate runs.

use super::{Event, World};
use crate::history::{Pipeline, Target};
use crate::oracle::Violation;
use crate::truth::{GATE_INTERVAL, Link};
use crate::{MINUTE, Ms};

impl World {
    /// Records a deploy that has no gate.
    pub(super) fn deploy(&mut self, index: usize) {
        if let Some(monitor) = self.truth.monitors.get_mut(index) {
            monitor.deploys.push(self.now);
            let version = monitor.next_version();
            self.coordinator.mark(index, &version, false, self.now);
            monitor.releases.push(version);
        }
    }

    pub(super) fn release(
        &mut self,
        index: usize,
        pipeline: Pipeline,
        target: Target,
    ) -> Result<(), Violation> {
        if !self.truth.watched().get(index).is_some_and(|it| it.exists) {
            return Ok(());
        }
        self.set_target(index, target);
        let is_retry =
            pipeline == Pipeline::Retrying && self.oracle.is_rolled_back(&self.truth, index);
        let monitor = &mut self.truth.monitors[index];
        let version = match monitor.releases.last() {
            Some(version) if is_retry => version.clone(),
            _ if pipeline == Pipeline::Latest => "latest".to_owned(),
            _ => monitor.next_version(),
        };
        monitor.releases.push(version);
        let answer = self
            .coordinator
            .release(&self.truth, index, pipeline, self.now);
        self.send_schedules(index);
        // By its date, such a release came before one that had only a gate.
        if answer.is_none() && pipeline == Pipeline::Backdated {
            return Ok(());
        }
        self.oracle.run(|it| {
            it.handle_gate(
                &self.truth,
                index,
                answer,
                self.now - Ms::from(pipeline == Pipeline::Backdated) * 10 * MINUTE,
                self.now,
            )
        })
    }

    /// Restores the previous version, which then behaves as the present one does.
    pub(super) fn withdraw(&mut self, index: usize) {
        let Some(monitor) = self.truth.monitors.get_mut(index) else {
            return;
        };
        if let [.., previous, present] = &monitor.releases[..]
            && previous != present
        {
            self.oracle.handle_withdrawal(index, present.clone());
            self.coordinator.mark(index, previous, true, self.now);
            monitor.releases.push(previous.clone());
        }
    }

    /// Tells the connected agents whether a monitor has a gate.
    fn send_schedules(&mut self, index: usize) {
        let is_gated = self.coordinator.is_gated(index);
        for agent in 0..self.truth.agents.len() {
            let prober = &mut self.probers[index][agent];
            if self.truth.agents[agent] != Link::Connected {
                continue;
            }
            prober.is_gated = is_gated;
            if is_gated && !std::mem::replace(&mut prober.has_extra_slots, true) {
                let wait = (prober.next_slot - self.now) % GATE_INTERVAL;
                self.schedule(wait, Event::ExtraSlot(index, agent));
            }
        }
    }

    /// Starts a gate's probe, unless the slot is also a regular one.
    pub(super) fn use_extra_slot(&mut self, index: usize, agent: usize) {
        let prober = &mut self.probers[index][agent];
        prober.has_extra_slots = prober.is_gated;
        if prober.is_gated {
            if !(prober.next_slot - self.now).is_multiple_of(self.truth.interval()) {
                self.start_probe(index, agent, None, true);
            }
            self.schedule(GATE_INTERVAL, Event::ExtraSlot(index, agent));
        }
    }

    pub(super) fn run_gates(&mut self) -> Result<(), Violation> {
        for index in 0..self.truth.watched().len() {
            for answer in self.coordinator.tick_gates(&self.truth, index, self.now) {
                let probers = self.probers[index].iter().zip(&self.truth.agents);
                let probers = probers
                    .enumerate()
                    .filter(|it| !answer.excluded.contains(&it.0))
                    .map(|it| it.1);
                let running = probers.filter(|(it, link)| it.is_gated && **link != Link::Stopped);
                let unsent: Vec<Ms> = running.flat_map(|(it, _)| it.unsent_failures()).collect();
                self.oracle
                    .run(|it| it.handle_decision(&self.truth, index, &answer, &unsent, self.now))?;
            }
            self.send_schedules(index);
        }
        Ok(())
    }
}

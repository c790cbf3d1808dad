//! A coordinator that is away for an hour, while 300 results a second are made.

use fastrand::Rng;

use super::{MOST_MONITORS, Mode, World};
use crate::agent::Agent;

/// What a spool may hold unless told otherwise.
const SPOOL_BYTES: u64 = 256 << 20;
const HOUR: u64 = 3600;
/// A disk of this world reads one slice of 64 records in a step: what an hour left takes two to hand in.
const PATIENCE: u64 = 3 * HOUR;
/// Seconds between two slots of a monitor.
const INTERVAL: u64 = 10;

impl World {
    /// One in which nothing goes wrong by itself.
    fn busy() -> Self {
        let mut world = Self::watching(MOST_MONITORS, (0, Rng::with_seed(0)), Mode::Liveness, None);
        world.weather.end();
        world.weather.most_delay_ms = 50;
        (world.out, world.probing_until) = (0..0, u64::MAX);
        for agent in &mut world.agents {
            agent.most_bytes = SPOOL_BYTES;
            agent.disk_steps = 1;
        }
        world
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.step().unwrap();
        }
    }

    /// Seconds until something holds.
    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> u64 {
        let began = self.second;
        while !holds(self) {
            assert!(self.second - began < PATIENCE, "never: {what}");
            self.pass(1);
        }
        self.second - began
    }

    /// A target is out for a minute: after how many seconds somebody is woken.
    fn time_to_page(&mut self) -> u64 {
        self.out = self.second..self.second + 60;
        self.begin_outage();
        let seconds = self.until("a page", |world| world.coordinator.pages() > 0);
        self.pass(self.out.end.saturating_sub(self.second));
        seconds
    }

    fn counted(&self, gone: Option<&[usize]>) -> u64 {
        self.coordinator
            .check_all(self.now(), &self.oracle, gone)
            .unwrap()
    }
}

/// The seconds are the world's, and the same on every machine.
#[test]
fn an_hour_away_loses_nothing_and_delays_no_page() {
    let mut world = World::busy();
    world.pass(60);
    let usual = world.time_to_page();
    world.pass(60);

    world.coordinator.starts_at = world.now().ms + HOUR * 1000;
    world.coordinator.crash(world.now(), &world.oracle).unwrap();
    world.pass(HOUR + 30);
    let draining = world.time_to_page();
    let waiting = world.oracle.counts().0 - world.counted(None);
    assert!(waiting > HOUR * 150, "the page came beside {waiting} only");
    assert!(draining < usual + INTERVAL, "{usual} s, then {draining} s");

    world.pass(60);
    world.probing_until = 0;
    world.until("all is handed in", |world| {
        world.agents.iter().all(Agent::is_done)
    });
    let counted = world.counted(Some(&[]));
    assert_eq!(world.oracle.counts(), (counted, 0, 0));
    assert_eq!(world.coordinator.pages(), 1);
    println!(
        "{counted} made and counted; a page after {usual} s, and after {draining} s while {waiting} waited"
    );
}

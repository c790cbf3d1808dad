use std::net::{Ipv4Addr, Ipv6Addr};

use super::*;

const fn v4(host: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, host))
}

const fn v6(host: u16) -> IpAddr {
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, host))
}

/// Probes each monitor every 30 s of virtual time. A monitor's first letter is its origin.
struct World {
    scheduler: Scheduler,
    start: Instant,
    second: u64,
    monitors: Vec<(&'static str, Vec<IpAddr>)>,
    faults: BTreeMap<IpAddr, Reason>,
    is_paused: bool,
    handshake_time: Duration,
    checks: Vec<Check>,
    sent: Vec<(&'static str, CheckResult)>,
}

impl World {
    fn new(monitors: &[(&'static str, &[IpAddr])]) -> Self {
        Self {
            scheduler: Scheduler::default(),
            start: tokio::time::Instant::now().into_std(),
            second: 0,
            monitors: monitors
                .iter()
                .map(|(id, addresses)| (*id, addresses.to_vec()))
                .collect(),
            faults: BTreeMap::new(),
            is_paused: false,
            handshake_time: Duration::ZERO,
            checks: Vec::new(),
            sent: Vec::new(),
        }
    }

    fn now(&self) -> Instant {
        self.start + Duration::from_secs(self.second)
    }

    fn probe(&mut self, id: &'static str, usable: Vec<IpAddr>) {
        let is_dead = |ip: &IpAddr| {
            self.faults
                .get(ip)
                .is_some_and(|reason| reason.class() == model::Class::Network)
        };
        let skipped = Vec::from_iter(usable.iter().copied().take_while(is_dead));
        let ending = match usable.get(skipped.len()) {
            None => Ending::NotConnected(usable.iter().map(|ip| (*ip, self.faults[ip])).collect()),
            Some(ip) if id == "a" && self.faults.contains_key(ip) => Ending::RequestFailed(*ip),
            Some(ip) => Ending::Succeeded(*ip),
        };
        let probe = Observation {
            started: self.now(),
            interval: Duration::from_secs(30),
            has_several: usable.len() > 1,
            usable,
            is_answer_complete: true,
            skipped,
            handshake_time: self.handshake_time,
            ending,
        };
        let results =
            self.scheduler
                .handle_probe(id, Some((id[..1].into(), 0)), &probe, self.now());
        assert!(results.len() <= 16 && results.is_sorted_by_key(|result| result.started));
        self.sent
            .extend(results.into_iter().map(|result| (id, result)));
    }

    fn run_until(&mut self, end: u64) {
        while self.second < end {
            if self.second.is_multiple_of(30) {
                for (id, addresses) in self.monitors.clone() {
                    self.probe(id, addresses);
                }
            }
            while let Some(checks) = self.scheduler.poll_checks(self.now(), |_| self.is_paused) {
                for check in checks {
                    let fault = self.faults.get(&check.address).copied();
                    let failure = fault.filter(|reason| {
                        check.kind == Kind::Request || reason.class() == model::Class::Network
                    });
                    self.scheduler.handle_check(&check, failure, self.now());
                    self.checks.push(check);
                }
            }
            self.second += 1;
        }
    }

    /// Returns the seconds at which an address was checked.
    fn times(&self, address: IpAddr, kind: Kind) -> Vec<u64> {
        let checks = self
            .checks
            .iter()
            .filter(|check| check.address == address && check.kind == kind);
        checks
            .map(|check| (check.started - self.start).as_secs())
            .collect()
    }

    fn failures(&self) -> usize {
        self.sent
            .iter()
            .filter(|(_, result)| result.failure.is_some())
            .count()
    }
}

#[test]
fn rounds_take_turns_and_each_monitor_reports_each_check_once() {
    let addresses = [v4(1), v4(2), v4(3), v4(4), v4(5), v6(1)];
    let mut world = World::new(&[("a", &addresses), ("a2", &addresses)]);
    world.run_until(300);
    let expected: [&[u64]; 6] = [&[], &[2, 242], &[2, 242], &[122], &[122], &[2, 122, 242]];
    assert_eq!(
        addresses.map(|ip| world.times(ip, Kind::Handshake)),
        expected
    );
    for monitor in ["a", "a2"] {
        assert_eq!(
            world
                .sent
                .iter()
                .filter(|(id, result)| *id == monitor && result.kind == Kind::Handshake)
                .count(),
            9
        );
        world.scheduler.remove(monitor);
    }
    assert!(world.scheduler.targets.is_empty() && world.scheduler.queue.is_empty());
}

#[test]
fn single_address_is_never_checked() {
    let mut world = World::new(&[("a", &[v4(1)])]);
    world.faults.insert(v4(1), Reason::TcpRefused);
    world.run_until(300);
    assert!(world.checks.is_empty() && world.sent.is_empty());
}

#[test]
fn skipped_address_is_checked_at_once_and_until_three_successes() {
    let mut world = World::new(&[("a", &[v4(1), v4(2)])]);
    world.run_until(20);
    world.faults.insert(v4(1), Reason::TcpTimeout);
    world.run_until(100);
    world.faults.clear();
    world.run_until(600);
    assert_eq!(
        world.times(v4(1), Kind::Handshake),
        [30, 60, 90, 120, 150, 180]
    );
    assert_eq!(world.failures(), 3);
}

#[test]
fn address_that_left_dns_is_neither_reported_nor_retried() {
    let mut world = World::new(&[("a", &[v4(1), v4(2)])]);
    world.faults.insert(v4(2), Reason::TcpRefused);
    world.run_until(20);
    world.monitors[0].1 = vec![v4(3), v4(4)];
    world.run_until(300);
    assert_eq!(world.times(v4(2), Kind::Handshake), [2]);
    assert_eq!(world.failures(), 0);
}

#[test]
fn ipv6_that_never_worked_is_reported_only_if_another_host_responds() {
    let mut world = World::new(&[("a", &[v6(1), v4(1)])]);
    world.faults.insert(v6(1), Reason::TcpTimeout);
    world.run_until(300);
    assert_eq!(world.times(v6(1), Kind::Handshake), [0, 2, 122, 242]);
    assert_eq!(world.failures(), 0);
    world.monitors.push(("b", vec![v6(2)]));
    world.run_until(451);
    assert_eq!(world.failures(), 3);
}

#[test]
fn ipv6_that_breaks_is_reported_unless_other_hosts_fail_too() {
    for (other, is_reported) in [(v4(3), true), (v6(2), false)] {
        let mut world = World::new(&[("a", &[v6(1), v4(1)]), ("b", &[other, v4(2)])]);
        world.run_until(100);
        world
            .faults
            .extend([v6(1), v6(2)].map(|ip| (ip, Reason::TcpTimeout)));
        world.run_until(1201);
        assert_eq!(world.failures(), if is_reported { 36 } else { 0 });
    }
}

#[test]
fn http_failure_causes_one_pair_of_requests_a_minute_for_its_own_monitor() {
    let addresses = [v4(1), v4(2)];
    let mut world = World::new(&[("a", &addresses), ("a2", &addresses)]);
    world.faults.insert(v4(1), Reason::Upstream5xx);
    world.run_until(130);
    world.faults.clear();
    world.run_until(600);
    assert_eq!(
        addresses.map(|ip| world.times(ip, Kind::Request)),
        [[0, 60, 120, 180]; 2]
    );
    assert_eq!(world.failures(), 3);
}

#[test]
fn rounds_for_confirmations_back_off() {
    let mut world = World::new(&[("a", &[v4(1), v4(2)])]);
    for second in 10..200 {
        world.run_until(second);
        world.scheduler.handle_confirmation("a", world.now());
    }
    assert_eq!(
        world.times(v4(2), Kind::Handshake),
        [2, 10, 25, 55, 115, 175]
    );
}

#[test]
fn outage_of_many_addresses_has_four_suspects() {
    let addresses = Vec::from_iter((1..=16).map(v4));
    let mut world = World::new(&[("a", &addresses)]);
    world
        .faults
        .extend(addresses.iter().map(|ip| (*ip, Reason::TcpRefused)));
    world.run_until(300);
    world.checks.clear();
    world.run_until(360);
    assert_eq!(world.checks.len(), 2 * 4 + 2);
}

#[test]
fn checks_wait_for_a_pause_and_for_a_slow_path() {
    let mut world = World::new(&[("a", &[v4(1), v4(2)])]);
    world.is_paused = true;
    world.run_until(300);
    assert!(world.checks.is_empty());
    world.is_paused = false;
    world.run_until(320);
    world.handshake_time = Duration::from_secs(4);
    world.run_until(450);
    let timeouts = world
        .checks
        .iter()
        .map(|check| check.handshake_timeout.as_secs());
    assert_eq!(Vec::from_iter(timeouts), [5, 12]);
}

#[test]
fn http_error_over_the_unused_family_is_found_and_followed_up() {
    let mut world = World::new(&[("a", &[v6(1), v6(2), v4(1)])]);
    world.run_until(300);
    assert!(world.times(v6(2), Kind::Request).is_empty());

    world.faults.insert(v4(1), Reason::Upstream5xx);
    world.run_until(600);
    assert_eq!(
        world.times(v4(1), Kind::Request),
        [195, 375, 375, 435, 495, 555]
    );
    assert_eq!(world.failures(), 5);

    world.run_until(1600);
    let times = world.times(v4(1), Kind::Request);
    assert!(
        times.ends_with(&[855, 915, 1215, 1515]),
        "a lasting fault is checked less often: {times:?}"
    );
}

#[test]
fn unused_family_gets_one_request_a_minute_for_all_monitors_in_turn() {
    let (ids, addresses) = (["a1", "a2", "a3", "a4", "a5"], [v6(1), v4(1)]);
    let mut world = World::new(&ids.map(|id| (id, &addresses[..])));
    world.run_until(480);

    assert_eq!(world.times(v4(1), Kind::Request), [195, 255, 315, 375, 435]);
    world.checks.retain(|check| check.kind == Kind::Request);
    assert!(world.checks.iter().map(|check| &check.monitor).eq(ids));
}

#[test]
fn unused_family_is_spared_after_a_refusal_during_a_pause_and_without_a_handshake() {
    for (fault, is_paused, expected) in [
        (Reason::RateLimited, false, &[195, 3795][..]),
        (Reason::Upstream5xx, true, &[]),
        (Reason::TcpTimeout, false, &[]),
    ] {
        let mut world = World::new(&[("a", &[v6(1), v4(1)])]);
        world.faults.insert(v4(1), fault);
        world.run_until(100);
        world.is_paused = is_paused;
        world.run_until(4000);
        assert_eq!(world.times(v4(1), Kind::Request), expected, "{fault}");
    }
}

use proptest::prelude::*;

use super::*;
use crate::mesh::{Agreement, SelfTest};

const AGENTS: [&str; 3] = ["p", "q", "r"];
const HOSTINGS: [&str; 2] = ["east", "west"];
const TARGETS: usize = 6;

fn self_test(is_good: bool) -> SelfTest {
    SelfTest {
        asked: 0b111,
        answered: if is_good { 0b111 } else { 0 },
        ..SelfTest::default()
    }
}

fn mesh() -> Mesh {
    let mut mesh = Mesh::default();
    for agent in AGENTS {
        mesh.handle_hello(agent, ["a", "b", "c"].map(str::to_owned).to_vec(), 0);
    }
    mesh
}

/// One mesh with all targets, and three that have a third of them each.
struct Meshes {
    single: Mesh,
    parts: [Mesh; 3],
    failing: [bool; TARGETS],
    stances: BTreeMap<(usize, usize), Agreement>,
    now: Ms,
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Target(usize, bool),
    Agreement(usize, usize, Agreement),
    Failure(usize, usize),
    Attestation(usize, usize, bool),
    Heartbeat(usize, bool),
}

impl Meshes {
    fn new() -> Self {
        let mut meshes = Self {
            single: mesh(),
            parts: [mesh(), mesh(), mesh()],
            failing: [false; TARGETS],
            stances: BTreeMap::new(),
            now: 0,
        };
        for target in 0..TARGETS {
            meshes.on_target(target, |mesh, hosting| {
                mesh.handle_target(hosting, None, Some(false), 0, 0);
                for agent in AGENTS {
                    mesh.handle_stance(agent, &target.to_string(), hosting, Agreement::Agrees, 0);
                }
            });
        }
        meshes.exchange();
        meshes
    }

    fn on_target(&mut self, target: usize, change: impl Fn(&mut Mesh, &str)) {
        change(&mut self.single, HOSTINGS[target % 2]);
        change(&mut self.parts[target % 3], HOSTINGS[target % 2]);
    }

    /// The second round returns the sizes of the hosting providers that failed in the first.
    fn exchange(&mut self) {
        for from in [0, 1, 2, 0, 1, 2] {
            let digest = self.parts[from].digest(self.now);
            for to in (0..3).filter(|to| *to != from) {
                self.parts[to].handle_digest(&from.to_string(), Some(digest.clone()), self.now);
            }
        }
    }

    fn apply(&mut self, seconds: Ms, event: Event) {
        self.now += seconds * 1000;
        let now = self.now;
        match event {
            Event::Target(target, is) => {
                let was = std::mem::replace(&mut self.failing[target], is);
                if was != is {
                    self.on_target(target, |mesh, hosting| {
                        mesh.handle_target(hosting, Some(was), Some(is), now, now);
                    });
                }
            }
            Event::Agreement(agent, target, stance) => {
                let was = self.stances.insert((agent, target), stance);
                if was.unwrap_or(Agreement::Agrees) != stance {
                    self.on_target(target, |mesh, hosting| {
                        let name = target.to_string();
                        mesh.handle_stance(AGENTS[agent], &name, hosting, stance, now);
                    });
                }
            }
            Event::Failure(agent, target) => self.on_target(target, |mesh, hosting| {
                mesh.handle_failure(AGENTS[agent], hosting, now);
            }),
            Event::Attestation(agent, target, is_good) => self.on_target(target, |mesh, _| {
                mesh.attest(AGENTS[agent], &self_test(is_good), now);
            }),
            Event::Heartbeat(agent, is_good) => {
                for mesh in self.parts.iter_mut().chain([&mut self.single]) {
                    mesh.handle_heartbeat(AGENTS[agent], now, self_test(is_good), now);
                }
            }
        }
        self.exchange();
        for part in &self.parts {
            let expected = decisions(&self.single, now);
            assert_eq!(decisions(part, now), expected, "after {event:?}");
        }
    }
}

fn decisions(mesh: &Mesh, now: Ms) -> impl PartialEq + std::fmt::Debug + use<> {
    let group = |hosting| mesh.group(hosting).map(|it| (it.failing, it.targets));
    let agent = |agent| {
        let may_suspect = HOSTINGS.map(|hosting| mesh.may_suspect(agent, hosting, now));
        (mesh.told(agent), mesh.since(agent), may_suspect)
    };
    (mesh.anomaly(), HOSTINGS.map(group), AGENTS.map(agent))
}

fn event() -> impl Strategy<Value = Event> {
    let (agent, target) = (|| 0..AGENTS.len(), || 0..TARGETS);
    let stances = vec![
        Agreement::Agrees,
        Agreement::AloneFailing,
        Agreement::AloneOk,
    ];
    let stance = proptest::sample::select(stances);
    prop_oneof![
        (target(), any::<bool>()).prop_map(|(t, is)| Event::Target(t, is)),
        (agent(), target(), stance).prop_map(|(a, t, stance)| Event::Agreement(a, t, stance)),
        (agent(), target()).prop_map(|(a, t)| Event::Failure(a, t)),
        (agent(), target(), any::<bool>()).prop_map(|(a, t, is)| Event::Attestation(a, t, is)),
        (agent(), any::<bool>()).prop_map(|(a, is)| Event::Heartbeat(a, is)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn three_meshes_decide_as_one(events in proptest::collection::vec((1..4_u64, event()), 80)) {
        let mut meshes = Meshes::new();
        for (seconds, event) in events {
            meshes.apply(seconds, event);
        }
    }
}

fn without_canaries() -> Meshes {
    let mut meshes = Meshes::new();
    for agent in 0..AGENTS.len() {
        meshes.apply(1, Event::Heartbeat(agent, false));
    }
    meshes
}

#[test]
fn anomaly_needs_half_of_all_targets_and_reaches_a_late_mesh() {
    let mut meshes = without_canaries();
    // These are all targets of the first mesh.
    for target in [0, 3] {
        meshes.apply(1, Event::Target(target, true));
    }
    assert_eq!(meshes.parts[0].anomaly(), None);
    meshes.apply(1, Event::Target(1, true));
    assert_eq!(meshes.parts[2].anomaly(), Some(meshes.now));

    let (mut late, now) = (mesh(), meshes.now + 600_000);
    for agent in AGENTS {
        late.handle_heartbeat(agent, 1, self_test(false), now);
    }
    for (source, part) in meshes.parts.iter().enumerate() {
        late.handle_digest(&source.to_string(), Some(part.digest(now)), now);
    }
    assert_eq!(late.anomaly(), Some(meshes.now));
}

#[test]
fn gradual_failures_are_no_anomaly() {
    let mut meshes = without_canaries();
    for target in 0..TARGETS {
        meshes.apply(40, Event::Target(target, true));
    }
    assert_eq!(meshes.parts[0].anomaly(), None);
}

#[test]
fn withdrawn_digest_no_longer_counts() {
    let mut meshes = Meshes::new();
    for target in [1, 2, 4, 5] {
        meshes.apply(1, Event::Agreement(0, target, Agreement::AloneFailing));
    }
    for target in [2, 4] {
        meshes.apply(1, Event::Target(target, true));
    }
    let (first, now) = (&mut meshes.parts[0], meshes.now);
    assert_eq!(first.told("p"), Some(Fault::Minority));
    assert_eq!(first.group("east"), meshes.single.group("east"));
    assert!(first.group("east").is_some());
    first.handle_digest("1", None, now);
    assert_eq!((first.told("p"), first.group("east")), (None, None));
}

#[test]
fn group_waits_until_every_mesh_has_counted_its_targets() {
    let (mut first, mut second) = (mesh(), mesh());
    second.handle_target("east", None, Some(false), 0, 0);
    first.handle_digest("second", Some(second.digest(0)), 0);
    for _ in 0..2 {
        first.handle_target("east", None, Some(true), 0, 0);
    }
    assert_eq!(first.group("east"), None);
    second.handle_digest("first", Some(first.digest(0)), 0);
    first.handle_digest("second", Some(second.digest(0)), 0);
    assert_eq!(first.group("east").map(|it| it.targets), Some(3));
}

#[test]
fn digest_does_not_name_healthy_targets() {
    let mut mesh = mesh();
    for target in (0..1000).map(|number| format!("healthy-{number}")) {
        mesh.handle_target(&target, None, Some(false), 0, 0);
        mesh.handle_stance("p", &target, &target, Agreement::Agrees, 0);
    }
    let digest = format!("{:?}", mesh.digest(0));
    assert!(digest.contains("targets: 1000"), "{digest}");
    assert!(!digest.contains("healthy"), "{digest}");
}

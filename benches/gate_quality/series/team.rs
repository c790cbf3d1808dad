//! A team that ships releases, and reacts to its gates with retries, rollbacks and hot fixes.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use api_types::deploys::{DeployKind, DeployRequest, DeployResult};
use api_types::gate_evidence::Decision;
use deploy_gate::Ms;
use fastrand::Rng;

use super::fleet::Fleet;
use super::mesh::Mesh;
use super::server::{Defect, Release, Server};
use super::{Practice, Rates};

const MINUTE: Ms = 60_000;
const HOUR: Ms = 60 * MINUTE;
/// The number of planned releases in a series.
const PLANNED_RELEASES: usize = 6;
/// The share of new releases, including hot fixes, that are bad.
const BAD_SHARE: f64 = 0.35;
/// The share of new bad releases that the team replaces before their gate has decided.
const REPLACED_EARLY_SHARE: f64 = 0.15;

/// How a team rolls a release out, and when it records and gates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Pipeline {
    Instant,
    /// Records `running`, rolls out for 1 to 10 minutes, and then gates.
    Rolling,
    /// Does the same for 10%, 50% and 100% of the traffic.
    Stepped,
    /// Records and gates the release when a rollout of 1 to 2 minutes begins.
    GateBesideRollout,
    /// Records and gates the release only after a rollout of 1 to 20 minutes.
    MarkerAfterRollout,
}

impl Pipeline {
    pub(super) const ALL: [Self; 5] = [
        Self::Instant,
        Self::Rolling,
        Self::Stepped,
        Self::GateBesideRollout,
        Self::MarkerAfterRollout,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Instant => "Instant",
            Self::Rolling => "Rolling, recorded as `running`",
            Self::Stepped => "10%, 50% and 100%",
            Self::GateBesideRollout => "Rolling, gated from its start",
            Self::MarkerAfterRollout => "Rolling, recorded at its end",
        }
    }

    fn rollout_time(self, rng: &mut Rng) -> Ms {
        match self {
            Self::Instant | Self::Stepped => 0,
            Self::Rolling => rng.u64(MINUTE..10 * MINUTE),
            Self::GateBesideRollout => rng.u64(MINUTE..2 * MINUTE),
            Self::MarkerAfterRollout => rng.u64(MINUTE..20 * MINUTE),
        }
    }
}

#[derive(Debug)]
pub(super) struct Team {
    practice: Practice,
    /// Whether the markers have the server's own versions, and not commits.
    marks_versions: bool,
    rng: Rng,
    mesh: Mesh,
    /// The index of the latest sound release that was not rolled back.
    stable: usize,
    rates: Rates,
}

impl Team {
    pub(super) fn new(practice: Practice, seed: u64) -> Self {
        let mut hasher = DefaultHasher::new();
        (practice.pipeline, practice.has_changing_version, seed).hash(&mut hasher);
        let mut rng = Rng::with_seed(hasher.finish());

        let marks_versions = rng.bool();
        let server = Server::new(release(0, None, practice, marks_versions));
        let now = 1000 * HOUR + rng.u64(..24 * HOUR);
        Self {
            practice,
            marks_versions,
            mesh: Mesh::new(server, Fleet::new(rng.fork()), now),
            rng,
            stable: 0,
            rates: Rates::default(),
        }
    }

    pub(super) fn run(mut self) -> Rates {
        self.mesh.wait(4 * HOUR);
        for _ in 0..PLANNED_RELEASES {
            self.ship();

            // Between 10 minutes and 30 hours, with as many short pauses as long ones.
            let pause = (10 * MINUTE) as f64 * 180f64.powf(self.rng.f64());
            self.mesh.wait(pause as Ms);
        }
        self.rates
    }

    /// Ships a new release, and keeps reacting until a sound one runs.
    fn ship(&mut self) {
        let mut current = self.new_release();
        let mut shares: &[f64] = match self.practice.pipeline {
            Pipeline::Stepped => &[0.1, 0.5, 1.0],
            Pipeline::Instant
            | Pipeline::Rolling
            | Pipeline::GateBesideRollout
            | Pipeline::MarkerAfterRollout => &[1.0],
        };
        if self.is_bad(current) && self.rng.f64() < REPLACED_EARLY_SHARE {
            let deploy = self.roll_out(current, shares[0], DeployKind::Deploy);
            self.mesh.gate(deploy, self.rng.u64(MINUTE / 2..3 * MINUTE));
            current = self.new_release();
        }

        loop {
            let decision = self.deploy(current, shares, DeployKind::Deploy);
            if !self.is_bad(current) && decision != Decision::Rollback {
                // An undecided traffic shift is finished by hand.
                self.mesh
                    .server
                    .roll_out(vec![(current, 1.0)], self.mesh.now..self.mesh.now);
                self.stable = current;
                return;
            }

            self.mesh.wait(self.rng.u64(..20 * MINUTE));
            match self.rng.u8(..10) {
                _ if decision == Decision::Promote => return self.roll_back(),
                0..2 => {}
                2 => {
                    self.roll_back();
                    self.mesh.wait(self.rng.u64(5 * MINUTE..HOUR));
                }
                3..6 => {
                    current = self.new_release();
                    shares = &[1.0];
                }
                _ => return self.roll_back(),
            }
        }
    }

    /// Restores the stable release with a gate, with only a marker, or without telling Parallax.
    fn roll_back(&mut self) {
        let was_promoted = self.mesh.has_promoted_latest();
        match self.rng.u8(..4) {
            0 | 1 => {
                self.deploy(self.stable, &[1.0], DeployKind::Rollback);
            }
            // Nothing could show that a promoted release is bad, except the rollback's marker.
            2 if !was_promoted => {
                let rollout = self.mesh.now..self.mesh.now + MINUTE;
                self.mesh.server.roll_out(vec![(self.stable, 1.0)], rollout);
            }
            _ => {
                self.roll_out(self.stable, 1.0, DeployKind::Rollback);
            }
        }
    }

    /// Shifts the traffic to a release for as long as its gates promote, and counts the last decision.
    fn deploy(&mut self, index: usize, shares: &[f64], kind: DeployKind) -> Decision {
        let mut decision = Decision::Promote;
        for share in shares {
            if decision == Decision::Promote {
                let deploy = self.roll_out(index, *share, kind);
                decision = self.mesh.gate(deploy, Ms::MAX);
            }
        }

        if self.is_bad(index) {
            self.rates.bad.add(decision);
        } else {
            self.rates.sound.add(decision);
        }
        decision
    }

    /// Gives a release a share of the traffic. Returns its marker at the time when a gate would start.
    fn roll_out(&mut self, index: usize, share: f64, kind: DeployKind) -> u64 {
        let pipeline = self.practice.pipeline;
        let name = self.mesh.server.releases[index].name.clone();
        let marker = |result| DeployRequest {
            key: (pipeline == Pipeline::Stepped).then(|| format!("{name}:{share}")),
            version: Some(name.clone()),
            kind: Some(kind),
            result: Some(result),
            ..DeployRequest::default()
        };

        if matches!(pipeline, Pipeline::Rolling | Pipeline::Stepped) {
            self.mesh.mark(marker(DeployResult::Running));
        }
        let duration = pipeline.rollout_time(&mut self.rng);
        let split = vec![(self.stable, 1.0 - share), (index, share)];
        self.mesh
            .server
            .roll_out(split, self.mesh.now..self.mesh.now + duration);
        if pipeline != Pipeline::GateBesideRollout {
            self.mesh.wait(duration);
        }
        self.mesh.mark(marker(DeployResult::Succeeded))
    }

    fn new_release(&mut self) -> usize {
        let defect = (self.rng.f64() < BAD_SHARE).then(|| Defect::random(&mut self.rng));
        let releases = &mut self.mesh.server.releases;
        let index = releases.len();
        releases.push(release(index, defect, self.practice, self.marks_versions));
        index
    }

    fn is_bad(&self, index: usize) -> bool {
        self.mesh.server.releases[index].defect.is_some()
    }
}

fn release(
    index: usize,
    defect: Option<Defect>,
    practice: Practice,
    marks_versions: bool,
) -> Release {
    let reported = if practice.has_changing_version {
        index
    } else {
        0
    };
    Release {
        name: if marks_versions {
            format!("1.{index}")
        } else {
            format!("commit-{index}")
        },
        reported_version: format!("1.{reported}"),
        defect,
    }
}

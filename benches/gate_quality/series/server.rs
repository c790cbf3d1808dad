//! The releases of a simulated server, and how its traffic is split between them.

use std::ops::Range;

use deploy_gate::Ms;
use fastrand::Rng;

/// What is wrong with a release.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Defect {
    /// Tool calls take this many times as long.
    Slow(f64),
    /// This share of the tool calls fails.
    Failing(f64),
    /// Every request fails, so the release reports no version.
    Dead,
    RemovesTool,
}

impl Defect {
    /// Returns a removed tool, or a defect that a gate rolls back reliably in a single deploy.
    pub(super) fn random(rng: &mut Rng) -> Self {
        match rng.u8(..10) {
            0..4 => Self::Slow(2.0 + 2.0 * rng.f64()),
            4..6 => Self::Failing([0.1, 0.3, 1.0][rng.usize(..3)]),
            6 => Self::Dead,
            _ => Self::RemovesTool,
        }
    }
}

#[derive(Debug)]
pub(super) struct Release {
    /// The version in its deploy markers.
    pub(super) name: String,
    /// The version in its responses.
    pub(super) reported_version: String,
    pub(super) defect: Option<Defect>,
}

/// The index of each release that serves, with its share of the requests.
pub(super) type Split = Vec<(usize, f64)>;

/// Routes each request at random, and moves steadily from one split to another during a rollout.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) releases: Vec<Release>,
    before: Split,
    after: Split,
    rollout: Range<Ms>,
}

impl Server {
    pub(super) fn new(first: Release) -> Self {
        Self {
            releases: vec![first],
            before: vec![(0, 1.0)],
            after: vec![(0, 1.0)],
            rollout: 0..0,
        }
    }

    pub(super) fn roll_out(&mut self, split: Split, rollout: Range<Ms>) {
        self.before = self.split_at(rollout.start).collect();
        self.after = split;
        self.rollout = rollout;
    }

    /// Returns the release that receives a request.
    pub(super) fn route(&self, now: Ms, rng: &mut Rng) -> &Release {
        let mut draw = rng.f64();
        let mut chosen = 0;
        for (index, share) in self.split_at(now) {
            chosen = index;
            draw -= share;
            if draw < 0.0 {
                break;
            }
        }
        &self.releases[chosen]
    }

    fn split_at(&self, now: Ms) -> impl Iterator<Item = (usize, f64)> {
        let Range { start, end } = self.rollout;
        let progress = if now >= end {
            1.0
        } else {
            now.saturating_sub(start) as f64 / (end - start) as f64
        };

        let scaled = |factor: f64| move |&(index, share): &(usize, f64)| (index, share * factor);
        let before = self.before.iter().map(scaled(1.0 - progress));
        let after = self.after.iter().map(scaled(progress));
        before.chain(after).filter(|(_, share)| *share > 0.0)
    }
}

//! Measures the gate on series of releases, with the code that chooses its baseline.

mod fleet;
mod mesh;
mod server;
mod team;

use std::fmt;
use std::ops::Range;

use api_types::gate_evidence::Decision;

use team::{Pipeline, Team};

/// The highest percentage of bad releases that may be promoted.
const MAX_BAD_PROMOTED: f64 = 1.0;
/// The highest percentage of sound releases that may be rolled back.
const MAX_SOUND_ROLLED_BACK: f64 = 0.5;

/// One way of releasing.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Practice {
    pipeline: Pipeline,
    has_changing_version: bool,
}

impl Practice {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        [true, false].into_iter().flat_map(|has_changing_version| {
            Pipeline::ALL.map(|pipeline| Self {
                pipeline,
                has_changing_version,
            })
        })
    }
}

impl fmt::Display for Practice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = if self.has_changing_version {
            "changes"
        } else {
            "never changes"
        };
        write!(f, "{} | {version}", self.pipeline.name())
    }
}

/// The final decisions about a number of releases.
#[derive(Debug, Clone, Copy, Default)]
struct Decisions {
    releases: u64,
    promoted: u64,
    rolled_back: u64,
}

impl Decisions {
    fn add(&mut self, decision: Decision) {
        self.releases += 1;
        self.promoted += u64::from(decision == Decision::Promote);
        self.rolled_back += u64::from(decision == Decision::Rollback);
    }

    fn merge(&mut self, other: Self) {
        self.releases += other.releases;
        self.promoted += other.promoted;
        self.rolled_back += other.rolled_back;
    }

    fn percent(self, count: u64) -> f64 {
        100.0 * count as f64 / self.releases.max(1) as f64
    }

    fn cell(self, count: u64) -> String {
        format!("{:.2}% ({count} of {})", self.percent(count), self.releases)
    }
}

/// The decisions in a number of series. Each retry counts as a release.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Rates {
    bad: Decisions,
    sound: Decisions,
}

impl Rates {
    pub(crate) const HEADINGS: &str =
        "Bad promoted | Bad rolled back | Sound rolled back | Sound promoted";

    /// Simulates one series for each seed.
    pub(crate) fn of(practice: Practice, seeds: Range<u64>) -> Self {
        let mut rates = Self::default();
        for seed in seeds {
            rates.merge(Team::new(practice, seed).run());
        }
        rates
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.bad.merge(other.bad);
        self.sound.merge(other.sound);
    }

    pub(crate) fn meets_targets(self) -> bool {
        self.bad.percent(self.bad.promoted) < MAX_BAD_PROMOTED
            && self.sound.percent(self.sound.rolled_back) < MAX_SOUND_ROLLED_BACK
    }
}

impl fmt::Display for Rates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bad, sound } = *self;
        write!(
            f,
            "{} | {:.1}% | {} | {:.1}%",
            bad.cell(bad.promoted),
            bad.percent(bad.rolled_back),
            sound.cell(sound.rolled_back),
            sound.percent(sound.promoted)
        )
    }
}

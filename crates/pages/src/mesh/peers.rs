//! The matrix of round-trip times between agents.

use std::collections::{BTreeMap, BTreeSet};

use api_types::peers::{PeerMatrix, PeerPath};

use crate::format::Number as _;
use crate::state::Tone;

/// With more agents than this, the matrix has a row for each region, up to the same limit.
const MAX_ROWS: usize = 16;
/// Paths that lose at least this share of pings are marked.
const HIGH_LOSS: f64 = 0.05;

/// The measured paths, grouped by their source and destination.
pub(super) struct Matrix<'a> {
    pub(super) is_by_region: bool,
    pub(super) names: Vec<&'a str>,
    paths: BTreeMap<(&'a str, &'a str), Vec<&'a PeerPath>>,
}

/// The paths from one agent or region to another.
pub(super) struct Cell {
    pub(super) text: String,
    pub(super) problem: Option<Tone>,
    /// 0 for the shortest round-trip times, up to 4.
    pub(super) heat: usize,
}

impl<'a> Matrix<'a> {
    /// Returns `None` if no path was measured.
    pub(super) fn new(peers: &'a PeerMatrix) -> Option<Self> {
        let is_by_region = peers.agents.len() > MAX_ROWS;
        let name = |agent: &'a str, region: &'a str| if is_by_region { region } else { agent };
        let (mut names, mut paths) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
        for agent in &peers.agents {
            let from = name(&agent.agent, &agent.region);
            names.insert((&agent.region, from));
            for path in &agent.paths {
                paths
                    .entry((from, name(&path.peer, &path.region)))
                    .or_default()
                    .push(path);
            }
        }
        let names = names
            .into_iter()
            .take(MAX_ROWS)
            .map(|(_, name)| name)
            .collect();
        (!paths.is_empty()).then_some(Self {
            is_by_region,
            names,
            paths,
        })
    }

    /// Returns the path with the median round-trip time, or `None` if none was measured.
    pub(super) fn cell(&self, from: &'a str, to: &'a str) -> Option<Cell> {
        let paths = self.paths.get(&(from, to))?.iter();
        let mut connected: Vec<_> = paths.filter(|path| path.connected).collect();
        connected.sort_by(|a, b| {
            a.rtt_ms
                .unwrap_or(f64::MAX)
                .total_cmp(&b.rtt_ms.unwrap_or(f64::MAX))
        });
        let Some(path) = connected.get(connected.len() / 2) else {
            return Some(Cell {
                text: "Down".to_owned(),
                problem: Some(Tone::Down),
                heat: 0,
            });
        };
        if path.loss >= Some(HIGH_LOSS) {
            return Some(Cell {
                text: format!("{} loss", path.loss.share()),
                problem: Some(Tone::Warn),
                heat: 0,
            });
        }
        let rtt = path.rtt_ms?;
        let heat = [30.0, 100.0, 160.0, 250.0].partition_point(|limit| *limit <= rtt);
        Some(Cell {
            text: rtt.ms(),
            problem: None,
            heat,
        })
    }
}

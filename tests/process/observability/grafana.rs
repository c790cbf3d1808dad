//! Opens dashboards with Grafana's own libraries, through `tests/fixtures/grafana/view.mjs`.
//!
//! Set `PARALLAX_DASHBOARDS` to a directory to test other dashboards than the checked-in ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Lines, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde::Deserialize;

use super::file;

pub(crate) const DASHBOARDS: [&str; 5] = ["fleet", "monitor", "regions", "agents", "coordinator"];

/// Returns the directory of the dashboards under test.
pub(crate) fn directory() -> PathBuf {
    let chosen = std::env::var_os("PARALLAX_DASHBOARDS");
    chosen.map_or_else(|| file("deploy/grafana/dashboards"), PathBuf::from)
}

pub(crate) struct Grafana {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

/// What a dashboard shows.
#[derive(Debug, Deserialize)]
pub(crate) struct View {
    url: String,
    pub(crate) variables: BTreeMap<String, String>,
    links: Vec<String>,
    pub(crate) panels: BTreeMap<String, Vec<Cell>>,
}

/// A tile, a table cell, a segment of a timeline or the last value of a line.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Cell {
    /// The name of the series, or `row/column`. Empty for a tile.
    pub(crate) label: String,
    pub(crate) text: String,
    pub(crate) colour: Option<String>,
    pub(crate) links: Vec<String>,
}

impl Grafana {
    /// Returns `None` if the libraries are not installed.
    pub(crate) fn start(prometheus: SocketAddr) -> Option<Self> {
        let real = support::real::installed_for_long_tests()?;
        let mut process = Command::new(real.join("node/node_modules/.bin/node"))
            .arg(file("tests/fixtures/grafana/view.mjs"))
            .arg(directory())
            .env("GRAFANA_PACKAGES", real.join("grafana-libraries"))
            .env("PROMETHEUS_URL", format!("http://{prometheus}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let answers = BufReader::new(process.stdout.take().unwrap()).lines();
        Some(Self { process, answers })
    }

    pub(crate) fn open(&mut self, dashboard: &str, query: &str) -> View {
        self.follow(&format!("/d/parallax-{dashboard}?{query}"))
    }

    pub(crate) fn follow(&mut self, url: &str) -> View {
        writeln!(self.process.stdin.as_mut().unwrap(), "{url}").unwrap();
        serde_json::from_str(&self.answers.next().unwrap().unwrap()).unwrap()
    }
}

impl Drop for Grafana {
    fn drop(&mut self) {
        // This closes the script's input, which ends it.
        self.process.wait().ok();
    }
}

impl View {
    /// Returns the cells with a label, as in `up (green), failing (red)`.
    pub(crate) fn read(&self, panel: &str, label: &str) -> String {
        let cells = self.panels[panel].iter().filter(|cell| cell.label == label);
        let cells = cells.map(|Cell { text, colour, .. }| match colour {
            Some(colour) => format!("{text} ({colour})"),
            None => text.clone(),
        });
        cells.collect::<Vec<_>>().join(", ")
    }

    #[track_caller]
    pub(crate) fn shows(&self, panel: &str, label: &str, expected: &str) {
        let (url, cells) = (&self.url, &self.panels[panel]);
        assert_eq!(self.read(panel, label), expected, "{url}: {cells:?}");
    }

    pub(crate) fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.panels.values().flatten()
    }

    pub(crate) fn has_data(&self) -> bool {
        self.cells()
            .any(|cell| !["", "No data"].contains(&cell.text.as_str()))
    }

    /// Returns the links at the top and in the panels.
    pub(crate) fn links(&self) -> BTreeSet<String> {
        let in_panels = self.cells().flat_map(|cell| &cell.links);
        in_panels.chain(&self.links).cloned().collect()
    }
}

//! Merges paths into a graph without cycles, and lays it out.
//!
//! Each agent has a row, and a router is in the row of the first agent that passes it. Horizontal
//! positions are percentages and vertical ones are pixels, so text has the same size on any screen.

use std::net::IpAddr;

use api_types::is_private;
use model::trace::{Hop, Trace, TraceEnd};

use super::{Path, hop_text};
use crate::format::{Text as _, decimal};
use crate::state::Tone;

/// Half of the height of a row, with and without a trace.
const TRACED_MARGIN: u32 = 40;
const UNTRACED_MARGIN: u32 = 19;
/// The width of a character, as a percentage of the narrowest picture that labels all routers.
const CHARACTER_WIDTH: f64 = 0.95;
/// With more columns, routers are drawn smaller on a narrow screen.
const DENSE_COLUMNS: u32 = 14;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Agent,
    Router,
    /// Consecutive hops that did not respond.
    Silent,
    /// The end of a failing agent's trace.
    Stop,
    Target,
}

pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) x: f64,
    pub(super) y: u32,
    pub(super) title: String,
    /// Whether a route leaves its usual one here.
    pub(super) is_changed: bool,
    label: String,
    /// The address by which other paths can join this node.
    shared: Option<IpAddr>,
    column: u32,
}

/// The style of a link, in the order of drawing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Line {
    Untraced,
    Usual,
    Traced,
    Slow,
    Broken,
}

impl Line {
    /// Returns the CSS class and the entry of the legend.
    pub(super) const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Untraced => ("untraced", "Not traced"),
            Self::Usual => ("usual", "Usual route"),
            Self::Traced => ("traced", "Traced"),
            Self::Slow => ("slow", "Slow part"),
            Self::Broken => ("broken", "Failing part"),
        }
    }
}

pub(super) struct Link {
    from: usize,
    to: usize,
    /// The row of the agent.
    y: u32,
    pub(super) line: Line,
    pub(super) tone: Tone,
}

pub(super) struct Label {
    pub(super) x: f64,
    pub(super) y: u32,
    pub(super) text: String,
    pub(super) class: String,
}

impl Label {
    /// Returns the text anchor that keeps the label in the picture, and the share that is left of it.
    pub(super) fn anchor(&self) -> (&'static str, f64) {
        let is_long = self.text.len() > 15;
        match self.x {
            x if x > 88.0 || is_long && x > 62.0 => ("end", 1.0),
            x if is_long && x < 38.0 => ("start", 0.0),
            _ => ("middle", 0.5),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let [a, b] = [self, other].map(|it| {
            let width =
                f64::from(u8::try_from(it.text.len() + 1).unwrap_or(u8::MAX)) * CHARACTER_WIDTH;
            let start = it.x - width * it.anchor().1;
            start..start + width
        });
        self.y == other.y && a.start < b.end && b.start < a.end
    }
}

/// Returns the target's address, if all paths that know theirs have the same one.
fn only_target(paths: &[Path]) -> Option<IpAddr> {
    let traced = |path: &Path| path.trace.map(|trace| trace.target.ip());
    let mut known = paths
        .iter()
        .filter_map(|path| traced(path).or(path.address));
    let first = known.next()?;
    known.all(|address| address == first).then_some(first)
}

#[derive(Default)]
pub(super) struct Graph {
    /// Starts with the agents, in the order of their paths.
    pub(super) nodes: Vec<Node>,
    pub(super) links: Vec<Link>,
    pub(super) labels: Vec<Label>,
    pub(super) height: u32,
    columns: u32,
}

impl Graph {
    /// Lays out the paths. Those without a trace come last.
    pub(super) fn new(monitor: &str, paths: &[Path]) -> Self {
        let mut graph = Self {
            height: 8,
            ..Self::default()
        };
        for path in paths {
            let margin = path.trace.map_or(UNTRACED_MARGIN, |_| TRACED_MARGIN);
            graph.add(Kind::Agent, graph.height + margin, String::new());
            graph.height += 2 * margin;
        }
        for (agent, path) in paths.iter().enumerate() {
            if let Some(trace) = path.trace {
                graph.add_trace(agent, path, trace);
            } else {
                let y = graph.nodes[agent].y;
                let address = path.address.or_else(|| only_target(paths));
                let label = address.map_or_else(|| monitor.cut(28), |address| address.to_string());
                let to = graph.target(label, y);
                graph.links.push(Link {
                    from: agent,
                    to,
                    y,
                    line: Line::Untraced,
                    tone: path.state.tone,
                });
            }
        }
        graph.place_nodes();
        graph.add_labels(paths);
        graph.links.sort_by_key(|it| (it.line, it.tone));
        graph
    }

    fn add(&mut self, kind: Kind, y: u32, label: String) -> usize {
        self.nodes.push(Node {
            kind,
            x: 0.0,
            y,
            title: label.clone(),
            label,
            shared: None,
            is_changed: false,
            column: 0,
        });
        self.nodes.len() - 1
    }

    fn target(&mut self, label: String, y: u32) -> usize {
        let known = self
            .nodes
            .iter()
            .position(|it| it.kind == Kind::Target && it.label == label);
        known.unwrap_or_else(|| self.add(Kind::Target, y, label))
    }

    fn add_trace(&mut self, agent: usize, path: &Path, trace: &Trace) {
        let (y, tone, mut from) = (self.nodes[agent].y, path.state.tone, agent);
        let line_to = |hop: u8| match path.delay {
            Some(delay) if delay.after < hop && hop <= delay.at => Line::Slow,
            _ if path.is_usual => Line::Usual,
            _ => Line::Traced,
        };
        let is_target = |hop: &&Hop| hop.answers.iter().any(|it| it.address == trace.target.ip());
        let end = if trace.end.is_there() {
            trace
                .hops
                .iter()
                .rfind(is_target)
                .map_or(u8::MAX, |it| it.hop)
        } else {
            trace.last_hop().map_or(0, |it| it.0.saturating_add(1))
        };
        for hop in trace.hops.iter().take_while(|it| it.hop < end) {
            let to = match self.router(from, hop, trace, y) {
                Some(router) => router,
                None if self.nodes[from].kind == Kind::Silent => continue,
                None => self.add(Kind::Silent, y, "No response".to_owned()),
            };
            self.nodes[to].is_changed |= path.changes_at(hop);
            let when = if path.is_usual { " usually" } else { "" };
            self.nodes[to].title +=
                &format!("\n{}{when}, hop {}: {}", path.agent, hop.hop, hop_text(hop));
            self.links.push(Link {
                from,
                to,
                y,
                line: line_to(hop.hop),
                tone,
            });
            from = to;
        }
        // The trace of an agent whose probes succeed can end early without marking a fault.
        if trace.end != TraceEnd::Reached && path.is_affected && tone == Tone::Down {
            let to = self.add(Kind::Stop, y, path.finding());
            self.links.push(Link {
                from,
                to,
                y,
                line: Line::Broken,
                tone,
            });
            from = to;
        }
        let line = if trace.end.is_there() {
            line_to(end)
        } else {
            Line::Untraced
        };
        let to = self.target(trace.target.ip().to_string(), y);
        self.links.push(Link {
            from,
            to,
            y,
            line,
            tone,
        });
    }

    /// Returns the node of a hop that follows `from`, or `None` if the hop did not respond. A router
    /// is drawn again if joining it would close a cycle.
    fn router(&mut self, from: usize, hop: &Hop, trace: &Trace, y: u32) -> Option<usize> {
        let first = hop.answers.first()?.address;
        let is_unique = |ip: &IpAddr| !is_private(*ip) || is_private(trace.target.ip());
        let mut addresses = hop.answers.iter().map(|it| it.address).filter(is_unique);
        let known = addresses.find_map(|ip| {
            let index = self.nodes.iter().position(|it| it.shared == Some(ip))?;
            (!self.leads_to(index, from)).then_some(index)
        });
        Some(known.unwrap_or_else(|| {
            let index = self.add(Kind::Router, y, first.to_string());
            self.nodes[index].shared = Some(first).filter(is_unique);
            index
        }))
    }

    fn leads_to(&self, from: usize, to: usize) -> bool {
        let (mut seen, mut pending) = (vec![false; self.nodes.len()], vec![from]);
        while let Some(node) = pending.pop() {
            if !std::mem::replace(&mut seen[node], true) {
                pending.extend(
                    self.links
                        .iter()
                        .filter(|it| it.from == node)
                        .map(|it| it.to),
                );
            }
        }
        seen[to]
    }

    /// Puts each node to the right of all that lead to it, and the targets at the edge.
    fn place_nodes(&mut self) {
        // A fault and the ends of a path stay visible among many hops.
        let wide = 1 + u32::try_from(self.count(Kind::Router) / 10).unwrap_or(0);
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for link in &self.links {
                let (from, to) = (&self.nodes[link.from], &self.nodes[link.to]);
                let is_wide =
                    link.line >= Line::Slow || from.kind == Kind::Agent || to.kind == Kind::Target;
                let column = from.column + if is_wide { wide } else { 1 };
                if to.column < column {
                    (self.nodes[link.to].column, has_moved) = (column, true);
                    self.columns = self.columns.max(column);
                }
            }
        }
        for node in &mut self.nodes {
            let column = if node.kind == Kind::Target {
                self.columns
            } else {
                node.column
            };
            node.x = f64::from(column * 1000 / self.columns) / 10.0;
        }
    }

    /// Labels the targets, the findings, the routers before a fault, and other routers that have room.
    fn add_labels(&mut self, paths: &[Path]) {
        let label = |node: &Node, y, class: &str| Label {
            x: node.x,
            y,
            text: node.label.clone(),
            class: class.to_owned(),
        };
        let targets = self.nodes.iter().filter(|it| it.kind == Kind::Target);
        let mut labels = Vec::from_iter(targets.map(|it| label(it, it.y - 13, "address")));
        let mut routers = Vec::new();
        for (path, agent) in paths
            .iter()
            .zip(&self.nodes)
            .filter(|it| it.0.is_affected && it.0.trace.is_some())
        {
            let fault = self
                .links
                .iter()
                .find(|it| it.y == agent.y && it.line >= Line::Slow);
            let ends = fault.map(|it| (&self.nodes[it.from], &self.nodes[it.to]));
            labels.push(Label {
                x: ends.map_or(50.0, |(from, to)| from.x.midpoint(to.x)),
                y: agent.y - 28,
                text: path.finding(),
                class: format!("finding {}", path.state.tone),
            });
            routers.extend(ends.map(|it| (it.0, "address")));
        }
        let changed = self.nodes.iter().filter(|node| node.is_changed);
        routers.extend(changed.map(|node| (node, "address optional")));
        routers.extend(self.nodes.iter().map(|it| (it, "address optional")));
        for (node, class) in routers.into_iter().filter(|it| it.0.kind == Kind::Router) {
            let new = label(node, node.y + 22, class);
            if !labels.iter().any(|it| it.overlaps(&new)) {
                labels.push(new);
            }
        }
        self.labels = labels;
    }

    /// Returns the SVG path of a link, which stays in its agent's row for as long as it can.
    pub(super) fn curve(&self, link: &Link) -> String {
        let (from, to) = (&self.nodes[link.from], &self.nodes[link.to]);
        let bend = (to.x - from.x).min(20.0);
        let start = if from.y == link.y {
            to.x - bend
        } else {
            from.x
        };
        let [start, middle, end] = [start, start + bend / 2.0, start + bend].map(|x| decimal(x, 1));
        let (x1, y1, x2, y2) = (from.x, from.y, to.x, to.y);
        format!("M{x1} {y1}H{start}C{middle} {y1} {middle} {y2} {end} {y2}H{x2}")
    }

    /// Returns the styles of the links, for the legend.
    pub(super) fn lines(&self) -> impl Iterator<Item = Line> {
        self.links
            .chunk_by(|a, b| a.line == b.line)
            .map(|it| it[0].line)
    }

    pub(super) fn count(&self, kind: Kind) -> usize {
        self.nodes.iter().filter(|it| it.kind == kind).count()
    }

    pub(super) fn has_change(&self) -> bool {
        self.nodes.iter().any(|node| node.is_changed)
    }

    pub(super) const fn is_dense(&self) -> bool {
        self.columns > DENSE_COLUMNS
    }
}

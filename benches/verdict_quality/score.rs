//! Scores verdicts against the ground-truth labels. Apart from [`affects_most`], the rules match those
//! of the scorer that comes with the recorded scenarios, so the results are comparable.

mod slowdowns;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use verdict::Ms;

use super::scenario::{Label, Meta};

/// Outage verdicts less than this far apart count as one page, for every engine and rule.
const PAGE_MERGE: Ms = 300_000;
/// Verdicts from the mildest to the most severe.
const SEVERITY: [&str; 7] = [
    "up",
    "unknown",
    "degraded",
    "regional",
    "partial",
    "auth_walled",
    "outage",
];
const CLASSES: [&str; 6] = [
    "outage",
    "partial",
    "regional",
    "agent_fault",
    "degraded",
    "auth",
];

/// A state change that an engine or rule reported. Each variant starts with the time and an index.
///
/// The soak test hashes the `Debug` output, so renaming a variant restarts its totals.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    /// A target's new verdict.
    Target(Ms, usize, &'static str),
    /// Whether an agent is now considered faulty.
    Agent(Ms, usize, bool),
    /// A target became suspected. This is not a verdict.
    Suspected(Ms, usize),
    /// A target became slower than usual, with the time at which its warning is due.
    Slow(Ms, usize, Ms),
}

/// The result for one labelled episode of one target.
#[derive(Debug)]
struct Row {
    class: String,
    lasted: Ms,
    is_good: bool,
    /// Time from the start of an outage to the `outage` verdict.
    latency: Option<Ms>,
    /// Time from the end of an outage to the end of the `outage` verdict.
    recovery: Option<Ms>,
}

/// Totals over any number of scenarios.
#[derive(Debug, Default)]
pub(crate) struct Score {
    rows: Vec<Row>,
    pub(crate) false_pages: BTreeMap<String, usize>,
    pub(crate) true_pages: usize,
    pub(crate) late: usize,
    pub(crate) blip_pages: usize,
    pub(crate) blips: usize,
    pub(crate) flap_pages: usize,
    /// Agent faults: labelled, detected, and reported without a label.
    pub(crate) agents: [usize; 3],
    suspected: Vec<Ms>,
    /// Verdicts about a slow target that was not slow.
    pub(crate) false_slowdowns: usize,
    /// For each slowdown that was found, the time from its start until its warning is due.
    slow_warnings: Vec<Ms>,
    pub(crate) target_ms: Ms,
    pub(crate) confirmations: u64,
    pub(crate) scheduled: u64,
    /// A description of each wrong verdict.
    pub(crate) remarks: Vec<String>,
}

/// A verdict with its start and end time.
pub(crate) type Span = (&'static str, Ms, Ms);

/// Returns whether the target's own edges fail for at least 70% of the agents, which Parallax promises to page for.
fn affects_most(meta: &Meta, label: &Label) -> bool {
    label.class == "partial" && label.agents.len() * 10 >= meta.agents.len() * 7
}

impl Score {
    /// Scores one scenario and adds it to the totals.
    pub(crate) fn add(&mut self, meta: &Meta, labels: &[Label], changes: &[Change]) {
        let grace = meta.timeout + 30_000;
        self.target_ms += meta.duration * meta.targets.len() as u64;
        for (at, target) in meta.targets.iter().enumerate() {
            let spans = spans(changes, at, meta.duration);
            let own_labels = labels
                .iter()
                .filter(|label| label.targets.contains(&target.id));
            let own_labels: Vec<&Label> = own_labels.collect();
            for (from, _) in pages(&spans) {
                self.page(meta, &target.id, from, &own_labels, grace);
            }
            self.slowdowns(meta, at, &own_labels, changes, grace);
            for label in &own_labels {
                self.episode(meta, label, &spans, &own_labels, labels, grace);
                if label.class == "outage" {
                    let first = changes.iter().find_map(|change| match change {
                        Change::Suspected(when, of) if *of == at => (label.from..label.to + grace)
                            .contains(when)
                            .then_some(*when),
                        Change::Suspected(..)
                        | Change::Target(..)
                        | Change::Agent(..)
                        | Change::Slow(..) => None,
                    });
                    self.suspected.extend(first.map(|first| first - label.from));
                }
            }
        }
        self.agents(meta, labels, changes);
    }

    fn page(&mut self, meta: &Meta, target: &str, from: Ms, own_labels: &[&Label], grace: Ms) {
        let hit = own_labels
            .iter()
            .filter(|l| (l.from..=l.to + grace).contains(&from));
        let hit: Vec<&&Label> = hit.collect();
        let is = |class: &str| hit.iter().any(|label| label.class == class);
        let is_slow = |l: &&&Label| l.class == "degraded" && l.accept.iter().any(|a| a == "outage");
        if is("outage") {
            self.true_pages += 1;
        } else if is("flap") {
            self.flap_pages += 1;
        } else if is("brownout")
            || hit.iter().any(is_slow)
            || hit.iter().any(|label| affects_most(meta, label))
        {
            // Such a page counts as neither true nor false.
        } else if is("blip") {
            self.blip_pages += 1;
        } else {
            let order = [
                "partial",
                "auth",
                "regional",
                "agent_fault",
                "degraded",
                "regional_slow",
                "canary",
            ];
            let class = order.into_iter().find(|class| is(class));
            let ended_recently = |label: &&&Label| {
                let can_page = matches!(label.class.as_str(), "outage" | "brownout" | "flap");
                can_page && label.to < from && from <= label.to + 600_000
            };
            if class.is_none() && own_labels.iter().any(|label| ended_recently(&label)) {
                self.late += 1;
                return;
            }
            let class = class.unwrap_or("noise");
            *self.false_pages.entry(class.to_owned()).or_default() += 1;
            self.remarks
                .push(format!("{}: {target} paged at {from}: {class}", meta.name));
        }
    }

    fn episode(
        &mut self,
        meta: &Meta,
        label: &Label,
        spans: &[Span],
        own_labels: &[&Label],
        all: &[Label],
        grace: Ms,
    ) {
        let (from, to) = (label.from, label.to);
        let lasted = to - from;
        let mut row = Row {
            class: label.class.clone(),
            lasted,
            is_good: false,
            latency: None,
            recovery: None,
        };
        self.blips += usize::from(label.class == "blip");
        if label.class == "outage" {
            let is_hit = |s: &&Span| s.0 == "outage" && s.1 <= to + grace && s.2 > from;
            let hits: Vec<&Span> = spans.iter().filter(is_hit).collect();
            row.latency = hits.first().map(|hit| hit.1.saturating_sub(from));
            row.is_good = !hits.is_empty();
            if row.is_good && to + 1000 < meta.duration {
                let after = hits.iter().find(|hit| hit.2 > to);
                row.recovery = Some(after.map_or(0, |hit| hit.2 - to));
            }
            if !row.is_good {
                let worst = worst(spans, from, to + grace, lasted);
                self.remarks.push(format!(
                    "{}: {:?} {from}..{to} missed: {worst}",
                    meta.name, label.targets
                ));
            }
        } else {
            let worst = worst(spans, from, to + grace.min(20_000), lasted);
            let others = own_labels.iter().filter(|other| {
                !std::ptr::eq::<Label>(**other, label)
                    && other.class != "blip"
                    && other.from < to
                    && other.to + grace > from
            });
            let others: Vec<&&Label> = others.collect();
            let are_agents = others.iter().all(|other| other.class == "agent_fault");
            let is_scorable = label.class == "agent_fault" && are_agents;
            if !is_scorable && !others.is_empty() {
                return;
            }
            row.is_good = label.accept.iter().any(|accepted| accepted == worst)
                || worst == "outage" && affects_most(meta, label);
            if label.class == "agent_fault" && worst == "unknown" {
                let faulty = all.iter().filter(|other| {
                    other.class == "agent_fault" && other.from < to && other.to + grace > from
                });
                let faulty: BTreeSet<&String> = faulty.flat_map(|other| &other.agents).collect();
                row.is_good = 2 * faulty.len() >= meta.agents.len();
            }
            if !row.is_good && CLASSES.contains(&label.class.as_str()) {
                let remark = format!(
                    "{}: {} of {:?} {from}..{to} reported as {worst}",
                    meta.name, label.class, label.cause
                );
                self.remarks.push(remark);
            }
        }
        self.rows.push(row);
    }

    fn agents(&mut self, meta: &Meta, labels: &[Label], changes: &[Change]) {
        let is_in = |label: &Label, at: Ms| label.from <= at && at <= label.to + 60_000;
        let faults = |agent: usize| {
            changes.iter().filter_map(move |change| match change {
                Change::Agent(at, of, true) if *of == agent => Some(*at),
                Change::Agent(..)
                | Change::Target(..)
                | Change::Suspected(..)
                | Change::Slow(..) => None,
            })
        };
        for (at, agent) in meta.agents.iter().enumerate() {
            let own_labels = || {
                labels
                    .iter()
                    .filter(|label| label.agents.contains(&agent.id))
            };
            let real =
                own_labels().filter(|l| l.class == "agent_fault" && l.cause != "stream_stall");
            for label in real {
                self.agents[0] += 1;
                let is_found = faults(at).any(|at| is_in(label, at));
                self.agents[1] += usize::from(is_found);
                if !is_found {
                    let missed = format!(
                        "{}: fault of {} {}..{} not detected",
                        meta.name, agent.id, label.from, label.to
                    );
                    self.remarks.push(missed);
                }
            }
            for at in faults(at).filter(|at| !own_labels().any(|label| is_in(label, *at))) {
                self.agents[2] += 1;
                self.remarks.push(format!(
                    "{}: {} wrongly reported as faulty at {at}",
                    meta.name, agent.id
                ));
            }
        }
    }

    /// Returns how many outages of the given lengths were missed, and how many there were.
    pub(crate) fn missed(&self, lengths: impl RangeBounds<Ms>) -> (usize, usize) {
        let matching = || self.outages().filter(|row| lengths.contains(&row.lasted));
        (
            matching().filter(|row| !row.is_good).count(),
            matching().count(),
        )
    }

    fn outages(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| row.class == "outage")
    }

    /// Returns a quantile of the time from the start of an outage to its page, in seconds.
    pub(crate) fn latency(&self, share: f64) -> f64 {
        percentile(
            self.outages().filter_map(|row| row.latency).collect(),
            share,
        )
    }

    pub(crate) fn recovery(&self) -> f64 {
        percentile(self.outages().filter_map(|row| row.recovery).collect(), 0.5)
    }

    /// Returns the median time from the start of an outage to the first suspicion, in seconds.
    pub(crate) fn suspicion(&self) -> f64 {
        percentile(self.suspected.clone(), 0.5)
    }

    pub(crate) fn false_count(&self) -> usize {
        self.false_pages.values().sum()
    }

    /// Returns the macro-averaged accuracy: the mean over fault classes of the fraction of episodes
    /// that got an accepted verdict.
    #[expect(clippy::cast_precision_loss, reason = "counts of episodes")]
    pub(crate) fn macro_mean(&self) -> f64 {
        let shares = CLASSES.iter().filter_map(|class| {
            let of_class = || self.rows.iter().filter(|row| row.class == *class);
            let good = of_class().filter(|row| row.is_good).count();
            (of_class().count() > 0).then(|| good as f64 / of_class().count() as f64)
        });
        let shares: Vec<f64> = shares.collect();
        shares.iter().sum::<f64>() / shares.len().max(1) as f64
    }

    #[expect(clippy::cast_precision_loss, reason = "counts of probes")]
    pub(crate) fn extra_percent(&self) -> f64 {
        100.0 * self.confirmations as f64 / self.scheduled.max(1) as f64
    }
}

/// Returns the timeline of one target's verdicts.
pub(crate) fn spans(changes: &[Change], target: usize, end: Ms) -> Vec<Span> {
    let mut spans = Vec::new();
    let mut now = ("up", 0);
    for change in changes {
        if let Change::Target(at, of, state) = change
            && *of == target
        {
            if *at > now.1 {
                spans.push((now.0, now.1, *at));
            }
            now = (*state, *at);
        }
    }
    spans.push((now.0, now.1, end));
    spans
}

fn pages(spans: &[Span]) -> Vec<(Ms, Ms)> {
    let mut pages: Vec<(Ms, Ms)> = Vec::new();
    for (_, from, to) in spans.iter().filter(|span| span.0 == "outage") {
        match pages.last_mut() {
            Some(last) if from.saturating_sub(last.1) < PAGE_MERGE => last.1 = *to,
            Some(_) | None => pages.push((*from, *to)),
        }
    }
    pages
}

/// Returns the most severe verdict that lasted for 10 s or a tenth of the episode, whichever is
/// shorter.
fn worst(spans: &[Span], from: Ms, to: Ms, lasted: Ms) -> &'static str {
    let needed = (lasted / 10).min(10_000);
    let held = |state: &str| -> Ms {
        let matching = spans.iter().filter(|span| span.0 == state);
        matching
            .map(|span| span.2.min(to).saturating_sub(span.1.max(from)))
            .sum()
    };
    let states = SEVERITY.iter().rev();
    let worst = states
        .into_iter()
        .find(|state| held(state) >= needed.max(1));
    worst.copied().unwrap_or("up")
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "indices into a list of episodes"
)]
fn percentile(mut values: Vec<Ms>, share: f64) -> f64 {
    values.sort_unstable();
    let last = values.len().saturating_sub(1);
    let at = (share * values.len() as f64) as usize;
    values
        .get(at.min(last))
        .map_or(f64::NAN, |ms| *ms as f64 / 1000.0)
}

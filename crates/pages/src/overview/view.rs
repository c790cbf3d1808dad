//! The page of the overview.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{Incident, MemberState};
use api_types::{SilentAgents, Time};
use askama::Template;
use model::verdict::Verdict;

use super::row::OverviewRow;
use super::{DEGRADED, GROUPS, Query, Selection, UP, state, value};
use crate::format::{Moment as _, Number as _, Text as _};
use crate::incidents::{Recovery, open_problems};
use crate::state::{State, Stateful as _, Tone};
use crate::{Frame, Notice};

const MAX_REGION_COLUMNS: usize = 6;

/// The URL, the label and the purpose of each step.
const STEPS: [(&str, &str, &str); 5] = [
    (
        "/ui/agents/new",
        "Add an agent",
        "Agents probe your servers. A second one, at another provider, makes verdicts stronger.",
    ),
    (
        "/ui/add",
        "Add a monitor",
        "Give the server's URL and credential, and choose a tool to call.",
    ),
    (
        "/ui/channels/new",
        "Add a channel",
        "Without one, an outage sends no alert.",
    ),
    (
        "/ui/keys/invite",
        "Get a personal login",
        "Invite yourself and your colleagues, and stay logged in for 30 days.",
    ),
    (
        "/ui/alerts",
        "Run a drill",
        "A harmless alert shows that a real one would arrive.",
    ),
];

/// `GET /ui`, with the parameters of [`Query`].
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "overview.html")]
pub struct OverviewPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The request's parameters.
    pub query: &'a Query,
    /// The result of [`Query::select`].
    pub selection: &'a Selection,
    /// The selected monitors, in the order of [`Selection::names`].
    pub rows: &'a [OverviewRow],
    /// Unresolved incidents, newest first. The five most severe are shown.
    pub incidents: &'a [Incident],
    /// When each recovering incident resolves, by its ID.
    pub closings: &'a BTreeMap<u64, Time>,
    /// Number of connected agents.
    pub agents: usize,
    /// The agents that send nothing, if there are any.
    pub silent_agents: Option<SilentAgents>,
    /// Whether there is an agent, a monitor, a channel, a personal login and a delivered alert.
    /// `None` hides the checklist.
    pub done: Option<[bool; 5]>,
    /// The warning about monitors that no route covers.
    pub uncovered: Option<&'a str>,
}

impl OverviewPage<'_> {
    fn has_new_row(&self) -> bool {
        self.rows.iter().any(|row| row.is_new())
    }

    fn total(&self) -> usize {
        self.selection.counts.iter().sum()
    }

    fn recovery(&self, incident: &Incident) -> Option<Recovery> {
        Recovery::of(
            incident,
            self.closings.get(&incident.id).copied(),
            self.frame.now,
        )
    }

    /// Returns the open incidents of a monitor that is drawn as up.
    fn warnings(&self, row: &OverviewRow) -> Vec<&Incident> {
        let problems = open_problems(self.incidents, &row.status);
        problems.map(|(incident, _)| incident).collect()
    }

    /// Returns the number of monitors in each group. Those with only an ignored problem count as up.
    fn drawn_counts(&self) -> [usize; GROUPS.len()] {
        let mut counts = self.selection.counts;
        let ignored = self
            .rows
            .iter()
            .filter(|row| row.status.is_ignored && !row.status.paused);
        let ignored = ignored.count().min(counts[DEGRADED]);
        counts[DEGRADED] -= ignored;
        counts[UP] += ignored;
        counts
    }

    fn headline(&self) -> State {
        let counts = self.drawn_counts();
        let real = self.incidents.iter().filter(|incident| !incident.drill);
        let members = real.flat_map(|incident| &incident.members);
        let failing = members.filter(|member| member.state == MemberState::Failing);
        let warned = BTreeSet::from_iter(failing.map(|member| &member.monitor)).len();
        let describe = |group: &usize| match (GROUPS[*group], counts[*group]) {
            (Some(Verdict::Outage), count) => count.of("outage"),
            (Some(Verdict::Partial), count) => count.of("partial outage"),
            (Some(Verdict::Regional), count) => count.of("regional fault"),
            (other, count) => format!("{} {}", count.grouped(), state(other).word.to_lowercase()),
        };
        let problems: Vec<_> = (0..UP).filter(|group| counts[*group] > 0).collect();
        let words: Vec<_> = problems.iter().map(describe).collect();
        match (problems.first(), counts[UP]) {
            (Some(worst), _) => state(GROUPS[*worst]).tone.named(words.join(", ")),
            (None, 0) => Tone::Paused.named("All monitors are paused or in maintenance"),
            (None, _) if self.agents == 0 => Tone::Unknown.named("No current results"),
            (None, up) => {
                let active = if up == self.total() { "" } else { "active " };
                let all = format!("All {active}monitors are up");
                match warned {
                    0 => Tone::Up.named(all),
                    _ => Tone::Degraded.named(format!("{all}, {warned} with a warning")),
                }
            }
        }
    }

    /// Returns the value of `verdict`, the state and the count of each group. The rarer states
    /// are left out while no monitor has them.
    fn groups(&self) -> impl Iterator<Item = (String, State, usize)> {
        let groups = GROUPS.into_iter().zip(self.selection.counts);
        let shown = groups.filter(|(group, count)| {
            let rare = ["partial", "auth_walled", "rate_limited", "maintenance"];
            *count > 0 || self.query.verdict == value(*group) || !rare.contains(&value(*group))
        });
        let degraded = self.drawn_counts()[DEGRADED];
        shown.flat_map(move |(group, count)| {
            let tile = |drawn, count| (value(group).to_owned(), drawn, count);
            let ignored = if group == GROUPS[DEGRADED] {
                count - degraded
            } else {
                0
            };

            let own =
                (ignored == 0 || count > ignored).then(|| tile(state(group), count - ignored));
            own.into_iter()
                .chain((ignored > 0).then(|| tile(Tone::Paused.named("Ignored"), ignored)))
        })
    }

    fn worst_incidents(&self) -> Vec<&Incident> {
        let mut incidents: Vec<_> = self.incidents.iter().collect();
        incidents.sort_by_key(|incident| incident.tone());
        incidents.truncate(5);
        incidents
    }

    /// Returns the regions that get a column, and the number of others. If they do not all fit,
    /// those with the most problems are chosen.
    fn regions(&self) -> (BTreeSet<&str>, usize) {
        let mut problems = BTreeMap::<&str, usize>::new();
        let all = self.rows.iter().flat_map(|row| &row.status.regions);
        for region in all.filter(|it| it.reason.as_deref() != Some("no_agent")) {
            *problems.entry(&region.region).or_default() +=
                usize::from(region.state.tone() < Tone::Unknown);
        }
        let mut regions: Vec<_> = problems.into_iter().collect();
        regions.sort_by_key(|(_, problems)| std::cmp::Reverse(*problems));
        let shown = regions
            .iter()
            .take(MAX_REGION_COLUMNS)
            .map(|(name, _)| *name);
        (
            shown.collect(),
            regions.len().saturating_sub(MAX_REGION_COLUMNS),
        )
    }
}

//! Metrics for each monitor's tool list and its drift from the pinned contract.

use std::collections::BTreeMap;

use model::ToolReview;
use model::contract::ChangeClass;

use super::MetricsDetail::{Full, Standard};
use super::Result;
use super::page::Page;
use super::sink::{Family, Kind, Sink};
use crate::status::monitor_rows::{MonitorRow, Part};
use crate::status::monitor_states::ProbeCounter;

/// The class of a change that has not been compared with the contract yet.
const UNKNOWN: &str = "unknown";

const TOOLS: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_tools",
    help: "Number of tools that the server most recently listed to an agent in the region.",
};
const CHANGES: Family = Family {
    level: Full,
    kind: Kind::Counter,
    name: "parallax_tools_fingerprint_changes",
    help: "Number of times the server returned a tool list that no agent was seeing at the time.",
};
const DRIFT: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_schema_drift_active",
    help: "1 for the most severe class of difference from the contract, 0 for the other classes. All are 0 if there is no difference.",
};
const TOKENS: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_tools_tokens",
    help: "Estimated number of tokens in the tool list. If agents see different lists, the largest counts.",
};
const LARGEST: Family = Family {
    level: Full,
    kind: Kind::Gauge,
    name: "parallax_tools_largest_tokens",
    help: "Estimated number of tokens in each of the three largest tools. The contract API has their names.",
};
const FINDINGS: Family = Family {
    level: Standard,
    kind: Kind::Gauge,
    name: "parallax_tools_findings",
    help: "Number of places in the tool list that break a rule. Rules without a finding have no series.",
};

fn reviews(row: &MonitorRow) -> impl Iterator<Item = &ToolReview> {
    row.tools
        .iter()
        .flat_map(|it| &it.reviews)
        .map(AsRef::as_ref)
}

impl Page<'_> {
    fn reviews(&self, out: &mut dyn Sink) -> Result {
        self.each_monitor(out, &TOKENS, Part::Tools, |out, row| {
            let tokens = reviews(row).map(|it| it.tokens).max();
            tokens.map_or(Ok(()), |it| {
                out.integer(&[("monitor", &row.name)], it.into())
            })
        })?;
        // A target chooses its tools' names, so they must not become label values.
        self.each_monitor(out, &LARGEST, Part::Tools, |out, row| {
            let largest = reviews(row)
                .max_by_key(|it| it.tokens)
                .into_iter()
                .flat_map(|it| &it.largest);
            largest.zip(["1", "2", "3"]).try_for_each(|(tool, rank)| {
                out.integer(
                    &[("monitor", &row.name), ("rank", rank)],
                    tool.tokens.into(),
                )
            })
        })?;
        self.each_monitor(out, &FINDINGS, Part::Tools, |out, row| {
            let findings = reviews(row).flat_map(|it| &it.findings);
            let counts = BTreeMap::from_iter(findings.map(|it| (it.rule.as_str(), it.count)));
            counts.into_iter().try_for_each(|(rule, count)| {
                out.integer(&[("monitor", &row.name), ("rule", rule)], count.into())
            })
        })
    }

    pub(super) fn contracts(&self, out: &mut dyn Sink) -> Result {
        self.reviews(out)?;
        self.each_monitor(out, &TOOLS, Part::Tools, |out, row| {
            for (region, count) in row.tools.iter().flat_map(|tools| &tools.tools) {
                out.integer(
                    &[("monitor", &row.name), ("region", region)],
                    i64::from(*count),
                )?;
            }
            Ok(())
        })?;
        self.each_monitor(out, &CHANGES, Part::Tools, |out, row| {
            let Some(tools) = &row.tools else {
                return Ok(());
            };
            let counter = ProbeCounter {
                count: tools.changes,
                ..ProbeCounter::default()
            };
            out.counter(&[("monitor", &row.name)], &counter)
        })?;
        self.each_monitor(out, &DRIFT, Part::Tools, |out, row| {
            let Some(tools) = &row.tools else {
                return Ok(());
            };
            let worst = tools
                .drift
                .map(|worst| worst.map_or(UNKNOWN, ChangeClass::as_str));
            let classes = ChangeClass::ALL.iter().map(|class| class.as_str());
            classes.chain([UNKNOWN]).try_for_each(|class| {
                let labels = [("monitor", row.name.as_str()), ("class", class)];
                out.integer(&labels, (worst == Some(class)).into())
            })
        })
    }
}

//! The format of the dashboard sources in `deploy/grafana/source`.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Source {
    pub(crate) uid: String,
    pub(crate) title: String,
    pub(crate) description: String,
    #[serde(default)]
    pub(crate) variables: Vec<Variable>,
    pub(crate) panels: Vec<Panel>,
}

impl Source {
    pub(crate) fn has_variable(&self, name: &str) -> bool {
        self.variables.iter().any(|it| it.name == name)
    }
}

/// A dashboard variable.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Variable {
    pub(crate) name: String,
    /// Allows several values to be selected, and selects all by default.
    #[serde(default)]
    pub(crate) many: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Panel {
    pub(crate) title: String,
    pub(crate) description: String,
    pub(crate) kind: Kind,
    /// Left, top, width and height. The grid is 24 columns wide.
    pub(crate) at: [u16; 4],
    pub(crate) unit: Unit,
    /// Thresholds, each with the colour that applies from that value on. A table sets them
    /// in its queries. Columns are drawn in shades of the first colour.
    #[serde(default)]
    pub(crate) colours: Vec<(f64, Colour)>,
    #[serde(default)]
    pub(crate) words: Vec<Word>,
    /// The labels that form the rows and columns of a matrix, or the bars and their segments.
    pub(crate) rows: Option<String>,
    pub(crate) columns: Option<String>,
    /// The first column of a matrix of states, whose rows are then sorted by their worst state.
    pub(crate) summary: Option<String>,
    /// The order of the segments of a bar. Other segments follow, sorted by name.
    #[serde(default)]
    pub(crate) order: Vec<String>,
    /// The widths of columns in pixels, by name. The other columns share the remaining space.
    #[serde(default)]
    pub(crate) widths: BTreeMap<String, u16>,
    /// The dashboard that a row or line links to.
    pub(crate) opens: Option<String>,
    /// The minimum interval between two points.
    pub(crate) every: Option<String>,
    /// Shows the legend instead of the value. Such a tile is blank without a series, so its query
    /// must fall back to one with the name "No data".
    #[serde(default)]
    pub(crate) named: bool,
    pub(crate) queries: Vec<Query>,
}

impl Panel {
    /// Returns `rows` and `columns`, which a matrix and bars require.
    pub(crate) fn axes(&self) -> Result<(&str, &str)> {
        let rows = self.rows.as_deref().context("`rows` is missing")?;
        let columns = self.columns.as_deref().context("`columns` is missing")?;
        Ok((rows, columns))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Matrix,
    Stat,
    Table,
    Timeline,
    Lines,
    Columns,
    Bars,
}

impl Kind {
    /// Returns `true` if the panel receives labels as columns.
    pub(crate) const fn is_tabular(self) -> bool {
        matches!(self, Self::Matrix | Self::Table | Self::Bars)
    }
}

/// A value mapping as (value, text, colour).
pub(crate) type Word = (u8, String, Colour);

#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Colour {
    Green,
    Yellow,
    Orange,
    Red,
    Blue,
    Purple,
    /// Grafana's palette has no grey.
    #[serde(rename(serialize = "#8e8e8e"))]
    Grey,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Unit {
    /// A verdict or a region's state.
    State,
    /// The reason why an agent is not eligible to vote.
    Fault,
    Count,
    Seconds,
    /// A ratio between 0 and 1.
    Share,
    Bytes,
    /// Events per second.
    Rate,
    /// A multiplier.
    Times,
}

/// A query, which sets one of `expr`, `state`, `events`, `quantile` with `of`, or `mean`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Query {
    /// PromQL. A `job` matcher is added to each metric.
    pub(crate) expr: Option<String>,
    /// A metric with one series per state, which is mapped to a single state code.
    pub(crate) state: Option<String>,
    /// The growth per interval of a monitor's counter whose series start at 1.
    pub(crate) events: Option<String>,
    pub(crate) quantile: Option<f64>,
    pub(crate) of: Option<String>,
    /// The mean of a histogram.
    pub(crate) mean: Option<String>,
    #[serde(default, rename = "where")]
    pub(crate) selector: String,
    #[serde(default)]
    pub(crate) by: Vec<String>,
    /// Shows only this many series, which are those with the highest peak in the time range.
    pub(crate) top: Option<u8>,
    /// PromQL that is appended to the expression.
    pub(crate) but: Option<String>,
    /// A label and its value, which are added to every series.
    pub(crate) label: Option<(String, String)>,
    /// A segment that every complete bar has. A bar that has lost it shows its last values in the
    /// time range, and "(old)" is appended to its name.
    pub(crate) old_without: Option<String>,
    /// A query whose series are added to those of this one.
    pub(crate) also: Option<Box<Self>>,
    /// A query that applies while this one has no series.
    pub(crate) otherwise: Option<Box<Self>>,
    pub(crate) legend: Option<String>,
    /// The unit of a table column, if it differs from the panel's.
    pub(crate) unit: Option<Unit>,
    /// Replaces the panel's thresholds for the column or tile that `legend` names.
    #[serde(default)]
    pub(crate) colours: Vec<(f64, Colour)>,
    /// Replaces the panel's value mappings in the same way.
    #[serde(default)]
    pub(crate) words: Vec<Word>,
    /// In a table, shows the query's labels but not its value.
    #[serde(default)]
    pub(crate) hidden: bool,
    /// Sorts a table by this query's value, with the lowest first.
    #[serde(default)]
    pub(crate) sorts: bool,
    /// Draws the query's lines with dashes.
    #[serde(default)]
    pub(crate) dashed: bool,
}

//! The tabs of a monitor's page.

use api_types::REGION_PHASES;

use super::MonitorPage;
use crate::charts::Percentile;

/// A part of a monitor's page that has its own URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tab {
    /// The key figures, the recent probes, the latency, the regions and the network paths.
    Summary,
    /// The charts.
    Latency,
    /// Single probes.
    Probes,
    /// The tool list and its changes.
    Tools,
    /// The settings, recipients, transitions and deploys.
    Details,
}

impl Tab {
    /// Each tab, with its value of the `tab` parameter.
    pub(crate) const ALL: [(Self, &str); 5] = [
        (Self::Summary, "summary"),
        (Self::Latency, "latency"),
        (Self::Probes, "probes"),
        (Self::Tools, "tools"),
        (Self::Details, "details"),
    ];

    /// Returns the tab that a query selects. Without `tab`, it is the one that uses the other
    /// parameters, so that a link to a chart or a probe needs no more than those.
    ///
    /// # Errors
    /// Returns a message that names the parameter.
    pub fn select<'a>(parameter: impl Fn(&str) -> &'a str) -> Result<Self, String> {
        let has_any = |names: &[&str]| names.iter().any(|name| !parameter(name).is_empty());
        match parameter("tab") {
            "" if has_any(&["probes", "probe", "until"]) => Ok(Self::Probes),
            "" if has_any(&["range", "incident", "from", "phase"]) => Ok(Self::Latency),
            "" => Ok(Self::Summary),
            name => Self::ALL
                .into_iter()
                .find_map(|it| (it.1 == name).then_some(it.0))
                .ok_or_else(|| {
                    format!(
                        "tab: must be one of {}",
                        Self::ALL.map(|it| it.1).join(", ")
                    )
                }),
        }
    }
}

impl MonitorPage<'_> {
    pub(super) fn shows(&self, tab: Tab) -> bool {
        self.tab.is_none_or(|selected| selected == tab)
    }

    /// Returns the query with which a form returns to this tab. The default tab needs none.
    pub(super) fn tab_query(&self) -> String {
        let mut others = Tab::ALL.iter().skip(1);
        let current = others.find(|(tab, _)| self.tab == Some(*tab));
        current.map_or_else(String::new, |(_, name)| format!("?tab={name}"))
    }

    /// Returns the URL of a tab in the page's period.
    pub(super) fn tab_url(&self, name: &str) -> String {
        let period = Some(self.period).filter(|it| !it.is_named("1h"));
        let period = period.map(|it| format!("&{}", it.query()));
        format!("{}?tab={name}{}", self.path(), period.unwrap_or_default())
    }

    /// Returns the URL of this view with another period or percentile in its latency chart.
    pub(super) fn chart_url(&self, period: &str, percentile: &Percentile) -> String {
        let (view, value) = self.view_parameter();
        let url = format!("{}?{period}&{view}={value}", self.path());
        let anchor = if self.tab == Some(Tab::Summary) {
            ""
        } else {
            "#latency"
        };
        format!("{url}{}{anchor}", percentile.query())
    }

    /// Returns the parameter that keeps the rest of the view when the period changes.
    pub(super) fn view_parameter(&self) -> (&'static str, &'static str) {
        let phase = self.region_phases.and_then(|it| it.chosen);
        match (self.tab, phase) {
            (Some(Tab::Probes), _) if self.probes.is_some_and(|it| it.only_failures) => {
                ("probes", "failures")
            }
            (Some(Tab::Probes), _) => ("tab", "probes"),
            (Some(Tab::Summary), _) => ("tab", "summary"),
            (_, Some(phase)) => ("phase", REGION_PHASES[phase]),
            (_, None) => ("tab", "latency"),
        }
    }
}

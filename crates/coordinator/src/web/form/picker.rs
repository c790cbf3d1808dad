//! Fields in which names are selected. [`Form::list`] returns the selection.

use pages::{Field, Input};

use super::{Form, field};

/// With more monitors than this, their names are typed.
const MAX_MONITORS: usize = 200;
/// Once a form has this many checkboxes, further names are typed. A status page can have 100 pickers.
const MAX_CHECKBOXES: usize = 2000;

impl Form<'_> {
    /// Offers the selected names and then the others. A selection therefore keeps its order, and any
    /// name that no longer exists. Set the form's values first.
    pub(in crate::web) fn picker(&self, name: &str, all: &[String]) -> Input {
        let selected = self.list(name);
        let others = all
            .iter()
            .map(String::as_str)
            .filter(|it| !selected.contains(it));
        Input::Picker(
            selected
                .iter()
                .copied()
                .chain(others)
                .map(str::to_owned)
                .collect(),
        )
    }

    /// Declares a field that selects from the monitors that the key may read.
    pub(in crate::web) fn monitor_picker(
        &self,
        name: &'static str,
        label: &'static str,
        hint: &str,
    ) -> Field {
        let summaries = self.visit.state().monitors.status.summaries();
        let all: Vec<String> = match &self.visit.key.monitors {
            Some(allowed) => allowed
                .iter()
                .filter(|it| summaries.has(it))
                .cloned()
                .collect(),
            None => summaries
                .rows()
                .take(MAX_MONITORS + 1)
                .map(|it| it.monitor.name.to_string())
                .collect(),
        };
        let pickers = self
            .content
            .rows
            .iter()
            .flatten()
            .filter(|it| matches!(it.input, Input::Picker(_)));
        if all.is_empty()
            || all.len() > MAX_MONITORS
            || pickers.count() * all.len() >= MAX_CHECKBOXES
        {
            let hint = format!("{hint} Names, separated by commas.");
            return field(name, label, Input::Picker(Vec::new()), hint.trim());
        }
        field(name, label, self.picker(name, &all), hint)
    }
}

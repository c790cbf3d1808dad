//! The page that every form shares.

use api_types::probes::RegionalProbe;
use askama::Template;
use model::monitor::FieldChange;
use serde_json::Value;

use crate::format::{Moment as _, Number as _, Text as _};
use crate::probe::Results;
use crate::state::Tone;
use crate::{Frame, Notice};

/// The control of a field. Options are pairs of a value and its label.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Input {
    /// One line.
    #[default]
    Text,
    /// One line whose value is never sent to the browser.
    Secret,
    /// A date and a time without a zone.
    DateTime,
    /// A time zone. The script fills in that of the browser.
    TimeZone,
    /// A file, which the script sends as a `data:` URL.
    Image,
    /// A few lines of text.
    Prose,
    /// Several lines of code.
    Code,
    /// Lines of untrusted text, which are only shown.
    Output(String),
    /// A button that sends the form with this action.
    Button(&'static str),
    /// A link that opens in a new tab.
    Link(String),
    /// One option.
    Select(Vec<(String, String)>),
    /// One option, which decides on the [`Field::cases`] of others. A form has at most one.
    Switch(Vec<(String, String)>),
    /// One option, for which the server has further fields. The script fetches them at once.
    Expanding(Vec<(String, String)>),
    /// Any number of options.
    Checks(Vec<(String, String)>),
    /// Any number of names from a list that can be long. If the list is empty, the names are typed.
    Picker(Vec<String>),
}

/// A labelled control.
#[derive(Debug, Clone, Default)]
pub struct Field {
    /// The name under which it is sent.
    pub name: &'static str,
    /// Its label.
    pub label: String,
    /// Text below it, unless it has an error.
    pub hint: String,
    /// What applies while the field is empty. It is shown in the control.
    pub default: String,
    /// The control.
    pub input: Input,
    /// Its value, or the selected options.
    pub values: Vec<String>,
    /// What is wrong with the value.
    pub errors: Vec<String>,
    /// The positions, from 1 to 9, of the switch's options for which it is shown. Empty means all.
    pub cases: Vec<usize>,
}

impl Field {
    /// Shows what applies while the field is empty.
    #[must_use]
    pub fn with_default(mut self, default: impl ToString) -> Self {
        self.default = default.to_string();
        self
    }

    /// Returns `true` if the field has several controls or none, and so needs no `label` element.
    fn is_group(&self) -> bool {
        matches!(
            self.input,
            Input::Checks(_) | Input::Output(_) | Input::Button(_) | Input::Link(_)
        ) || matches!(&self.input, Input::Picker(all) if !all.is_empty())
    }
}

/// A heading for the rows up to the next section.
#[derive(Debug, Clone)]
pub struct Section {
    /// The index of its first row.
    pub start: usize,
    /// The heading.
    pub title: String,
    /// A sentence below it.
    pub intro: &'static str,
    /// Whether it starts closed. A section with an error or a value other than the default is open.
    pub is_folded: bool,
}

fn is_folded(section: &Option<&Section>) -> bool {
    section.is_some_and(|section| section.is_folded)
}

fn needs_attention(rows: &[Vec<Field>]) -> bool {
    rows.iter().flatten().any(|field| {
        let is_set = |value: &String| !value.is_empty() && *value != field.default;
        !field.errors.is_empty() || field.values.iter().any(is_set)
    })
}

/// A row of a list: a name, its description, and links as pairs of a URL and a label.
pub type Item = (String, String, Vec<(String, &'static str)>);

/// What a form's page shows.
#[derive(Debug, Clone, Default)]
pub struct FormContent {
    /// The heading.
    pub title: String,
    /// A sentence below it.
    pub intro: &'static str,
    /// The URL to which the form is sent.
    pub action: String,
    /// The URL and the label of the page above.
    /// The first page of a section has its own URL here, and no name.
    pub parent: (String, String),
    /// Related pages.
    pub links: Vec<(String, &'static str)>,
    /// Lists above the form, each with its heading and the text for when it is empty.
    pub lists: Vec<(&'static str, &'static str, Vec<Item>)>,
    /// The fields, in groups that belong together.
    pub rows: Vec<Vec<Field>>,
    /// The headings between the rows.
    pub sections: Vec<Section>,
    /// Values that are sent back unchanged.
    pub hidden: Vec<(String, String)>,
    /// The value of `action` and the label of each button. Without any, there is no form.
    pub buttons: Vec<(&'static str, &'static str)>,
    /// The errors that belong to no field.
    pub errors: Vec<String>,
    /// Facts that need attention.
    pub warnings: Vec<String>,
    /// What saving would change.
    pub changes: Option<Vec<FieldChange>>,
    /// The result of a trial probe.
    pub trial: Option<RegionalProbe>,
    /// A command to copy. It stays while the page refreshes.
    pub command: Option<String>,
    /// Whether something that the page waits for has happened, in words too.
    pub progress: Option<(bool, String)>,
}

/// A form, or a step that follows one.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "form.html")]
pub struct FormPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The form.
    pub form: &'a FormContent,
}

impl FormPage<'_> {
    fn results(&self) -> Option<Results<'_>> {
        self.form.trial.as_ref().map(Results::below_banner)
    }

    /// Returns each section that has rows. The first rows may have no section.
    fn sections(&self) -> Vec<(Option<&Section>, &[Vec<Field>])> {
        let mut rest = &self.form.rows[..];
        let mut parts = Vec::new();
        for section in self.form.sections.iter().rev() {
            let (earlier, own) = rest.split_at(section.start.min(rest.len()));
            parts.push((Some(section), own));
            rest = earlier;
        }
        parts.push((None, rest));
        parts.retain(|(_, rows)| !rows.is_empty());
        parts.reverse();
        parts
    }

    /// Returns the action for the Enter key, if a button among the fields would otherwise take it.
    fn default_action(&self) -> Option<&str> {
        let mut fields = self.form.rows.iter().flatten();
        fields.find(|field| matches!(field.input, Input::Button(_)))?;
        self.form.buttons.first().map(|(action, _)| *action)
    }

    /// Returns the position of the button that saves, or else of the last one.
    fn primary(&self) -> usize {
        let buttons = &self.form.buttons;
        buttons
            .iter()
            .position(|it| matches!(it.0, "save" | "catch-all"))
            .unwrap_or(buttons.len().saturating_sub(1))
    }

    fn section(&self) -> &'static str {
        match &*self.form.parent.0 {
            "/ui/mesh" => "mesh",
            "/ui/alerts" => "alerts",
            "/ui/maintenance" | "/ui/corrections" => "maintenance",
            "/ui/status-pages" => "status-pages",
            "/ui/keys" => "access",
            "/ui/slos" => "slos",
            path if path.starts_with("/ui/incidents") => "incidents",
            _ => "overview",
        }
    }
}

fn shown(value: &Value) -> String {
    if value.is_null() {
        "(not set)".to_owned()
    } else {
        value.to_string()
    }
}

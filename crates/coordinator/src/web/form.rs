//! The one way to make a form. A handler declares the fields, calls the API if the form was sent, and
//! passes any failure to [`Form::show`], which marks the fields and keeps what was typed.

mod picker;
mod recipients;
pub(super) mod typed;

use api_types::FieldError;
use http::StatusCode;
use model::response::fingerprint;
use pages::{Field, FormContent, FormPage, Input, Section};
use serde_json::{Map, Value, json};

use self::recipients::Recipients;
use super::failure::Failure;
use super::fields::Fields;
use super::sealed;
use super::visit::{Page, Visit};
use crate::access::keys::Scope;

pub(super) struct Form<'a> {
    pub(super) visit: &'a Visit,
    /// What was typed, or the initial values.
    pub(super) values: Fields,
    /// The values of the stored resource that is edited.
    initial: Fields,
    pub(super) content: FormContent,
    /// Which field shows the errors below a JSON Pointer, other than `/NAME`.
    pointers: Vec<(String, &'static str)>,
}

/// Declares a field.
pub(super) fn field(name: &'static str, label: &str, input: Input, hint: &str) -> Field {
    Field {
        name,
        label: label.to_owned(),
        input,
        hint: hint.to_owned(),
        ..Field::default()
    }
}

/// Converts pairs of a value and its label.
pub(super) fn options<T: ToString>(all: impl IntoIterator<Item = (T, T)>) -> Vec<(String, String)> {
    all.into_iter()
        .map(|(value, label)| (value.to_string(), label.to_string()))
        .collect()
}

impl<'a> Form<'a> {
    /// Starts the form at the URL `action`. The API checks the scope again, and any restriction.
    pub(super) fn new(
        visit: &'a Visit,
        scope: Scope,
        action: &str,
        title: &str,
        parent: (&str, &str),
    ) -> Result<Self, Failure> {
        let mut content = FormContent {
            title: title.to_owned(),
            action: action.to_owned(),
            parent: (parent.0.to_owned(), parent.1.to_owned()),
            ..FormContent::default()
        };
        if !visit.has_scope(scope) {
            let detail = format!("This form needs the scope {}.", scope.as_str());
            if visit.is_submission() {
                return Err(Failure::new(StatusCode::FORBIDDEN, detail));
            }
            content.action.clear();
            content.warnings.push(detail);
        }
        Ok(Self {
            visit,
            values: visit.form.clone(),
            initial: Fields::default(),
            content,
            pointers: Vec::new(),
        })
    }

    /// Sets the values of a form that has not been sent yet, and the generation that they come from.
    pub(super) fn start_with(&mut self, values: Fields, generation: u64) {
        self.initial = values.clone();
        if !self.visit.is_submission() {
            self.values = values;
            self.values.add("generation", generation.to_string());
        }
        self.content
            .hidden
            .push(("generation".to_owned(), self.get("generation").to_owned()));
    }

    /// Returns the generation that the user saw. No resource has the one of a form without any.
    pub(super) fn generation(&self) -> u64 {
        self.get("generation")
            .parse()
            .ok()
            .filter(|it| *it > 0)
            .unwrap_or(u64::MAX)
    }

    pub(super) fn row(&mut self, fields: impl IntoIterator<Item = Field>) {
        self.content.rows.push(fields.into_iter().collect());
    }

    /// Starts a section for the rows that follow. Set `is_folded` on the result to start it closed.
    pub(super) fn section(&mut self, title: &str, intro: &'static str) -> &mut Section {
        self.content.sections.push_mut(Section {
            start: self.content.rows.len(),
            title: title.to_owned(),
            intro,
            is_folded: false,
        })
    }

    /// Adds the fields `monitors` and `labels`, of which one is needed.
    pub(super) fn select_monitors(&mut self) {
        self.row([
            self.monitor_picker("monitors", "Monitors", ""),
            field("labels", "Or labels", Input::Text, "Such as team=docs."),
        ]);
    }

    /// Shows the errors below `pointer` at a field. The first match applies.
    pub(super) fn blame(&mut self, pointer: &str, name: &'static str) {
        self.pointers.push((pointer.to_owned(), name));
    }

    pub(super) fn get(&self, name: &str) -> &str {
        input::text::trim(self.values.get(name))
    }

    /// Returns the selected options of a field, or the parts of its value that commas separate.
    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        self.values
            .0
            .iter()
            .filter(|(known, _)| known == name)
            .flat_map(|(_, value)| value.split(','))
            .map(input::text::trim)
            .filter(|it| !it.is_empty())
            .collect()
    }

    /// Copies fields into `spec`, and removes from it those that are empty.
    pub(super) fn copy(&self, names: &[&str], spec: &mut Map<String, Value>) {
        for name in names {
            match self.get(name) {
                "" => spec.remove(*name),
                value => spec.insert((*name).to_owned(), value.into()),
            };
        }
    }

    /// Parses a field that has pairs of a name and a value.
    pub(super) fn pairs(&self, field: &str) -> Result<Value, Failure> {
        let invalid = |label: &str, problem: &str| {
            Failure::field(
                &format!("/{field}"),
                format!("`{}` {problem}", model::text::line(label, 40)),
            )
        };
        let mut labels = Map::new();
        for label in self.list(field) {
            let (name, value) = label
                .split_once('=')
                .ok_or_else(|| invalid(label, "has no value; write NAME=VALUE"))?;
            if labels
                .insert(name.trim().to_owned(), value.trim().into())
                .is_some()
            {
                return Err(invalid(name, "is repeated; give each name once"));
            }
        }
        Ok(labels.into())
    }

    fn context(&self, name: &str) -> String {
        format!("{} {} {name}", self.visit.csrf, self.content.action)
    }

    /// A secret that was typed for one type of channel must not be sent to another.
    fn sealed_name(&self, name: &str) -> String {
        format!("sealed_{name}{}", self.get("type"))
    }

    /// Makes [`Self::secret`] return `secret` when the form is sent next.
    pub(super) fn carry(&mut self, name: &str, secret: &str) {
        let carried = json!([self.recipients(name), secret]).to_string();
        let sealed =
            sealed::seal(&carried, &self.context(name)).map(|it| (self.sealed_name(name), it));
        self.content.hidden.extend(sealed);
    }

    /// Fails if a resource differs from the one that the user saw. A channel or route that is created
    /// again has its first generation again, so that alone does not show it.
    pub(super) fn check_unchanged(&mut self, resource: &Value) -> Result<(), Failure> {
        if resource.is_null() {
            return Ok(());
        }
        let current = fingerprint(&resource["spec"].to_string(), "").to_string();
        let seen = Some(self.get("seen"))
            .filter(|it| !it.is_empty())
            .unwrap_or(&current)
            .to_owned();
        let is_same = seen == current && resource["generation"] == self.generation();
        self.content.hidden.push(("seen".to_owned(), seen));
        is_same
            .then_some(())
            .ok_or_else(|| Failure::new(StatusCode::PRECONDITION_FAILED, ""))
    }

    /// Returns the secret that was typed now or before the form was shown again, if any. Fails if
    /// it was typed for another server.
    pub(super) fn secret(&self, name: &str) -> Result<Option<String>, Failure> {
        let sealed = match (self.get(name), self.get(&self.sealed_name(name))) {
            ("", "") => return Ok(None),
            ("", sealed) => sealed,
            (typed, _) => return Ok(Some(typed.to_owned())),
        };

        let carried = sealed::open(sealed, &self.context(name));
        let carried = carried.and_then(|it| serde_json::from_str::<(Recipients, String)>(&it).ok());
        let cause = match carried {
            Some((earlier, secret)) if earlier.allow(&self.recipients(name)) => {
                return Ok(Some(secret));
            }
            Some(_) => "you entered it for another server",
            None => "the coordinator has restarted",
        };
        let detail = format!("Enter this again, because {cause}.");
        Err(Failure::field(&format!("/{name}"), detail))
    }

    /// Makes the form read-only if a file defines the resource, which is in the API's form.
    pub(super) async fn check_owner(&mut self, plural: &str, resource: &Value) {
        let directory = self.visit.state().monitors.directory();
        if let Some(directory) = directory.filter(|_| resource["managed_by"] == "file") {
            let file = directory
                .file_of(
                    &plural.replace('-', "_"),
                    resource["id"].as_str().unwrap_or_default(),
                )
                .await;
            self.content.warnings.push(format!(
                "This is defined in `{file}`, so change that file instead."
            ));
            self.content.action.clear();
        } else if let Some(source) = resource["source"].as_str() {
            self.content.warnings.push(format!(
                "The next `parallax apply --source {source}` undoes a change that is made here."
            ));
        }
    }

    /// Shows the form, with the failure of the request that sent it.
    pub(super) async fn show(mut self, failure: Option<Failure>) -> Page {
        let mut rows = std::mem::take(&mut self.content.rows);
        for field in rows.iter_mut().flatten() {
            if matches!(field.input, Input::Picker(_)) {
                field.values = self
                    .list(field.name)
                    .into_iter()
                    .map(str::to_owned)
                    .collect();
            } else if field.input != Input::Secret {
                field.values = self.values.all(field.name);
            } else if let Ok(Some(secret)) = self.secret(field.name) {
                self.carry(field.name, &secret);
                "Leave this empty to use what you entered.".clone_into(&mut field.hint);
            }
            self.blame(&format!("/{}", field.name), field.name);
        }
        self.content.rows = rows;
        if self.content.action.is_empty() {
            (self.content.buttons, self.content.links) = Default::default();
        }
        let status = failure.as_ref().map_or(StatusCode::OK, |it| it.status);
        for error in failure.map(|it| self.errors(it)).unwrap_or_default() {
            self.mark(error);
        }
        let frame = self.visit.frame("").await?;
        let mut response = self.visit.render(&FormPage {
            frame,
            form: &self.content,
        })?;
        *response.status_mut() = status;
        Ok(response)
    }

    fn errors(&self, failure: Failure) -> Vec<FieldError> {
        let (pointer, detail) = match (failure.status, self.get("generation")) {
            (StatusCode::PRECONDITION_FAILED, "") => {
                ("/name", "This name already exists. Choose another one.")
            }
            (StatusCode::PRECONDITION_FAILED, _) => (
                "",
                "This has changed since you opened the form, so nothing was saved. Copy your changes, and open the form again.",
            ),
            _ if failure.errors.is_empty() => ("", &*failure.detail),
            _ => return failure.errors,
        };
        vec![FieldError {
            pointer: pointer.to_owned(),
            detail: detail.to_owned(),
        }]
    }

    fn mark(&mut self, FieldError { pointer, detail }: FieldError) {
        let is_below = |start: &str| format!("{pointer}/").starts_with(&format!("{start}/"));
        let found = self
            .pointers
            .iter()
            .find(|(start, _)| !pointer.is_empty() && is_below(start));
        let mut fields = self.content.rows.iter_mut().flatten();
        let field = found.and_then(|(_, name)| fields.find(|it| it.name == *name));
        let is_clear = found.map_or(pointer.is_empty(), |(start, _)| *start == pointer);
        let is_picked = field
            .as_ref()
            .is_some_and(|it| matches!(it.input, Input::Picker(_)));
        let text = if is_clear || is_picked {
            detail
        } else {
            format!("{}: {detail}", pointer.trim_start_matches('/'))
        };
        field
            .map_or(&mut self.content.errors, |it| &mut it.errors)
            .push(text);
    }
}

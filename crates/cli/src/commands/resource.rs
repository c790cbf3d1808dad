//! The `list`, `show` and `delete` subcommands that channels, routes, SLOs and status pages share.

mod consequences;

use api_types::monitors::ManagedBy;
use api_types::resources::Resource;
use clap::{Args, Subcommand};
use resource::Kind;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::api::{Error, Options, Request, segment};
use crate::data_format::DataFormat;
use crate::table::{optional, prose, table, text};
use crate::{exit, prompt, style};

/// The problem type for a resource that does not exist.
pub(super) const NO_SUCH_RESOURCE: &str = "urn:parallax:problem:no-such-resource";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the definitions
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Print its settings as they are stored, with secrets hidden
    Show(ShowArgs),
    /// Change it in your editor, or with --set
    Edit(super::resource_edit::EditArgs),
    /// Delete by name
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
}

impl Command {
    /// Runs the subcommand for resources of `kind`, and returns its exit status.
    pub(crate) async fn run(self, kind: Kind) -> Result<u8, Error> {
        match self {
            Self::List(args) => args.run(kind).await,
            Self::Show(args) => args.run(kind).await,
            Self::Edit(args) => args.run(kind).await,
            Self::Delete(args) => args.run(kind).await,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub(crate) output: DataFormat,
    #[command(flatten)]
    pub(crate) api: Options,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Its name, as `list` shows it
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) output: DataFormat,
    #[command(flatten)]
    pub(crate) api: Options,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names to delete. A name that does not exist is not an error
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Do not ask, even on a terminal
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

pub(super) fn path(kind: Kind, name: &str) -> String {
    format!("{}/{}", kind.path(), segment(name))
}

/// Returns all resources of a kind, and the response.
pub(super) async fn list(api: &Options, kind: Kind) -> Result<(Vec<Resource>, Value), Error> {
    let raw: Value = api.call(&Request::get(kind.path())).await?;
    let all = Vec::<Resource>::deserialize(&raw[kind.plural()]);
    Ok((
        all.map_err(|_| Error::UnexpectedResponse(kind.plural()))?,
        raw,
    ))
}

impl ListArgs {
    pub(crate) async fn run(self, kind: Kind) -> Result<u8, Error> {
        let (all, raw) = list(&self.api, kind).await?;
        let columns: [&str; 3] = match kind {
            Kind::Channel => ["type", "channel", "to"],
            Kind::Route => ["channels", "match", "events"],
            Kind::Slo => ["objective", "window", "monitors"],
            Kind::StatusPage => ["title", "days", "domain"],
        };
        let [a, b, c] = columns.map(str::to_uppercase);
        let mut rows = vec![["NAME".to_owned(), a, b, c, "SOURCE".to_owned()]];
        for one in &all {
            let [a, b, c] = columns.map(|field| text(inline(&one.spec[field])));
            rows.push([text(&one.id), a, b, c, optional(source(one))]);
        }
        self.output.print(&raw, &table(&rows))?;
        let (noun, key) = (kind.noun(), kind.plural());
        let hint = match kind {
            Kind::Channel | Kind::Route => {
                format!("There are no {noun}s. Add one with `parallax {noun} add`.")
            }
            Kind::Slo | Kind::StatusPage => {
                format!("There are no {noun}s. Add `{key}` to a file and run `parallax apply`.")
            }
        };
        self.output.explain_empty(all.is_empty(), &hint);
        Ok(exit::HEALTHY)
    }
}

impl ShowArgs {
    pub(crate) async fn run(self, kind: Kind) -> Result<u8, Error> {
        let response = self
            .api
            .send(&Request::get(&path(kind, &self.name)))
            .await?;
        let (one, raw): (Resource, Value) = (response.parse()?, response.parse()?);
        self.output.print(&raw, &definition(kind, &one))?;
        for warning in one.warnings.iter().filter(|_| !self.output.is_json()) {
            style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
        }
        Ok(exit::HEALTHY)
    }
}

impl DeleteArgs {
    pub(crate) async fn run(self, kind: Kind) -> Result<u8, Error> {
        if !self.yes && !self.output.is_json() && prompt::is_person_typing() {
            let warning = consequences::of_deleting(&self.api, kind, &self.names).await?;
            let names = crate::table::join(&self.names, ", ");
            if warning
                .is_some_and(|it| !prompt::confirm(&format!("warning: {it}\nDelete {names}?")))
            {
                style::eprint("parallax: nothing was deleted\n");
                return Ok(exit::USAGE);
            }
        }
        let mut results = Vec::new();
        for name in &self.names {
            let (is_deleted, message) =
                match self.api.send(&Request::delete(&path(kind, name))).await {
                    Ok(_) => (true, format!("{kind}/{}: deleted", text(name))),
                    // Match the problem type, because a proxy can also respond with 404.
                    Err(Error::Refused { kind, detail, .. }) if kind == NO_SUCH_RESOURCE => {
                        (false, detail)
                    }
                    Err(error) => return Err(error),
                };
            results.push(json!({ "id": name, "deleted": is_deleted }));
            if !self.output.is_json() {
                style::print(&format!("{message}\n"))?;
            }
        }
        self.output.print(&results, "")?;
        if matches!(kind, Kind::Channel | Kind::Route) {
            super::route::warn_if_uncovered(&self.api).await;
        }
        if kind == Kind::Route {
            super::channel::warn_if_unused(&self.api).await;
        }
        Ok(exit::HEALTHY)
    }
}

/// Formats a resource's name, origin and fields.
pub(crate) fn definition(kind: Kind, one: &Resource) -> String {
    let source = source(one).map(|source| format!(", from {}", text(source)));
    let (name, generation) = (text(&one.id), one.generation);
    let mut rows = Vec::new();
    for (field, value) in one.spec.as_object().into_iter().flatten() {
        let maps = value
            .as_array()
            .filter(|list| list.iter().any(Value::is_object));
        let values = maps.map_or(std::slice::from_ref(value), Vec::as_slice);
        rows.extend(
            values
                .iter()
                .map(|value| [text(field), prose(&inline(value))]),
        );
    }
    let source = source.unwrap_or_default();
    format!(
        "{kind}/{name} (generation {generation}{source})\n{}",
        crate::table::columns(&rows)
    )
}

/// Returns what manages the resource, or `None` if only commands do.
fn source(one: &Resource) -> Option<&str> {
    if one.managed_by == ManagedBy::File {
        return Some("--monitors-dir");
    }
    one.source.as_deref()
}

/// Formats a value on one line, such as `labels={team=docs} monitors=a,b`.
fn inline(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(inline).collect::<Vec<_>>().join(","),
        Value::Object(map) => {
            let member = |(name, value): (&String, &Value)| match inline(value) {
                inner if value.is_object() => format!("{name}={{{inner}}}"),
                inner => format!("{name}={inner}"),
            };
            map.iter().map(member).collect::<Vec<_>>().join(" ")
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definition_has_one_escaped_line_per_field_and_component() {
        let page = json!({
            "id": "main", "generation": 2, "managed_by": "file",
            "spec": {
                "components": [
                    { "monitors": ["a", "b"], "name": "API" },
                    { "monitors": ["c"], "name": "Docs" },
                ],
                "title": "\u{1b}[2J",
            },
        });
        let expected = "status_page/main (generation 2, from --monitors-dir)\n\
                        components  monitors=a,b name=API\n\
                        components  monitors=c name=Docs\n\
                        title       \\u{1b}[2J\n";
        let page = serde_json::from_value(page).unwrap();
        assert_eq!(definition(Kind::StatusPage, &page), expected);
    }
}

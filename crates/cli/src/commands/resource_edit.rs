//! The `edit` subcommand of channels, routes, SLOs and status pages.

use std::path::PathBuf;

use api_types::monitors::{ManagedBy, PutChange};
use api_types::resources::Resource;
use clap::Args;
use http::StatusCode;
use model::file::{Format, Problems, Source};
use resource::{Kind, parse_definitions};
use serde_json::{Value, json};

use super::editor::Session;
use super::monitor::{Error, settings};
use super::resource::path;
use crate::api::{self, Options, Request};
use crate::data_format::DataFormat;
use crate::monitor_file::Definitions;
use crate::table::{prose, text};
use crate::{exit, style};

#[derive(Debug, Args)]
#[command(after_help = "Without --set or --unset, the command opens $VISUAL, $EDITOR or vi.")]
pub(crate) struct EditArgs {
    /// Its name, as `list` shows it
    name: String,
    /// Set a field, such as `repeat=1h` or `channels.0=ops`. VALUE is parsed as JSON if possible, and
    /// `${VAR}` is replaced with the environment variable. Repeatable
    #[arg(long, value_name = "FIELD=VALUE")]
    set: Vec<String>,
    /// Reset a field to its default. Repeatable
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
    /// Open the file that a failed edit saved, instead of the current definition
    #[arg(long = "continue", value_name = "FILE", conflicts_with_all = ["set", "unset"])]
    saved: Option<PathBuf>,
    /// Check the change without making it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: DataFormat,
    #[command(flatten)]
    api: Options,
}

impl EditArgs {
    pub(crate) async fn run(self, kind: Kind) -> Result<u8, api::Error> {
        match self.edit(kind).await {
            Ok(()) => Ok(exit::HEALTHY),
            Err(Error::Api(error)) => Err(error),
            Err(error) => {
                style::eprint(&format!("error: {error}\n"));
                Ok(error.exit_code())
            }
        }
    }

    async fn edit(&self, kind: Kind) -> Result<(), Error> {
        let current: Resource = self
            .api
            .call(&Request::get(&path(kind, &self.name)))
            .await?;
        let mut definitions = Definitions::default();
        let mut fields = definitions
            .add_resource(kind, &current)
            .map_err(Error::Conflict)?;
        if self.set.is_empty() && self.unset.is_empty() {
            return self.with_editor(kind, &current, &definitions).await;
        }
        for field in &self.unset {
            if !settings::unset(&mut fields, field) {
                style::eprint(&format!("warning: --unset {}: is not set\n", text(field)));
            }
        }
        for setting in &self.set {
            settings::set_field(&mut fields, setting)?;
        }
        let source = Source {
            name: "command line",
            text: &json!({ kind.plural(): { &self.name: fields } }).to_string(),
            format: Format::Json,
        };
        let spec = self
            .parse(kind, source, &definitions)
            .map_err(|it| Error::Usage(settings::without_location(&it)))?;
        self.save(kind, &spec, current.generation).await
    }

    async fn with_editor(
        &self,
        kind: Kind,
        current: &Resource,
        definitions: &Definitions,
    ) -> Result<(), Error> {
        if current.managed_by == ManagedBy::File {
            // The coordinator refuses this while it watches the file. Ask before the user types anything.
            self.api
                .send(&self.request(kind, true).json(&current.spec))
                .await?;
        }
        let noun = if kind == Kind::StatusPage {
            "page"
        } else {
            kind.as_str()
        };
        let definition = definitions.render(Format::Yaml).map_err(Error::File)?;
        let session = Session {
            command: format!("parallax {noun} edit {}", text(&self.name)),
            definition,
            generation: current.generation,
            saved: self.saved.as_deref(),
            is_dry_run: self.dry_run,
        };
        session
            .run(async |source, generation| {
                let spec = self
                    .parse(kind, source, definitions)
                    .map_err(|it| Error::File(it.to_string()))?;
                self.save(kind, &spec, generation).await
            })
            .await
    }

    /// Returns the edited fields. The placeholders in `original` keep their secrets, even if their variables are set.
    fn parse(
        &self,
        kind: Kind,
        source: Source<'_>,
        original: &Definitions,
    ) -> Result<Value, Problems> {
        let variable = |name: &str| {
            std::env::var(name)
                .ok()
                .filter(|it| !it.is_empty() && !original.variables().contains(name))
        };
        let name = source.name;
        let (file, resources) = parse_definitions(&[source], &variable)?;
        match &resources[..] {
            [one]
                if file.monitors.is_empty() && one.spec.kind() == kind && one.name == self.name =>
            {
                Ok(one.spec.to_json_with_secrets())
            }
            _ => Err(Problems::of_file(
                name,
                None,
                format!(
                    "must define only {kind}/{}; use `parallax apply` for other changes",
                    text(&self.name)
                ),
            )),
        }
    }

    fn request(&self, kind: Kind, dry_run: bool) -> Request {
        Request::put(&format!("{}?dry_run={dry_run}", path(kind, &self.name)))
    }

    async fn save(&self, kind: Kind, spec: &Value, generation: u64) -> Result<(), Error> {
        let (name, request) = (
            text(&self.name),
            self.request(kind, self.dry_run)
                .json(spec)
                .if_generation(generation),
        );
        let response = match self.api.send(&request).await {
            Err(api::Error::Refused {
                status: StatusCode::PRECONDITION_FAILED,
                ..
            }) => {
                return Err(Error::Conflict(format!(
                    "{kind}/{name} was changed or deleted during the edit, so the edit was not applied"
                )));
            }
            response => response?,
        };
        let (saved, raw): (Resource, Value) = (response.parse()?, response.parse()?);
        let result =
            if saved.generation == generation && saved.dry_run != Some(PutChange::Changed.into()) {
                "unchanged"
            } else {
                "changed"
            };
        self.output
            .print(&raw, &format!("{result:<10} {kind}/{name}\n"))?;
        for warning in &saved.warnings {
            style::eprint(&format!("warning: {}\n", prose(&warning.detail)));
        }
        if self.dry_run {
            style::eprint("dry run: nothing was changed\n");
        } else if kind == Kind::Route {
            super::channel::warn_if_unused(&self.api).await;
        } else if kind == Kind::StatusPage && !self.output.is_json() {
            super::page::mention_former_monitors(&self.api, &self.name).await;
        }
        Ok(())
    }
}

//! The options of `parallax verify`.

use std::path::PathBuf;

use api_types::Time;
use api_types::deploys::{DeployKind, DeployRequest, DeployResult};
use clap::builder::{PossibleValuesParser, Resettable, TypedValueParser};
use clap::{ArgGroup, Args, ValueEnum as _};
use model::{MonitorId, Period};

use super::prefixed::{Prefix, Prefixed};
use crate::api::Options;
use crate::commands::deploy::one_of;
use crate::commands::gate::RuleArgs;
use crate::commands::monitor::settings::Settings;
use crate::commands::probe;
use crate::output::Format;
use crate::output::verify::Destinations;

/// The formats of `parallax probe` that `verify` supports.
const FORMATS: [Format; 4] = [Format::Human, Format::Json, Format::Junit, Format::Github];

/// Returns a parser that lists only [`FORMATS`]. It parses the other formats too, so that
/// [`VerifyArgs::check`] rejects them with a fix and the report files are still written.
fn format_parser() -> impl TypedValueParser<Value = Format> {
    let values = Format::value_variants().iter().filter_map(|format| {
        let value = format.to_possible_value()?;
        // The descriptions are about the output of `parallax probe`.
        Some(
            value
                .help(Resettable::Reset)
                .hide(!FORMATS.contains(format)),
        )
    });
    PossibleValuesParser::new(values).try_map(|name| Format::from_str(&name, true))
}

/// Arguments of `parallax verify`.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    mut_arg("wait", |arg| arg.default_value("2m")),
    mut_arg("consecutive", |arg| arg.requires(Resettable::Reset).default_value("7")),
    mut_arg("list_tools", |arg| arg.hide(true)),
    mut_arg("show_result", |arg| arg.hide(true)),
    mut_arg("output", |arg| arg
        .value_parser(format_parser())
        .hide_possible_values(true)
        .help("Output format: human, json, junit or github")),
    after_help = "\
Examples:
  parallax verify https://mcp.example.com/mcp --call search
  parallax verify https://mcp.example.com/mcp --monitor docs --version 1.5.0
  parallax verify https://mcp.example.com/mcp --monitor docs --version 1.5.0 --gate --gate-for 10m

Every option can also be set in the environment: --gate-for is PARALLAX_VERIFY_GATE_FOR, and the URL
is PARALLAX_VERIFY_URL. A repeatable option takes one value per line.

Exit status: that of `parallax probe` if the probe fails, 1 if the gate rolls back, and 8 if it is
inconclusive. An error from the coordinator never gives 1."
)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(super) probe: probe::Args,
    /// Register this monitor after the probe passes. Without this option, the command only probes
    #[arg(long, value_name = "NAME", help_heading = None)]
    pub(super) monitor: Option<MonitorId>,
    /// URL that the agents probe. Without it, an existing monitor keeps its own [default: URL]
    #[arg(long, value_name = "URL", requires = "monitor", help_heading = Settings::HEADING)]
    pub(super) monitor_url: Option<String>,
    /// Do not create or change the monitor. Only mark and gate the deploy
    #[arg(long, requires = "monitor", help_heading = Settings::HEADING)]
    pub(super) no_register: bool,
    /// Report what would change after a pass, without probing, changing or gating anything
    #[arg(long, help_heading = Settings::HEADING)]
    pub(super) dry_run: bool,
    /// Pass with a warning if the coordinator is unavailable
    #[arg(long, conflicts_with = "gate", help_heading = Settings::HEADING)]
    pub(super) best_effort: bool,
    #[command(flatten)]
    pub(super) settings: Prefixed<Settings>,
    #[command(flatten)]
    pub(super) deploy: MarkerArgs,
    /// Run a gate after the deploy is marked, and wait for its decision
    #[arg(long, requires = "monitor", help_heading = None)]
    pub(super) gate: bool,
    /// How long to keep polling the gate while the coordinator is unavailable. The other steps are
    /// repeated for at most 10s
    #[arg(long, value_name = "TIME", default_value = "5m", help_heading = RuleArgs::HEADING)]
    pub(super) retry_for: Period,
    #[command(flatten)]
    pub(super) rules: Prefixed<RuleArgs>,
    /// Also write JUnit XML to this file, regardless of --output
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    junit: Option<PathBuf>,
}

impl Prefix for Settings {
    const PREFIX: &'static str = "monitor";
    const HEADING: &'static str = "Monitor";
}

impl Prefix for RuleArgs {
    const PREFIX: &'static str = "gate";
    const HEADING: &'static str = "Gate";
}

/// The fields of the deploy marker.
#[derive(Debug, Args)]
#[command(next_help_heading = "Deploy marker")]
#[command(group = ArgGroup::new("release").args(["version", "revision"]).multiple(true))]
pub(super) struct MarkerArgs {
    /// Mark a deploy of this version. Repeating the monitor's latest version adds no marker
    #[arg(long, requires = "monitor", help_heading = None)]
    version: Option<String>,
    /// The source revision, such as a Git commit. It is also the default of --version
    #[arg(long, requires = "monitor")]
    revision: Option<String>,
    /// What changed [default: deploy]
    #[arg(long, value_name = "KIND", requires = "release",
        value_parser = one_of(DeployKind::ALL, DeployKind::as_str))]
    deploy_kind: Option<DeployKind>,
    /// Identifies the deploy and its gate in repeated commands [default: the kind and version]
    #[arg(long, value_name = "KEY", requires = "release")]
    deploy_key: Option<String>,
    /// Link to the pipeline run or release notes
    #[arg(long, value_name = "URL", requires = "release")]
    deploy_url: Option<String>,
    /// The person or system that deployed [default: the name of the API key]
    #[arg(long, value_name = "NAME", requires = "release")]
    deploy_actor: Option<String>,
}

impl MarkerArgs {
    /// Returns the request for the marker, or `None` if the options name no release.
    pub(super) fn request(
        &self,
        monitor: &MonitorId,
        result: DeployResult,
        at: Time,
    ) -> Option<DeployRequest> {
        let version = self.version.clone().or_else(|| self.revision.clone())?;
        let kind = self.deploy_kind.unwrap_or_default();
        let default_key = || format!("{}:{version}", kind.as_str());
        Some(DeployRequest {
            monitors: vec![monitor.clone()],
            key: Some(self.deploy_key.clone().unwrap_or_else(default_key)),
            version: Some(version),
            kind: Some(kind),
            result: Some(result),
            at: Some(at),
            revision: self.revision.clone(),
            actor: self.deploy_actor.clone(),
            url: self.deploy_url.clone(),
            ..DeployRequest::default()
        })
    }

    pub(super) const fn has_revision(&self) -> bool {
        self.revision.is_some()
    }
}

impl VerifyArgs {
    pub(super) const fn api(&self) -> &Options {
        &self.probe.mesh.api
    }

    pub(super) fn output(&self) -> Destinations<'_> {
        Destinations {
            format: self.probe.output,
            color: self.probe.color,
            is_quiet: self.probe.quiet,
            json: self.probe.output_options.save.as_deref(),
            junit: self.junit.as_deref(),
        }
    }

    /// Checks what clap cannot, so that the error does not follow a long wait.
    pub(super) fn check(&self) -> Result<(), String> {
        if !FORMATS.contains(&self.probe.output) {
            let fix = "use human, json, junit or github, or run `parallax probe`";
            return Err(format!("--output: `verify` lacks this format; {fix}"));
        }
        if self.probe.list_tools || self.probe.show_result {
            return Err("--list-tools, --show-result: use them with `parallax probe`".to_owned());
        }
        self.probe.target().map_err(|error| error.to_string())?;
        if let Some(url) = &self.monitor_url {
            let parsed = url.parse::<model::TargetUrl>();
            parsed.map_err(|error| format!("--monitor-url: {error}"))?;
        }
        if self.no_register && self.settings.0 != Settings::default() {
            return Err(
                "--no-register: the --monitor-… options would have no effect; remove \
                        them or --no-register"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, FromArgMatches as _};

    use super::*;

    #[test]
    fn lists_exactly_the_formats_that_it_accepts() {
        let cli = crate::Cli::command();
        let verify = cli.find_subcommand("verify").unwrap();
        let output = verify.get_arguments().find(|arg| arg.get_id() == "output");
        let mut listed = Vec::new();
        for value in output.unwrap().get_possible_values() {
            let name = value.get_name();
            let words = ["verify", "https://mcp.example.com/", "--output", name];
            let matches = verify.clone().try_get_matches_from(words).unwrap();
            let args = VerifyArgs::from_arg_matches(&matches).unwrap();
            assert_eq!(args.check().is_err(), value.is_hide_set(), "{name}");
            if !value.is_hide_set() {
                listed.push(name.to_owned());
            }
        }
        assert_eq!(listed, ["human", "json", "junit", "github"]);
    }
}

//! Groups the commands in `parallax --help`, and gives each command an example.

use clap::Command;

use crate::wrap::hanging;

const TEMPLATE: &str =
    "{about}\n\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";

const FIRST_STEPS: &str =
    "  parallax probe URL        Check a server now. This needs no coordinator
  parallax monitor add URL  Watch it continuously
  parallax status           See which servers have problems
";

const GROUPS: [(&str, &[&str]); 6] = [
    (
        "Monitoring",
        &[
            "status", "monitor", "probe", "apply", "export", "history", "report", "contract", "ui",
        ],
    ),
    (
        "Alerting",
        &["incident", "channel", "route", "maintenance", "slo", "page"],
    ),
    ("Deploy", &["verify", "deploy", "gate"]),
    (
        "Setup",
        &[
            "login", "logout", "agents", "auth", "key", "token", "audit", "backup",
        ],
    ),
    ("Diagnostic", &["doctor", "trace", "healthcheck", "checks"]),
    (
        "Other",
        &["correction", "completion", "man", "schema", "delete"],
    ),
];

/// To fit one screen, `-h` describes only this many groups, and names the remaining commands.
const SHORT_HELP_GROUPS: usize = 3;

/// Command lines for the commands that have no examples of their own.
const EXAMPLES: &str = include_str!("help/examples.txt");

/// Adds the groups and the examples to the top-level command.
pub(crate) fn arrange(command: Command) -> Command {
    let (short, long) = (
        overview(&command, SHORT_HELP_GROUPS),
        overview(&command, GROUPS.len()),
    );
    command
        .help_template(TEMPLATE)
        .before_help(short)
        .before_long_help(long)
        .after_help("Run `parallax COMMAND --help` for a command's options and an example.")
        .mut_subcommands(|it| with_examples(it, "parallax"))
}

fn overview(command: &Command, described_groups: usize) -> String {
    let style = command.get_styles().get_header();
    let (described, others) = GROUPS.split_at(described_groups);
    let mut out = format!("{style}Get started:{style:#}\n{FIRST_STEPS}");
    for (heading, names) in described {
        out += &format!("\n{style}{heading} commands:{style:#}\n");
        for name in *names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            out += &format!("  {name:<11}  {}\n", about.cloned().unwrap_or_default());
        }
    }
    if !others.is_empty() {
        let names = Vec::from_iter(others.iter().map(|(_, names)| names.join(", ")));
        out += &format!("\n{style}More, described in --help:{style:#}\n");
        out += &hanging("  ", &names.join(", "), 78);
    }
    out.trim_end().to_owned()
}

fn with_examples(command: Command, parent: &str) -> Command {
    let path = format!("{parent} {}", command.get_name());
    let command = command.mut_subcommands(|it| with_examples(it, &path));
    let matches = |line: &&str| {
        line.strip_prefix(&path)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let examples = Vec::from_iter(EXAMPLES.lines().filter(matches).take(3));
    if examples.is_empty() {
        return command;
    }
    let notes = command
        .get_after_long_help()
        .or_else(|| command.get_after_help());
    let text = format!(
        "Examples:\n  {}\n\n{}",
        examples.join("\n  "),
        notes.cloned().unwrap_or_default()
    );
    command.after_long_help(text.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::Cli;

    #[test]
    fn lists_every_command_once_within_80_columns() {
        let command = Cli::command();
        let text = overview(&command, GROUPS.len());
        for name in command.get_subcommands().map(Command::get_name) {
            assert_eq!(text.matches(&format!("\n  {name} ")).count(), 1, "{name}");
        }
        assert_eq!(text.lines().find(|it| it.len() >= 80), None);
    }

    #[test]
    fn every_command_has_an_example() {
        let mut root = Cli::command();
        root.build();
        let mut commands = Vec::from_iter(root.get_subcommands());
        while let Some(command) = commands.pop() {
            let help = command.clone().render_long_help().to_string();
            assert_eq!(help.matches("\nExample").count(), 1, "{help}");
            commands.extend(command.get_subcommands());
        }
    }

    #[test]
    fn every_example_parses_and_fits_one_line() {
        for line in EXAMPLES.lines() {
            assert!(line.len() < 78, "{line}");
            let words = shlex::split(line.split(" > ").next().unwrap()).unwrap();
            Cli::try_parse_from(words).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}

//! Commands, flags, environment variables and defaults. Configuration keys have the flags' names.

use std::process::Command;

use support::process::binary;

use super::{Facts, LATEST, assert_still_true, read_fixture};

/// Returns what the `--help` output of `command` promises, ignoring the descriptions.
fn facts(command: &str, help: &str) -> Facts {
    let mut facts = Facts::from([format!("{command} exists")]);
    let mut subject = None;
    let mut positions = 0;
    for line in help.lines() {
        let text = line.trim_start();
        // Descriptions on a line of their own are indented further than the flags.
        let indent = line.len() - text.len();
        let head = text.split("  ").next().unwrap_or_default();
        if (2..=6).contains(&indent) && text.starts_with('-') {
            let words: Vec<&str> = head.split([' ', ',']).collect();
            let long = words.iter().find(|word| word.starts_with("--"));
            let name = long.unwrap_or(&words[0]).split(['[', '=']).next().unwrap();
            let flag = format!("{command} {name}");
            facts.insert(format!("{flag} takes a value: {}", head.contains('<')));
            if !words[0].starts_with("--") {
                facts.insert(format!("{flag} has the short form {}", words[0]));
            }
            subject = Some(flag);
        } else if indent == 2 && text.starts_with(['<', '[']) {
            positions += 1;
            let argument = format!("{command} argument {positions}");
            facts.insert(format!("{argument} exists"));
            if text.starts_with('[') {
                facts.insert(format!("{argument} is optional"));
            }
            subject = Some(argument);
        } else if indent == 0 && !text.is_empty() {
            subject = None;
        }
        let Some(subject) = &subject else { continue };
        if let Some(value) = text.strip_prefix("- ") {
            let value = value.split(':').next().unwrap();
            facts.insert(format!("{subject} has possible values {value}"));
        }
        for note in ["env", "default", "possible values", "aliases"] {
            if let Some((_, rest)) = text.split_once(&format!("[{note}: ")) {
                let values = rest.rsplit_once(']').map_or(rest, |(values, _)| values);
                let values = values.split("] [").next().unwrap().trim_end_matches('=');
                for value in values.split(", ") {
                    facts.insert(format!("{subject} has {note} {value}"));
                }
            }
        }
    }
    facts
}

fn current_help(command: &str) -> String {
    let mut words = command.split(' ');
    let output = Command::new(binary(words.next().unwrap()))
        .args(words)
        .arg("--help")
        .env_clear()
        .env("COLUMNS", "1000")
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn released_commands_and_flags_remain() {
    let (mut released, mut current) = (Facts::new(), Facts::new());
    let recorded = format!("\n{}", read_fixture(LATEST, "help.txt"));
    for section in recorded.split("\n$ ").skip(1) {
        let (command, help) = section.split_once('\n').unwrap();
        released.extend(facts(command, help));
        current.extend(facts(command, &current_help(command)));
    }
    for parsed in [
        "parallax probe --timeout has default 30s",
        "parallax probe --header has the short form -H",
        "parallax probe --output has possible values junit",
        "parallax agents revoke argument 1 exists",
        "parallax-agent --state-dir has env PARALLAX_STATE_DIR",
        "parallax-coordinator restore --unsealed takes a value: false",
    ] {
        assert!(released.contains(parsed), "not parsed: {parsed}");
    }
    // The changelog has the upgrade step for each of these.
    released.remove("parallax-coordinator --durability has default process");
    released.remove("parallax verify --consecutive has default 1");
    released.retain(|fact| !fact.ends_with("--call-timeout has default the step timeout"));
    // These flags work as before, and also accept a value after `=`.
    for flag in ["--fail-on-error-result", "--login-check"] {
        released.retain(|fact| !fact.ends_with(&format!("{flag} takes a value: false")));
    }
    assert_still_true(LATEST, &released, &current);
}

#[test]
fn short_help_fits_one_screen() {
    let mut commands = ["parallax", "parallax-agent", "parallax-coordinator"]
        .map(String::from)
        .to_vec();
    let mut long = Vec::new();
    while let Some(command) = commands.pop() {
        let mut words = command.split(' ');
        let mut program = Command::new(binary(words.next().unwrap()));
        let output = program.args(words).arg("-h").env_clear().output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        let help = String::from_utf8(output.stdout).unwrap();
        let long_help = current_help(&command);
        let groups = long_help.split("ommands:\n").skip(1);
        let names = groups.flat_map(|it| {
            it.lines()
                .map_while(|it| it.strip_prefix("  ")?.split(' ').next())
        });
        commands.extend(
            names
                .filter(|it| !it.is_empty())
                .map(|it| format!("{command} {it}")),
        );
        long.extend(Some((command, help.lines().count())).filter(|it| it.1 > 45));
    }
    assert_eq!(long, []);
}

//! Makes a plural without a subcommand, such as `parallax incidents`, list the items.

use std::ffi::OsString;

const PLURALS: [&str; 9] = [
    "channels",
    "deploys",
    "gates",
    "incidents",
    "keys",
    "monitors",
    "pages",
    "routes",
    "slos",
];

/// Inserts `list` after a plural that is followed by nothing, or by the options of a list.
pub(crate) fn expand(mut words: Vec<OsString>) -> Vec<OsString> {
    let is_verbose = |word: &str| word == "--verbose" || word.trim_end_matches('v') == "-";
    let texts = words.iter().map(|word| word.to_str().unwrap_or_default());
    let mut texts = texts
        .enumerate()
        .skip(1)
        .filter(|(_, word)| !is_verbose(word));
    let plural = texts.next().filter(|(_, word)| PLURALS.contains(word));
    let lists = texts.next().is_none_or(|(_, word)| {
        word.starts_with('-') && !["-h", "--help", "-V", "--version"].contains(&word)
    });
    if let Some((index, _)) = plural
        && lists
    {
        words.insert(index + 1, "list".into());
    }
    words
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    fn expanded(line: &str) -> OsString {
        expand(line.split(' ').map(OsString::from).collect()).join(" ".as_ref())
    }

    #[test]
    fn every_plural_lists() {
        for command in crate::Cli::command().get_subcommands() {
            for plural in command.get_visible_aliases() {
                assert!(command.find_subcommand("list").is_some(), "{plural}");
                assert_eq!(
                    expanded(&format!("p {plural}")),
                    *format!("p {plural} list")
                );
            }
        }
        assert_eq!(
            expanded("p -vv incidents --state open"),
            "p -vv incidents list --state open"
        );
    }

    #[test]
    fn leaves_other_command_lines_unchanged() {
        for line in [
            "p",
            "p incident",
            "p incidents -h",
            "p incidents -v show 1",
            "p status pages",
        ] {
            assert_eq!(expanded(line), line);
        }
    }
}

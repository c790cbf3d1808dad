//! Tests of setting precedence and of the errors for invalid files.

#![allow(
    clippy::unwrap_used,
    reason = "a test that cannot be set up has failed"
)]

use std::ffi::OsString;
use std::path::Path;

use clap::Parser;
use parallax_settings::{Asked, Origin, Problem, read, read_with};

#[derive(Debug, Parser)]
#[command(name = "daemon", version)]
struct Cli {
    /// A number
    #[arg(long, default_value_t = 5)]
    most: u32,
    /// A list of strings
    #[arg(long, value_delimiter = ',')]
    allow: Vec<String>,
    /// A list of strings with a default
    #[arg(long, value_delimiter = ',', default_values = ["a", "b"])]
    peers: Vec<String>,
    /// A flag
    #[arg(long)]
    open: bool,
    /// A string
    #[arg(long, env = "PARALLAX_SETTINGS_TEST_NAME")]
    name: Option<String>,
    /// A URL that may have credentials
    #[arg(long, env = "PARALLAX_SETTINGS_TEST_VIA", hide_env_values = true)]
    via: Option<String>,
    /// One of a fixed set of values
    #[arg(long, default_value = "red", value_parser = ["red", "blue"])]
    paint: String,
}

fn args(file: Option<&Path>, more: &[&str]) -> Vec<OsString> {
    let mut args = vec![OsString::from("daemon")];
    args.extend(more.iter().map(OsString::from));
    if let Some(file) = file {
        args.push("--config".into());
        args.push(file.into());
    }
    args
}

fn file(text: &str) -> tempfile::TempPath {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    file.into_temp_path()
}

#[test]
fn command_line_overrides_file_and_file_overrides_defaults() {
    let file = file("most = 7\nallow = [\"10.0.0.0/8\", \"::1/128\"]\nopen = true\n");
    let settings = read::<Cli>(args(Some(&file), &["--most", "9"])).unwrap();
    let cli = &settings.cli;
    assert_eq!((cli.most, cli.open, &cli.name), (9, true, &None));
    assert_eq!(cli.allow, ["10.0.0.0/8", "::1/128"]);
    assert_eq!(settings.asked, Asked::Run);
    let origin = |name: &str| {
        let setting = settings.effective.iter().find(|s| s.name == name);
        setting.map(|setting| (setting.origin, setting.values.join(" ")))
    };
    assert_eq!(origin("most"), Some((Origin::CommandLine, "9".into())));
    assert_eq!(origin("allow").unwrap().0, Origin::File);
    assert_eq!(origin("open"), Some((Origin::File, "true".into())));
    assert_eq!(origin("name"), Some((Origin::Default, String::new())));
    let lines: Vec<String> = settings.effective.iter().map(ToString::to_string).collect();
    assert!(lines.contains(&format!("{:<16} {:<32} default", "name", "(not set)")));
}

/// The daemon receives the full value, but the displayed value is redacted.
#[test]
fn url_credentials_are_redacted() {
    let table = [
        ("http://u:p@ss@via:1", "http://***@via:1"),
        ("u:p@via:1", "***@via:1"),
        ("u:p@http://via:1", "***@http:/***"),
        ("http://via:1", "http://via:1"),
        ("https://via/ping/s3cret?x", "https://via/***"),
        ("https://via/s3c@ret", "https://***"),
        ("postgres://u@via?password=s3cret", "postgres://***@via/***"),
        ("postgres://u@via?password=s3c@ret", "postgres://***"),
        ("postgres://u:s3cret/db", "postgres://***"),
        ("postgres://u@a:1,[::1]:2", "postgres://***@a:1,[::1]:2"),
        ("host=via password=s3cret", "***"),
        ("host=via password=s3c@ret", "***"),
    ];
    for (text, redacted) in table {
        let file = file(&format!("via = \"{text}\""));
        for (file, more) in [(Some(&*file), &[][..]), (None, &["--via", text])] {
            let settings = read::<Cli>(args(file, more)).unwrap();
            assert_eq!(settings.cli.via.as_deref(), Some(text));
            let via = settings.effective.iter().find(|s| s.name == "via").unwrap();
            assert_eq!(via.values, [redacted]);
        }
    }
    let other = read::<Cli>(args(None, &["--name", "a@b"])).unwrap();
    let name = other.effective.iter().find(|s| s.name == "name").unwrap();
    assert_eq!(name.values, ["a@b"]);
}

/// An empty list disables the default. It is passed as one empty string, like an empty environment
/// variable.
#[test]
fn empty_list_overrides_the_default() {
    let default = read::<Cli>(args(None, &[])).unwrap();
    assert_eq!(default.cli.peers, ["a", "b"]);
    let file = file("peers = []\nallow = []\n");
    let settings = read::<Cli>(args(Some(&file), &[])).unwrap();
    assert_eq!(
        (&settings.cli.peers[..], &settings.cli.allow[..]),
        (&[String::new()][..], &[String::new()][..])
    );
    let lines: Vec<String> = settings.effective.iter().map(ToString::to_string).collect();
    assert!(
        lines.contains(&format!("{:<16} {:<32} file", "peers", "(none)")),
        "{lines:?}"
    );
    let settings = read::<Cli>(args(Some(&file), &["--peers", "c"])).unwrap();
    assert_eq!(settings.cli.peers, ["c"]);
}

#[test]
fn check_config_is_a_subcommand_and_uses_defaults_without_a_file() {
    let settings = read::<Cli>(args(None, &["check-config", "--open"])).unwrap();
    assert!(settings.asked == Asked::Settings && settings.cli.open);
    assert_eq!(settings.cli.most, 5);
}

#[test]
fn file_errors_name_the_setting_and_the_fix() {
    let table = [
        ("mots = 7", "unknown setting `mots`; did you mean `most`?"),
        (
            "most = \u{201c}7\u{201d}",
            "a typographic quotation mark (U+201C)",
        ),
        (
            "colour = 7",
            "unknown setting `colour`; the valid settings are most, allow, peers, open, name, via, \
             paint",
        ),
        ("most = \"x\"", "invalid value 'x' for '--most <MOST>'"),
        (
            r#"most = "1\n\n2\u0090""#,
            r"invalid value '1 2\u{90}' for '--most <MOST>': invalid digit",
        ),
        (
            "paint = \"x\"",
            "invalid value 'x' for '--paint <PAINT>' [possible values: red, blue]",
        ),
        ("most = [1, 2]", "most: takes one value, not a list"),
        ("most = true", "most: must be a string or a number"),
        ("allow = [true]", "allow: must be a list of strings"),
        ("open = \"yes\"", "open: must be true or false"),
        ("config = \"x\"", "unknown setting `config`"),
        ("a = 1\nmost = ", "line 2: "),
    ];
    for (text, message) in table {
        let file = file(text);
        let problem = read::<Cli>(args(Some(&file), &[])).map(|_| ()).unwrap_err();
        assert!(matches!(problem, Problem::File(_)), "{text}: {problem}");
        let error = problem.to_string();
        assert!(
            error.starts_with("config: /") && error.contains(message),
            "{error}"
        );
    }
    let missing = read::<Cli>(args(Some(Path::new("/no/such")), &[])).map(|_| ());
    let error = missing.unwrap_err().to_string();
    assert!(error.contains("/no/such: No such file"), "{error}");
    let usage = read::<Cli>(args(None, &["--mots"]))
        .map(|_| ())
        .unwrap_err();
    assert!(matches!(usage, Problem::CommandLine(_)), "{usage}");
}

/// An extra table is passed through unchanged, and its values are never displayed.
#[test]
fn declared_extra_table_is_passed_through() {
    let file = file("most = 7\n[modules.docs]\nera = \"modern\"\nkey = \"s3cret\"\n");
    let settings = read_with::<Cli>(args(Some(&file), &[]), &["modules"]).unwrap();
    assert_eq!(settings.cli.most, 7);
    let docs = &settings.tables["modules"]["docs"];
    assert_eq!(docs["era"].as_str(), Some("modern"));
    let lines: Vec<String> = settings.effective.iter().map(ToString::to_string).collect();
    assert!(
        lines.contains(&format!("{:<16} {:<32} file", "modules", "docs")),
        "{lines:?}"
    );
    assert!(!lines.join("\n").contains("s3cret"));
    let problem = read::<Cli>(args(Some(&file), &[])).map(|_| ()).unwrap_err();
    assert!(
        problem.to_string().contains("unknown setting `modules`"),
        "{problem}"
    );
    let flat = self::file("modules = 3\n");
    let problem = read_with::<Cli>(args(Some(&flat), &[]), &["modules"]).map(|_| ());
    let problem = problem.unwrap_err().to_string();
    assert!(
        problem.contains("modules: must contain tables, such as [modules.NAME]"),
        "{problem}"
    );
}

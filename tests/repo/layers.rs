//! Enforces the layers of the coordinator crate, and the stages of the verdict engine.
//!
//! Each top-level module is a layer, and may only refer to the layers before it in [`LAYERS`]. This
//! also applies to unit tests, so no import cycle can join two layers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The coordinator's top-level modules, lowest first.
const LAYERS: &[&str] = &[
    "base",
    "access",
    "identity",
    "cluster",
    "fleet",
    "status",
    "ingest",
    "scheduling",
    "credentials",
    "diagnostics",
    "resources",
    "monitors",
    "history",
    "control",
    "record",
    "notifications",
    "deploys",
    "slos",
    "incidents",
    "status_pages",
    "reports",
    "metrics",
    "replica",
    "state",
    "grpc",
    "api",
    "web",
    "app",
];

/// The layers that may name `AppState`: its definition, the request handlers and the startup code.
const APP_STATE_LAYERS: &[&str] = &["state", "grpc", "api", "web", "app"];

fn source_dir() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().unwrap().join("crates/coordinator/src")
}

/// Returns a library's source files except `lib.rs`, relative to its source directory.
fn source_files(root: &Path) -> Vec<PathBuf> {
    let mut directories = vec![root.to_owned()];
    let mut files = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push(path.strip_prefix(root).unwrap().to_owned());
            }
        }
    }
    // The binary is a separate crate, which only sees what the library exports.
    files.retain(|file| !file.starts_with("bin") && file != Path::new("lib.rs"));
    files.sort();
    files
}

/// Returns the module path of a source file, such as `["api", "keys"]` for `api/keys.rs`.
fn module_of(file: &Path) -> Vec<&str> {
    let path = file.to_str().unwrap().trim_end_matches(".rs");
    path.split('/').collect()
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the length of the comment, string or character literal at the start of `text`.
fn ignored_len(text: &str) -> Option<usize> {
    if text.starts_with("//") {
        return Some(text.find('\n').unwrap_or(text.len()));
    }
    if text.starts_with("/*") {
        return Some(text.find("*/")? + 2);
    }
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let hashes = raw.len() - raw.trim_start_matches('#').len();
        let body = raw[hashes..].strip_prefix('"')?;
        let end = format!("\"{}", "#".repeat(hashes));
        return Some(text.len() - body.len() + body.find(&end)? + end.len());
    }
    let mut chars = text.char_indices();
    let (_, quote) = chars.next().filter(|(_, c)| matches!(c, '"' | '\''))?;
    let is_char_literal = text.starts_with("'\\") || text.chars().nth(2) == Some('\'');
    if quote == '\'' && !is_char_literal {
        return None; // a lifetime or a label
    }
    while let Some((at, c)) = chars.next() {
        if c == quote {
            return Some(at + 1);
        }
        if c == '\\' {
            chars.next();
        }
    }
    None
}

/// Splits source code into words, `::` and single characters. Skips comments and literals.
fn tokenize(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while let Some(first) = rest.chars().next() {
        let len = ignored_len(rest).unwrap_or_else(|| {
            let len = if is_word_char(first) {
                rest.find(|c| !is_word_char(c)).unwrap_or(rest.len())
            } else if rest.starts_with("::") {
                2
            } else {
                first.len_utf8()
            };
            tokens.push(&rest[..len]);
            len
        });
        rest = rest[len..].trim_start();
    }
    tokens
}

/// Consumes one path or `use` tree from `tokens`, starting in the module `path`. Adds each path
/// that it names to `found`, resolved from the crate root.
fn read_paths<'a>(tokens: &mut &[&'a str], mut path: Vec<&'a str>, found: &mut Vec<Vec<&'a str>>) {
    while let Some(token) = tokens.split_off_first() {
        match *token {
            "{" => {
                while tokens.first().is_some_and(|token| *token != "}") {
                    read_paths(tokens, path.clone(), found);
                    // Skips an alias and the comma.
                    while tokens.first().is_some_and(|token| *token != "}") {
                        if tokens.split_off_first() == Some(&",") {
                            break;
                        }
                    }
                }
                tokens.split_off_first();
                return;
            }
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            segment => path.push(segment),
        }
        if tokens.first() != Some(&"::") {
            break;
        }
        tokens.split_off_first();
    }
    found.push(path);
}

/// Returns every path in `tokens` that starts with `crate`, `super` or `self`, resolved from the
/// crate root. `module` is the module path of the file.
fn crate_paths<'a>(mut module: Vec<&'a str>, mut tokens: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut found = Vec::new();
    // For each open brace, whether it opened an inline module.
    let mut braces = Vec::new();
    while !tokens.is_empty() {
        match tokens {
            ["crate" | "super" | "self", "::", ..] | ["crate" | "super", "as", ..] => {
                read_paths(&mut tokens, module.clone(), &mut found);
                continue;
            }
            ["mod", name, "{", rest @ ..] => {
                module.push(name);
                braces.push(true);
                tokens = rest;
                continue;
            }
            ["{", ..] => braces.push(false),
            ["}", ..] => {
                let closes_module = braces.pop().expect("braces are balanced");
                module.truncate(module.len() - usize::from(closes_module));
            }
            _ => {}
        }
        tokens = &tokens[1..];
    }
    assert!(braces.is_empty(), "braces are balanced");
    found
}

/// Returns a message for each violation of the layer rules in one source file.
fn violations(file: &Path, source: &str) -> Vec<String> {
    let rank = |layer: &str| LAYERS.iter().position(|known| *known == layer);
    let module = module_of(file);
    let layer = module[0];
    let Some(own_rank) = rank(layer) else {
        return vec![format!("`{layer}` is not a known layer; add it to LAYERS")];
    };
    let tokens = tokenize(source);
    let mut messages = Vec::new();
    for path in crate_paths(module, &tokens) {
        let name = path.join("::");
        match path.first().and_then(|target| rank(target)) {
            Some(target_rank) if target_rank <= own_rank => {}
            Some(_) => messages.push(format!("`crate::{name}` is in a higher layer")),
            None => messages.push(format!(
                "`crate::{name}` goes through the crate root; import it from its layer"
            )),
        }
    }
    if tokens.contains(&"AppState") && !APP_STATE_LAYERS.contains(&layer) {
        messages.push("only request handlers and `app` may name `AppState`".to_owned());
    }
    messages
}

#[test]
fn coordinator_modules_only_use_lower_layers() {
    let mut messages = Vec::new();
    for file in source_files(&source_dir()) {
        let source = std::fs::read_to_string(source_dir().join(&file)).unwrap();
        for message in violations(&file, &source) {
            messages.push(format!("{}: {message}", file.display()));
        }
    }
    assert!(messages.is_empty(), "{}", messages.join("\n"));
}

#[test]
fn coordinator_top_level_modules_are_the_layers() {
    let layers: BTreeSet<&str> = LAYERS.iter().copied().collect();
    let files = source_files(&source_dir());
    let on_disk: BTreeSet<&str> = files.iter().map(|file| module_of(file)[0]).collect();
    assert_eq!(on_disk, layers);

    let root = std::fs::read_to_string(source_dir().join("lib.rs")).unwrap();
    let tokens = tokenize(&root);
    let declarations = tokens.windows(2).filter(|pair| pair[0] == "mod");
    let declared: BTreeSet<&str> = declarations.map(|pair| pair[1]).collect();
    assert_eq!(declared, layers);
    assert!(!tokens.contains(&"AppState"), "lib.rs names `AppState`");
}

#[test]
fn verdict_stages_only_use_earlier_ones() {
    let stages = [
        "evidence",
        "witnesses",
        "view",
        "findings",
        "rules",
        "transitions",
        "confirmations",
        "reports",
    ];
    let rank = |stage: &str| {
        stages
            .iter()
            .position(|it| *it == stage)
            .expect("a known stage")
    };
    let root = source_dir().join("../../verdict/src");
    let files = source_files(&root);
    assert!(files.iter().any(|it| it.starts_with("stages")));
    for file in files.iter().filter(|it| it.starts_with("stages")) {
        let source = std::fs::read_to_string(root.join(file)).unwrap();
        let (module, tokens) = (module_of(file), tokenize(&source));
        assert!(!tokens.contains(&"Evaluator"), "{file:?}");
        for path in crate_paths(module.clone(), &tokens) {
            let is_later = path[0] == "stages" && rank(path[1]) > rank(module[1]);
            assert!(
                !is_later && path[0] != "evaluator",
                "{file:?} uses {path:?}"
            );
        }
    }
}

#[test]
fn checker_reports_violations() {
    let higher = "`crate::api::Problem` is in a higher layer";
    let root = "goes through the crate root";
    let cases = [
        ("fleet.rs", "use crate::api::Problem;", higher),
        (
            "fleet.rs",
            "use crate::{base::{a, b as c}, api::{Problem}};",
            higher,
        ),
        (
            "fleet.rs",
            "fn f<'a>() { g('\"', crate::api::Problem); }",
            higher,
        ),
        ("fleet.rs", "use super::api::Problem;", higher),
        (
            "fleet/a.rs",
            "use self::super::super::api::Problem;",
            higher,
        ),
        ("fleet/a.rs", "use super::{b, super::api::Problem};", higher),
        (
            "fleet.rs",
            "mod tests { use super::super::api::Problem; }",
            higher,
        ),
        (
            "fleet.rs",
            "mod a { fn f() {} } use super::api::Problem;",
            higher,
        ),
        ("fleet.rs", "use crate::Config;", root),
        ("fleet.rs", "use super::*;", root),
        ("fleet.rs", "use crate as root;", root),
        (
            "metrics/a.rs",
            "fn f(state: &AppState) {}",
            "may name `AppState`",
        ),
        ("helpers.rs", "", "`helpers` is not a known layer"),
    ];
    for (file, source, expected) in cases {
        let found = violations(Path::new(file), source);
        assert_eq!(found.len(), 1, "{source}: {found:?}");
        assert!(found[0].contains(expected), "{source}: {found:?}");
    }
}

#[test]
fn checker_accepts_lower_layers_comments_and_strings() {
    let cases = [
        (
            "fleet.rs",
            "pub(crate) use crate::{base::clock, fleet::a, identity};",
        ),
        (
            "fleet.rs",
            "pub(super) fn f() {} mod tests { use super::*; }",
        ),
        ("fleet/a.rs", "use super::api::Client;"),
        ("fleet.rs", "// crate::api\n/* AppState */"),
        (
            "fleet.rs",
            r##"const A: [&str; 2] = ["\" crate::api", r#"" AppState {"#];"##,
        ),
        ("api/a.rs", "use crate::state::AppState;"),
    ];
    for (file, source) in cases {
        assert_eq!(violations(Path::new(file), source), [""; 0], "{source}");
    }
}

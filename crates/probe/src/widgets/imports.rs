//! Finds the modules that a short inline script always imports.
//!
//! This is not a JavaScript parser. It omits an import if in doubt, because a script may be written
//! to work without it.

use serde_json::{Map, Value};

/// A longer script is a bundle, whose imports are usually conditional.
const MAX_SCRIPT_BYTES: usize = 8 << 10;

/// The `imports` of a document's import maps.
#[derive(Default)]
pub(super) struct ImportMap {
    entries: Map<String, Value>,
    bytes: usize,
}

impl ImportMap {
    pub(super) fn add(&mut self, source: &[u8]) {
        self.bytes += source.len();
        if self.bytes > MAX_SCRIPT_BYTES {
            return;
        }

        let map: Value = serde_json::from_slice(source).unwrap_or_default();
        for (name, url) in map["imports"].as_object().into_iter().flatten() {
            self.entries.entry(name).or_insert_with(|| url.clone());
        }
    }

    /// Returns the URL for a specifier, or `None` if the maps are too large to evaluate.
    pub(super) fn resolve(&self, specifier: &str) -> Option<String> {
        if self.bytes > MAX_SCRIPT_BYTES {
            return None;
        }

        let matches = self.entries.iter().filter_map(|(name, url)| {
            let rest = specifier.strip_prefix(name)?;
            (rest.is_empty() || name.ends_with('/')).then_some((url.as_str()?, rest))
        });
        let (prefix, rest) = matches
            .min_by_key(|(_, rest)| rest.len())
            .unwrap_or(("", specifier));
        Some(format!("{prefix}{rest}"))
    }
}

/// Returns the literal specifiers of the imports that are statements at the top level.
pub(super) fn specifiers(source: &[u8]) -> Vec<&str> {
    if source.len() > MAX_SCRIPT_BYTES {
        return Vec::new();
    }

    let tokens = tokens(str::from_utf8(source).unwrap_or_default());
    let mut found = Vec::new();
    let mut depth = 0;
    let mut is_conditional = false;
    // Whether a static import has begun. The next string ends it.
    let mut is_in_declaration = false;
    for (index, token) in tokens.iter().enumerate() {
        if is_in_declaration && token.starts_with(['"', '\'']) {
            is_in_declaration = false;
            found.extend(static_specifier(&tokens, index));
        }

        match *token {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => depth -= 1,
            _ if depth != 0 => {}
            ";" | "const" | "let" | "var" => is_conditional = false,
            "if" | "else" | "for" | "while" | "?" | "&" | "|" | ">" => is_conditional = true,
            "import" if !tokens[..index].ends_with(&["."]) => match &tokens[index + 1..] {
                // The script has a fallback.
                ["(", _, ")", ".", "catch", rest @ ..] if rest.contains(&"import") => {}
                ["(", specifier, ")", ..] if !is_conditional => found.extend(literal(specifier)),
                ["(" | ".", ..] => {}
                _ => is_in_declaration = true,
            },
            _ => {}
        }
    }
    found
}

/// Reads the first string after `import`, at `index`. An import with attributes is not a script,
/// and is omitted.
fn static_specifier<'a>(tokens: &[&'a str], index: usize) -> Option<&'a str> {
    let is_specifier = matches!(tokens[..index], [.., "import" | "from"]);
    if !is_specifier || tokens.get(index + 1) == Some(&"with") {
        return None;
    }
    literal(tokens[index])
}

/// Returns the content of a string that has no escape and no substitution.
fn literal(token: &str) -> Option<&str> {
    const QUOTES: [char; 3] = ['"', '\'', '`'];
    let content = token.strip_prefix(QUOTES)?.strip_suffix(QUOTES)?;
    (!content.contains('\\') && !content.contains("${")).then_some(content)
}

/// Splits a script into words, strings and single characters. Stops at a `/` that starts no
/// comment, because a regular expression can contain any of these.
fn tokens(mut rest: &str) -> Vec<&str> {
    let is_word = |character: char| character.is_alphanumeric() || matches!(character, '_' | '$');
    let mut tokens = Vec::new();

    while let Some(first) = rest.chars().next() {
        let length = match first {
            '/' if rest.starts_with("//") => rest.find('\n'),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").map(|end| end + 4),
            '/' => break,
            '"' | '\'' | '`' => string_length(rest, first),
            _ if is_word(first) => rest.find(|character| !is_word(character)),
            _ => Some(first.len_utf8()),
        };

        let (token, remainder) = rest.split_at(length.unwrap_or(rest.len()));
        if first != '/' && !first.is_whitespace() {
            tokens.push(token);
        }
        rest = remainder;
    }
    tokens
}

fn string_length(text: &str, quote: char) -> Option<usize> {
    let mut characters = text.char_indices().skip(1);
    loop {
        let (index, character) = characters.next()?;
        if character == quote {
            return Some(index + 1);
        }
        if character == '\\' {
            characters.next();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_imports_that_always_run() {
        for (source, expected) in [
            (
                "import 'a'\nimport { b as c } from \"b\"; import*as d from'd'",
                &["a", "b", "d"][..],
            ),
            ("if (x) y(); const { a } = await import(`a`)", &["a"]),
            (
                "/* import 'a' */ // import 'b'\n'import \\'c\\''; import('é')",
                &["é"],
            ),
            (
                "if (x) import('a'); x && import('b'); f = () => import('c')",
                &[],
            ),
            (
                "import import a from 'a'; 'b'; import { import as c } from 'c'",
                &["a", "c"],
            ),
            ("import('a').catch(() => import('b'))", &[]),
            ("try { await import('a') } catch {} x.import('b')", &[]),
            ("import('a' + b); import(`${a}`); import.meta.x('c')", &[]),
            ("import a from 'a' with { type: 'json' }; /import 'b'/", &[]),
        ] {
            assert_eq!(specifiers(source.as_bytes()), expected, "{source}");
        }
    }
}

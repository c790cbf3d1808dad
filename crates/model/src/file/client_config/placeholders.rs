//! Translates the placeholders of clients into those of monitor files.

use super::Skip;
use crate::fields::Node;
use crate::monitor::is_variable_name;
use crate::text::line;

/// The prefix of the variables that supply the values for which a client would ask its user. It
/// keeps a downloaded file from selecting an unrelated variable by the name of an input.
const INPUT_PREFIX: &str = "PARALLAX_INPUT_";

/// The placeholder syntax of one client's file.
#[derive(Clone, Copy)]
pub(super) struct Placeholders<'a> {
    pub(super) variable: &'a dyn Fn(&str) -> Option<String>,
    /// VS Code's definitions for `${input:ID}`.
    pub(super) inputs: &'a [Node],
    /// The variables that the entry sets for its bridge.
    pub(super) environment: Option<&'a Node>,
    /// Whether `$NAME` is a placeholder, as in Gemini CLI and in shells.
    pub(super) has_bare_names: bool,
    /// Whether `{env:NAME}` is a placeholder, as in opencode.
    pub(super) has_braces: bool,
}

impl<'a> Placeholders<'a> {
    pub(super) fn new(variable: &'a dyn Fn(&str) -> Option<String>) -> Self {
        Self {
            variable,
            inputs: &[],
            environment: None,
            has_bare_names: false,
            has_braces: false,
        }
    }

    fn is_set(self, name: &str) -> bool {
        (self.variable)(name).is_some_and(|value| !value.is_empty())
    }

    /// Rewrites the placeholders in `text`.
    pub(super) fn translate(self, text: &str) -> Result<String, Skip> {
        // LiteLLM's form replaces a whole value.
        if let Some(name) = text.strip_prefix("os.environ/") {
            return Ok(format!("${{{name}}}"));
        }
        let mut out = String::new();
        let mut rest = text;
        while let Some(at) = rest.find(['$', '{']) {
            out.push_str(&rest[..at]);
            let starts_word = out.is_empty() || out.ends_with([' ', '=', '/']);
            let (replacement, after) = self.first(&rest[at..], starts_word)?;
            out.push_str(&replacement);
            rest = after;
            // The result is too long for a monitor, so stop before it grows further.
            if out.len() > crate::file::MAX_MONITOR_BYTES {
                break;
            }
        }
        Ok(out + rest)
    }

    /// Rewrites the start of `text`, which is `$` or `{`. Also returns the remaining text.
    fn first(self, text: &str, starts_word: bool) -> Result<(String, &str), Skip> {
        if let Some(after) = text.strip_prefix("$${") {
            return Ok(("$${".to_owned(), after));
        }
        let braced = |open: &str| text.strip_prefix(open)?.split_once('}');
        if let Some((inside, after)) = braced("${") {
            return Ok((self.placeholder(inside)?, after));
        }
        if self.has_braces
            && (text.starts_with("{env:") || text.starts_with("{file:"))
            && let Some((inside, after)) = braced("{")
        {
            return Ok((self.placeholder(inside)?, after));
        }
        let (first, after) = text.split_at(1);
        let is_name_byte = |b: &u8| b.is_ascii_alphanumeric() || *b == b'_';
        let (name, after_name) = after.split_at(after.bytes().take_while(is_name_byte).count());
        if self.has_bare_names && first == "$" && !name.is_empty() {
            let is_local = self.environment.is_some_and(|env| env.get(name).is_some());
            // Any other `$` may be part of a password.
            if is_local || self.is_set(name) || (starts_word && is_variable_name(name)) {
                return Ok((self.placeholder(name)?, after_name));
            }
        }
        Ok((first.to_owned(), after))
    }

    /// Rewrites the placeholder with the given text between its braces.
    fn placeholder(self, inside: &str) -> Result<String, Skip> {
        let local = self.environment.and_then(|env| env.get(inside)?.written());
        if let Some(value) = local {
            let client = Self {
                environment: None,
                ..self
            };
            return client.translate(&value);
        }
        match inside.split_once(':') {
            Some(("input", id)) => {
                let has_id =
                    |input: &&Node| input.get("id").and_then(Node::written).as_deref() == Some(id);
                let default = self
                    .inputs
                    .iter()
                    .find(has_id)
                    .and_then(|input| input.get("default"));
                self.input(id, default)
            }
            Some((kind @ ("file" | "command" | "config"), _)) => Err(Skip::Problem(format!(
                "only the client can fill in a `{kind}:` placeholder; replace it with a \
                 placeholder for an environment variable"
            ))),
            Some(_) | None => Ok(format!("${{{inside}}}")),
        }
    }

    /// Returns the replacement for a value that the client would ask its user for.
    pub(super) fn input(self, id: &str, default: Option<&Node>) -> Result<String, Skip> {
        let letter = |c: char| {
            if c.is_ascii_alphanumeric() {
                c.to_ascii_uppercase()
            } else {
                '_'
            }
        };
        let name = format!(
            "{INPUT_PREFIX}{}",
            id.chars().take(64).map(letter).collect::<String>()
        );
        if self.is_set(&name) {
            return Ok(format!("${{{name}}}"));
        }
        let default = default
            .and_then(Node::written)
            .filter(|text| !text.is_empty());
        default.map(|text| escape(&text)).ok_or_else(|| {
            Skip::Problem(format!(
                "the client asks its user for the input `{}`; set the variable {name} to its value",
                line(id, 64)
            ))
        })
    }

    /// Returns the placeholder for a variable that `field` names.
    pub(super) fn reference(self, field: &str, name: &str) -> Result<String, Skip> {
        if self.is_set(name) || is_variable_name(name) {
            return Ok(format!("${{{name}}}"));
        }
        // Users often put the secret itself here, so the message does not quote it.
        Err(Skip::Problem(format!(
            "/{field}: must be the name of an environment variable that is set"
        )))
    }
}

/// Returns `text` in a form that variable expansion leaves unchanged.
pub(super) fn escape(text: &str) -> String {
    text.replace("${", "$${")
}

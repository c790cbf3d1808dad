//! Parses user-supplied request headers. Values may be credentials and are never printed.

use std::path::{Path, PathBuf};

use http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};

use crate::exit;

/// Headers that the probe controls. Overriding one would make it behave unlike a real client.
const RESERVED: [&str; 13] = [
    "accept",
    "accept-encoding",
    "connection",
    "content-length",
    "content-type",
    "expect",
    "host",
    "last-event-id",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "via",
];

/// Error from building the request headers.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HeaderError {
    /// The colon is missing. The message omits the text, which may be a credential.
    #[error("--header: missing `:`; use a value such as --header 'X-Team: search'")]
    NoColon,
    /// The name is invalid. The message omits it, because it may be a credential.
    #[error(
        "--header: the text before `:` is not a valid header name; use a value such as \
         --header 'X-Team: search'"
    )]
    Name,
    /// The value is invalid. The message omits it.
    #[error("--header {0}: the value is not a valid header value")]
    Value(String),
    /// The probe sets this header itself.
    #[error("--header {0}: the probe sets this header itself; remove it")]
    Reserved(String),
    /// A `${VAR}` placeholder refers to an unset or empty variable.
    #[error("--header {header}: the variable {variable} is not set; export it first")]
    Unset { header: String, variable: String },
    /// A placeholder has no closing brace.
    #[error("--header {0}: `${{` has no closing `}}`; write placeholders as ${{MCP_TOKEN}}")]
    Unclosed(String),
    /// The bearer token file is unreadable or invalid.
    #[error("--bearer-file {path}: {problem}")]
    BearerFile { path: PathBuf, problem: String },
}

impl HeaderError {
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::Unset { .. } | Self::BearerFile { .. } => exit::CONFIG,
            Self::NoColon | Self::Name | Self::Value(_) | Self::Reserved(_) | Self::Unclosed(_) => {
                exit::USAGE
            }
        }
    }
}

/// Builds the headers from `--header` and `--bearer-file`, expanding placeholders with `variable`.
pub(crate) fn collect(
    lines: &[String],
    bearer_file: Option<&Path>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<HeaderMap, HeaderError> {
    let mut headers = HeaderMap::new();
    for line in lines {
        let Some((name, value)) = line.split_once(':') else {
            return Err(HeaderError::NoColon);
        };
        let name = input::text::trim(name);
        let parsed: HeaderName = name.parse().map_err(|_| HeaderError::Name)?;
        let shown = model::text::line(name, 64);
        if RESERVED.contains(&parsed.as_str()) || parsed.as_str().starts_with("mcp-") {
            return Err(HeaderError::Reserved(shown));
        }
        let value = expand(&shown, input::text::trim(value), &variable)?;
        let mut value = model::header::value(&value).map_err(|_| HeaderError::Value(shown))?;
        value.set_sensitive(true);
        headers.append(parsed, value);
    }
    if let Some(path) = bearer_file {
        headers.insert(AUTHORIZATION, bearer(path)?);
    }
    Ok(headers)
}

fn bearer(path: &Path) -> Result<HeaderValue, HeaderError> {
    let bad = |problem: &str| HeaderError::BearerFile {
        path: path.to_owned(),
        problem: problem.to_owned(),
    };
    let token = input::file::secret(path).map_err(|error| bad(&error.to_string()))?;
    if token.is_empty() {
        return Err(bad("the file is empty"));
    }
    let mut value = model::header::value(&format!("Bearer {token}"))
        .map_err(|_| bad("the token contains characters that are not allowed in an HTTP header"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Builds a sensitive `Authorization` header value from a bearer token.
pub(crate) fn bearer_header(token: &auth::Secret) -> Result<HeaderValue, HeaderError> {
    let value = model::header::value(&format!("Bearer {}", token.expose()));
    let illegal = |_| HeaderError::Value("Authorization".to_owned());
    let mut value = value.map_err(illegal)?;
    value.set_sensitive(true);
    Ok(value)
}

fn expand(
    header: &str,
    value: &str,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<String, HeaderError> {
    let mut out = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${") {
        let Some((name, after)) = after.split_once('}') else {
            return Err(HeaderError::Unclosed(header.to_owned()));
        };
        // Treat an empty variable as unset. The server would reject an empty credential, and that
        // would look like the server's fault.
        let found = variable(name).filter(|found| !found.is_empty());
        let Some(found) = found else {
            return Err(HeaderError::Unset {
                header: header.to_owned(),
                variable: model::text::line(name, 64),
            });
        };
        out.push_str(before);
        out.push_str(input::text::trim_variable(&found));
        rest = after;
    }
    out.push_str(rest);
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collected(lines: &[&str]) -> Result<HeaderMap, String> {
        let lines: Vec<String> = lines.iter().map(|&line| line.to_owned()).collect();
        let variable = |name: &str| match name {
            "T" => Some("s3cret".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        };
        collect(&lines, None, variable).map_err(|error| error.to_string())
    }

    #[test]
    fn expands_placeholders_and_marks_values_sensitive() {
        let headers = collected(&["Authorization: Bearer ${T}", "x-a: ${T}-${T}"]).unwrap();
        assert_eq!(headers["authorization"], "Bearer s3cret");
        assert_eq!(headers["x-a"], "s3cret-s3cret");
        assert!(!format!("{headers:?}").contains("s3cret"));
        assert!(probe::has_credential(&headers));
        let plain = collected(&["x-team: search"]).unwrap();
        assert!(!probe::has_credential(&plain));
    }

    #[test]
    fn errors_describe_the_problem_and_hide_the_value() {
        let table = [
            (
                "x-a s3cret",
                "--header: missing `:`; use a value such as --header 'X-Team: search'",
            ),
            (
                "Basic s3cret: x",
                "--header: the text before `:` is not a valid header name; use a value \
                 such as --header 'X-Team: search'",
            ),
            (
                "x-a: s3cret\u{1}",
                "--header x-a: the value is not a valid header value",
            ),
            (
                "Host: s3cret",
                "--header Host: the probe sets this header itself; remove it",
            ),
            (
                "Mcp-Name: s3cret",
                "--header Mcp-Name: the probe sets this header itself; remove it",
            ),
            (
                "x-a: ${NOPE}",
                "--header x-a: the variable NOPE is not set; export it first",
            ),
            (
                "x-a: ${EMPTY}",
                "--header x-a: the variable EMPTY is not set; export it first",
            ),
            (
                "x-a: ${T",
                "--header x-a: `${` has no closing `}`; write placeholders as ${MCP_TOKEN}",
            ),
        ];
        for (line, message) in table {
            assert_eq!(collected(&[line]).unwrap_err(), message);
            assert!(!message.contains("s3cret"));
        }
    }
}

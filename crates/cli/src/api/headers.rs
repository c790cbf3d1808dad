//! Reads the headers that a proxy in front of the coordinator requires.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use http::{HeaderMap, HeaderName};
use parking_lot::Mutex;

use super::{Error, redact_keys};

/// The headers that the CLI sets itself. `Authorization` carries the API key.
const RESERVED: [&str; 8] = [
    "accept",
    "authorization",
    "connection",
    "content-length",
    "content-type",
    "host",
    "if-match",
    "transfer-encoding",
];

/// Returns the headers in a file. A regular file is read for each request, so that its tokens can be
/// renewed. A pipe can be read only once.
pub(super) fn read(path: &Path) -> Result<HeaderMap, Error> {
    static PIPED: Mutex<BTreeMap<PathBuf, HeaderMap>> = Mutex::new(BTreeMap::new());

    if let Some(headers) = PIPED.lock().get(path) {
        return Ok(headers.clone());
    }

    let text = input::file::secret(path).map_err(|error| error.to_string());
    let headers = text.and_then(|text| parse(&text));
    let headers = headers.map_err(|problem| Error::Key {
        origin: format!(
            "--api-headers-file {}",
            redact_keys(&path.to_string_lossy())
        ),
        problem,
    })?;
    if !path.is_file() {
        PIPED.lock().insert(path.to_owned(), headers.clone());
    }
    Ok(headers)
}

/// Parses lines of `Name: value`. An error never quotes a line, which may be a bare token.
fn parse(text: &str) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }

        let malformed = || format!("line {number}: expected a header such as `Name: value`");
        let (name, value) = line.split_once(':').ok_or_else(malformed)?;
        let name = HeaderName::try_from(name.trim()).map_err(|_| malformed())?;
        let mut value = model::header::value(value.trim()).map_err(|_| malformed())?;
        if RESERVED.contains(&name.as_str()) {
            return Err(format!(
                "line {number}: the CLI sets `{name}` itself; let the proxy read another header"
            ));
        } else if value.is_empty() {
            return Err(format!("line {number}: the header has no value"));
        }

        value.set_sensitive(true);
        headers.append(name, value);
    }

    if headers.is_empty() {
        return Err("the file has no header; write one `Name: value` on each line".to_owned());
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_one_header_on_each_line() {
        let headers =
            parse("# Access\r\nCF-Access-Client-Id: a.access\r\n\nX-Token:b:c \n").unwrap();
        assert_eq!(headers.len(), 2);
        assert_eq!(headers["cf-access-client-id"], "a.access");
        assert_eq!(headers["x-token"], "b:c");
    }

    #[test]
    fn an_error_names_the_line_without_quoting_it() {
        for (text, problem) in [
            ("A: 1\ns3cret", "line 2: expected a header"),
            ("s3cret token: 1", "line 1: expected a header"),
            ("A: s3cret\u{1}", "line 1: expected a header"),
            (
                "Authorization: s3cret",
                "line 1: the CLI sets `authorization` itself",
            ),
            ("A:", "line 1: the header has no value"),
            ("# nothing", "the file has no header"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(
                error.starts_with(problem) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}

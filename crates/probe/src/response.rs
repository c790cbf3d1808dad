//! Turns the response to a failed step into text without secrets.

use mcp::RawResponse;
use model::mask;
use model::response::{self, Captured, MAX_BODY_BYTES, SHORTENED};
use url::Url;

use crate::redact::Scrubber;

/// How much more text is searched for secrets than is kept.
const MARGIN: usize = 1 << 10;
/// The part of a cut text in which the start of a secret may be too short to be recognised.
const UNSAFE_END: usize = 128;

/// Returns the parts of a response that may be kept.
pub(crate) fn capture(raw: &RawResponse, scrubber: &Scrubber<'_>) -> Captured {
    let mut captured = Captured {
        rpc_code: raw.rpc_code,
        ..Captured::default()
    };
    for name in response::header_names() {
        let values = raw.headers.get_all(name).iter();
        let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()));
        let value = values.collect::<Vec<_>>().join(", ");
        let (value, _) = scrubbed(&mask::start(&value), MARGIN, scrubber);
        captured.headers.insert(name.to_owned(), value);
    }
    let Some(bytes) = &raw.body else {
        captured.body_note = Some("a successful result is not kept".to_owned());
        return captured.bounded();
    };
    let text = String::from_utf8_lossy(bytes);
    if response::is_binary(bytes) {
        captured.body_note = Some("binary data is not kept".to_owned());
        return captured.bounded();
    }
    let (body, is_cut) = scrubbed(&mask::start(&text), MAX_BODY_BYTES + MARGIN, scrubber);
    // The reader's own limit can cut the last character in two.
    let is_invalid = str::from_utf8(bytes).is_err_and(|it| it.error_len().is_some() || !is_cut);
    let notes = [(is_invalid, "not valid UTF-8"), (is_cut, SHORTENED)];
    let notes: Vec<_> = notes.into_iter().filter(|it| it.0).map(|it| it.1).collect();
    captured.body_note = (!notes.is_empty()).then(|| notes.join(", "));
    captured.body = body;
    let words = response::words(&text);
    (captured.excerpt, _) = scrubbed(&mask::start(&words), 2 * MARGIN, scrubber);
    captured.bounded()
}

/// Gives the step that failed the probe the server's words in its response. The sequence has already
/// quoted a tool, whose words are only a part of its response.
pub(crate) fn add_quote(report: &mut model::Report, response: Option<&Captured>) {
    if report.outcome.reason() == Some(model::Reason::ToolError) {
        return;
    }
    let failed = report.failed_step();
    let position = report.steps.iter().position(|step| Some(step) == failed);
    if let Some((position, response)) = position.zip(response)
        && !response.excerpt.is_empty()
    {
        report.steps[position].quote = Some(response.excerpt.clone());
    }
}

/// Returns the URL in a response's `Location`, without its query's values. `base` is the URL of the request.
pub(crate) fn redirect(raw: &RawResponse, base: &Url, scrubber: &Scrubber<'_>) -> Option<Url> {
    let location = raw.headers.get(http::header::LOCATION)?.to_str().ok()?;
    let url = base.join(location).ok()?;
    let mut plain = format!("{}{}", url.origin().ascii_serialization(), url.path());
    let parameters = url.query().into_iter().flat_map(|query| query.split('&'));
    for (index, parameter) in parameters.enumerate() {
        plain.push(if index == 0 { '?' } else { '&' });
        plain += &parameter[..parameter.find('=').map_or(0, |equals| equals + 1)];
        plain += "VALUE";
    }

    let (redacted, is_cut) = scrubbed(&plain, MARGIN, scrubber);
    if is_cut { None } else { redacted.parse().ok() }
}

/// Redacts the first `max` bytes of a text. Also returns whether the text was longer.
pub(crate) fn scrubbed(text: &str, max: usize, scrubber: &Scrubber<'_>) -> (String, bool) {
    let mut start = text[..text.floor_char_boundary(max)].to_owned();
    let is_cut = start.len() < text.len();
    scrubber.scrub(&mut start);
    if is_cut {
        start.truncate(start.floor_char_boundary(start.len().saturating_sub(UNSAFE_END)));
    }
    (start, is_cut)
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;

    const SECRET: &str = "Zq7Xw9pL2vB8Kd4Rn6Ty";

    fn of_body(body: impl Into<Vec<u8>>) -> Captured {
        let raw = RawResponse {
            is_own_limit: false,
            is_browser_challenge: false,
            headers: HeaderMap::new(),
            rpc_code: None,
            body: Some(body.into()),
        };
        capture(&raw, &Scrubber::new(&[SECRET.to_owned()]))
    }

    #[test]
    fn labels_a_body_that_is_not_kept_as_it_was() {
        let png = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR";
        for (body, length, note) in [
            (b"no slots".to_vec(), 8, None),
            (vec![b'a'; 4096], 4096, None),
            (vec![b'a'; 4097], 4096, Some("shortened")),
            ("€".repeat(20_000).into(), 4095, Some("shortened")),
            (
                b"Der Dienst l\xe4uft nicht".to_vec(),
                24,
                Some("not valid UTF-8"),
            ),
            (png.to_vec(), 0, Some("binary data is not kept")),
        ] {
            let captured = of_body(body);
            assert_eq!(
                (captured.body.len(), captured.body_note.as_deref()),
                (length, note)
            );
        }
    }

    #[test]
    fn no_cut_leaves_the_start_of_a_secret() {
        // Redaction shrinks the second filler, which brings the end of the search into view.
        for filler in [".".repeat(20), SECRET.to_owned()] {
            for limit in [200, 2 * MARGIN, MAX_BODY_BYTES, MAX_BODY_BYTES + MARGIN] {
                for shift in 0..SECRET.len() {
                    let before = filler.repeat(limit / 20 - 1) + &".".repeat(shift + limit % 20);
                    let captured = of_body(format!("{before}{SECRET} and more"));
                    assert!(!format!("{captured:?}").contains('Z'), "{limit} {shift}");
                }
            }
        }
    }
}

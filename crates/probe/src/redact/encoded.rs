//! Finds secrets that a server has encoded, escaped or cut before it echoed them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use model::escapes;

use super::{MIN_RANDOM_LEN, MIN_SECRET_LEN};

/// Any run of this many characters of a secret is redacted.
const RUN_LEN: usize = 8;

/// Redacts every form of some secrets.
pub(crate) struct Scrubber<'a> {
    secrets: &'a [String],
    /// Texts that are redacted only as a whole, or if they are cut off.
    values: &'a [String],
    /// What to call a value.
    names: Option<&'a BTreeMap<String, String>>,
    /// The secrets in each encoding, in lower case.
    forms: BTreeSet<String>,
    /// The runs of each form.
    runs: HashSet<Run>,
    /// Whether every text is redacted as a whole.
    hides_all: bool,
}

/// Up to [`RUN_LEN`] bytes and their number. A set of these needs no allocation for each one.
type Run = ([u8; RUN_LEN], u8);

fn run_of(bytes: &[u8]) -> Run {
    let mut padded = [0; RUN_LEN];
    padded[..bytes.len()].copy_from_slice(bytes);
    (padded, u8::try_from(bytes.len()).unwrap_or(u8::MAX))
}

impl<'a> Scrubber<'a> {
    pub(crate) fn new(secrets: &'a [String]) -> Self {
        let plain = secrets.iter().flat_map(|secret| parts(secret));
        let plain = plain.filter(|secret| secret.len() >= MIN_SECRET_LEN);
        let forms = plain.flat_map(|secret| encodings(&secret));
        let forms: BTreeSet<_> = forms.map(|form| form.to_ascii_lowercase()).collect();
        let runs = forms.iter().filter(|form| form.len() >= MIN_SECRET_LEN);
        let runs = runs.flat_map(|it| it.as_bytes().windows(RUN_LEN.min(it.len())));
        Self {
            secrets,
            values: &[],
            names: None,
            runs: runs.map(run_of).collect(),
            hides_all: false,
            forms,
        }
    }

    /// Also redacts the values that were sent, but not their parts.
    pub(crate) fn with_values(self, sent: &'a super::Sent) -> Self {
        Self {
            values: &sent.values,
            names: Some(&sent.names),
            hides_all: sent.is_too_large,
            ..self
        }
    }

    fn label(&self, hidden: Option<&str>) -> String {
        let name = self.names.zip(hidden).and_then(|(names, it)| names.get(it));
        name.map_or_else(
            || "[redacted]".to_owned(),
            |it| format!("[redacted {}]", model::text::line(it, 32)),
        )
    }

    pub(crate) fn scrub(&self, text: &mut String) {
        if self.hides_all && !text.is_empty() {
            *text = self.label(None);
            return;
        }
        if self.runs.is_empty() && self.values.is_empty() {
            return;
        }
        let marks = escapes::mark(text, |bytes| self.find(bytes));
        *text = escapes::replace_marked(text, &marks, |hidden| self.label(Some(hidden)));
        super::text(text, self.secrets);
        super::text(text, self.values);
    }

    /// Returns the stretches of `bytes` that are parts of secrets.
    fn find(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        let (lower, mut found) = (bytes.to_ascii_lowercase(), Vec::<Range<usize>>::new());
        for start in 0..lower.len() {
            let is_run = |end: &usize| {
                lower
                    .get(start..*end)
                    .is_some_and(|it| self.runs.contains(&run_of(it)))
            };
            let end = (start + MIN_SECRET_LEN..=start + RUN_LEN).rfind(is_run);
            match (end, found.last_mut()) {
                (Some(end), Some(last)) if start <= last.end => last.end = last.end.max(end),
                (Some(end), _) => found.push(start..end),
                (None, _) => {}
            }
        }
        // A secret such as `wrong-credential` must not hide the word in a sentence.
        found.retain(|run| {
            let is_word = run.len() < MIN_RANDOM_LEN
                && lower[run.start].is_ascii_lowercase()
                && bytes[run.clone()][1..].iter().all(u8::is_ascii_lowercase);
            let run = String::from_utf8_lossy(&lower[run.clone()]);
            !is_word || self.forms.iter().any(|form| run.contains(form))
        });
        for value in self.values {
            let starts = memchr::memmem::find_iter(bytes, value);
            found.extend(starts.map(|start| start..start + value.len()));
        }
        found
    }
}

/// Returns a secret and, for `Basic` credentials, the password in them.
fn parts(secret: &str) -> Vec<String> {
    let decoded = STANDARD.decode(secret).ok();
    let decoded = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
    let halves = decoded.iter().filter_map(|it| it.split_once(':'));
    // Some services take their key as the user name.
    let key = halves.map(|(user, password)| if password.len() < 2 { user } else { password });
    key.chain([secret]).map(str::to_owned).collect()
}

fn encodings(secret: &str) -> Vec<String> {
    let hex = hex::encode(secret);
    let mut forms = vec![secret.to_owned(), secret.replace(' ', "+"), hex];
    // Base64 depends on the secret's offset in the encoded text. The characters at both ends also
    // depend on its neighbours.
    for offset in 0..3 {
        let bytes = [&[0; 2][..offset], secret.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;
        let encoded = [STANDARD_NO_PAD, URL_SAFE_NO_PAD].map(|it| it.encode(&bytes));
        forms.extend(encoded.map(|text| text[own.clone()].to_owned()));
    }
    forms
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scrubbed(secret: &str, text: &str) -> String {
        let mut text = text.to_owned();
        Scrubber::new(&[secret.to_owned()]).scrub(&mut text);
        text
    }

    #[test]
    fn redacts_encoded_and_cut_secrets() {
        for (echo, expected) in [
            ("k9/Zq+7&Xw=p<L2/vB8", "[redacted]"),
            ("K9/ZQ+7&XW=P<L2/VB8", "[redacted]"),
            ("k9%2FZq%2B7%26Xw%3Dp%3CL2%2FvB8", "[redacted]"),
            ("k9%252FZq%252B7%2526Xw%253Dp%253CL2%252FvB8", "[redacted]"),
            (r"k9\/Zq+7\u0026Xw=p\u003cL2\/vB8", "[redacted]"),
            (r"k9\\\/Zq+7\\u0026Xw=p\\u003cL2\\\/vB8", "[redacted]"),
            ("k9&#x2F;Zq&#43;7&amp;Xw=p&lt;L2&#x2F;vB8", "[redacted]"),
            ("6b392f5a712b372658773d703c4c322f764238", "[redacted]"),
            ("azkvWnErNyZYdz1wPEwyL3ZCOA==", "[redacted]A=="),
            (
                "QmVhcmVyIGs5L1pxKzcmWHc9cDxMMi92Qjg=",
                "QmVhcmVyIG[redacted]g=",
            ),
            ("k9/Zq+7&Xw...", "[redacted]..."),
            ("****=p<L2/vB8", "****[redacted]"),
            ("k9/Zq+7…", "[redacted]…"),
            ("100% of é &c; \\u12", "100% of é &c; \\u12"),
        ] {
            let shown = scrubbed("k9/Zq+7&Xw=p<L2/vB8", &format!("bad {echo} key"));
            assert_eq!(shown, format!("bad {expected} key"));
        }
    }

    #[test]
    fn redacts_a_basic_password_but_no_ordinary_word() {
        // RFC 7617 §2.
        let basic = "QWxhZGRpbjpvcGVuIHNlc2FtZQ==";
        assert_eq!(scrubbed(basic, "Aladdin:open sesame"), "Aladdin:[redacted]");
        assert_eq!(
            scrubbed("wrong-credential", "no credential"),
            "no credential"
        );
        assert_eq!(scrubbed("opensesame", "not Opensesame"), "not [redacted]");
    }
}

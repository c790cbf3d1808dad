//! The fields of a query string or a form.

use axum::body::{Body, Bytes, to_bytes};
use http::StatusCode;
use url::form_urlencoded;

use super::failure::Failure;

/// Maximum size of a form. It equals the limit on the API's request bodies.
const MAX_FORM_BYTES: usize = 64 << 10;

/// Reads the body of a form.
pub(super) async fn read_body(body: Body) -> Result<Bytes, Failure> {
    to_bytes(body, MAX_FORM_BYTES).await.map_err(|_| {
        let detail = "The form is larger than 64 KiB or did not arrive completely. Go back, \
                      shorten the text and send it again.";
        Failure::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
    })
}

/// Names and values, as they were sent. Parsing never fails: invalid UTF-8 is replaced.
#[derive(Clone, Default)]
pub(super) struct Fields(pub(super) Vec<(String, String)>);

impl Fields {
    pub(super) fn of<const N: usize>(pairs: [(&str, String); N]) -> Self {
        Self(pairs.map(|(name, value)| (name.to_owned(), value)).into())
    }

    pub(super) fn of_query(query: Option<&str>) -> Self {
        Self::parse(query.unwrap_or_default().as_bytes())
    }

    pub(super) async fn of_body(body: Body) -> Result<Self, Failure> {
        Ok(Self::parse(&read_body(body).await?))
    }

    pub(super) fn parse(encoded: &[u8]) -> Self {
        // Browsers send each line break of a text area as CRLF.
        let fields = form_urlencoded::parse(encoded)
            .map(|(name, value)| (name.into_owned(), value.replace("\r\n", "\n")));
        Self(fields.collect())
    }

    /// Returns every value of a field.
    pub(super) fn all(&self, name: &str) -> Vec<String> {
        let own = self.0.iter().filter(|(known, _)| known == name);
        own.map(|(_, value)| value.clone()).collect()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known == name)
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.0.retain(|(known, _)| known != name);
        self.add(name, value);
    }

    pub(super) fn add(&mut self, name: &str, value: impl Into<String>) {
        self.0.push((name.to_owned(), value.into()));
    }

    /// Returns the first value of a field, or an empty string.
    pub(super) fn get(&self, name: &str) -> &str {
        let field = self.0.iter().find(|(known, _)| known == name);
        field.map_or("", |(_, value)| value)
    }
}

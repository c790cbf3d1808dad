//! The `/metrics` handler, which negotiates the exposition format and gzip compression.

use std::io::Write as _;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, header};
use telemetry::exposition::Format;

use super::problem::Problem;
use super::{Shared, load_shedding};
use crate::access::callers::ShedReason;

pub(super) async fn metrics(State(state): Shared, headers: HeaderMap) -> Response {
    let Some(permit) = state.clients.access.admit_scrape() else {
        state.clients.access.record_shed(ShedReason::Overload);
        return load_shedding::unavailable(
            "overload",
            "too many scrapes are in progress; try again shortly",
        );
    };
    let accept = headers.get_all(header::ACCEPT).iter();
    let accept = accept.filter_map(|value| value.to_str().ok());
    let format = Format::asked(accept, &crate::metrics::FORMATS);
    let accepts_gzip = accepts_gzip(&headers);
    // Rendering takes about a second for a large mesh, so it must not block the runtime.
    let rendered = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let body = state.metrics.exporter.render(format).ok()?;
        if accepts_gzip {
            compress(&body)
        } else {
            Some(body)
        }
    });
    let Ok(Some(body)) = rendered.await else {
        return Problem::internal("could not encode the metrics").into_response();
    };
    let response_headers = [
        (header::CONTENT_TYPE, format.content_type()),
        (header::VARY, "accept, accept-encoding"),
    ];
    let mut response = (response_headers, body).into_response();
    if accepts_gzip {
        let gzip = HeaderValue::from_static("gzip");
        response
            .headers_mut()
            .insert(header::CONTENT_ENCODING, gzip);
    }
    response
}

/// Compresses with gzip, which shrinks the text format to about a tenth.
pub(crate) fn compress(body: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body).ok()?;
    encoder.finish().ok()
}

/// Returns whether the client accepts gzip (RFC 9110 §12.5.3), as Prometheus does.
pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    let values = values.filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|one| {
        let (coding, weight) = one.split_once(';').unwrap_or((one, ""));
        let weight = weight.trim().strip_prefix("q=");
        let is_refused = weight.is_some_and(|weight| weight.parse() == Ok(0.0));
        coding.trim().eq_ignore_ascii_case("gzip") && !is_refused
    })
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn negotiates_gzip_and_compresses() {
        let table = [
            (vec!["gzip"], true),
            (vec!["br, GZIP;q=0.5"], true),
            (vec!["br", "gzip"], true),
            (vec!["gzip;q=0"], false),
            (vec!["gzip; q=0.000, br"], false),
            (vec!["identity"], false),
            (vec![], false),
        ];
        for (values, is_accepted) in table {
            let mut headers = HeaderMap::new();
            for value in &values {
                headers.append(header::ACCEPT_ENCODING, HeaderValue::from_static(value));
            }
            assert_eq!(accepts_gzip(&headers), is_accepted, "{values:?}");
        }
        let mut plain = String::new();
        let body = compress(b"up 1\n").unwrap();
        let mut decoder = flate2::read::GzDecoder::new(&body[..]);
        decoder.read_to_string(&mut plain).unwrap();
        assert_eq!(plain, "up 1\n");
    }
}

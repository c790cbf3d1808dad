//! Sends the ACME library's requests with the coordinator's resolver and trusted roots.

use std::sync::Arc;

use bytes::Bytes;
use dial::{Dialer, Origin};
use fetch::{Fetch, fetch};
use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use http::header::RETRY_AFTER;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use parking_lot::Mutex;
use telemetry::clock::wall_as_system_time;

use super::schedule::MAX_RETRY_AFTER;

/// The HTTP client of one order, or of one request for renewal information.
#[derive(Clone)]
pub(super) struct Transport {
    dialer: Dialer,
    retry_after: Arc<Mutex<Option<i64>>>,
}

impl Transport {
    pub(super) fn new(dialer: &Dialer) -> Self {
        Self {
            dialer: dialer.clone(),
            retry_after: Arc::default(),
        }
    }

    /// Returns the `Retry-After` of the last response in seconds. The library's errors omit it.
    pub(super) fn retry_after(&self) -> Option<i64> {
        *self.retry_after.lock()
    }

    async fn send(
        self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> anyhow::Result<BytesResponse> {
        let (head, body) = request.into_parts();
        let url: url::Url = head.uri.to_string().parse()?;
        anyhow::ensure!(url.scheme() == "https", "the CA named a URL without https");
        let is_post = head.method == http::Method::POST;
        let request = Fetch {
            headers: head.headers,
            body: axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await?,
            ..Fetch::new(head.method, &url)
        };
        let mut answer = fetch(&self.dialer, Origin::Operator, request).await?;
        let retry_after = answer
            .retry_after(Some(wall_as_system_time()))
            .map(|delay| {
                delay
                    .as_secs()
                    .min(MAX_RETRY_AFTER.unsigned_abs())
                    .cast_signed()
            });
        *self.retry_after.lock() = retry_after;
        if let Some(seconds) = retry_after {
            // The library panics if the delay overflows its clock.
            answer.headers.insert(RETRY_AFTER, seconds.into());
        }
        if !answer.status.is_success() {
            let problem = serde_json::from_slice::<Problem>(&answer.body).ok();
            match problem.filter(|problem| problem.r#type.is_some()) {
                // The library reports these itself, and retries after a bad nonce.
                Some(_) if is_post => {}
                Some(problem) => anyhow::bail!("the CA returned HTTP {}: {problem}", answer.status),
                None => anyhow::bail!("the CA returned HTTP {}", answer.status),
            }
        }
        let (mut parts, ()) = http::Response::new(()).into_parts();
        parts.status = answer.status;
        parts.headers = answer.headers;
        Ok(BytesResponse {
            parts,
            body: Box::new(answer.body),
        })
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: http::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        Box::pin(
            self.clone()
                .send(request)
                .map_err(|error| Error::Other(error.into())),
        )
    }
}

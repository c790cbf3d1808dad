//! Calls the API within this process, as the key of a session.

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use http::{Extensions, Request, header, request};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::form_urlencoded;

use super::failure::Failure;
use crate::access::callers::{ClientAddress, RequestPermit};
use crate::access::keys::KeyProof;

/// A client of the API. Paths are relative to `/api/v1`.
#[derive(Debug, Clone)]
pub(super) struct Client {
    api: Router,
    /// The key, and the address and permit of the browser's request.
    extensions: Extensions,
}

impl Client {
    /// Creates a client for the browser's request that has the extensions `browser`.
    pub(super) fn new(api: Router, key: KeyProof, browser: &Extensions) -> Self {
        let mut extensions = Extensions::new();
        extensions.insert(key);
        if let Some(address) = browser.get::<ClientAddress>() {
            extensions.insert(*address);
        }
        if let Some(permit) = browser.get::<RequestPermit>() {
            extensions.insert(permit.clone());
        }
        Self { api, extensions }
    }

    /// Returns a client whose requests have another extension.
    pub(super) fn with(&self, extension: impl Clone + Send + Sync + 'static) -> Self {
        let mut client = self.clone();
        client.extensions.insert(extension);
        client
    }

    /// Sends a request. Returns the response if it is a success.
    pub(super) async fn send(
        &self,
        request: request::Builder,
        body: Option<&Value>,
    ) -> Result<Response, Failure> {
        let body = body.map_or_else(Body::empty, |body| body.to_string().into());
        let request = request.header(header::CONTENT_TYPE, "application/json");
        let mut request = request.body(body).map_err(|_| {
            Failure::bad_request("The address of this page is too long or not valid.")
        })?;
        *request.extensions_mut() = self.extensions.clone();
        let call = TowerToHyperService::new(self.api.clone()).call(request);
        let Ok(response) = call.await;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(Failure::of_response(response).await)
    }

    /// Returns the undecoded response to a `GET` request.
    pub(super) async fn fetch(&self, path: &str) -> Result<Response, Failure> {
        self.send(Request::get(format!("/api/v1{path}")), None)
            .await
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        decode(self.fetch(path).await?).await
    }

    /// Like [`Self::get`], for an optional part of a page. Returns `None` if the resource does not
    /// exist or the key may not read it.
    pub(super) async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Failure> {
        match self.get(path).await {
            Err(failure) if matches!(failure.status.as_u16(), 403 | 404) => Ok(None),
            result => result.map(Some),
        }
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Response, Failure> {
        self.send(Request::post(format!("/api/v1{path}")), Some(body))
            .await
    }
}

/// Decodes the JSON body of a response.
pub(super) async fn decode<T: DeserializeOwned>(response: Response) -> Result<T, Failure> {
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    serde_json::from_slice(&body.map_err(Failure::internal)?).map_err(Failure::internal)
}

/// Encodes text as one segment of a path, or as a value in a query string.
pub(super) fn encode(text: &str) -> String {
    let encoded: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    encoded.replace('+', "%20")
}

/// Appends the parameters that have a value to a path.
pub(super) fn with_query(path: &str, parameters: &[(&str, &str)]) -> String {
    let given = parameters.iter().filter(|(_, value)| !value.is_empty());
    let mut query = form_urlencoded::Serializer::new(String::new());
    match query.extend_pairs(given).finish().as_str() {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

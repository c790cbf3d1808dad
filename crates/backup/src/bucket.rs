//! A client for an S3-compatible bucket, configured by the standard `AWS_*` variables.

mod retry;

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dial::{Dialer, DialerOptions, EgressProxy, Origin, TlsOptions};
use fetch::{Answer, Fetch, FetchError, fetch};
use http::{HeaderMap, Method, StatusCode};
use md5::{Digest as _, Md5};
use rusty_s3::actions::{GetObject, PutObject};
use rusty_s3::{Credentials, S3Action, UrlStyle};
use tokio::time::Instant;
use url::{Host, Url};

/// The timeout for transferring one file.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a presigned URL is valid. Each attempt starts immediately after signing.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);
/// The size limit that still fits an error response, however small the requested object is.
const MAX_ERROR_BYTES: usize = 64 << 10;
/// The checksum header that every S3 implementation accepts. Object Lock requires a checksum.
const CONTENT_MD5: &str = "content-md5";

/// A misconfigured bucket or a failed request to it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// A required environment variable is not set.
    #[error("{0}: not set; S3 access is configured with the standard AWS environment variables")]
    Unset(&'static str),
    /// An environment variable or the bucket location is invalid.
    #[error("{name}: {problem}")]
    Unusable {
        /// The name of the variable or option.
        name: &'static str,
        /// What is wrong and how to fix it.
        problem: String,
    },
    /// The request did not receive a complete response.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The bucket returned an error status.
    #[error("{object}: the bucket returned {status}{code}")]
    Refused {
        /// The object key.
        object: String,
        /// The HTTP status code.
        status: StatusCode,
        /// The S3 error code and message as ` (Code): Message`. Either part may be absent.
        code: String,
    },
}

/// A prefix in an S3 bucket.
#[derive(Clone)]
pub struct Bucket {
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
    /// Ends in `/`, or is empty.
    prefix: String,
    dialer: Dialer,
}

impl fmt::Debug for Bucket {
    /// Omits the credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({})", self.bucket.name())
    }
}

/// The coordinator's `outbound-proxy`, which also applies to buckets.
const PROXY_VARIABLE: &str = "PARALLAX_OUTBOUND_PROXY";

fn with_proxy(dialer: Dialer, variable: impl Fn(&str) -> Option<String>) -> Result<Dialer, String> {
    match variable(PROXY_VARIABLE).as_deref().map(str::trim) {
        None | Some("" | "none") => Ok(dialer),
        Some(setting) => Ok(EgressProxy::parse(setting, variable)?.attach(dialer)),
    }
}

impl Bucket {
    /// Parses `bucket/prefix`, and reads the configuration through `variable`.
    pub(crate) fn find(
        path: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, BucketError> {
        let env = |name| variable(name).filter(|value| !value.is_empty());
        let (name, prefix) = path.split_once('/').unwrap_or((path, ""));
        let prefix = prefix.trim_end_matches('/');
        let unusable = |name, problem: &str| BucketError::Unusable {
            name,
            problem: problem.to_owned(),
        };
        if name.is_empty() || (!prefix.is_empty() && !prefix.split('/').all(is_plain_segment)) {
            let problem = "invalid bucket location; use the form s3://bucket/parallax/monday";
            return Err(unusable("--to", problem));
        }
        let required = |name| env(name).ok_or(BucketError::Unset(name));
        let key = required("AWS_ACCESS_KEY_ID")?;
        let secret = required("AWS_SECRET_ACCESS_KEY")?;
        let credentials = match env("AWS_SESSION_TOKEN") {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        };
        let region = env("AWS_REGION").or_else(|| env("AWS_DEFAULT_REGION"));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        let custom_endpoint = env("AWS_ENDPOINT_URL_S3").or_else(|| env("AWS_ENDPOINT_URL"));
        // The wildcard certificate of AWS does not cover bucket names that contain dots.
        let style = if custom_endpoint.is_some() || name.contains('.') {
            UrlStyle::Path
        } else {
            UrlStyle::VirtualHost
        };
        let endpoint =
            custom_endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
        let endpoint: Url = endpoint.parse().map_err(|_| {
            unusable(
                "AWS_ENDPOINT_URL",
                "invalid URL; use the form https://s3.example.com",
            )
        })?;
        if !is_confidential(&endpoint) {
            let problem = "the backup would be transferred unencrypted; use https://, and set AWS_CA_BUNDLE for a private CA";
            return Err(unusable("AWS_ENDPOINT_URL", problem));
        }
        let bucket = rusty_s3::Bucket::new(endpoint, style, name.to_owned(), region);
        let bucket = bucket.map_err(|error| unusable("--to", &error.to_string()))?;
        let dialer = Dialer::new(DialerOptions {
            tls: TlsOptions {
                extra_roots: env("AWS_CA_BUNDLE").into_iter().map(Into::into).collect(),
                ..TlsOptions::default()
            },
            ..DialerOptions::default()
        });
        let dialer = dialer.map_err(|error| unusable("AWS_CA_BUNDLE", &error.to_string()))?;
        let dialer =
            with_proxy(dialer, &variable).map_err(|problem| unusable(PROXY_VARIABLE, &problem))?;
        Ok(Self {
            bucket,
            credentials,
            prefix: if prefix.is_empty() {
                String::new()
            } else {
                format!("{prefix}/")
            },
            dialer,
        })
    }

    /// Writes an object.
    pub(crate) async fn put(&self, name: &str, body: Bytes) -> Result<(), BucketError> {
        let object = format!("{}{name}", self.prefix);
        let checksum = STANDARD.encode(Md5::digest(&body));
        let mut headers = HeaderMap::new();
        // Base64 is always valid in a header.
        if let Ok(value) = model::header::value(&checksum) {
            headers.insert(CONTENT_MD5, value);
        }
        let mut action = PutObject::new(&self.bucket, Some(&self.credentials), &object);
        action.headers_mut().insert(CONTENT_MD5, checksum);
        let answer = self.send(Method::PUT, &action, headers, body, 0).await?;
        if answer.status.is_success() {
            return Ok(());
        }
        Err(self.refused(&object, &answer))
    }

    /// Reads an object that should have at most `max_bytes`. Returns `None` if it does not exist.
    pub(crate) async fn get(
        &self,
        name: &str,
        max_bytes: usize,
    ) -> Result<Option<Bytes>, BucketError> {
        let object = format!("{}{name}", self.prefix);
        let action = GetObject::new(&self.bucket, Some(&self.credentials), &object);
        let (headers, body) = (HeaderMap::new(), Bytes::new());
        let answer = self
            .send(Method::GET, &action, headers, body, max_bytes)
            .await?;
        match answer.status {
            StatusCode::NOT_FOUND if code(&answer.body) != "NoSuchBucket" => Ok(None),
            status if status.is_success() => Ok(Some(answer.body)),
            _ => Err(self.refused(&object, &answer)),
        }
    }

    /// Signs and sends a request, and repeats it after a transient failure. GET and PUT are
    /// idempotent.
    async fn send<'a>(
        &self,
        method: Method,
        action: &impl S3Action<'a>,
        headers: HeaderMap,
        body: Bytes,
        max_bytes: usize,
    ) -> Result<Answer, FetchError> {
        let began = Instant::now();
        let mut attempts = 0;
        loop {
            let request = Fetch {
                method: method.clone(),
                url: &action.sign(SIGNATURE_LIFETIME),
                headers: headers.clone(),
                body: body.clone(),
                most_bytes: max_bytes.max(MAX_ERROR_BYTES),
                patience: TRANSFER_TIMEOUT,
            };
            let answer = fetch(&self.dialer, Origin::Operator, request).await;
            attempts += 1;
            match retry::delay(&answer, attempts, began.elapsed(), fastrand::f64()) {
                Some(delay) => tokio::time::sleep(delay).await,
                None => return answer,
            }
        }
    }

    fn refused(&self, object: &str, answer: &Answer) -> BucketError {
        let mut explanation = match code(&answer.body) {
            code if code.is_empty() => String::new(),
            code => format!(" ({code})"),
        };
        // A server may echo the session token, alone or as part of the presigned URL.
        let message = element(&answer.body, "Message");
        let message = message
            .split("X-Amz-Security-Token=")
            .next()
            .unwrap_or_default();
        let message = match self.credentials.token() {
            Some(token) => message.replace(token, "(hidden)"),
            None => message.to_owned(),
        };
        if !message.is_empty() {
            explanation = format!("{explanation}: {}", model::text::line(&message, 300));
        }
        BucketError::Refused {
            object: object.to_owned(),
            status: answer.status,
            code: explanation,
        }
    }
}

/// Returns `true` if URL normalisation leaves this path segment unchanged.
fn is_plain_segment(step: &str) -> bool {
    !matches!(step, "" | "." | "..")
}

/// Returns `true` if the URL uses TLS or loopback, so that the traffic cannot be read in transit.
fn is_confidential(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        None => false,
    };
    url.scheme() == "https" || is_loopback
}

/// Extracts the code from an S3 error response, such as `<Code>AccessDenied</Code>`.
fn code(body: &[u8]) -> String {
    model::text::line(&element(body, "Code"), 60)
}

/// Returns the text of the first XML element called `name`, or an empty string.
fn element(body: &[u8], name: &str) -> String {
    // `&amp;` is last, so that its replacement cannot form another reference.
    const REFERENCES: [(&str, &str); 7] = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let body = String::from_utf8_lossy(body);
    let after = body
        .split_once(&format!("<{name}>"))
        .map_or("", |(_, after)| after);
    let text = after.split('<').next().unwrap_or_default().trim();
    let unescape = |text: String, (from, to): &(&str, &str)| text.replace(from, to);
    REFERENCES.iter().fold(text.to_owned(), unescape)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(path: &str, variables: &[(&str, &str)]) -> Result<Bucket, BucketError> {
        let known = [
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "s3cret"),
        ];
        Bucket::find(path, |name| {
            let mut all = variables.iter().chain(&known);
            let found = all.find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn builds_the_bucket_url_from_the_standard_variables() {
        let table = [
            ("b/a/", vec![], "https://b.s3.us-east-1.amazonaws.com/"),
            (
                "b.c",
                vec![("AWS_REGION", "eu-1")],
                "https://s3.eu-1.amazonaws.com/b.c/",
            ),
            (
                "b",
                vec![("AWS_ENDPOINT_URL", "https://minio:9000")],
                "https://minio:9000/b/",
            ),
        ];
        for (path, variables, url) in table {
            let bucket = find(path, &variables).unwrap();
            assert_eq!(bucket.bucket.base_url().as_str(), url);
            assert!(!format!("{bucket:?}").contains("s3cret"));
        }
        assert_eq!(find("b/a/", &[]).unwrap().prefix, "a/");
    }

    #[test]
    fn rejects_invalid_locations_and_variables() {
        let table = [
            ("", vec![], "--to: invalid bucket location"),
            ("b/../c", vec![], "--to: invalid bucket location"),
            (
                "b",
                vec![("AWS_ACCESS_KEY_ID", "")],
                "AWS_ACCESS_KEY_ID: not set",
            ),
            (
                "b",
                vec![("AWS_ENDPOINT_URL", "minio")],
                "AWS_ENDPOINT_URL: invalid URL",
            ),
            (
                "b",
                vec![("AWS_ENDPOINT_URL", "http://minio")],
                "AWS_ENDPOINT_URL: the backup would be transferred unencrypted",
            ),
        ];
        for (path, variables, problem) in table {
            let error = find(path, &variables).unwrap_err().to_string();
            assert!(error.starts_with(problem), "{error}");
        }
        assert!(find("b", &[("AWS_ENDPOINT_URL", "http://127.0.0.1:9000")]).is_ok());
        assert_eq!(
            code(b"<Error><Code>AccessDenied</Code></Error>"),
            "AccessDenied"
        );
    }

    #[test]
    fn an_error_shows_the_message_as_text_without_the_session_token() {
        let bucket = find("b", &[("AWS_SESSION_TOKEN", "t0/ken")]).unwrap();
        for (message, shown) in [
            (
                "the region &apos;a&apos; is wrong",
                ": the region 'a' is wrong",
            ),
            ("a\u{1b}[31m &amp;lt;", ": a\\u{1b}[31m &lt;"),
            ("bad t0/ken", ": bad (hidden)"),
            ("in /o?X-Amz-Security-Token=t0%2Fken", ": in /o?"),
            ("", ""),
        ] {
            let answer = Answer {
                status: StatusCode::BAD_REQUEST,
                headers: HeaderMap::new(),
                body: format!("<Error><Code>C</Code><Message>{message}</Message></Error>").into(),
            };
            assert_eq!(
                bucket.refused("o", &answer).to_string(),
                format!("o: the bucket returned 400 Bad Request (C){shown}")
            );
        }
    }

    /// Runs against a real S3 server if `PARALLAX_TEST_BUCKET=name/prefix` and the `AWS_*`
    /// variables are set. The test file is twice as large as a typical store file.
    #[tokio::test]
    async fn a_real_bucket_stores_a_large_file() {
        let Ok(path) = std::env::var("PARALLAX_TEST_BUCKET") else {
            eprintln!("skipped: PARALLAX_TEST_BUCKET is not set");
            return;
        };
        let bucket = Bucket::find(&path, |name| std::env::var(name).ok()).unwrap();
        let large: Bytes = (0..128 << 20).map(|n| (n / 251) as u8).collect();
        bucket.put("large file", large.clone()).await.unwrap();
        let downloaded = bucket.get("large file", large.len()).await.unwrap();
        assert!(downloaded.unwrap() == large, "the downloaded file differs");
        assert_eq!(bucket.get("none", 10).await.unwrap(), None);
    }
}

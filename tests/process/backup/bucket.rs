//! A minimal S3 server that stores and returns objects through presigned URLs. It verifies
//! signatures with its own implementation of AWS's "Authenticating Requests: Using Query
//! Parameters". Like an AWS bucket with Object Lock, it requires a length and a checksum for each
//! upload.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// The access key ID, taken from the example in the AWS documentation.
pub(crate) const KEY: &str = "AKIAIOSFODNN7EXAMPLE";
/// The matching secret access key.
pub(crate) const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

#[derive(Default)]
struct Objects {
    stored: Mutex<BTreeMap<String, Vec<u8>>>,
    /// Delay before the first upload is answered.
    first_upload_delay: Mutex<Duration>,
    /// The statuses and error codes with which the next uploads fail.
    failures: Mutex<VecDeque<Failure>>,
}

/// A status line, which may be followed by header lines, and an S3 error code.
pub(crate) type Failure = (&'static str, &'static str);

/// An S3 server that stores objects in memory.
pub(crate) struct Bucket {
    /// The listening address.
    pub(crate) address: SocketAddr,
    objects: Arc<Objects>,
}

impl Bucket {
    pub(crate) async fn start() -> Self {
        Self::with_first_upload_delay(Duration::ZERO).await
    }

    /// Starts a server that delays its response to the first upload.
    pub(crate) async fn with_first_upload_delay(first_upload_delay: Duration) -> Self {
        let listener = TcpListener::bind(testbed::free_address()).await.unwrap();
        let address = listener.local_addr().unwrap();
        let objects = Arc::new(Objects {
            first_upload_delay: Mutex::new(first_upload_delay),
            ..Objects::default()
        });
        let stored = Arc::clone(&objects);
        tokio::spawn(async move {
            while let Ok((peer, _)) = listener.accept().await {
                tokio::spawn(serve(peer, Arc::clone(&stored)));
            }
        });
        Self { address, objects }
    }

    /// Makes the next uploads fail, one for each of `failures`.
    pub(crate) fn fail_uploads(&self, failures: &[Failure]) {
        self.objects.failures.lock().extend(failures);
    }

    /// Returns the paths of all objects.
    pub(crate) fn objects(&self) -> Vec<String> {
        self.objects.stored.lock().keys().cloned().collect()
    }
}

async fn serve(mut peer: TcpStream, objects: Arc<Objects>) {
    let mut buffer = Vec::new();
    let head = loop {
        if let Some(end) = buffer.windows(4).position(|part| part == b"\r\n\r\n") {
            break end;
        }
        if peer.read_buf(&mut buffer).await.unwrap() == 0 {
            return;
        }
    };
    let mut body = buffer.split_off(head + 4);
    let head = String::from_utf8(buffer).unwrap();
    let mut lines = head.lines();
    let words: Vec<&str> = lines.next().unwrap().split(' ').collect();
    let header = |name: &str| {
        let mut fields = head
            .lines()
            .skip(1)
            .filter_map(|line| line.split_once(": "));
        fields.find_map(|(known, value)| known.eq_ignore_ascii_case(name).then_some(value))
    };
    let length = header("content-length").map_or(0, |length| length.parse().unwrap());
    while body.len() < length {
        assert_ne!(peer.read_buf(&mut body).await.unwrap(), 0);
    }
    let (path, query) = words[1].split_once('?').unwrap_or((words[1], ""));
    let signed = signature(words[0], path, query, header);
    let is_signed = query.ends_with(&format!("&X-Amz-Signature={signed}"));
    let is_upload = is_signed && words[0] == "PUT";
    let failure = is_upload
        .then(|| objects.failures.lock().pop_front())
        .flatten();
    let (status, response_body) = match words[0] {
        _ if !is_signed => {
            let code = b"<Error><Code>SignatureDoesNotMatch</Code></Error>";
            ("403 Forbidden", code.to_vec())
        }
        "PUT" if header("content-length").is_none() => {
            error(("411 Length Required", "MissingContentLength"))
        }
        "PUT" if header("content-md5").is_none() => error(("400 Bad Request", "InvalidRequest")),
        "PUT" if header("content-md5") != Some(&md5(&body)) => {
            error(("400 Bad Request", "BadDigest"))
        }
        "PUT" if let Some(failure) = failure => error(failure),
        "PUT" => {
            let first_upload_delay = std::mem::take(&mut *objects.first_upload_delay.lock());
            tokio::time::sleep(first_upload_delay).await;
            objects.stored.lock().insert(path.to_owned(), body);
            ("200 OK", Vec::new())
        }
        _ => match objects.stored.lock().get(path) {
            Some(object) => ("200 OK", object.clone()),
            None => (
                "404 Not Found",
                b"<Error><Code>NoSuchKey</Code></Error>".to_vec(),
            ),
        },
    };
    let length = response_body.len();
    let head =
        format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
    peer.write_all(head.as_bytes()).await.unwrap();
    peer.write_all(&response_body).await.unwrap();
}

fn error((status, code): Failure) -> (&'static str, Vec<u8>) {
    let body = format!("<Error><Code>{code}</Code><Message>About {code}.</Message></Error>");
    (status, body.into_bytes())
}

/// Returns the `Content-MD5` of a body, computed with OpenSSL.
fn md5(body: &[u8]) -> String {
    let mut openssl = Command::new("openssl");
    openssl.args(["md5", "-binary"]);
    let openssl = openssl.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut openssl = openssl.spawn().unwrap();
    openssl.stdin.take().unwrap().write_all(body).unwrap();
    STANDARD.encode(openssl.wait_with_output().unwrap().stdout)
}

/// Computes the expected signature of a presigned request. `header` returns a header's value.
fn signature<'a>(
    method: &str,
    path: &str,
    query: &str,
    header: impl Fn(&str) -> Option<&'a str>,
) -> String {
    let mut fields: Vec<&str> = query.split('&').collect();
    fields.retain(|field| !field.starts_with("X-Amz-Signature="));
    fields.sort_unstable();
    let field = |name: &str| {
        let mut all = fields.iter().filter_map(|field| field.split_once('='));
        let found = all.find(|(known, _)| *known == name);
        found.map_or("", |(_, value)| value)
    };
    let time = field("X-Amz-Date");
    let credential = field("X-Amz-Credential").replace("%2F", "/");
    let Some(scope) = credential.strip_prefix(&format!("{KEY}/")) else {
        return "unknown access key".to_owned();
    };
    let query = fields.join("&");
    let names = field("X-Amz-SignedHeaders").replace("%3B", ";");
    let line = |name| format!("{name}:{}\n", header(name).unwrap_or_default());
    let headers: String = names.split(';').map(line).collect();
    let canonical = format!("{method}\n{path}\n{query}\n{headers}\n{names}\nUNSIGNED-PAYLOAD");
    let hash = hex(digest(&SHA256, canonical.as_bytes()).as_ref());
    let to_sign = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}");
    let keyed = |key: &[u8], text: &str| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::sign(&key, text.as_bytes()).as_ref().to_vec()
    };
    let key = format!("AWS4{SECRET}").into_bytes();
    let key = scope.split('/').fold(key, |key, part| keyed(&key, part));
    hex(&keyed(&key, &to_sign))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Uses the example from the AWS documentation.
#[test]
fn signature_matches_the_aws_example() {
    let query = "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host";
    let host = |_: &str| Some("examplebucket.s3.amazonaws.com");
    let signed = signature("GET", "/test.txt", query, host);
    let expected = "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404";
    assert_eq!(signed, expected);
}

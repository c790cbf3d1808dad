//! Proxies and middleware that change how a scripted server behaves over HTTP.

use std::convert::Infallible;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::{StreamExt as _, stream};
use http::header::{
    ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, COOKIE, LOCATION, SET_COOKIE,
};
use http::{HeaderValue, Method};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::streamable::{empty, with_type};

const SESSION_ID: &str = "mcp-session-id";
/// Maximum size of a body that is read as a whole.
const MAX_BYTES: usize = 1 << 16;
/// Pause between the comments on a `GET` stream, by which the server notices a disconnection.
const KEEP_ALIVE: Duration = Duration::from_millis(20);

/// What stands in front of a scripted server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Front {
    /// Compresses responses for clients that accept gzip, and flushes after each chunk.
    Gzip,
    /// Like [`Self::Gzip`], but flushes only at the end of a response.
    BufferingGzip,
    /// Encodes the tool list as Brotli, whatever the request accepts.
    BrotliList,
    /// Serves one `GET` stream at a time, and responds to a second with 409.
    GetStream,
    /// Hides the session id, and serves no other request while a `GET` stream is open.
    BlockingGetStream,
    /// Redirects every request this many times with 307, by changing its query.
    Redirects(usize),
    /// Redirects every request to this URL with 308.
    MovedTo(&'static str),
    /// Refuses every request like the DNS rebinding protection of the TypeScript SDK.
    RefusesHost,
    /// Rejects `initialize` unless it offers revision 2024-11-05.
    NoNegotiation,
    /// Sets the cookie `route` in the handshake, and responds with 404 to later requests without it.
    StickyCookie,
}

impl Front {
    /// The value of the cookie that [`Self::StickyCookie`] requires.
    pub const COOKIE_VALUE: &str = "5f1c9a7e03b2d4c6";

    pub(super) fn wrap(self, router: Router) -> Router {
        let state = Arc::new(Shared {
            front: self,
            turn: Arc::default(),
            session: Mutex::default(),
        });
        router.layer(from_fn_with_state(state, handle))
    }
}

struct Shared {
    front: Front,
    /// Held by the open `GET` stream.
    turn: Arc<Mutex<()>>,
    /// The hidden session id.
    session: Mutex<Option<HeaderValue>>,
}

async fn handle(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let body = to_bytes(body, MAX_BYTES).await.unwrap_or_default();
    let message: Value = serde_json::from_slice(&body).unwrap_or_default();
    let request = Request::from_parts(parts, Body::from(body));
    let accepted = request.headers().get(ACCEPT_ENCODING);
    let accepts_gzip = accepted.is_some_and(|it| it.to_str().is_ok_and(|it| it.contains("gzip")));
    let hops = request.uri().to_string().matches("&hop").count();
    let offer = &message["params"]["protocolVersion"];
    match shared.front {
        Front::Gzip if accepts_gzip => gzip(next.run(request).await, true),
        Front::BufferingGzip if accepts_gzip => gzip(next.run(request).await, false),
        Front::BrotliList if message["method"] == "tools/list" => {
            brotli(next.run(request).await).await
        }
        Front::GetStream | Front::BlockingGetStream if request.method() == Method::GET => {
            get_stream(&shared)
        }
        Front::BlockingGetStream => without_session(&shared, request, next).await,
        Front::Redirects(count) if hops < count => {
            let query = request.uri().query().unwrap_or_default();
            redirect(307, &format!("?{query}&hop"))
        }
        Front::MovedTo(url) => redirect(308, url),
        Front::RefusesHost => error(403, &Value::Null, "Invalid Host: mcp.example.com"),
        Front::NoNegotiation if offer.is_string() && offer != "2024-11-05" => {
            error(400, &message["id"], "Unsupported version, use 2024-11-05")
        }
        Front::StickyCookie => sticky(&message, request, next).await,
        Front::Gzip
        | Front::BufferingGzip
        | Front::BrotliList
        | Front::GetStream
        | Front::Redirects(_)
        | Front::NoNegotiation => next.run(request).await,
    }
}

fn encoded(mut parts: http::response::Parts, coding: &'static str, body: Body) -> Response {
    parts.headers.remove(CONTENT_LENGTH);
    let coding = HeaderValue::from_static(coding);
    parts.headers.insert(CONTENT_ENCODING, coding);
    Response::from_parts(parts, body)
}

fn gzip(response: Response, flushes: bool) -> Response {
    let (parts, body) = response.into_parts();
    let encoder = GzEncoder::new(Vec::new(), Compression::default());
    let start = Some((body.into_data_stream(), encoder));
    let chunks = stream::unfold(start, move |state| async move {
        let (mut body, mut encoder) = state?;
        let Some(Ok(chunk)) = body.next().await else {
            return Some((encoder.finish(), None));
        };
        let mut written = encoder.write_all(&chunk);
        if flushes {
            written = written.and_then(|()| encoder.flush());
        }
        let output = written.map(|()| std::mem::take(encoder.get_mut()));
        Some((output, Some((body, encoder))))
    });
    encoded(parts, "gzip", Body::from_stream(chunks))
}

/// Encodes the body as one uncompressed meta-block and an empty last one (RFC 7932 §9.2).
async fn brotli(response: Response) -> Response {
    let (parts, body) = response.into_parts();
    let plain = to_bytes(body, MAX_BYTES).await.unwrap_or_default();
    let header = ((plain.len().saturating_sub(1) << 4) | (1 << 20)).to_le_bytes();
    let body = [&header[..3], &plain, &[3]].concat();
    encoded(parts, "br", Body::from(body))
}

fn get_stream(shared: &Shared) -> Response {
    let Ok(turn) = Arc::clone(&shared.turn).try_lock_owned() else {
        return empty(409);
    };
    let comments = stream::unfold(turn, |turn| async {
        tokio::time::sleep(KEEP_ALIVE).await;
        Some((Ok::<_, Infallible>(":\n\n"), turn))
    });
    with_type(200, "text/event-stream", "").map(|_| Body::from_stream(comments))
}

async fn without_session(shared: &Shared, mut request: Request, next: Next) -> Response {
    let _turn = shared.turn.lock().await;
    let mut session = shared.session.lock().await;
    if let Some(id) = &*session {
        request.headers_mut().insert(SESSION_ID, id.clone());
    }
    let mut response = next.run(request).await;
    if let Some(id) = response.headers_mut().remove(SESSION_ID) {
        *session = Some(id);
    }
    response
}

async fn sticky(message: &Value, request: Request, next: Next) -> Response {
    let cookie = format!("route={}", Front::COOKIE_VALUE);
    let is_handshake = match request.uri().path() {
        "/mcp" => matches!(
            message["method"].as_str(),
            Some("server/discover" | "initialize")
        ),
        path => path == "/sse",
    };
    let has_cookie = request
        .headers()
        .get(COOKIE)
        .is_some_and(|it| *it == cookie);
    let (mut response, cookie) = if is_handshake || has_cookie {
        (next.run(request).await, cookie)
    } else {
        (empty(404), "route=another-replica".to_owned())
    };
    if let Ok(value) = model::header::value(&format!("{cookie}; Path=/")) {
        response.headers_mut().insert(SET_COOKIE, value);
    }
    response
}

fn redirect(status: u16, location: &str) -> Response {
    let mut response = empty(status);
    if let Ok(location) = model::header::value(location) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

fn error(status: u16, id: &Value, message: &str) -> Response {
    let body =
        json!({ "jsonrpc": "2.0", "id": id, "error": { "code": -32000, "message": message } });
    with_type(status, "application/json", &body.to_string())
}

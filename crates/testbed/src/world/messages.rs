//! The receiver of the coordinator's own notifications. `POST /messages` takes the requests of a
//! `slack` channel, and `GET /messages` lists them.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The path that receives and lists messages.
pub(crate) const PATH: &str = "/messages";
/// Maximum number of stored messages, more than a demo produces.
const MAX_MESSAGES: usize = 1024;

/// The relevant parts of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// Sequence number, from 1.
    pub(crate) seq: u64,
    /// The first line, such as `CRITICAL: docs is down since 14:02:11 UTC`.
    pub(crate) headline: String,
    /// The page of the web UI that the message links to, such as `incidents/3` or `gates/1`.
    pub(crate) page: String,
}

type Inbox = Arc<Mutex<VecDeque<Message>>>;

pub(super) fn router() -> Router {
    let routes = Router::new().route(PATH, get(list).post(receive));
    routes.with_state(Inbox::default())
}

async fn receive(State(inbox): State<Inbox>, Json(body): Json<Value>) -> &'static str {
    let headline = body["text"].as_str().unwrap_or_default().to_owned();
    tracing::info!(%headline, "notification received");
    // Slack writes a link as `<URL|label>`.
    let blocks = body["blocks"].to_string();
    let link = blocks.rsplit_once("|Details>");
    let page = link.and_then(|(before, _)| before.rsplit_once("/ui/"));
    let page = page.map_or("", |(_, page)| page).to_owned();
    let mut inbox = inbox.lock();
    let seq = inbox.back().map_or(1, |last| last.seq + 1);
    if inbox.len() == MAX_MESSAGES {
        inbox.pop_front();
    }
    inbox.push_back(Message {
        seq,
        headline,
        page,
    });
    "ok"
}

async fn list(State(inbox): State<Inbox>) -> Json<VecDeque<Message>> {
    let inbox = inbox.lock();
    Json(inbox.clone())
}

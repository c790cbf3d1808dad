//! The forms that were sent recently, and their results. Nothing here is stored.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use axum::body::Bytes;
use http::{StatusCode, Uri, response};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::base::token_hash;
use crate::web::failure::Failure;

/// How long a result is repeated.
const HOLD: Duration = Duration::from_secs(60);
/// Beyond these limits, the oldest results are dropped early.
const MAX_RESULTS: usize = 1000;
const MAX_RESULT_BYTES: usize = 16 << 20;
/// A repeat passes no rate limit, so one result is sent only this many more times.
const MAX_REPEATS: u8 = 20;
/// The number of successful forms that are still recognised without their result.
const MAX_DONE: usize = 20_000;
/// These responses change nothing, and a later attempt may get another.
const REFUSALS: [StatusCode; 4] = [
    StatusCode::UNAUTHORIZED,
    StatusCode::FORBIDDEN,
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::SERVICE_UNAVAILABLE,
];

/// The hash of a request's cookie, address and body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id([u8; 32]);

pub(super) fn identify(cookie: &str, uri: &Uri, body: &[u8]) -> Id {
    let address = uri.path_and_query().map_or("", |address| address.as_str());
    let mut hash = Context::new(&SHA256);
    // Neither a cookie nor an address has a line break.
    for part in [cookie.as_bytes(), b"\n", address.as_bytes(), b"\n", body] {
        hash.update(part);
    }
    let mut id = [0; 32];
    id.copy_from_slice(hash.finish().as_ref());
    Id(id)
}

/// The response to a form.
pub(super) struct Answer {
    pub(super) head: response::Parts,
    pub(super) body: Bytes,
    /// The token of the session whose end also ends the repeats.
    pub(super) session: Option<String>,
}

/// What is known about a request.
pub(super) enum Found {
    /// It is the first. The caller must run it.
    New(Sender, Pending),
    /// An equal request is running, or has ended recently.
    Repeat(Pending),
    /// An equal request has succeeded, and its result is gone.
    Done,
}

/// An answer that may not exist yet.
#[derive(Clone)]
pub(super) struct Pending(watch::Receiver<Option<Arc<Answer>>>);

impl Pending {
    pub(super) async fn answer(mut self) -> Result<Arc<Answer>, Failure> {
        let answer = self.0.wait_for(Option::is_some).await;
        let answer = answer.ok().and_then(|answer| answer.clone());
        answer.ok_or_else(|| Failure::internal("the handler of a form has panicked"))
    }

    fn bytes(&self) -> usize {
        self.0
            .borrow()
            .as_ref()
            .map_or(0, |answer| answer.body.len())
    }
}

struct Recent {
    id: Id,
    cookie_hash: String,
    answer: Pending,
    repeats: u8,
}

#[derive(Default)]
struct State {
    /// Oldest first.
    recent: VecDeque<Recent>,
    done: BTreeSet<Id>,
    /// The members of `done`, oldest first.
    done_order: VecDeque<Id>,
}

impl State {
    fn record_success(&mut self, id: Id) {
        self.done.insert(id);
        self.done_order.push_back(id);
        if self.done_order.len() > MAX_DONE
            && let Some(oldest) = self.done_order.pop_front()
        {
            self.done.remove(&oldest);
        }
    }

    fn enforce_limits(&mut self) {
        let mut bytes: usize = self.recent.iter().map(|form| form.answer.bytes()).sum();
        while (bytes > MAX_RESULT_BYTES || self.recent.len() > MAX_RESULTS)
            && let Some(oldest) = self.recent.pop_front()
        {
            bytes = bytes.saturating_sub(oldest.answer.bytes());
        }
    }
}

/// The forms of all browsers.
#[derive(Default)]
pub(in crate::web) struct Submissions(Arc<Mutex<State>>);

impl fmt::Debug for Submissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Submissions").finish_non_exhaustive()
    }
}

impl Submissions {
    pub(super) fn find_or_begin(&self, id: Id, cookie: &str) -> Found {
        let mut state = self.0.lock();
        if let Some(first) = state.recent.iter_mut().find(|form| form.id == id) {
            if first.repeats == MAX_REPEATS {
                return Found::Done;
            }
            first.repeats += 1;
            return Found::Repeat(first.answer.clone());
        } else if state.done.contains(&id) {
            return Found::Done;
        }

        let (answer, pending) = watch::channel(None);
        state.recent.push_back(Recent {
            id,
            cookie_hash: token_hash::hash(cookie),
            answer: Pending(pending.clone()),
            repeats: 0,
        });
        let state = Arc::downgrade(&self.0);
        Found::New(Sender { id, answer, state }, Pending(pending))
    }

    /// Returns whether a result for this cookie is held or expected.
    pub(super) fn has_cookie(&self, cookie: &str) -> bool {
        let hash = token_hash::hash(cookie);
        self.0
            .lock()
            .recent
            .iter()
            .any(|form| form.cookie_hash == hash)
    }

    /// Drops the results for a cookie.
    pub(super) fn forget(&self, cookie: &str) {
        let hash = token_hash::hash(cookie);
        self.0.lock().recent.retain(|form| form.cookie_hash != hash);
    }
}

/// Delivers the answer of a new request.
pub(super) struct Sender {
    id: Id,
    answer: watch::Sender<Option<Arc<Answer>>>,
    state: Weak<Mutex<State>>,
}

impl Sender {
    /// Gives the answer to the waiting requests, and returns once it is no longer held for others.
    pub(super) async fn hold(self, answer: Answer) {
        let Self {
            id,
            answer: sender,
            state,
        } = self;
        let change = |change: &dyn Fn(&mut State)| {
            if let Some(state) = state.upgrade() {
                change(&mut state.lock());
            }
        };
        let status = answer.head.status;
        if status.as_u16() < 400 {
            change(&|state| state.record_success(id));
        }
        sender.send_replace(Some(Arc::new(answer)));
        drop(sender);

        if !REFUSALS.contains(&status) {
            change(&State::enforce_limits);
            tokio::time::sleep(HOLD).await;
        }
        change(&|state| state.recent.retain(|form| form.id != id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a form, whose handler would return this status and size. Returns what happened.
    async fn send(
        all: &Submissions,
        [cookie, body]: [&str; 2],
        status: u16,
        bytes: usize,
    ) -> &'static str {
        let id = identify(cookie, &Uri::from_static("/ui/keys/new"), body.as_bytes());
        match all.find_or_begin(id, cookie) {
            Found::Repeat(_) => "repeated",
            Found::Done => "done",
            Found::New(sender, pending) => {
                let response = http::Response::builder().status(status).body(()).unwrap();
                tokio::spawn(sender.hold(Answer {
                    head: response.into_parts().0,
                    body: vec![0; bytes].into(),
                    session: None,
                }));
                assert!(pending.answer().await.is_ok());
                "ran"
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_result_lasts_a_minute_and_only_a_success_is_remembered() {
        for (status, expected) in [
            (200, ["ran", "repeated", "done"]),
            (303, ["ran", "repeated", "done"]),
            (422, ["ran", "repeated", "ran"]),
            (503, ["ran", "ran", "ran"]),
        ] {
            let (all, mut found) = (Submissions::default(), Vec::new());
            for seconds in [0, 59, 2] {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                found.push(send(&all, ["cookie", "body"], status, 10).await);
            }
            assert_eq!(found, expected, "{status}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_result_that_is_dropped_early_does_not_run_again() {
        let all = Submissions::default();
        for form in [["a", "1"], ["b", "1"], ["a", "2"]] {
            assert_eq!(send(&all, form, 200, 7 << 20).await, "ran");
        }
        assert_eq!(send(&all, ["a", "1"], 200, 0).await, "done");

        all.forget("a");
        assert_eq!(send(&all, ["a", "2"], 200, 0).await, "done");
        assert_eq!(send(&all, ["b", "1"], 200, 0).await, "repeated");
    }
}

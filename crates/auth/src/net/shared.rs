//! The responses that the login checks of one agent share.
//!
//! Many monitors have the same authorization server. Their checks take turns at each URL and reuse
//! each other's responses, so that the server gets about the load of one monitor.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use model::Reason;
use model::report::AuthStep;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use url::Url;

use super::advertised::is_private;
use super::{Answer, Fault, Net, Outgoing, RateLimit};

/// How long a response can support a success. It delays a page by as much.
const LIFETIME: Duration = Duration::from_secs(40);
/// How long a response counts as new for a target that has not used it yet.
const FRESH: Duration = Duration::from_secs(5);
/// After this many requests to an origin within [`CAP_PERIOD`], a response counts as new for every
/// check while it is [`FRESH`]. No URL goes unchecked, so the cap delays a failure only by that time.
const REQUEST_CAP: u32 = 60;
const CAP_PERIOD: Duration = Duration::from_secs(60);
/// The longest time for which a rate limit keeps a URL from being checked.
const MAX_HOLD: Duration = Duration::from_mins(5);
/// The same for an urgent check, while the quota is only scarce.
const MAX_URGENT_HOLD: Duration = Duration::from_secs(15);
/// Further URLs and larger bodies are not shared, which bounds the memory that targets can take.
const MAX_URLS: usize = 4096;
const MAX_BODY_BYTES: usize = 16 << 10;

/// A request, with everything that decides whether and how its URL is reached.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    url: Url,
    /// The body of a `POST`.
    posted: Option<Bytes>,
    wants_body: bool,
    settings: u64,
    is_target_origin: bool,
    /// Only a private target may lead to a private address.
    private_target: Option<IpAddr>,
}

struct Kept {
    at: Instant,
    answer: Result<Answer, Fault>,
    /// The targets for which this is no longer new.
    users: BTreeSet<Url>,
    limit: RateLimit,
}

impl Kept {
    /// Returns whether the server's rate limit leaves no room to repeat the request.
    fn is_held(&self, is_urgent: bool) -> bool {
        let longest = if is_urgent && !self.limit.is_exceeded {
            MAX_URGENT_HOLD
        } else {
            MAX_HOLD
        };
        self.at.elapsed() < self.limit.delay.unwrap_or_default().min(longest)
    }
}

type Slot = Arc<tokio::sync::Mutex<Option<Kept>>>;

#[derive(Default)]
pub(crate) struct SharedResponses {
    slots: Mutex<BTreeMap<Key, Slot>>,
    /// The start of each origin's period, and its requests since then.
    sent: Mutex<BTreeMap<String, (Instant, u32)>>,
}

impl SharedResponses {
    fn count_request(&self, origin: String) {
        let (mut sent, now) = (self.sent.lock(), Instant::now());
        sent.retain(|_, (since, _)| now < *since + CAP_PERIOD);
        sent.entry(origin).or_insert((now, 0)).1 += 1;
    }

    fn is_capped(&self, origin: &str) -> bool {
        let sent = self.sent.lock().get(origin).copied();
        sent.is_some_and(|(since, count)| since.elapsed() < CAP_PERIOD && count >= REQUEST_CAP)
    }

    fn slot(&self, key: Key) -> Slot {
        let mut slots = self.slots.lock();
        if let Some(slot) = slots.get(&key) {
            return Arc::clone(slot);
        }
        let is_valid = |slot: &Option<Kept>| {
            slot.as_ref()
                .is_some_and(|kept| kept.at.elapsed() < LIFETIME || kept.is_held(false))
        };
        slots.retain(|_, it| {
            Arc::strong_count(it) > 1 || it.try_lock().is_ok_and(|it| is_valid(&it))
        });
        if slots.len() >= MAX_URLS {
            return Slot::default();
        }
        Arc::clone(slots.entry(key).or_default())
    }
}

/// How one check uses the shared responses.
#[derive(Clone)]
pub(crate) struct Sharing {
    pub(crate) responses: Arc<SharedResponses>,
    /// A hash of the monitor's network settings and timeouts.
    pub(crate) settings: u64,
    pub(crate) began: Instant,
    /// Whether responses of any age within [`LIFETIME`] may be used.
    pub(crate) accepts_old: bool,
    /// Whether a verdict, a gate or a person is waiting for the check.
    pub(crate) is_urgent: bool,
}

impl Net {
    /// Like [`Self::send`] for a request without a credential, whose response may be shared.
    pub(crate) async fn get(
        &mut self,
        step: AuthStep,
        outgoing: Outgoing,
    ) -> Result<Answer, Fault> {
        let Some(sharing) = self.sharing.clone() else {
            return self.send(step, outgoing).await;
        };
        let (origin, wants_body) = (
            outgoing.url.origin().ascii_serialization(),
            outgoing.wants_body,
        );
        let slot = sharing.responses.slot(Key {
            url: outgoing.url.clone(),
            posted: (outgoing.method == http::Method::POST).then(|| outgoing.body.clone()),
            wants_body,
            settings: sharing.settings,
            is_target_origin: self.is_target_origin(&outgoing.url),
            private_target: self.home.address.filter(|it| is_private(*it)),
        });
        let (began, target) = (Instant::now(), self.home.target.as_url().clone());
        let Ok(mut slot) = timeout_at(self.deadline, slot.lock()).await else {
            let answer = Err(Fault::new(Reason::HttpTimeoutHeaders, "timed out"));
            self.record(step, outgoing.url, began, &answer, RateLimit::default());
            return answer;
        };
        if let Some(kept) = &mut *slot {
            let age = kept.at.elapsed();
            // The resource metadata belongs to one target, and changes with its releases.
            let is_capped =
                step != AuthStep::ResourceMetadata && sharing.responses.is_capped(&origin);
            if kept.at >= sharing.began
                || kept.is_held(sharing.is_urgent)
                || sharing.accepts_old && age < LIFETIME
                || age < FRESH && (kept.users.insert(target.clone()) || is_capped)
            {
                self.record(step, outgoing.url, began, &kept.answer, kept.limit);
                return kept.answer.clone();
            }
        }
        sharing.responses.count_request(origin);
        let answer = self.send(step, outgoing).await;
        let is_large = answer
            .as_ref()
            .is_ok_and(|it| wants_body && it.status == 200 && it.body.len() > MAX_BODY_BYTES);
        // A request that this check's deadline cut short says nothing to the others.
        *slot = (!is_large && Instant::now() < self.deadline).then(|| Kept {
            at: Instant::now(),
            answer: answer.clone().map(compact),
            users: BTreeSet::from([target]),
            limit: self.last_limit(),
        });
        answer
    }

    /// Like [`Self::get`], without the old responses that may support a success.
    pub(crate) async fn get_new(
        &mut self,
        step: AuthStep,
        outgoing: Outgoing,
    ) -> Result<Answer, Fault> {
        let usual = self.sharing.clone();
        if let Some(sharing) = &mut self.sharing {
            sharing.accepts_old = false;
        }

        let answer = self.get(step, outgoing).await;
        self.sharing = usual;
        answer
    }
}

/// Reads enough of a page to recognise a login or a bot challenge. Its size must not hide its status.
pub(super) async fn read_start(mut body: Incoming) -> Bytes {
    let mut start = Vec::new();
    while start.len() < MAX_BODY_BYTES
        && let Some(Ok(frame)) = body.frame().await
    {
        start.extend(frame.into_data().unwrap_or_default());
    }
    start.into()
}

/// Shortens an error page, and releases the connection's buffer.
fn compact(mut answer: Answer) -> Answer {
    answer.body = answer.body[..answer.body.len().min(MAX_BODY_BYTES)]
        .to_vec()
        .into();
    answer.session = None;
    answer
}

//! Creates a sequence and chooses its first request.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Instant;

use model::{Era, EraPolicy, PathBudget, Revision, Step, Transport, is_old_revision};
use serde_json::Map;

use super::depth::Depth;
use super::list_changes::ListChanges;
use super::{Detection, Sequence, affinity, flow, listener, teardown, widgets};
use crate::exchange::Request;
use crate::findings::Findings;
use crate::plan::Plan;
use crate::request::{Codings, ProtocolState};
use crate::results::{Announced, Items, Tools};

/// Returns a request that shows whether the server requires authentication, and opens no session.
/// It is a modern request only if the server is known to tolerate one.
#[must_use]
pub fn challenge_request(plan: &Plan, id: u32, now: Instant) -> Request {
    let tolerates_modern = plan.era == EraPolicy::Modern
        || plan
            .known
            .is_some_and(|record| !is_old_revision(record.revision));
    let (era, step) = if tolerates_modern && plan.era != EraPolicy::Legacy {
        (Era::Modern, Step::Discover)
    } else {
        (Era::Legacy, Step::ToolsList)
    };

    let mut protocol = Sequence::new(plan.clone().for_side_session(), now).protocol;
    protocol.reset(era, plan.url.as_url());
    protocol.message(step, Some(id.into()), Map::new())
}

impl Sequence {
    /// The range from which to draw a probe's first request ID. Clients count from 0 or 1, and a
    /// server with one transport for all clients confuses requests that have the same ID.
    pub const FIRST_IDS: Range<u32> = 1 << 20..1 << 30;

    /// Starts a probe at `now` and queues its first request, which has the ID 1. For a server that
    /// has users, prefer [`Self::with_depth`].
    #[must_use]
    pub fn new(plan: Plan, now: Instant) -> Self {
        Self::with_depth(plan, Depth::Standard, 1, now)
    }

    /// Starts a probe whose request IDs count from `first_id`. Draw it at random from
    /// [`Self::FIRST_IDS`].
    #[must_use]
    pub fn with_depth(mut plan: Plan, depth: Depth, first_id: u32, now: Instant) -> Self {
        let era = first_era(&mut plan);
        let record = plan.known.filter(|record| record.revision.era() == era);
        let transport = record.map_or(Transport::StreamableHttp, |record| record.transport);
        let called = plan.calls.iter().map(|call| call.name.clone());
        let tools = Tools::new(called, plan.calls_read_only);

        let mut sequence = Self {
            protocol: ProtocolState {
                era,
                transport,
                revision: (era == Era::Modern).then_some(Revision::NEWEST_MODERN),
                session: None,
                endpoint: plan.url.as_url().clone(),
                client: plan.client.clone(),
                codings: first_codings(&plan),
                declares_elicitation: super::input::has_answers(&plan),
                declares_widgets: depth == Depth::Widgets,
                additions: plan.additions.clone(),
            },
            deadline: flow::after(now, plan.total_timeout),
            traced_origin: plan.sends_trace_header.then(|| plan.url.as_url().origin()),
            depth,
            findings: Findings::default(),
            commands: VecDeque::new(),
            running: None,
            stream: None,
            listener: listener::Listener::default(),
            affinity: affinity::Affinity::default(),
            workarounds: Vec::new(),
            decoded: 0,
            discarded: 0,
            next_exchange: 0,
            next_id: first_id.into(),
            detection: Detection::Inactive,
            was_old: record.is_some_and(|record| is_old_revision(record.revision)),
            deferred_failure: None,
            has_retried_handshake: false,
            announced: Announced::default(),
            tools,
            list_changes: ListChanges::new(plan.list_wait),
            items: Items::default(),
            next_call: 0,
            called: Vec::new(),
            input_rounds: 0,
            refused_request: None,
            captured: BTreeMap::new(),
            skips: super::captures::Skips::new(&plan),
            path_budget: PathBudget::default(),
            trials: VecDeque::new(),
            skips_trials: false,
            reads_done: 0,
            widgets: widgets::Widgets::default(),
            server_requests: 0,
            side_exchanges: BTreeMap::new(),
            sessions: teardown::Sessions::default(),
            teardown: teardown::Teardown::default(),
            plan,
        };

        if sequence.may_change_era() && era == Era::Legacy {
            sequence.detection = Detection::Running;
        }
        sequence.start(first_step(era, transport), now);
        sequence
    }
}

/// Returns the era of the first request, and forgets a remembered era that the user contradicts.
fn first_era(plan: &mut Plan) -> Era {
    // A server can have the modern era beside an old revision, and this user says that it does.
    let expected = plan.expect.protocol_version.map(Revision::era);
    let expects_modern = plan.expect.era.or(expected) == Some(Era::Modern);
    plan.known
        .take_if(|record| expects_modern && is_old_revision(record.revision));

    match (plan.era, plan.known) {
        (EraPolicy::Modern, _) => Era::Modern,
        (EraPolicy::Auto, None) if expects_modern => Era::Modern,
        (EraPolicy::Legacy, _) | (EraPolicy::Auto, None) => Era::Legacy,
        (EraPolicy::Auto, Some(record)) => record.revision.era(),
    }
}

fn first_codings(plan: &Plan) -> Codings {
    if plan.url.is_https() {
        plan.codings
    } else {
        Codings::Common
    }
}

const fn first_step(era: Era, transport: Transport) -> Step {
    match (era, transport) {
        (Era::Modern, _) => Step::Discover,
        (Era::Legacy, Transport::StreamableHttp) => Step::Initialize,
        (Era::Legacy, Transport::HttpSse) => Step::Stream,
    }
}

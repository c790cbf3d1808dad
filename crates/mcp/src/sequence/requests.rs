//! Builds the request for each step.

use model::{Era, Revision, Step, Transport};
use serde_json::{Map, Value, json};

use super::{Detection, Sequence, subscribe};
use crate::additions::{self, Part};
use crate::exchange::Request;
use crate::reply::Expect;

/// Params that a follow-up request adds to those of the step's first request.
pub(super) enum ExtraParams {
    Empty,
    /// The cursor of the next page.
    Cursor(String),
    /// Responses to a tool's input requests, and the opaque state to echo.
    Input {
        answers: Map<String, Value>,
        state: Option<Value>,
    },
}

impl ExtraParams {
    fn add_to(self, params: &mut Map<String, Value>) {
        match self {
            Self::Empty => {}
            Self::Cursor(cursor) => {
                params.insert("cursor".to_owned(), cursor.into());
            }
            Self::Input { answers, state } => {
                if !answers.is_empty() {
                    params.insert("inputResponses".to_owned(), answers.into());
                }
                if let Some(state) = state {
                    params.insert("requestState".to_owned(), state);
                }
            }
        }
    }
}

impl Sequence {
    /// Returns the request for `step`, its JSON-RPC id if it has one, and the expected response.
    pub(super) fn request(
        &mut self,
        step: Step,
        extra: ExtraParams,
    ) -> (Request, Option<i64>, Expect) {
        if step == Step::Stream {
            return (self.protocol.stream(), None, Expect::Stream);
        } else if step == Step::Close {
            return (self.protocol.delete(), None, Expect::Closed);
        }
        let mut params = self
            .next_read(step)
            .map_or_else(Map::new, |it| it.params.clone());
        if step == Step::Initialize {
            params = self.protocol.initialize_params(self.offered());
        }
        let mut mirrored = Vec::new();
        if step == Step::ToolsCall
            && let Some(call) = self.plan.calls.get(self.next_call)
        {
            params.insert("name".to_owned(), call.name.clone().into());
            let arguments = model::flow::filled(&call.arguments, &self.captured);
            let definition = self.tools.definition(&call.name);
            if let Some(Ok(mirror)) = definition.map(|tool| &tool.mirror) {
                mirrored = mirror.headers(&arguments);
            }
            params.insert("arguments".to_owned(), arguments.into());
        }
        let meta = self.added_meta(step);
        if !meta.is_empty() {
            params.insert("_meta".to_owned(), meta.into());
        }
        if step == Step::Subscribe {
            if self.protocol.era == Era::Legacy {
                return (self.protocol.listen(), None, Expect::Stream);
            }
            params = subscribe::params();
        }
        extra.add_to(&mut params);
        if let Some(parent) = self.traceparent() {
            let meta = params.entry("_meta").or_insert_with(|| json!({}));
            meta["traceparent"] = parent.into();
        }
        if step == Step::Initialized {
            return (
                self.protocol.message(step, None, params),
                None,
                Expect::Accepted,
            );
        }
        let id = if step == Step::Initialize && self.protocol.adds(Part::InitializeId) {
            0
        } else {
            self.fresh_id()
        };
        let expect = match self.protocol.transport {
            Transport::StreamableHttp => Expect::Response(id),
            Transport::HttpSse => Expect::Accepted,
        };
        let mut request = self.protocol.message(step, Some(id), params);
        request.headers.extend(mirrored);
        (request, Some(id), expect)
    }

    /// Returns the `traceparent` of the current step, or `None` if the probe is not traced.
    pub(super) fn traceparent(&self) -> Option<String> {
        // Span 0 is the probe itself, so the spans of steps start at 1. During detection, a
        // step's position in the report is not known yet.
        let span = if matches!(self.detection, Detection::Running) {
            0
        } else {
            self.findings.steps.len() + 1
        };
        self.plan.trace.map(|trace| trace.parent(span))
    }

    /// Returns what the monitor or a real application adds to the `_meta` of the next request.
    fn added_meta(&self, step: Step) -> Map<String, Value> {
        let mut sent = self.protocol.additions.clone();
        sent.retain(|addition| addition.is_sent_in(self.protocol.era));
        let added = |part| additions::members(&sent, part);
        if step == Step::ToolsList && self.protocol.era == Era::Legacy {
            return added(Part::ListMeta);
        } else if step != Step::ToolsCall {
            return Map::new();
        }

        let mut meta = added(Part::CallMeta);
        let call = self.plan.calls.get(self.next_call);
        let has_token =
            meta.contains_key("progressToken") && !call.is_some_and(|call| call.progress);
        if self.wants_progress() && !has_token {
            // Use the id that this request is about to get.
            meta.insert("progressToken".to_owned(), self.next_id.into());
        }
        meta
    }

    /// Returns whether the current call requests progress notifications.
    pub(super) fn wants_progress(&self) -> bool {
        let call = self.plan.calls.get(self.next_call);
        call.is_some_and(|call| call.progress) || self.protocol.adds(Part::CallProgress)
    }

    /// Returns the revision to offer in `initialize`. Clients offer the newest one on both
    /// transports. The revision that defines HTTP+SSE is offered only if the user expects it.
    pub(super) fn offered(&self) -> Revision {
        let is_http_sse = self.protocol.transport == Transport::HttpSse;
        let expected = self.plan.expect.protocol_version;
        let expected = expected.filter(|it| is_http_sse && *it == Revision::V2024_11_05);
        expected.unwrap_or(Revision::NEWEST_LEGACY)
    }

    /// Allocates an unused JSON-RPC request id.
    pub(super) const fn fresh_id(&mut self) -> i64 {
        let id = self.next_id;
        self.next_id += 1;
        id
    }
}

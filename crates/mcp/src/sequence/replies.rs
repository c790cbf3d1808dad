//! Interprets the response to each step.

use std::time::Instant;

use model::{CheckId, Era, ListKind, Reason, Revision, Step, Transport};
use serde_json::{Map, Value};

use super::Sequence;
use super::evidence::Answer;
use super::requests::ExtraParams;
use crate::classify::{self, RequestContext};
use crate::exchange::Command;
use crate::json_text::JsonText;
use crate::jsonrpc::{Response, RpcError};
use crate::reply::{Fault, Reply};
use crate::results::{self, CallOutcome};

impl Sequence {
    /// Handles the HTTP reply to the current request.
    pub(super) fn handle_reply(&mut self, mut reply: Reply, now: Instant) {
        self.diagnose(&mut reply);
        let Some(mut reply) = self.hold_reply(reply, now) else {
            return;
        };
        let Some(running) = self.running.as_mut() else {
            return;
        };
        let step = running.step;
        if let Some(response) = &reply.response {
            running.answer = Answer::of(response);
        }
        if reply.head.is_success() {
            self.findings.pass(CheckId::HttpStatus);
            self.findings.pass(CheckId::HttpRedirect);
        }
        match step {
            Step::Close => return self.handle_delete_reply(&reply, now),
            Step::Discover => return self.handle_discover_reply(reply, now),
            Step::Initialize if !is_result(&reply) && self.is_streamable_http() => {
                return self.handle_initialize_rejection(&reply, now);
            }
            Step::Origin | Step::Strict => return self.handle_trial_reply(&reply, now),
            Step::Authorize
            | Step::Stream
            | Step::Initialize
            | Step::Initialized
            | Step::Ping
            | Step::ToolsList
            | Step::ResourcesList
            | Step::ResourceTemplatesList
            | Step::PromptsList
            | Step::ToolsCall
            | Step::Subscribe => {}
        }
        if self.fail_if_resume_rejected(&reply, now) {
            return;
        }
        if !reply.head.is_success() {
            if self.tolerate_rejection(&reply, step, now) {
                return;
            }
            let fault = self.rejection_fault(&reply, step);
            self.fail(fault, now);
            return;
        }
        if step == Step::Initialized {
            self.check_accepted(&reply);
            self.open_listener(reply.head.status, now);
        } else if let Some(response) = reply.response.take() {
            self.handle_rpc_response(response, now);
        } else if self.protocol.transport == Transport::HttpSse {
            // The server accepted the request. Its response will arrive on the event stream.
            let open = self.running.as_mut().filter(|running| running.is_open);
            if let Some(running) = open {
                running.is_open = false;
                self.commands.push_back(Command::Release(running.exchange));
            }
        }
    }

    /// Handles the JSON-RPC response to the current request.
    pub(super) fn handle_rpc_response(&mut self, response: Response, now: Instant) {
        let Some(running) = self.running.as_mut() else {
            return;
        };
        let step = running.step;
        running.rpc_code = response.outcome.as_ref().err().and_then(|error| error.code);
        running.answer = Answer::of(&response);
        self.check_listener(step, response.outcome.is_ok());
        let result = match response.outcome {
            Ok(result) => result,
            Err(error) => return self.handle_rpc_error(step, &error, now),
        };
        self.check_readable(step);
        self.check_stateless();
        if step == Step::Subscribe {
            let detail = "the server ended the subscription with a result";
            let fault = Fault::new(Reason::McpSchemaViolation, CheckId::SubAck, detail);
            return self.handle_subscribe_failure(&fault, now);
        }
        let next = match self.next_read(step).map(|it| it.check(&result)) {
            Some(checked) => checked.map(|()| {
                self.record_widget(&result);
                self.reads_done += 1;
                Next::Done(None)
            }),
            None => self.read_result(step, &result),
        };
        self.identify(step, &result);
        match next {
            Ok(Next::Page(cursor)) => {
                self.release(now);
                self.send_follow_up(ExtraParams::Cursor(cursor));
            }
            Ok(Next::Input {
                input_requests,
                state,
            }) => self.answer_input_requests(&input_requests, state, now),
            Ok(Next::Done(detail)) => {
                self.check_progress_timing(now);
                self.succeed(detail, now);
                self.advance(step, now);
            }
            Err(fault) => self.fail(fault, now),
        }
    }

    fn read_result(&mut self, step: Step, result: &Value) -> Result<Next, Fault> {
        match step {
            Step::Initialize => self.read_initialize(result)?,
            Step::Ping => {
                let empty = result.as_object().is_some_and(Map::is_empty);
                self.findings
                    .demand(empty, CheckId::PingOk, step, "the ping result is not `{}`");
                if self.protocol.era == Era::Legacy {
                    self.findings.pass(CheckId::SessStable);
                }
            }
            Step::ToolsList => {
                let next = self
                    .tools
                    .page(result, self.protocol.era, &mut self.findings)?;
                if !self.tools.is_page_repeated() {
                    self.collect_widgets(result);
                    if self.plan.keep_listing {
                        self.findings.collector.page(result);
                    }
                }
                if let Some(cursor) = next {
                    return Ok(Next::Page(cursor));
                }
                self.list_changes.is_unchecked = true;
                return Ok(Next::Done(Some(self.tools.summary())));
            }
            Step::ResourcesList => return self.read_items(ListKind::Resources, result),
            Step::ResourceTemplatesList => {
                return self.read_items(ListKind::ResourceTemplates, result);
            }
            Step::PromptsList => return self.read_items(ListKind::Prompts, result),
            Step::ToolsCall => {
                return match self.read_call(result)? {
                    CallOutcome::InputRequired {
                        input_requests,
                        state,
                    } => Ok(Next::Input {
                        input_requests,
                        state,
                    }),
                    CallOutcome::Done => {
                        self.check_task_support();
                        self.check_call_result(result)?;
                        self.advance_call();
                        self.input_rounds = 0;
                        Ok(Next::Done(None))
                    }
                };
            }
            Step::Authorize
            | Step::Stream
            | Step::Discover
            | Step::Initialized
            | Step::Subscribe
            | Step::Origin
            | Step::Strict
            | Step::Close => {}
        }
        Ok(Next::Done(None))
    }

    /// Checks the tool list that the probe has ended up with.
    pub(super) fn check_tool_list(&mut self) {
        self.list_changes.is_unchecked = false;

        // A server that returns an empty list did not need to announce the capability.
        let announced = self.announced.tools;
        let works = announced || self.tools.count > 0;
        results::capability(Step::ToolsList, announced, works, &mut self.findings);
        self.check_expected_tools();
        self.findings.later_tools = self.tools.describe_later_tools();
        self.findings.tools = u32::try_from(self.tools.count).ok();
        self.finish_tool_list();
    }

    fn read_initialize(&mut self, result: &Value) -> Result<(), Fault> {
        // Any result confirms the legacy era, so an earlier failure is no longer relevant,
        // even if this result turns out to be invalid.
        self.deferred_failure = None;
        let facts = results::initialize(result, &mut self.findings)?;
        self.protocol.revision = Some(facts.revision);
        self.announced = facts.announced;
        self.findings.server = facts.server;
        self.findings.collector.set_instructions(result);
        self.record_negotiation(Era::Legacy, facts.revision);
        self.findings.pass(CheckId::InitVersionEcho);
        self.label_legacy_server();
        self.note_denied_discover();
        Ok(())
    }

    fn read_items(&mut self, list: ListKind, result: &Value) -> Result<Next, Fault> {
        let era = self.protocol.era;
        let next = self.items.page(list, result, era, &mut self.findings)?;
        self.collect_widget_metadata(result);
        if let Some(cursor) = next {
            return Ok(Next::Page(cursor));
        }
        results::capability(list.step(), true, true, &mut self.findings);
        let items = std::mem::take(&mut self.items);
        let count = u32::try_from(items.count).unwrap_or(u32::MAX);
        self.findings.lists.insert(list, count);
        Ok(Next::Done(Some(items.summary(list))))
    }

    fn read_call(&mut self, result: &Value) -> Result<CallOutcome, Fault> {
        let revision = self.protocol.revision.unwrap_or(Revision::NEWEST_LEGACY);
        let call = self.plan.calls.get(self.next_call);
        let definition = call.and_then(|call| self.tools.definition(&call.name));
        let schema = definition.and_then(|tool| tool.output_schema.as_ref().map(JsonText::parse));
        let called = results::call(result, revision, schema.as_ref(), &mut self.findings);
        called.map_err(|fault| {
            if fault.reason == Reason::ToolError
                && let Some(refusal) =
                    classify::refusal::in_tool_result(result, self.context(Step::ToolsCall))
            {
                return refusal;
            }
            // Some SDKs answer an unknown tool with isError instead of -32602.
            if fault.reason == Reason::ToolError && self.calls_unlisted_tool() {
                return self.missing_tool(&fault.detail);
            }
            fault
        })
    }

    pub(super) fn handle_rpc_error(&mut self, step: Step, error: &RpcError, now: Instant) {
        let detail = classify::describe_error(error);
        if step == Step::Ping {
            // The error shows that the server is alive, so the probe continues.
            self.findings.violate(CheckId::PingOk, step, &detail);
            self.succeed(Some(detail), now);
            self.advance(step, now);
            return;
        }
        if let Some(refusal) = self.diagnose_error(step, error) {
            return self.fail(refusal, now);
        }
        if matches!(
            step,
            Step::ToolsList | Step::ResourcesList | Step::ResourceTemplatesList | Step::PromptsList
        ) && self.next_read(step).is_none()
        {
            // Lists are only requested if announced, except when the user expects specific tools.
            let announced = step != Step::ToolsList || self.announced.tools;
            results::capability(step, announced, false, &mut self.findings);
            if !announced && error.code == Some(-32601) {
                return self.finish_without_tools(now);
            }
        }
        if let Some(code) = error.code.filter(|_| self.protocol.era == Era::Modern) {
            // -32002 is retired. The range from -32020 to -32099 is reserved, and only its first
            // three codes are defined.
            let undefined = matches!(code, -32099..=-32023 | -32002);
            let detail = format!("error code {code} is reserved or retired in the modern era");
            self.findings
                .demand(!undefined, CheckId::RpcReservedCode, step, detail);
        }
        let fault = if step == Step::ToolsCall
            && error.code == Some(-32602)
            && self.calls_unlisted_tool()
        {
            self.missing_tool(&detail)
        } else {
            let reason = classify::from_rpc_response(error, self.context(step));
            let check = match (step, reason) {
                (Step::ToolsCall, _) => CheckId::CallIsError,
                (_, Reason::McpSessionLost) => CheckId::SessStable,
                _ => CheckId::RpcNoError,
            };
            Fault::new(reason, check, detail)
        };
        self.fail(fault, now);
    }

    fn handle_delete_reply(&mut self, reply: &Reply, now: Instant) {
        let status = reply.head.status;
        let is_already_closed =
            self.sessions.may_be_closed() && matches!(status.as_u16(), 400 | 404);
        let is_acceptable = status.is_success() || status.as_u16() == 405 || is_already_closed;
        let detail = format!("DELETE returned {status}");
        self.findings
            .demand(is_acceptable, CheckId::SessDelete, Step::Close, &detail);
        self.finish_close(&detail, None, now);
    }

    /// Checks that a notification was answered with 202 and no body. The HTTP+SSE transport may
    /// include a text body.
    fn check_accepted(&mut self, reply: &Reply) {
        let step = Step::Initialized;
        let status = reply.head.status;
        let accepted = status.as_u16() == 202;
        self.findings.demand(
            accepted,
            CheckId::HttpNotif202,
            step,
            format!("the notification was answered with {status}, expected 202"),
        );
        if self.protocol.transport == Transport::StreamableHttp {
            let detail = format!(
                "the response to a notification must have no body, but has: {}",
                reply.excerpt
            );
            self.findings.demand(
                reply.excerpt.is_empty(),
                CheckId::HttpNotifEmpty,
                step,
                detail,
            );
        }
    }

    /// Records the clients that could not have read the body that delivered the current result.
    pub(super) fn check_readable(&mut self, step: Step) {
        let stream = self.stream.as_ref().map(|stream| &stream.reader);
        let reader = stream.or(self.running.as_ref().map(|running| &running.reader));
        // Clients do not send `ping`.
        if let Some(reader) = reader.filter(|_| step != Step::Ping) {
            reader.check_clients(step, self.protocol.codings, &mut self.findings);
        }
    }

    pub(super) fn record_negotiation(&mut self, era: Era, revision: Revision) {
        self.findings.era = Some(era);
        self.findings.revision = Some(revision);
        self.findings.transport = Some(self.protocol.transport);
        self.protocol.revision = Some(revision);
    }

    pub(super) fn context(&self, step: Step) -> RequestContext {
        RequestContext {
            step,
            has_credential: self.plan.has_credential,
            has_session: self.protocol.session.is_some(),
        }
    }

    const fn is_streamable_http(&self) -> bool {
        matches!(self.protocol.transport, Transport::StreamableHttp)
    }
}

/// What to do after reading a result.
enum Next {
    /// Request the next page with this cursor.
    Page(String),
    /// Answer the tool's input requests.
    Input {
        input_requests: Map<String, Value>,
        state: Option<Value>,
    },
    /// End the step with this detail text.
    Done(Option<String>),
}

fn is_result(reply: &Reply) -> bool {
    reply.head.is_success() && reply.response.as_ref().is_some_and(|r| r.outcome.is_ok())
}

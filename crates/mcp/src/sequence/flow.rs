//! Steps begin, end, fail, and follow each other.

use std::time::{Duration, Instant};

use model::report::StepReport;
use model::{CheckId, Era, ListKind, Phase, Profile, Reason, Step, Transport};
use serde_json::Map;

use super::asking::More;
use super::{Running, Sequence, Stream};
use crate::exchange::{Command, ExchangeId, Head, Request};
use crate::limits::MAX_DETAIL_CHARS;
use crate::plan::ToolCall;
use crate::reply::{Expect, Reader};
use crate::results::Announced;
use crate::retry_after::retry_after;
use crate::timing::Timer;

impl Sequence {
    /// How long a step may take.
    const fn limit(&self, step: Step) -> Duration {
        match step {
            Step::ToolsCall => self.plan.call_timeout,
            Step::Close => self.plan.close_timeout,
            Step::Authorize
            | Step::Stream
            | Step::Discover
            | Step::Initialize
            | Step::Initialized
            | Step::Ping
            | Step::ToolsList
            | Step::ResourcesList
            | Step::ResourceTemplatesList
            | Step::PromptsList
            | Step::Subscribe
            | Step::Origin
            | Step::Strict => self.plan.step_timeout,
        }
    }

    /// Begins a step with its first request.
    pub(super) fn start(&mut self, step: Step, now: Instant) {
        if let Some(stream) = self.stream.as_mut() {
            stream.reader.begin_answer();
        }
        let limit = self.limit(step);
        let call = self.plan.calls.get(self.next_call);
        let call = call.filter(|_| step == Step::ToolsCall);
        let latest = match (self.closing, self.cleaning) {
            (true, _) => self.end_until,
            (false, true) => self.clean_until,
            (false, false) if call.is_some_and(|call| call.cleanup) => {
                Some(self.deadline.max(self.cleaned_by(now)))
            }
            (false, false) => Some(self.deadline),
        };
        let deadline = after(now, limit);
        let mut deadline = latest.map_or(deadline, |latest| deadline.min(latest));
        if step == Step::Discover && self.may_change_era() {
            // A legacy server may hang on this, and needs some of the time for its own handshake.
            let left = self.deadline.saturating_duration_since(now);
            deadline = deadline.min(after(now, left * 2 / 3));
        }
        let tool = call.map(|call| call.name.clone());
        if tool.is_some() {
            self.called.push(self.next_call);
        }
        let trial = matches!(step, Step::Origin | Step::Strict)
            .then(|| self.trials.pop_front())
            .flatten();
        let (request, id, expect) = match &trial {
            Some(trial) => (trial.request.clone(), trial.id, trial.expect()),
            None => self.request(step, More::Nothing),
        };
        let exchange = self.exchange_id();
        self.running = Some(Running {
            step,
            tool,
            exchange,
            id,
            reader: Reader::new(expect, step),
            timer: Timer::default(),
            started: now,
            deadline,
            body_until: None,
            exchanges: 1,
            http_status: None,
            content_type: None,
            rpc_code: None,
            session: None,
            is_open: true,
            trial,
            resume: None,
            resumes: 0,
            progress: None,
            idle_since: None,
            followed_since: None,
        });
        self.send(exchange, request, expect);
    }

    /// Sends a request of the running step. The stream of HTTP+SSE outlasts its step, and has a reader of its own.
    fn send(&mut self, exchange: ExchangeId, request: Request, expect: Expect) {
        if let Some(step @ Step::Stream) = self.running.as_ref().map(|running| running.step) {
            self.stream = Some(Stream {
                exchange,
                reader: Reader::new(expect, step),
                has_endpoint: false,
            });
        }
        self.commands.push_back(Command::Send { exchange, request });
    }

    /// Sends another request within the running step: a further page, another revision, input
    /// that the tool asked for.
    pub(super) fn again(&mut self, more: More) {
        let Some(step) = self.running.as_ref().map(|running| running.step) else {
            return;
        };
        let (request, id, expect) = self.request(step, more);
        if let Some(running) = self.running.as_mut() {
            running.resumes = 0;
        }
        self.send_again(request, id, expect);
    }

    /// Sends a request within the running step.
    pub(super) fn send_again(&mut self, request: Request, id: Option<i64>, expect: Expect) {
        let exchange = self.exchange_id();
        if let Some(running) = self.running.as_mut() {
            running.exchange = exchange;
            running.id = id;
            running.reader = Reader::new(expect, running.step);
            running.session = None;
            running.body_until = None;
            running.exchanges += 1;
            running.is_open = true;
        }
        self.send(exchange, request, expect);
    }

    /// Gives the connection of the running step's exchange back, and stops its clock.
    pub(super) fn release(&mut self, now: Instant) {
        let Some(running) = self.running.as_mut() else {
            return;
        };
        running.timer.stop(now);
        if std::mem::take(&mut running.is_open) {
            self.commands.push_back(Command::Release(running.exchange));
        }
    }

    /// The running step went well.
    pub(super) fn succeed(&mut self, detail: Option<String>, now: Instant) {
        self.end_step(None, detail, now);
    }

    /// Ends the running step, gives its connection back and files its report.
    pub(super) fn end_step(
        &mut self,
        failed: Option<Reason>,
        detail: Option<String>,
        now: Instant,
    ) {
        let Some(mut running) = self.running.take() else {
            return;
        };
        let failed_phase = failed.map(|_| running.timer.phase());
        running.timer.stop(now);
        let is_stream = self
            .stream
            .as_ref()
            .is_some_and(|s| s.exchange == running.exchange);
        if running.is_open && !is_stream {
            self.commands.push_back(match failed {
                Some(_) => Command::Abort(running.exchange),
                None => Command::Release(running.exchange),
            });
        }
        let detail = match running.tool {
            Some(_) => detail.map(|detail| self.numbered(detail)),
            None => detail,
        };
        if let Some(ttfb) = running.timer.ttfb() {
            self.findings.note_ttfb(running.step, ttfb);
        }
        let phases_us = running.timer.micros();
        self.findings.steps.push(StepReport {
            step: running.step,
            tool: running.tool.map(|tool| model::text::line(&tool, 128)),
            total_us: phases_us.values().sum(),
            phases_us,
            warm: running.timer.is_warm(),
            exchanges: running.exchanges,
            http_status: running.http_status,
            content_type: running.content_type,
            rpc_code: running.rpc_code,
            failed_phase,
            reason: failed,
            detail: detail.map(|detail| model::text::line(&detail, MAX_DETAIL_CHARS)),
        });
    }

    /// The step that follows `step` when it went well.
    pub(super) fn advance(&mut self, step: Step, now: Instant) {
        if self.cleaning {
            // The probe has failed: nothing follows but the rest of the cleaning up.
            return self.clean_up(now);
        }
        let next = match step {
            Step::Stream => Some(Step::Initialize),
            Step::Initialize => Some(Step::Initialized),
            Step::Initialized => Some(Step::Ping),
            Step::Discover
            | Step::Ping
            | Step::ToolsList
            | Step::ResourcesList
            | Step::ResourceTemplatesList
            | Step::PromptsList
            | Step::ToolsCall
            | Step::Subscribe
            | Step::Origin
            | Step::Strict => self.next_of_body(step),
            // Tokens are the shell's.
            Step::Authorize | Step::Close => None,
        };
        match next {
            Some(Step::ToolsCall) if self.refuses_call(now) => {}
            // Cleaning up took the rest of the time: nothing is asked beside that.
            Some(Step::Subscribe | Step::Origin | Step::Strict) if now >= self.deadline => {
                self.close(now);
            }
            Some(next) => self.start(next, now),
            None if step == Step::Close => {}
            None => self.close(now),
        }
    }

    /// What follows `step` once the handshake is done. Tools are listed where the server announces
    /// them, or where some must be there; where it does not but a call is configured, the call itself
    /// will tell.
    fn next_of_body(&mut self, step: Step) -> Option<Step> {
        const BODY: [Step; 8] = [
            Step::ToolsList,
            Step::ResourcesList,
            Step::ResourceTemplatesList,
            Step::PromptsList,
            Step::ToolsCall,
            Step::Subscribe,
            Step::Origin,
            Step::Strict,
        ];
        let repeats = matches!(step, Step::ToolsCall | Step::Origin | Step::Strict);
        let done = BODY.iter().position(|known| *known == step);
        let from = done.map_or(0, |done| done + usize::from(!repeats));
        if done.is_none() && !self.wants(Step::ToolsList) {
            // Nothing to list is a complete list, too.
            self.listed();
        }
        let next = BODY[from..].iter().copied().find(|next| self.wants(*next));
        if next == Some(Step::Origin) && step != Step::Origin {
            self.prepare_origins();
        }
        if next == Some(Step::Strict) && step != Step::Strict {
            self.prepare_trials();
            return (!self.trials.is_empty()).then_some(Step::Strict);
        }
        next
    }

    /// The list of tools is complete: what only reads is called too, where that is wanted, before
    /// anything that cleans up.
    pub(super) fn listed(&mut self) {
        let read_only = std::mem::take(&mut self.tools.read_only).into_iter();
        let read_only = read_only.map(|name| ToolCall::new(name, Map::new()));
        let calls = &mut self.plan.calls;
        let at = calls.iter().position(|call| call.cleanup);
        let at = at.unwrap_or(calls.len());
        calls.splice(at..at, read_only);
        if self.plan.keep_listing {
            self.findings.listing = Some(self.findings.collector.complete());
        }
    }

    fn wants(&self, step: Step) -> bool {
        let walks = |list, announced| announced && self.plan.lists.contains(&list);
        let Announced {
            tools,
            resources,
            prompts,
        } = self.announced;
        match step {
            Step::ToolsList => tools || !self.plan.expect.tools.is_empty(),
            Step::ResourcesList => walks(ListKind::Resources, resources),
            Step::ResourceTemplatesList => walks(ListKind::ResourceTemplates, resources),
            Step::PromptsList => walks(ListKind::Prompts, prompts),
            Step::ToolsCall => self.next_call < self.plan.calls.len(),
            Step::Subscribe => {
                let is_modern = self.dialect.era == Era::Modern;
                let is_http_sse = self.dialect.transport == Transport::HttpSse;
                (self.plan.subscribe && is_modern) || (self.plan.idle.is_some() && !is_http_sse)
            }
            // Before the first trial there are none yet.
            Step::Origin | Step::Strict => {
                let begun = self.findings.steps.iter().any(|s| s.step == step);
                let is_wanted = if step == Step::Origin {
                    !self.plan.expect.origin.is_empty()
                } else {
                    self.plan.profile == Profile::Strict
                };
                is_wanted && !self.spares && (!begun || !self.trials.is_empty())
            }
            Step::Authorize
            | Step::Stream
            | Step::Discover
            | Step::Initialize
            | Step::Initialized
            | Step::Ping
            | Step::Close => false,
        }
    }

    /// Notes the head of the running step's response.
    pub(super) fn note_head(&mut self, head: &Head, now: Instant) {
        let Some(running) = self.running.as_mut() else {
            return;
        };
        running.timer.enter(Phase::Receive, now);
        running.http_status = Some(head.status.as_u16());
        running.content_type = head.media_type().map(|media| model::text::line(&media, 64));
        let began = self.deadline.checked_sub(self.plan.total_timeout);
        let spent = began.map_or(Duration::ZERO, |began| now.saturating_duration_since(began));
        let wall = self.plan.wall.map(|wall| wall + spent);
        let retry_after = retry_after(head, wall);
        if !head.is_success() && retry_after.is_some() {
            self.findings.retry_after = retry_after;
        }
        self.note_session(head);
        self.examine_buffering(head);
    }

    /// Event streams of the modern era should tell proxies to pass each event on at once. Which era it is, nobody
    /// knows at the head of `discover`; and what answers a request that is wrong on purpose, no client meets.
    fn examine_buffering(&mut self, head: &Head) {
        let is_usual = |it: &&Running| it.step != Step::Discover && it.trial.is_none();
        let is_wanted = self.plan.profile == Profile::Strict && self.dialect.era == Era::Modern;
        if let Some(running) = self.running.as_ref().filter(is_usual)
            && is_wanted
            && head.is_success()
            && running.content_type.as_deref() == Some("text/event-stream")
        {
            let said = head.header("x-accel-buffering");
            let holds = said.is_some_and(|said| said.eq_ignore_ascii_case("no"));
            let detail = "an event stream comes without `X-Accel-Buffering: no`; send it, unless an nginx on the way took it out";
            self.findings
                .demand(holds, CheckId::HttpXAccel, running.step, detail);
        }
    }
}

/// `now + time`, or a day from now where the sum does not exist.
pub(super) fn after(now: Instant, time: Duration) -> Instant {
    now.checked_add(time)
        .unwrap_or_else(|| now + Duration::from_secs(86_400))
}

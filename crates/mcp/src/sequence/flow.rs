//! Starts and ends steps, and decides their order.

use std::time::{Duration, Instant};

use model::report::StepReport;
use model::{CheckId, Era, ListKind, Phase, Profile, Reason, Step, Transport};
use serde_json::Map;

use super::depth::Depth;
use super::evidence::{Answer, RawResponse};
use super::listener::ListenerRole;
use super::redirect::Route;
use super::requests::ExtraParams;
use super::{Detection, RunningStep, Sequence};
use crate::exchange::{Command, Head};
use crate::limits::MAX_DETAIL_CHARS;
use crate::plan::ToolCall;
use crate::reply::Reader;
use crate::results::Announced;
use crate::retry_after::retry_after;
use crate::timing::Timer;

impl Sequence {
    /// Returns the timeout for a step.
    const fn timeout(&self, step: Step) -> Duration {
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

    /// Returns the deadline for a step that starts at `now`.
    pub(super) fn step_deadline(&self, step: Step, now: Instant) -> Instant {
        let call = self.plan.calls.get(self.next_call);
        let is_cleanup = step == Step::ToolsCall && call.is_some_and(|call| call.cleanup);
        let left = self.deadline.saturating_duration_since(now);
        let latest = if self.teardown.is_closing || self.teardown.is_cleaning_up {
            self.teardown.deadline()
        } else if is_cleanup {
            Some(self.deadline.max(self.cleanup_deadline_from(now)))
        } else if matches!(self.detection, Detection::Running) {
            // A modern server may hang on this request, so reserve time for its own era.
            Some(after(now, left / 6 * 5))
        } else if step == Step::Discover && self.may_change_era() {
            // A legacy server may hang on this request, so reserve time for its own era.
            Some(after(
                now,
                (self.plan.total_timeout / 3 * 2).min(left / 10 * 9),
            ))
        } else if step == Step::Ping {
            // Clients do not send this request, so reserve time for those that they do send.
            Some(after(now, left / 2))
        } else {
            Some(self.deadline)
        };
        let deadline = after(now, self.timeout(step));
        latest.map_or(deadline, |latest| deadline.min(latest))
    }

    /// Starts a step and sends its first request.
    pub(super) fn start(&mut self, step: Step, now: Instant) {
        if let Some(stream) = self.stream.as_mut() {
            stream.reader.reset_counts();
            stream.reader.set_awaits_call(step == Step::ToolsCall);
        }
        self.refused_request = None;
        self.protocol.declares_elicitation = super::input::has_answers(&self.plan);
        self.list_changes.is_announced &= step != Step::ToolsList;
        let deadline = self.step_deadline(step, now);
        let call = self.plan.calls.get(self.next_call);
        let call = call.filter(|_| step == Step::ToolsCall);
        let tool = call.map(|call| call.name.clone());
        if tool.is_some() {
            self.called.push(self.next_call);
        }
        let tool = tool.or_else(|| Some(self.next_read(step)?.name.clone()));
        let trial = matches!(step, Step::Origin | Step::Strict)
            .then(|| self.trials.pop_front())
            .flatten();
        let (request, id, expect) = match &trial {
            Some(trial) => (trial.request.clone(), trial.id, trial.expect()),
            None => self.request(step, ExtraParams::Empty),
        };
        let exchange = self.exchange_id();
        self.running = Some(RunningStep {
            step,
            tool,
            exchange,
            id,
            route: Route::new(request.clone()),
            listener: ListenerRole::Idle,
            reader: Reader::new(expect, step),
            timer: Timer::default(),
            started: now,
            deadline,
            body_deadline: None,
            exchanges: 1,
            untimed_exchanges: 0,
            http_status: None,
            content_type: None,
            rpc_code: None,
            answer: Answer::Missing,
            session: None,
            is_open: true,
            trial,
            resume: None,
            resumes: 0,
            progress: None,
            idle_since: None,
            awaiting_end_since: None,
        });
        if !(step == Step::Subscribe && self.adopt_listener(now)) {
            self.send(exchange, request, expect);
        }
    }

    /// Ends the current step successfully.
    pub(super) fn succeed(&mut self, detail: Option<String>, now: Instant) {
        self.end_step(None, detail, now);
    }

    /// Ends the current step, releases or aborts its exchange and records its report.
    pub(super) fn end_step(
        &mut self,
        failed: Option<Reason>,
        detail: Option<String>,
        now: Instant,
    ) {
        let Some(mut running) = self.running.take() else {
            return;
        };
        self.settle_cookies(running.step, failed.is_none());
        if let Some(response) = failed.and_then(|_| RawResponse::of(&running)) {
            let index = self.findings.steps.len();
            self.findings.responses.insert(index, response);
        }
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
        let call = (running.step == Step::ToolsCall)
            .then(|| self.call_number())
            .flatten();
        let detail = match (&running.tool, self.next_read(running.step)) {
            (Some(name), Some(read)) => detail.map(|it| format!("{it} ({} {name})", read.method())),
            (Some(_), None) => detail.map(|detail| self.with_call_number(detail)),
            (None, _) => detail,
        };
        if let Some(ttfb) = running.timer.ttfb() {
            self.findings.record_ttfb(running.step, ttfb);
        }
        let phases_us = running.timer.micros();
        self.findings.steps.push(StepReport {
            step: running.step,
            tool: running.tool.map(|tool| model::text::line(&tool, 128)),
            total_us: phases_us.values().sum(),
            phases_us,
            warm: running.timer.is_warm(),
            exchanges: running.exchanges,
            untimed_exchanges: running.untimed_exchanges,
            http_status: running.http_status,
            content_type: running.content_type,
            rpc_code: running.rpc_code,
            failed_phase,
            reason: failed,
            detail: detail.map(|detail| model::text::line(&detail, MAX_DETAIL_CHARS)),
            quote: None,
            call,
        });
    }

    /// Starts the step that follows `step`.
    pub(super) fn advance(&mut self, step: Step, now: Instant) {
        if self.teardown.is_cleaning_up {
            // The probe has failed, so only the remaining cleanup calls run.
            return self.clean_up(now);
        } else if step == Step::ToolsList && self.settle_tool_list(now) {
            return;
        }
        let next = match step {
            _ if self.depth == Depth::FirstRequest => None,
            Step::Stream => Some(Step::Initialize),
            Step::Initialize => Some(Step::Initialized),
            Step::Initialized | Step::Ping if self.needs_ping(now) => Some(Step::Ping),
            Step::Discover
            | Step::Initialized
            | Step::Ping
            | Step::ToolsList
            | Step::ResourcesList
            | Step::ResourceTemplatesList
            | Step::PromptsList
            | Step::ToolsCall
            | Step::Subscribe
            | Step::Origin
            | Step::Strict => self.next_main_step(step),
            // The driver handles authorization, and nothing follows `close`.
            Step::Authorize | Step::Close => None,
        };
        match next {
            Some(Step::ToolsCall)
                if self.skip_paused_calls(now) || self.reject_invalid_tool(now) => {}
            // Cleanup calls used up the total timeout, so skip the optional steps.
            Some(Step::Subscribe | Step::Origin | Step::Strict) if now >= self.deadline => {
                self.close(now);
            }
            Some(next) => self.start(next, now),
            None if step == Step::Close => {}
            None => self.close(now),
        }
    }

    /// Returns the step that follows `step` once the handshake is complete.
    ///
    /// Tools are listed if the server announces them or the user expects some. Configured calls are
    /// made even if the list was skipped.
    fn next_main_step(&mut self, step: Step) -> Option<Step> {
        const MAIN_STEPS: [Step; 8] = [
            Step::ToolsList,
            Step::ResourcesList,
            Step::ResourceTemplatesList,
            Step::PromptsList,
            Step::ToolsCall,
            Step::Subscribe,
            Step::Origin,
            Step::Strict,
        ];
        let repeats = matches!(
            step,
            Step::ResourcesList | Step::PromptsList | Step::ToolsCall | Step::Origin | Step::Strict
        );
        let done = MAIN_STEPS.iter().position(|known| *known == step);
        let from = done.map_or(0, |done| done + usize::from(!repeats));
        if done.is_none() && !self.should_run(Step::ToolsList) {
            // Treat a server without tools as having a complete, empty list.
            self.finish_tool_list();
        }
        let next = MAIN_STEPS[from..]
            .iter()
            .copied()
            .find(|next| self.should_run(*next));
        if next == Some(Step::Origin) && step != Step::Origin {
            self.prepare_origins();
        }
        if next == Some(Step::Strict) && step != Step::Strict {
            self.prepare_trials();
            return (!self.trials.is_empty()).then_some(Step::Strict);
        }
        next
    }

    /// Finishes the tool list. Inserts calls to the selected read-only tools before the first
    /// cleanup call, and stores the listing if the plan requests it.
    pub(super) fn finish_tool_list(&mut self) {
        let read_only = std::mem::take(&mut self.tools.read_only).into_iter();
        let read_only = read_only.map(|name| ToolCall::new(name, Map::new()));
        let calls = &mut self.plan.calls;
        let at = calls.iter().position(|call| call.cleanup);
        let at = at.unwrap_or(calls.len());
        calls.splice(at..at, read_only);
        self.plan_widget_reads();
        if self.plan.keep_listing {
            self.findings.listing = Some(self.findings.collector.complete());
        }
    }

    fn should_run(&self, step: Step) -> bool {
        let reads = |list, announced| {
            announced && self.plan.lists.contains(&list) && !self.findings.lists.contains_key(&list)
        };
        let Announced {
            tools,
            resources,
            prompts,
            ..
        } = self.announced;
        match step {
            _ if self.next_read(step).is_some() => true,
            Step::ToolsList => tools || !self.plan.expect.tools.is_empty(),
            Step::ResourcesList => reads(ListKind::Resources, resources),
            Step::ResourceTemplatesList => reads(ListKind::ResourceTemplates, resources),
            Step::PromptsList => reads(ListKind::Prompts, prompts),
            Step::ToolsCall => self.next_call < self.plan.calls.len(),
            Step::Subscribe => {
                let is_modern = self.protocol.era == Era::Modern;
                let is_http_sse = self.protocol.transport == Transport::HttpSse;
                (self.plan.subscribe && is_modern) || (self.plan.idle.is_some() && !is_http_sse)
            }
            // The queue is only filled when the step begins, so an empty queue may mean "not
            // started".
            Step::Origin | Step::Strict => {
                let begun = self.findings.steps.iter().any(|s| s.step == step);
                let is_wanted = if step == Step::Origin {
                    !self.plan.expect.origin.is_empty()
                } else {
                    self.plan.profile == Profile::Strict
                };
                is_wanted && !self.skips_trials && (!begun || !self.trials.is_empty())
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

    /// Records the status, content type, `Retry-After`, quota and session id of the current response.
    pub(super) fn record_head(&mut self, head: &Head, now: Instant) {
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
        self.findings.quota.record(head, wall);
        self.findings.record_date(head, now);
        self.record_session(head);
        self.store_cookies(head);
        self.check_buffering_header(head);
    }

    /// Checks that a modern event stream tells proxies not to buffer it. This skips `discover`,
    /// where the era is not yet known, and trial requests, which real clients never send.
    fn check_buffering_header(&mut self, head: &Head) {
        let is_regular = |it: &&RunningStep| it.step != Step::Discover && it.trial.is_none();
        let is_wanted = self.plan.profile == Profile::Strict && self.protocol.era == Era::Modern;
        if let Some(running) = self.running.as_ref().filter(is_regular)
            && is_wanted
            && head.is_success()
            && running.content_type.as_deref() == Some("text/event-stream")
        {
            let header = head.header("x-accel-buffering");
            let holds = header.is_some_and(|header| header.eq_ignore_ascii_case("no"));
            let detail = "the event stream has no `X-Accel-Buffering: no` header; add it, unless \
                          an nginx proxy is removing it";
            self.findings
                .demand(holds, CheckId::HttpXAccel, running.step, detail);
        }
    }
}

/// Returns `now + time`, or one day from `now` if the sum overflows.
pub(super) fn after(now: Instant, time: Duration) -> Instant {
    now.checked_add(time)
        .unwrap_or_else(|| now + Duration::from_secs(86_400))
}

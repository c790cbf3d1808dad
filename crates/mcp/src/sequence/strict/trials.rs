//! Defines the trials of the strict profile and the response that each one expects.

use std::collections::VecDeque;

use http::header::{ACCEPT, ORIGIN};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use model::{CheckId, Era, Revision, Step, Transport};
use serde_json::{Map, Value};

use super::super::Sequence;
use super::Trial;
use crate::exchange::Request;
use crate::request::{META_VERSION, METHOD, PROTOCOL_VERSION, SESSION_ID};
use crate::results;

/// A version that is older than every published revision.
const PAST_VERSION: &str = "1900-01-01";
/// A version that is newer than every published revision.
const FUTURE_VERSION: &str = "2099-01-01";
/// An origin that cannot exist, because `.invalid` is reserved (RFC 6761).
const FORGED_ORIGIN: HeaderValue = HeaderValue::from_static("https://origin.invalid");

impl Sequence {
    /// Queues the trials that apply to the negotiated revision.
    pub(in super::super) fn prepare_trials(&mut self) {
        if self.protocol.transport == Transport::HttpSse {
            return;
        }
        let mut trials = match self.protocol.era {
            Era::Modern => self.modern_trials(),
            Era::Legacy => self.legacy_trials(),
        };
        if self.protocol.revision >= Some(Revision::V2025_11_25) {
            let mut forged =
                self.valid_trial(CheckId::HttpOrigin403, "request with a forged Origin");
            forged.request.headers.insert(ORIGIN, FORGED_ORIGIN);
            forged.accepts = |answer| answer.status == 403;
            trials.push_back(forged);
        }
        let mut json_only = self.valid_trial(
            CheckId::HttpAccept406,
            "request that accepts only application/json",
        );
        let json = HeaderValue::from_static("application/json");
        json_only.request.headers.insert(ACCEPT, json);
        json_only.accepts = |answer| {
            let is_json = answer.media.as_deref() == Some("application/json");
            answer.status == 406 || (answer.status == 200 && is_json)
        };
        trials.push_back(json_only);
        if self.findings.tools.is_some() {
            trials.push_back(self.list_again());
        } else if !self.announced.tools && self.plan.expect.tools.is_empty() {
            trials.push_back(self.list_unannounced());
        }
        let mut termination = self.valid_trial(CheckId::SseTerminated, "stream termination");
        termination.checks_stream_end = true;
        trials.push_back(termination);
        self.trials = trials;
    }

    fn modern_trials(&mut self) -> VecDeque<Trial> {
        let mut version =
            self.valid_trial(CheckId::VerUnsupported400, "request for version 1900-01-01");
        set_header(&mut version.request, PROTOCOL_VERSION, PAST_VERSION);
        set_body(&mut version.request, |body| {
            body["params"]["_meta"][META_VERSION] = PAST_VERSION.into();
        });
        version.accepts = |answer| {
            let data = answer.error.map(|error| &error.data);
            let lists_versions =
                |data: &Value| data["supported"].is_array() && data["requested"] == PAST_VERSION;
            answer.is_status_and_code(400, -32022) && data.is_some_and(lists_versions)
        };
        let mut mismatch = self.valid_trial(
            CheckId::VerMismatch400,
            "Mcp-Method that does not match the body",
        );
        set_header(&mut mismatch.request, METHOD, "tools/list");
        mismatch.accepts = |answer| answer.is_status_and_code(400, -32020);
        let mut method = self.valid_trial(CheckId::VerMethod404, "request for an unknown method");
        set_header(&mut method.request, METHOD, "parallax/unknown");
        set_body(&mut method.request, |body| {
            body["method"] = "parallax/unknown".into();
        });
        method.accepts = |answer| answer.is_status_and_code(404, -32601);
        let mut meta = self.valid_trial(CheckId::VerMeta400, "request without _meta");
        set_body(&mut meta.request, |body| {
            body["params"] = Value::Object(Map::new());
        });
        meta.accepts = |answer| answer.is_status_and_code(400, -32602);
        let get = self.bodyless_trial(CheckId::HttpGetDelete405, "GET", Method::GET, |answer| {
            answer.status == 405
        });
        let delete = self.bodyless_trial(
            CheckId::HttpGetDelete405,
            "DELETE",
            Method::DELETE,
            |answer| answer.status == 405,
        );
        [version, mismatch, method, meta, get, delete].into()
    }

    fn legacy_trials(&mut self) -> VecDeque<Trial> {
        let mut trials = VecDeque::new();
        if self.listener.was_accepted() {
            self.findings.pass(CheckId::HttpGet405OrSse);
        }
        if !self.listener.may_be_accepted() {
            trials.push_back(self.bodyless_trial(
                CheckId::HttpGet405OrSse,
                "GET",
                Method::GET,
                |answer| {
                    let is_stream = answer.media.as_deref() == Some("text/event-stream");
                    answer.status == 405 || (answer.status == 200 && is_stream)
                },
            ));
        }
        if self.protocol.revision >= Some(Revision::V2025_06_18) {
            // An unknown method can break an older server for all its users.
            let mut method =
                self.valid_trial(CheckId::VerMethod404, "request for an unknown method");
            set_body(&mut method.request, |body| {
                body["method"] = "parallax/unknown".into();
            });
            method.accepts = |answer| answer.has_code(-32601);
            trials.push_back(method);

            let mut version = self.valid_trial(
                CheckId::VerHeaderBad400,
                "request with version header 1900-01-01",
            );
            set_header(&mut version.request, PROTOCOL_VERSION, PAST_VERSION);
            version.accepts = |answer| answer.status == 400;
            trials.push_back(version);
        }
        if self.protocol.session.is_some() {
            let mut missing =
                self.valid_trial(CheckId::SessRequired400, "request without a session id");
            missing.request.headers.remove(SESSION_ID);
            missing.accepts = |answer| answer.status == 400;
            trials.push_back(missing);
            let mut unknown = self.valid_trial(
                CheckId::SessUnknown404,
                "request with an unknown session id",
            );
            set_header(
                &mut unknown.request,
                SESSION_ID,
                "00000000-0000-4000-8000-000000000000",
            );
            unknown.accepts = |answer| answer.status == 404;
            trials.push_back(unknown);
        }
        trials.push_back(self.unknown_revision());
        trials
    }

    /// Creates an `initialize` trial that offers an unknown revision. The server must respond with
    /// a revision that it supports (2025-11-25 basic/lifecycle, "Version Negotiation"). Testing
    /// this requires a second handshake.
    fn unknown_revision(&mut self) -> Trial {
        let mut trial = self.valid_trial(
            CheckId::InitVersionEcho,
            "initialize with version 2099-01-01",
        );
        let params = self.protocol.initialize_params(Revision::NEWEST_LEGACY);
        trial.request = self.protocol.message(Step::Initialize, trial.id, params);
        set_body(&mut trial.request, |body| {
            body["params"]["protocolVersion"] = FUTURE_VERSION.into();
        });
        trial.opens_session = true;
        trial.accepts = |answer| {
            let chosen = answer.result.and_then(|it| it["protocolVersion"].as_str());
            let known = chosen.and_then(|chosen| chosen.parse::<Revision>().ok());
            answer.status == 200 && known.is_some_and(|known| known.era() == Era::Legacy)
        };
        trial
    }

    /// Creates a trial that requests the first page of tools again and expects the same order.
    fn list_again(&mut self) -> Trial {
        let mut trial = self.valid_trial(
            CheckId::ListOrderStable,
            "second tools/list, to compare the order",
        );
        trial.request = self.protocol.message(Step::ToolsList, trial.id, Map::new());
        trial.accepts = |answer| {
            let order = answer.result.and_then(results::order_hash);
            order.is_some() && order == answer.order
        };
        trial
    }

    /// Creates a trial that looks for unannounced tools. A server with tools must announce the
    /// capability, or clients will not list them (server/tools, "Capabilities").
    fn list_unannounced(&mut self) -> Trial {
        let description = "tools/list, although no tools are announced";
        let mut trial = self.valid_trial(CheckId::CapabilityTruth, description);
        trial.request = self.protocol.message(Step::ToolsList, trial.id, Map::new());
        trial.requires_response = false;
        trial.accepts = |answer| {
            let tools = answer.result.and_then(|it| it["tools"].as_array());
            tools.is_none_or(Vec::is_empty)
        };
        trial
    }
}

fn set_header(request: &mut Request, name: HeaderName, value: &'static str) {
    let headers: &mut HeaderMap = &mut request.headers;
    headers.insert(name, HeaderValue::from_static(value));
}

fn set_body(request: &mut Request, change: impl FnOnce(&mut Value)) {
    if let Ok(mut body) = serde_json::from_slice(&request.body) {
        change(&mut body);
        request.body = body.to_string().into_bytes();
    }
}

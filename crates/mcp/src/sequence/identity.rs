//! Identifies the server instance and version behind each result.
//!
//! Instance names come from JSON paths that the user configures. A modern server includes its
//! version in every result (2026-07-28 basic, `_meta`).

use model::report::ServerInfo;
use model::{CheckId, Step, instance, instance_name};
use serde_json::Value;

use super::Sequence;
use crate::results;

impl Sequence {
    /// Records the instance name and server version found in a result.
    pub(super) fn identify(&mut self, step: Step, result: &Value) {
        let spec = &self.plan.instance;
        let info = results::server_info_value(step, result);
        let call_result = (step == Step::ToolsCall).then_some(result);
        for (path, document) in [(&spec.server, info), (&spec.result, call_result)] {
            if let (Some(path), Some(document)) = (path, document)
                && let Some(name) = instance_name(path, document, &mut self.path_budget)
            {
                instance::add(&mut self.findings.instances, name);
            }
        }
        if let Some(reported) = results::server_info(info) {
            self.compare_server(step, reported);
        }
    }

    /// Compares a result's `serverInfo` with the handshake's. They can differ within one probe when
    /// a load balancer sends each request to a different replica.
    fn compare_server(&mut self, step: Step, reported: ServerInfo) {
        let is_handshake = matches!(step, Step::Discover | Step::Initialize);
        let Some(first) = self.findings.server.as_ref().filter(|_| !is_handshake) else {
            return;
        };
        // Some SDKs report their version only once and leave it empty elsewhere.
        if reported.version.is_empty() || first.version.is_empty() {
            return;
        }
        let id = CheckId::ServerUniform;
        if *first == reported {
            return self.findings.pass(id);
        }
        let (before, now) = (describe(first), describe(&reported));
        let detail = format!("mixed rollout: responses came from both {before} and {now}");
        self.findings.violate(id, step, detail);
        let others = &mut self.findings.more_servers;
        if !others.contains(&reported) && others.len() < instance::MAX_OTHERS {
            others.push(reported);
        }
    }
}

fn describe(server: &ServerInfo) -> String {
    let text = format!("{} {}", server.name, server.version);
    model::text::line(&text, 60)
}

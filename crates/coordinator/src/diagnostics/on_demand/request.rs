//! Sends an on-demand probe to one agent and waits for its response.

use model::regional::{Absence, NoReport};
use model::{Report, TargetUrl};
use rpc::v1;
use rpc::v1::watch_response::Message;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{OnDemand, OnDemandRunner, PendingRequest, response};
use crate::fleet::commands::Commands;

impl OnDemandRunner {
    /// Sends the request to an agent and waits until it responds, disconnects or times out.
    pub(super) async fn ask(
        &self,
        agent: &str,
        request: &v1::OnDemandRequest,
        url: &TargetUrl,
        deadline: Instant,
    ) -> Result<Report, NoReport> {
        let lost = |detail: &str| NoReport::new(Absence::AgentLost, format!("{agent} {detail}"));
        let (response_tx, response_rx) = oneshot::channel();
        let guard = CancelOnDrop {
            runs: &self.on_demand,
            commands: &self.commands,
            key: (agent.to_owned(), request.run_id.clone()),
        };
        {
            // Hold the lock while sending, so that the request is registered before its response or
            // the end of the stream can be handled.
            let mut state = self.on_demand.lock();
            let sent = self
                .commands
                .send_on_demand(agent, Message::OnDemand(request.clone()));
            let stream =
                sent.ok_or_else(|| lost("has disconnected or is not accepting commands"))?;
            let waiting = PendingRequest {
                stream,
                response_tx,
            };
            state.waiting.insert(guard.key.clone(), waiting);
        }
        tokio::select! {
            () = self.shutdown.cancelled() => {
                Err(NoReport::new(Absence::AgentLost, "the coordinator is shutting down"))
            }
            ended = tokio::time::timeout_at(deadline, response_rx) => match ended {
                Ok(Ok(result)) => {
                    let report = response::read(result.clone(), url)?;
                    self.on_demand.tools.record(&result);
                    Ok(report)
                }
                Ok(Err(_)) => Err(lost("disconnected before it responded")),
                Err(_) => {
                    let detail = format!("{agent} did not respond in time");
                    Err(NoReport::new(Absence::Timeout, detail))
                }
            },
        }
    }
}

/// Cancels the probe on the agent if it is dropped before the agent has responded.
struct CancelOnDrop<'a> {
    runs: &'a OnDemand,
    commands: &'a Commands,
    key: (String, String),
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        let waiting = self.runs.lock().waiting.remove(&self.key);
        if waiting.is_some() {
            let (agent, run_id) = &self.key;
            let cancel = v1::OnDemandCancel {
                run_id: run_id.clone(),
            };
            // A disconnected agent has already cancelled the probe itself.
            let _ = self
                .commands
                .send_on_demand(agent, Message::OnDemandCancel(cancel));
        }
    }
}

//! Reports the faults that the probe worked around, so that no second attempt is silent.

use model::{CheckId, Client, Severity, Step};

use super::Sequence;
use crate::exchange::ExchangeId;

/// A fault that the probe worked around. It is not reported if the probe fails anyway, because the
/// workaround then proves nothing about the cause.
#[derive(Debug)]
pub(super) struct Workaround {
    /// The clients that have no such workaround. Empty if the fault does not always affect them.
    clients: &'static [Client],
    check: CheckId,
    step: Step,
    detail: String,
}

impl Sequence {
    /// Records that the driver repeated a request because a reused connection closed without a
    /// response. This degrades the probe, because the official SDK clients do not repeat it.
    pub fn handle_retry(&mut self, exchange: ExchangeId) {
        let Some(running) = self.running.as_mut().filter(|r| r.exchange == exchange) else {
            return;
        };
        running.exchanges += 1;
        // Clients send no `ping`, and send `server/discover` on a new connection.
        let affects_clients = !matches!(running.step, Step::Ping | Step::Discover);
        if running.id.is_some() && running.trial.is_none() && affects_clients {
            let step = running.step;
            let detail = format!(
                "the server closed a reused connection instead of responding to {step}; the \
                 probe's second attempt succeeded, but TypeScript and Python SDK clients make none"
            );
            self.degrade_later(&[], CheckId::HttpStatus, step, detail);
        }
    }

    /// Degrades the probe when it finishes, unless it fails. `clients` are reported as broken.
    pub(super) fn degrade_later(
        &mut self,
        clients: &'static [Client],
        check: CheckId,
        step: Step,
        detail: String,
    ) {
        self.workarounds.push(Workaround {
            clients,
            check,
            step,
            detail,
        });
    }

    pub(super) fn report_workarounds(&mut self) {
        if self.findings.failure.is_some() {
            return;
        }
        let findings = &mut self.findings;
        for it in self.workarounds.drain(..) {
            if it.clients.is_empty() {
                findings.violate_mildly(it.check, Severity::Degrade, it.step, it.detail);
            } else {
                findings.break_clients(it.clients, it.check, it.step, it.detail);
            }
        }
    }
}

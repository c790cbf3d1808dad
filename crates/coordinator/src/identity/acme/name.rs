//! Maintains the certificate of one name.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use instant_acme::{CertificateIdentifier, Error};
use parking_lot::Mutex;
use telemetry::clock::wall;

use super::resolver::Issued;
use super::schedule::Schedule;
use super::transport::Transport;
use super::{Renewal, Shared, order};

/// The timeout of one attempt to obtain a certificate.
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct NameRenewer {
    domain: String,
    shared: Arc<Shared>,
    schedule: Schedule,
    /// Identifies the present certificate to the CA.
    id: Option<CertificateIdentifier<'static>>,
    /// A certificate and key that are in use but not yet on disk.
    unsaved: Option<String>,
    health: Arc<Mutex<Renewal>>,
}

impl NameRenewer {
    /// Loads the stored certificate, and continues a pause that the CA requested before a restart.
    pub(super) fn new(domain: &str, shared: &Arc<Shared>, health: &Arc<Mutex<Renewal>>) -> Self {
        let mut renewer = Self {
            domain: domain.to_owned(),
            shared: Arc::clone(shared),
            schedule: Schedule::default(),
            id: None,
            unsaved: None,
            health: Arc::clone(health),
        };
        if let Some(issued) = shared.enrolment.load_certificate(domain) {
            renewer.serve(issued);
        }
        let now = wall().as_second();
        if let Some(until) = shared
            .enrolment
            .load_pause(domain)
            .filter(|until| *until > now)
        {
            let error = anyhow::anyhow!(
                "the CA requested a pause with Retry-After; to end it early, delete {} and restart",
                shared.enrolment.pause_file(domain).display()
            );
            renewer.record_failure(&error, Some(until - now));
        }
        renewer
    }

    pub(super) async fn run(mut self) {
        loop {
            if self.schedule.retry_in(wall().as_second()) == 0 {
                self.step().await;
            }
            tokio::time::sleep(self.schedule.delay(wall().as_second())).await;
        }
    }

    async fn step(&mut self) {
        self.check_if_due().await;
        let transport = Transport::new(&self.shared.dialer);
        let Err(error) = self.renew_if_due(&transport).await else {
            self.schedule.record_success();
            *self.health.lock() = Renewal::Current;
            return;
        };
        if let Some(seconds) = transport.retry_after() {
            let until = wall().as_second() + seconds;
            if let Err(error) = self.shared.enrolment.save_pause(&self.domain, until).await {
                tracing::warn!(domain = %self.domain, error = line(&error), "acme-domain: cannot store the CA's Retry-After; a restart would ignore it");
            }
        }
        self.record_failure(&error, transport.retry_after());
    }

    /// Requests the CA's renewal information. A failure does not prevent a renewal.
    async fn check_if_due(&mut self) {
        let Some(id) = &self.id else { return };
        if !self.schedule.is_check_due(wall().as_second()) {
            return;
        }
        let transport = Transport::new(&self.shared.dialer);
        let suggestion = match order::suggestion(&self.shared, &transport, id).await {
            Ok(suggestion) => Some(suggestion),
            Err(Error::Unsupported(_)) => None,
            Err(error) => {
                tracing::warn!(domain = %self.domain, error = line(&error.into()), "acme-domain: cannot read the CA's renewal information; the time of renewal is unchanged");
                return self
                    .schedule
                    .record_failed_check(wall().as_second(), transport.retry_after());
            }
        };
        self.schedule
            .record_check(wall().as_second(), suggestion, transport.retry_after());
    }

    async fn renew_if_due(&mut self, transport: &Transport) -> anyhow::Result<()> {
        if self.schedule.is_due(wall().as_second()) {
            let order = Box::pin(order::obtain(
                &self.shared,
                transport,
                &self.domain,
                self.id.clone(),
            ));
            let result = tokio::time::timeout(ORDER_TIMEOUT, order).await;
            self.shared.resolver.end_challenge(&self.domain);
            let pem = result.context("the CA did not finish the order")??;
            let issued =
                Issued::parse(pem.as_bytes()).context("the CA's certificate is invalid")?;
            anyhow::ensure!(
                issued.covers(&self.domain),
                "the CA's certificate is for another name"
            );
            self.serve(issued);
            self.unsaved = Some(pem);
            tracing::info!(domain = %self.domain, "obtained an HTTPS certificate");
        }
        if let Some(pem) = &self.unsaved {
            self.shared
                .enrolment
                .save_certificate(&self.domain, pem)
                .await?;
            self.unsaved = None;
            self.check_if_due().await;
            // Without this, the task would order certificates without a pause.
            anyhow::ensure!(
                !self.schedule.is_due(wall().as_second()),
                "the new certificate is already due for renewal; check this host's clock"
            );
        }
        Ok(())
    }

    fn serve(&mut self, issued: Issued) {
        self.schedule.set_certificate(issued.validity.clone());
        self.id = issued.id();
        self.shared.resolver.serve(&self.domain, issued);
    }

    fn record_failure(&mut self, error: &anyhow::Error, retry_after: Option<i64>) {
        let now = wall().as_second();
        let error = line(error);
        let is_alarming = self.schedule.record_failure(now, retry_after);
        let retry_in_s = self.schedule.retry_in(now);
        tracing::warn!(domain = %self.domain, error, retry_in_s, "acme-domain: cannot update the HTTPS certificate");
        let mut health = self.health.lock();
        // Errors contain the order's ID, so each attempt would otherwise update the incident.
        if !is_alarming || matches!(*health, Renewal::Failing { .. }) {
            return;
        }
        let expiry = self
            .schedule
            .expires_at()
            .and_then(|at| jiff::Timestamp::from_second(at).ok());
        let (verb, effect) = match expiry {
            _ if self.unsaved.is_some() => {
                ("store", "A restart would lose the certificate".to_owned())
            }
            Some(at) => (
                "renew",
                format!("Browsers and the CLI reject the present certificate from {at}"),
            ),
            None => (
                "obtain",
                "Browsers and the CLI cannot connect to this name without it".to_owned(),
            ),
        };
        *health = Renewal::Failing {
            title: format!(
                "Parallax cannot {verb} its HTTPS certificate for {}",
                self.domain
            ),
            summary: format!(
                "{effect}. Agents and alerts still work. Unless the CA requests a pause, the coordinator retries at least daily and after a restart. It logs each error: {error}"
            ),
        };
    }
}

/// Returns an error and its causes as one line of limited length.
fn line(error: &anyhow::Error) -> String {
    model::text::line(&format!("{error:#}"), 600)
}

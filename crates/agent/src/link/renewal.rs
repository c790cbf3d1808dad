//! Renews the agent's certificate for the same key. This happens on schedule, at the coordinator's
//! request, or after the certificate has expired.

use std::time::Duration;

use rpc::v1::enrolment_service_client::EnrolmentServiceClient;
use rpc::{PROTOCOL_VERSION, v1};
use tonic::Status;
use tonic::transport::Channel;

use super::Link;
use super::channel::CONNECT_TIMEOUT;
use crate::identity::{IdentityError, IssuedCertificate};

/// Delay before retrying a renewal. Also the minimum age of a certificate at its scheduled renewal.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(600);

/// Returns a random delay within the period over which the coordinator spreads a requested renewal.
pub(super) fn requested_delay(request: v1::RenewalRequest, random: f64) -> Duration {
    let within = Duration::from_millis(request.within_ms.into());
    within.min(RETRY_DELAY).mul_f64(random.clamp(0.0, 1.0))
}

impl Link {
    /// Returns the time until renewal is due. The wall clock may be wrong, so it is used only for a
    /// certificate that was loaded from disk.
    pub(super) fn renew_in(&self) -> Duration {
        let random = fastrand::f64();
        match self.identity.received_at() {
            Some(received_at) => {
                let age = self.identity.renew_at(random).max(RETRY_DELAY);
                age.saturating_sub(received_at.elapsed())
            }
            None => self.identity.renew_in(wall(), random),
        }
    }

    /// Returns the time until the next renewal, or until the next attempt to save the identity.
    pub(super) fn next_certificate_check(&self) -> Duration {
        let renewal = self.renew_in();
        if self.is_identity_unsaved {
            renewal.min(RETRY_DELAY)
        } else {
            renewal
        }
    }

    /// Retries saving a renewed certificate. Otherwise the agent would present the old one after a
    /// restart, and the coordinator would treat it as a clone.
    pub(super) fn save_identity(&mut self) {
        if let Some(folder) = self
            .config
            .state_dir
            .as_ref()
            .filter(|_| self.is_identity_unsaved)
        {
            match self.identity.save(folder) {
                Ok(()) => {
                    self.is_identity_unsaved = false;
                    tracing::info!("saved the renewed certificate");
                }
                Err(error) => tracing::error!(%error, "cannot save the renewed certificate"),
            }
        }
    }

    /// Obtains a new certificate for the same key. The next connection uses it.
    pub(super) async fn renew(&mut self, channel: Channel) -> Result<(), Status> {
        let internal_error = |error: IdentityError| Status::internal(error.to_string());
        let request = v1::RenewRequest {
            protocol_version: PROTOCOL_VERSION,
            certificate_request: self.identity.request().map_err(internal_error)?,
            generation: self.identity.generation(),
        };
        let mut request = tonic::Request::new(request);
        request.set_timeout(CONNECT_TIMEOUT);
        let response = EnrolmentServiceClient::new(channel).renew(request).await?;
        let response = response.into_inner();
        let mut renewed = self.identity.clone();
        renewed.set_certificate(&IssuedCertificate {
            chain: response.certificate_chain,
            authorities: response.authorities,
            generation: response.generation,
        });
        renewed.tls().map_err(internal_error)?;
        let folder = self.config.state_dir.as_ref();
        let saved = folder.map_or(Ok(()), |folder| renewed.save(folder));
        let is_identity_unsaved = saved.is_err();
        if let Err(error) = saved {
            // Presenting the new certificate now and the old one after a restart would look like a
            // cloned identity. Use an unsaved certificate only if the old one is about to expire.
            if self.identity.remaining_validity(wall()) > 2 * RETRY_DELAY {
                return Err(internal_error(error));
            }
            tracing::error!(%error, "cannot save the renewed certificate");
        }
        (self.identity, self.is_identity_unsaved) = (renewed, is_identity_unsaved);
        tracing::info!(
            generation = self.identity.generation(),
            "certificate renewed"
        );
        Ok(())
    }
}

/// Returns the wall-clock time since the Unix epoch.
fn wall() -> Duration {
    let wall = telemetry::clock::wall().as_millisecond();
    Duration::from_millis(u64::try_from(wall).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use dial::{Dialer, DialerOptions};
    use tokio::sync::{mpsc, watch};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::config::Config;
    use crate::core::tests::config;
    use crate::identity::Identity;
    use crate::identity::tests::identity;
    use crate::link::{Route, SpoolClaim};

    /// Returns a link whose renewed certificate could not be written to `folder`.
    fn link_with_unsaved_identity(folder: &Path) -> Link {
        let config = Config {
            state_dir: Some(folder.to_owned()),
            ..config()
        };
        Link {
            config: Arc::new(config),
            identity: identity(10),
            route: Route {
                dialer: Dialer::new(DialerOptions::default()).unwrap(),
                proxy: None,
            },
            boot_id: String::new(),
            peer_port: 0,
            claim_receiver: watch::channel(SpoolClaim::default()).1,
            relink: Arc::default(),
            watch_receiver: mpsc::channel(1).1,
            events: mpsc::channel(1).0,
            requested_pause_ms: 0,
            is_identity_unsaved: true,
            up_since: None,
        }
    }

    /// Otherwise the agent would present the old certificate after a restart and be locked as a
    /// clone.
    #[tokio::test]
    async fn unsaved_certificate_is_saved_once_the_directory_is_writable() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("state");
        std::fs::write(&folder, "no folder").unwrap();
        let mut link = link_with_unsaved_identity(&folder);
        link.save_identity();
        assert!(link.is_identity_unsaved && link.next_certificate_check() <= RETRY_DELAY);
        std::fs::remove_file(&folder).unwrap();
        std::fs::create_dir(&folder).unwrap();
        let stopping = CancellationToken::new();
        stopping.cancel();
        link.run(stopping).await;
        let stored = Identity::load(&folder).unwrap().unwrap();
        assert_eq!(stored.generation(), 3);
    }

    #[test]
    fn requested_renewals_are_spread_over_the_given_period() {
        let within = |within_ms| v1::RenewalRequest { within_ms };
        assert_eq!(requested_delay(within(4000), 0.25), Duration::from_secs(1));
        assert_eq!(requested_delay(within(4000), 0.0), Duration::ZERO);
        assert_eq!(requested_delay(within(u32::MAX), 1.0), RETRY_DELAY);
    }
}

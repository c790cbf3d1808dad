//! Builds the certificate, the dialers and the single sign-on that the settings describe.

use std::sync::Arc;

use super::config::Config;
use crate::access::sso::Sso;
use crate::access::sso::settings::SingleSignOn;
use crate::identity::acme::Renewer;
use crate::identity::certificates::ApiCertificate;

impl Config {
    pub(super) fn api_certificate(&self) -> anyhow::Result<Option<ApiCertificate>> {
        let Some(acme) = self.acme.clone() else {
            return Ok(self
                .http_tls
                .clone()
                .map(|files| ApiCertificate::Files(files, Arc::clone(&self.upkeep))));
        };
        let renewer = Renewer::new(acme.enrolment, self.outbound_dialer()?, acme.health)?;
        Ok(Some(ApiCertificate::Acme(Box::new(renewer))))
    }

    /// Returns the dialer for monitors' authorization servers.
    pub(super) fn oauth_dialer(&self) -> Result<dial::Dialer, dial::SetupError> {
        self.dialer_through(self.probe_proxy.as_ref())
    }

    /// Returns the dialer for channels, and for the services in the settings.
    pub(super) fn outbound_dialer(&self) -> Result<dial::Dialer, dial::SetupError> {
        self.dialer_through(self.outbound_proxy.as_ref())
    }

    fn dialer_through(
        &self,
        proxy: Option<&agent::ProbeProxy>,
    ) -> Result<dial::Dialer, dial::SetupError> {
        let dialer = self.dialer()?;
        Ok(match proxy {
            Some(proxy) => proxy.attach(dialer),
            None => dialer,
        })
    }

    /// Checks the settings of single sign-on against its issuer.
    pub(super) async fn check_sso(&self, store: &store::DynStore) -> anyhow::Result<()> {
        match self.sso()? {
            Some(sso) => sso.check(store).await.map_err(anyhow::Error::msg),
            None => Ok(()),
        }
    }

    pub(crate) fn sso(&self) -> anyhow::Result<Option<Sso>> {
        let start = |settings: SingleSignOn| {
            Ok(Sso::new(
                settings.0,
                self.external_url.clone(),
                self.outbound_dialer()?,
            ))
        };
        self.sso.clone().map(start).transpose()
    }
}

//! The settings of automatic HTTPS.

use std::sync::Arc;

use url::{Host, Url};

use super::config::{Config, Storage};
use crate::identity::acme::{AcmeHealth, Enrolment};

/// The names for which an ACME certificate authority (RFC 8555) issues HTTPS certificates.
#[derive(Debug, Clone)]
pub struct Acme {
    pub(crate) enrolment: Enrolment,
    pub(crate) health: AcmeHealth,
}

impl Acme {
    /// Agrees to the terms of the CA at `directory`, and turns on HTTPS in `config`. The first of
    /// `domains` becomes the default host of [`Config::external_url`] and [`Config::endpoint`].
    ///
    /// # Errors
    /// Returns a message that names the invalid setting and the fix.
    pub fn accept_terms(
        domains: &[&str],
        directory: &str,
        config: &mut Config,
    ) -> Result<Self, String> {
        let mut names = Vec::new();
        for text in domains {
            let name = domain(text)?;
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let host = names
            .first()
            .ok_or("acme-domain: is not set; give the coordinator's DNS name")?;
        let directory = Url::parse(directory)
            .ok()
            .filter(|it| it.scheme() == "https");
        let directory = directory
            .ok_or("acme-directory: is not an https URL; use the directory URL of your CA")?;
        if config.http_tls.is_some() {
            return Err(
                "acme-domain: cannot be used with http-tls-cert; remove one of them".to_owned(),
            );
        }
        let Storage::Embedded { folder, .. } = &config.storage else {
            return Err("acme-domain: needs --data-dir to store the certificate, because CAs limit requests. In a cluster, let the load balancer obtain it".to_owned());
        };
        if config.external_url.is_none() {
            config.external_url = format!("https://{host}:{}", config.http_listen.port())
                .parse()
                .ok();
        }
        if config.endpoint.is_none() && config.grpc_listen.ip().is_unspecified() {
            config.endpoint = Some(format!("{host}:{}", config.grpc_listen.port()));
        }
        let enrolment = Enrolment::new(names.clone(), directory, folder);
        let file = enrolment.certificate_file(host);
        config.http_tls = Some((file.clone(), file));
        let health = names
            .into_iter()
            .map(|name| (name, Arc::default()))
            .collect();
        Ok(Self { enrolment, health })
    }
}

/// Returns a name as it appears in a certificate.
fn domain(text: &str) -> Result<String, String> {
    let is_label =
        |it: &str| !it.is_empty() && it.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-');
    match Host::parse(text.trim_end_matches('.')) {
        Ok(Host::Domain(name)) if name.split('.').all(is_label) => Ok(name),
        Ok(_) | Err(_) => Err(format!(
            "acme-domain: `{}` is not a DNS name; use one such as mesh.example.com, without a scheme, a port or a wildcard",
            model::text::line(text, 80)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::config::Durability;

    const CA: &str = "https://ca.example/directory";

    fn config() -> Config {
        let storage = Storage::Embedded {
            folder: "data".into(),
            durability: Durability::Process,
        };
        Config::new(
            "0.0.0.0:7443".parse().unwrap(),
            "[::]:443".parse().unwrap(),
            storage,
        )
    }

    #[test]
    fn a_domain_is_enough_for_public_listeners() {
        let mut config = config();
        Acme::accept_terms(&["Bücher.Example.", "status.example"], CA, &mut config).unwrap();
        let config = config.check().unwrap();
        assert_eq!(
            config.external_url.unwrap().as_str(),
            "https://xn--bcher-kva.example/"
        );
        assert_eq!(config.endpoint.unwrap(), "xn--bcher-kva.example:7443");
    }

    #[test]
    fn errors_name_the_setting() {
        let error =
            |name, ca, mut config| Acme::accept_terms(&[name], ca, &mut config).unwrap_err();
        for name in [
            "https://a.example",
            "a.example:443",
            "*.example",
            "192.0.2.1",
            "a..example",
        ] {
            assert!(
                error(name, CA, config()).contains("is not a DNS name"),
                "{name}"
            );
        }
        assert!(error("a.example", "http://ca.example", config()).starts_with("acme-directory: "));
        let mut config = config();
        config.storage = Storage::Memory(store::MemoryStore::new(0));
        assert!(error("a.example", CA, config.clone()).contains("needs --data-dir"));
        config.http_tls = Some(("cert".into(), "key".into()));
        assert!(error("a.example", CA, config).contains("http-tls-cert"));
    }
}

//! The flags for sending notifications through a proxy.

use notify::NotificationProxy;
use url::Host;

// A doc comment would replace the help's summary.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct ProxyArgs {
    /// HTTP proxy for notification channels, such as `http://proxy.example.com:3128`. Private
    /// destinations still require --allow. SMTP never uses the proxy
    #[arg(
        long,
        env = "PARALLAX_NOTIFICATION_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    #[arg(help_heading = "Notifications")]
    notification_proxy: Option<String>,
    /// IP address, or domain with its subdomains, that notifications reach without
    /// --notification-proxy. Can be repeated
    #[arg(
        long,
        env = "PARALLAX_NOTIFICATION_NO_PROXY",
        value_name = "HOST",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Notifications")]
    notification_no_proxy: Vec<String>,
}

impl ProxyArgs {
    /// Returns the proxy, if one is set.
    pub(super) fn check(&self) -> Result<Option<NotificationProxy>, String> {
        let hosts = self.notification_no_proxy.iter().map(|text| text.trim());
        let hosts = hosts.filter(|text| !text.is_empty()).map(host);
        let direct = hosts.collect::<Result<Vec<_>, _>>()?;
        match self.notification_proxy.as_deref().unwrap_or_default() {
            "" if direct.is_empty() => Ok(None),
            "" => Err("notification-no-proxy: has no effect; set --notification-proxy".to_owned()),
            url => match url.parse() {
                Ok(proxy) => Ok(Some(NotificationProxy::new(proxy, direct))),
                Err(error) => Err(format!("notification-proxy: {error}")),
            },
        }
    }
}

fn host(text: &str) -> Result<Host, String> {
    let name = text.trim_start_matches("*.").trim_matches('.');
    let host = text.parse().map(Host::Ipv6).or_else(|_| Host::parse(name));
    host.ok().filter(|_| !name.contains('*')).ok_or_else(|| {
        format!(
            "notification-no-proxy: `{}` is not a host; use an IP address or a domain, without a \
             port or a prefix length",
            model::text::line(text, 64)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_flag_and_not_the_password() {
        let check = |proxy: &str, direct: &[&str]| {
            let args = ProxyArgs {
                notification_proxy: Some(proxy.to_owned()),
                notification_no_proxy: direct.iter().map(|&it| it.to_owned()).collect(),
            };
            args.check()
        };
        assert_eq!(check("", &[""]), Ok(None));
        let hosts = ["*.svc", ".local", "::1", "10.0.0.7"];
        assert!(check("proxy:3128", &hosts).unwrap().is_some());
        for (proxy, host, start) in [
            ("socks5://me:s3cret@proxy", "", "notification-proxy: SOCKS"),
            ("", "svc", "notification-no-proxy: has no effect"),
            ("proxy", "10.0.0.0/8", "notification-no-proxy: `10.0.0.0/8`"),
            ("proxy", "*", "notification-no-proxy: `*`"),
        ] {
            let error = check(proxy, &[host]).unwrap_err();
            assert!(
                error.starts_with(start) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}

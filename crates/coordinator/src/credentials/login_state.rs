//! Reports when a person's login has ended, and when it has just been renewed.

use alerting::Logins;
use auth::renewal::Ms;
use model::monitor::Grant;
use model::{Monitor, MonitorDefinition, MonitorId};

use super::access_log::is_key;
use super::view::ExpirySource;
use super::{Credentials, MonitorCredential, view};
use crate::base::clock::unix_ms;
use crate::base::sync::copy_in_batches;

/// How long a verdict may take to reflect a login, in addition to two probe intervals.
const VERDICT_MARGIN: Ms = 60_000;

/// Returns how long a monitor's verdict may take to reflect a new token.
pub(super) fn verdict_delay(spec: &MonitorDefinition) -> Ms {
    2 * spec.interval.duration().as_secs() * 1000 + VERDICT_MARGIN
}

impl Credentials {
    /// Returns a sentence about why a monitor's login has ended, if it has.
    pub(crate) fn ended_login(&self, id: &MonitorId) -> Option<String> {
        let now = unix_ms(telemetry::clock::wall());
        self.lock().known.get(id)?.ended_login(now)
    }

    /// Returns the lifetime in seconds of a login's only token, unless something else expires first.
    pub(crate) fn login_lifetime(&self, id: &MonitorId) -> Option<i64> {
        let state = self.lock();
        let known = state.known.get(id)?;
        let status = known.status.as_ref()?;

        let expiry = view::earliest_expiry(Some(status), &known.expiries)?;
        let received_at = i64::try_from(status.record.access.as_ref()?.got_at / 1000).ok()?;
        (expiry.of == ExpirySource::AccessToken).then_some(expiry.at - received_at)
    }

    /// Returns the logins that have ended or are new.
    pub(crate) fn logins(&self, now: Ms) -> Logins {
        let name_if_ended = |id: &MonitorId, known: &MonitorCredential| {
            known.ended_login(now).map(|_| id.to_string())
        };
        let ended = copy_in_batches(&self.state, |state| &state.known, name_if_ended);

        let mut state = self.lock();
        state.new_logins.retain(|_, until| *until > now);
        Logins {
            ended: ended.into_iter().flatten().collect(),
            renewed: state.new_logins.clone(),
        }
    }

    /// Records a new login, about which the earlier probes show nothing.
    pub(super) fn record_login(&self, monitor: &Monitor, now: Ms) {
        let mut state = self.lock();
        state.log.clear_rejections(&monitor.id);
        state
            .new_logins
            .insert(monitor.id.to_string(), now + verdict_delay(&monitor.spec));
    }
}

impl MonitorCredential {
    fn ended_login(&self, now: Ms) -> Option<String> {
        let status = self
            .status
            .as_ref()
            .filter(|status| status.grant == Grant::TokenSet)?;
        let record = &status.record;
        if let Some(refused) = &record.refused {
            return Some(format!(
                "Its token cannot be renewed: {}",
                refused.detail.trim_end_matches('.')
            ));
        }

        let has_expired = record.refresh.is_none() && record.access.as_ref()?.ends_at? <= now;
        has_expired
            .then(|| "Its token has expired, and the server issued no refresh token".to_owned())
    }
}

/// Returns a monitor's URL for a command line, unless it may contain a secret or needs quoting.
pub(crate) fn login_url(spec: &MonitorDefinition) -> Option<String> {
    let url = spec.url.as_url();
    let is_plain = url
        .as_str()
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b":/._-".contains(&byte));
    (is_plain && !url.path().split('/').any(is_key)).then(|| url.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_has_no_secret_from_the_url() {
        for (url, is_shown) in [
            ("https://a.example:8443/v1/mcp", true),
            ("https://a.example/mcp?k=1", false),
            ("https://a.example/0123456789abcdef01234567/mcp", false),
            ("https://a.example/a;b", false),
        ] {
            let spec = MonitorDefinition::new(url.parse().unwrap());
            assert_eq!(login_url(&spec).as_deref(), is_shown.then_some(url));
        }
    }
}

//! The logins that API clients have begun, and whose browsers have not returned yet.

use std::collections::BTreeMap;
use std::time::Duration;

use auth::login::Login;
use model::MonitorId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::user_login::LoginClient;

const LIFETIME: Duration = Duration::from_secs(10 * 60);

/// The latest login of each monitor, and when it began.
#[derive(Default)]
pub(crate) struct ApiLogins(Mutex<BTreeMap<MonitorId, (Instant, ApiLogin)>>);

pub(crate) struct ApiLogin {
    /// The ID of the key that began it.
    pub(crate) key: String,
    /// The version of the monitor that it is for.
    pub(crate) generation: u64,
    pub(crate) client: LoginClient,
    pub(crate) login: Login,
}

impl std::fmt::Debug for ApiLogins {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ApiLogins")
    }
}

impl ApiLogins {
    pub(crate) fn insert(&self, monitor: MonitorId, login: ApiLogin) {
        let mut all = self.0.lock();
        all.retain(|_, (began, _)| began.elapsed() < LIFETIME);
        all.insert(monitor, (Instant::now(), login));
    }

    /// Removes and returns the login that `key` began for a monitor.
    pub(crate) fn take(&self, monitor: &MonitorId, key: &str) -> Option<ApiLogin> {
        let mut all = self.0.lock();
        let (began, login) = all.get(monitor)?;
        if login.key != key || began.elapsed() >= LIFETIME {
            return None;
        }
        all.remove(monitor).map(|(_, login)| login)
    }
}

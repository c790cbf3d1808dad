//! The operations that repeat a monitor's login.

use api_types::{SavedServerLogin, ServerLogin, ServerLoginCallback, ServerLoginRequest};

use super::*;
use crate::api::server_logins;

/// Longer than the time that an authorization server has to redeem a code.
const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn operations() -> [Operation; 2] {
    [
        Operation::post("/api/v1/monitors/{id}/logins", Key(Write, MonitorInPath), server_logins::begin)
            .named("beginServerLogin", "Begin to repeat a person's login to a monitor's server. This replaces any earlier one that is in progress.")
            .request_body::<ServerLoginRequest>()
            .timeout(TIMEOUT)
            .response::<ServerLogin>(OK)
            .errors(&[StatusCode::CONFLICT, INVALID]),
        Operation::post("/api/v1/monitors/{id}/login-callbacks", Key(Write, MonitorInPath), server_logins::finish)
            .named("finishServerLogin", "Finish the login that this key began, and store its tokens as the monitor's credential.")
            .request_body::<ServerLoginCallback>()
            .timeout(TIMEOUT)
            .response::<SavedServerLogin>(OK)
            .errors(&[StatusCode::CONFLICT, INVALID]),
    ]
}

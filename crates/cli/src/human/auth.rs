//! Renders the authorization line of a report.

use model::login::is_only_login;
use model::report::{Auth, AuthState};
use model::{Report, Step};

use crate::style::{Canvas, Tone};

/// Describes the server's authentication requirement or the token that was used. Returns an empty
/// string if there is nothing to report.
pub(super) fn render(report: &Report, canvas: Canvas) -> String {
    let Some(auth) = &report.auth else {
        return String::new();
    };
    let (text, tone) = match auth.state {
        AuthState::Authorized => (authorized(auth), Tone::Dim),
        AuthState::WalledHealthy => (requires_authentication(auth), Tone::Good),
        AuthState::WalledMalformed if is_login_check(report) => (
            "requires authentication, and the login check found a problem".to_owned(),
            Tone::Bad,
        ),
        AuthState::WalledMalformed => (
            "requires authentication, but clients cannot discover where to get a token".to_owned(),
            Tone::Bad,
        ),
        // The conclusion already reports the rejection.
        AuthState::Refused => return String::new(),
    };
    super::wrap(&text, canvas.width.saturating_sub(4), |_, line| {
        format!("   {}\n", canvas.paint(tone, line))
    })
}

/// Returns whether the probe went on after the 401, which only a login check does.
fn is_login_check(report: &Report) -> bool {
    is_only_login(report)
        || report
            .failed_step()
            .is_some_and(|it| it.step == Step::Authorize)
}

fn authorized(auth: &Auth) -> String {
    let issuer = auth.issuer.as_deref().unwrap_or("the token endpoint");
    let method = auth
        .client_authentication
        .map_or_else(String::new, |method| format!(" ({method})"));
    #[expect(clippy::cast_precision_loss, reason = "only used for display")]
    let millis = auth.total_us as f64 / 1000.0;
    format!("got a token from {issuer}{method} in {millis:.0} ms (not counted in the probe's time)")
}

fn requires_authentication(auth: &Auth) -> String {
    let detail = auth.detail.as_ref().map(|detail| format!("; {detail}"));
    let detail = detail.unwrap_or_default();
    let Some(issuer) = &auth.issuer else {
        return format!("requires authentication{detail}");
    };

    let scopes = match auth.scopes.as_slice() {
        [] => String::new(),
        scopes => format!(", scopes: {}", scopes.join(" ")),
    };
    format!("requires authentication, correctly advertised: tokens from {issuer}{scopes}{detail}")
}

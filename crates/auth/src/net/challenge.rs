//! The one question that goes to the target itself: how to get in.

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use model::report::AuthStep;
use url::Url;

use super::{Answer, Fault, Net, Outgoing};

/// What names a session (2025-11-25 basic/transports, "Session Management").
pub(super) const SESSION_ID: HeaderName = HeaderName::from_static("mcp-session-id");

impl Net {
    /// Asks the target without a credential, with this body and these headers of MCP, to see its challenge. It
    /// follows the redirect that probes follow, and leaves no session.
    ///
    /// # Errors
    /// Nothing came back.
    pub async fn challenge(&mut self, headers: HeaderMap, body: String) -> Result<Answer, Fault> {
        let question = |url: &Url| {
            let mut outgoing = Outgoing::post(url, "application/json", body.clone());
            outgoing.headers.extend(headers.clone());
            outgoing.wants_body = false;
            outgoing
        };
        let mut url = self.home.target.as_url().clone();
        let mut answer = self.send(AuthStep::Challenge, question(&url)).await?;
        let location = answer.location.as_deref();
        if let Some(other) = self.home.target.redirected(answer.status, location) {
            url = other;
            answer = self.send(AuthStep::Challenge, question(&url)).await?;
        }
        if let Some(session) = answer.session.take() {
            self.close(&url, session).await;
        }
        Ok(answer)
    }

    /// Some SDKs open a session even for a question that they refuse.
    async fn close(&mut self, url: &Url, session: HeaderValue) {
        let delete = Outgoing {
            method: Method::DELETE,
            headers: HeaderMap::from_iter([(SESSION_ID, session)]),
            wants_body: false,
            ..Outgoing::get(url)
        };
        // However it ends, it says nothing of authorization.
        let _ = self.send(AuthStep::Challenge, delete).await;
        self.exchanges.pop();
    }
}

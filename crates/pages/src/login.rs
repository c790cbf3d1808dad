//! The pages that need no session.

use askama::Template;

/// `GET /ui/login?next=PATH`. Its form posts `key`, `stay` and `next` to `/ui/login`.
#[derive(Debug, Clone, Copy, Default, Template)]
#[template(path = "login.html")]
pub struct LoginPage<'a> {
    /// The page to open after logging in. The handler must check that it is a path under `/ui`.
    pub next: &'a str,
    /// Why the previous attempt failed.
    pub error: Option<&'a str>,
    /// The token of a single-use link. If it is set, the page has only a button that posts `token`
    /// and `next` to `/ui/login`, so that a link preview does not use up the link.
    pub token: Option<&'a str>,
    /// The URL that starts single sign-on.
    pub sso_url: Option<&'a str>,
}

/// `GET /ui/invitation?token=`. Its form posts `token` and `stay` to `/ui/invitation`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "invitation.html")]
pub struct InvitationPage<'a> {
    /// The name of the new key.
    pub name: &'a str,
    /// The token in the link.
    pub token: &'a str,
    /// The new key, once the invitation has been accepted.
    pub key: Option<&'a str>,
}

/// The response to a form that has been sent before, once its result is no longer held.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "already_done.html")]
pub struct AlreadyDonePage;

/// The page for a request that failed.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "error.html")]
pub struct ErrorPage<'a> {
    /// The HTTP status.
    pub status: u16,
    /// What failed and how to fix it.
    pub detail: &'a str,
}

impl ErrorPage<'_> {
    const fn title(&self) -> &'static str {
        match self.status {
            401 => "Not logged in",
            403 => "Not allowed",
            404 | 410 => "Not found",
            429 => "Too many requests",
            400..500 => "The request was rejected",
            503 => "Temporarily unavailable",
            _ => "The request failed",
        }
    }
}

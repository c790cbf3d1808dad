//! The fields of a mail server, which an email channel stores as one write-only URL.

use std::num::NonZeroU16;

use pages::Input;
use resource::{Channel, MailOptions};
use serde_json::Value;
use url::{Host, Position, Url, form_urlencoded};

use crate::access::keys::Scope;
use crate::web::client::encode;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};

/// The fields that are not secret.
const VISIBLE: [&str; 4] = ["smtp_host", "smtp_port", "smtp_tls", "smtp_user"];

/// Adds the fields. The stylesheet hides them for other types of channel.
pub(super) fn declare(form: &mut Form<'_>) {
    let modes = options([
        ("", "Automatic"),
        ("starttls", "STARTTLS"),
        ("tls", "TLS"),
        ("none", "None, for a private relay"),
    ]);
    form.row([
        field(
            "smtp_host",
            "Mail server",
            Input::Text,
            "Such as smtp.example.com.",
        ),
        field(
            "smtp_port",
            "Port",
            Input::Text,
            "By default 587, or 465 for TLS, or 25 without encryption.",
        ),
        field(
            "smtp_tls",
            "Encryption",
            Input::Select(modes),
            "Automatic is TLS on port 465, and otherwise STARTTLS.",
        ),
    ]);
    form.row([
        field(
            "smtp_user",
            "User",
            Input::Text,
            "Leave this empty if the server needs no login.",
        ),
        field("smtp_password", "Password", Input::Secret, ""),
        field(
            "smtp_url",
            "Or a connection string",
            Input::Secret,
            "For OAuth. It starts with smtp:// or smtps://.",
        ),
    ]);
    if form.get("type") == "email" {
        form.blame("/url", "smtp_url");
    }
}

/// Returns the URL of a stored email channel. The API hides it, so only an administrator gets it here.
fn stored_url(form: &Form<'_>, stored: &Value) -> Option<Url> {
    if !form.visit.has_scope(Scope::Admin) {
        return None;
    }
    let resources = form.visit.state().resources.snapshot();
    let channel = resources.channels.get(stored["id"].as_str()?)?;
    let Channel::Email(spec) = &channel.spec else {
        return None;
    };
    if stored["generation"] != channel.generation {
        return None;
    }
    Url::parse(spec.url.expose()).ok()
}

fn percent_decode(text: &str) -> String {
    let query = format!("text={}", text.replace('+', "%2B").replace('&', "%26"));
    form_urlencoded::parse(query.as_bytes())
        .map(|(_, value)| value.into_owned())
        .collect()
}

/// Returns the values of the [`VISIBLE`] fields.
fn visible_values(url: &Url) -> [String; 4] {
    let (tls, default_port) = if url.scheme() == "smtps" {
        ("tls", 465)
    } else if MailOptions::parse(url).is_ok_and(|options| options.is_plain) {
        ("none", 587)
    } else {
        ("starttls", 587)
    };
    let mut user = percent_decode(url.username());
    // Some providers use one token as both the user and the password.
    if user == percent_decode(url.password().unwrap_or_default()) {
        user.clear();
    }
    [
        url.host_str().unwrap_or_default().to_owned(),
        url.port().unwrap_or(default_port).to_string(),
        tls.to_owned(),
        user,
    ]
}

/// Fills in the stored server, without its secrets.
pub(super) fn fill(form: &mut Form<'_>, stored: &Value) {
    if let Some(url) = stored_url(form, stored) {
        for (name, value) in VISIBLE.into_iter().zip(visible_values(&url)) {
            form.values.add(name, value);
        }
    }
}

/// Returns `true` if `url` has a password or an OAuth client, and the form shows `user` for it.
fn has_login_of(url: &Url, user: &str) -> bool {
    let [.., shown] = visible_values(url);
    let has_oauth = MailOptions::parse(url).is_ok_and(|options| options.oauth.is_some());
    shown == user && (has_oauth || url.password().is_some())
}

/// Changes the scheme and port of `old`. Its login is never sent to another host, or unencrypted.
fn reuse_login(form: &Form<'_>, old: &Url, scheme: &str, port: u16) -> Result<String, Failure> {
    let host = old.host_str().unwrap_or_default();
    if !host.eq_ignore_ascii_case(form.get("smtp_host")) {
        if MailOptions::parse(old).is_ok_and(|options| options.oauth.is_some()) {
            let detail = "This channel uses OAuth. To change its server, clear these fields and enter the whole URL.";
            return Err(Failure::field("/smtp_host", detail));
        }
        let detail = "Enter the password again, because the mail server has changed.";
        return Err(Failure::field("/smtp_password", detail));
    }
    if form.get("smtp_tls") == "none" {
        let detail = "Choose encryption, because this channel logs in to its server.";
        return Err(Failure::field("/smtp_tls", detail));
    }
    let server = &old[Position::BeforeUsername..Position::AfterHost];
    let query = &old[Position::AfterPath..];
    Ok(format!("{scheme}://{server}:{port}{query}"))
}

/// Returns the server's URL, or `None` to keep the stored one.
pub(super) fn read(
    form: &Form<'_>,
    stored: &Value,
    is_stored: bool,
) -> Result<Option<String>, Failure> {
    let typed = VISIBLE.map(|name| form.get(name));
    let [host, port, tls, user] = typed;
    // A secret from a rejected form cannot be cleared, so the visible fields decide whether it applies.
    let is_empty = [host, port, tls, user, form.get("smtp_password")]
        .concat()
        .is_empty();
    let url = form.secret("smtp_url")?;
    if is_empty && (is_stored || url.is_some()) {
        return Ok(url);
    }
    let old = stored_url(form, stored);
    let password = form.secret("smtp_password")?;
    let is_unchanged = old.as_ref().is_some_and(|old| visible_values(old) == typed);
    if is_unchanged && form.get("smtp_password").is_empty() && (url.is_some() || password.is_none())
    {
        return Ok(url);
    }
    let fail = |pointer, detail| Err(Failure::field(pointer, detail));
    if !form.get("smtp_url").is_empty() {
        return fail("/smtp_url", "Use either this or the separate fields.");
    }
    let Ok(host) = Host::parse(host) else {
        return fail(
            "/smtp_host",
            "Give only the host name, such as smtp.example.com.",
        );
    };
    // Each kind of encryption has its own standard port, so an unchanged one follows a new choice.
    let is_left_over = old
        .as_ref()
        .map(visible_values)
        .is_some_and(|[_, old_port, old_tls, _]| {
            old_port == port
                && old_tls != tls
                && (old_tls == "tls" || tls == "tls")
                && matches!(port, "25" | "465" | "587")
        });
    let port = if is_left_over && !tls.is_empty() {
        ""
    } else {
        port
    };
    let (scheme, default_port, query) = match (tls, port) {
        ("tls", _) | ("", "465") => ("smtps", 465, ""),
        ("none", _) => ("smtp", 25, "?tls=none"),
        _ => ("smtp", 587, ""),
    };
    let port = match port.parse::<NonZeroU16>() {
        Ok(port) => port.get(),
        Err(_) if port.is_empty() => default_port,
        Err(_) => return fail("/smtp_port", "Use a number from 1 to 65535, such as 587."),
    };
    if let Some(old) = &old
        && password.is_none()
        && has_login_of(old, user)
    {
        return reuse_login(form, old, scheme, port).map(Some);
    }
    let login = match (user, password) {
        ("", _) if form.get("smtp_password").is_empty() => String::new(),
        ("", _) => return fail("/smtp_user", "Give the user to whom the password belongs."),
        _ if tls == "none" => return fail("/smtp_tls", "Choose encryption, or remove the user."),
        (_, None) => return fail("/smtp_password", "Give the user's password."),
        (_, Some(password)) => format!("{}:{}@", encode(user), encode(&password)),
    };
    Ok(Some(format!("{scheme}://{login}{host}:{port}{query}")))
}

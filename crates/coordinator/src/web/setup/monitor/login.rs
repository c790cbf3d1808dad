//! Joins a person's login to a monitor's form.

use model::MonitorDefinition;
use model::monitor::{Authorization, Grant, Secret};

use super::{Mode, apply, copy_secrets, new_name, read};
use crate::web::failure::Failure;
use crate::web::form::Form;
use crate::web::setup::oauth::{self, Claim, LOGIN};
use crate::web::setup::trial;
use crate::web::visit::{Page, Visit};

/// Begins a login, after a dry run has shown that the key could save the monitor.
pub(super) async fn begin(form: &mut Form<'_>, mode: Mode<'_>) -> Page {
    form.values.set("credential", LOGIN);
    let mut draft = read(form, mode.stored().map(|stored| &stored.spec))?;
    draft.authorization = Some(Authorization::new(Grant::TokenSet));
    if let Mode::Clone(original) = mode {
        copy_secrets(form, original, &mut draft).await?;
    }

    let (id, generation) = match mode {
        Mode::Edit(stored) => (stored.monitor.id.clone(), form.generation()),
        Mode::Add | Mode::Clone(_) => (new_name(form, &draft.url)?, 0),
    };
    apply(form, &id, &draft, generation, true).await?;
    oauth::begin(form, &draft, None).await
}

/// Makes the return from a login try the server, so that the form has its tools.
pub(super) fn resume(visit: &mut Visit, path: &str) -> Result<(), Failure> {
    let action = if trial::is_possible(visit) {
        "probe"
    } else {
        "continue"
    };
    oauth::resume(visit, path, action)
}

/// Puts the tokens of the form's login into `draft`.
pub(super) async fn add_tokens(
    form: &mut Form<'_>,
    mode: Mode<'_>,
    draft: &mut MonitorDefinition,
) -> Result<Option<Claim>, Failure> {
    if form.get("credential") != LOGIN {
        return Ok(None);
    }
    let Some(login) = oauth::claim(form).await? else {
        let is_kept = draft.authorization.is_some()
            && matches!(mode, Mode::Edit(stored) if stored.spec.url == draft.url);
        if is_kept {
            return Ok(None);
        }
        return Err(Failure::field(
            "/credential",
            "Log in to this server first.",
        ));
    };

    if !login.tokens.is_for(draft.url.as_url()) {
        let detail = "Your login is for another URL, and is never sent to this one. Log in again, or restore the URL.";
        return Err(Failure::field("/url", detail));
    }
    if login.tokens.refresh_token.is_none() && login.tokens.expires_at.is_some() {
        let text = "The server issued no refresh token, so this login will expire. Try again with \"Ask for consent\".";
        form.content.warnings.push(text.to_owned());
    }

    draft.authorization = Some(Authorization {
        tokens: Some(Secret::new(login.tokens.write().expose())),
        ..Authorization::new(Grant::TokenSet)
    });
    Ok(Some(login))
}

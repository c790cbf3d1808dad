//! The logins that no form has saved yet. In a cluster, the leader serves every page, and so has them all.

use std::sync::Arc;
use std::time::Duration;

use auth::login::Login;
use auth::{UserTokens, narrow_scopes, removable_scopes};
use http::StatusCode;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;
use url::Url;

use super::{failure, unknown_login};
use crate::base::token_hash;
use crate::credentials::user_login::LoginClient;
use crate::web::failure::Failure;
use crate::web::fields::Fields;
use crate::web::form::Form;
use crate::web::visit::Visit;

/// How long a person has to log in at the authorization server.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How long the form's values and the tokens are kept.
const LIFETIME: Duration = Duration::from_secs(60 * 60);
/// Each login holds a form of up to 64 KiB.
const MAX_LOGINS: usize = 256;
/// A key's further logins evict its oldest, so that one key cannot fill the table.
const MAX_LOGINS_PER_KEY: usize = 16;

/// The logins, oldest first.
#[derive(Default)]
pub(in crate::web) struct PendingLogins(parking_lot::Mutex<Vec<Arc<Pending>>>);

impl std::fmt::Debug for PendingLogins {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PendingLogins")
    }
}

pub(super) struct Pending {
    /// Unlike `state`, this is unknown to the authorization server.
    pub(super) id: String,
    pub(super) state: String,
    pub(super) client: LoginClient,
    pub(super) form_path: String,
    pub(super) form_values: Fields,
    /// The CSRF token of the session that began it.
    session: String,
    key_name: String,
    began: Instant,
    stage: Arc<Mutex<Stage>>,
}

enum Stage {
    Waiting(Box<Login>),
    Failed(String),
    LoggedIn(Box<UserTokens>),
    Used,
}

/// Exclusive access to a login's tokens, so that a refresh token is never used twice.
pub(in crate::web::setup) struct Claim {
    pub(in crate::web::setup) tokens: UserTokens,
    stage: OwnedMutexGuard<Stage>,
}

impl Claim {
    /// Runs the request that gives the tokens to a monitor. Only its rejection leaves the login usable,
    /// because an interrupted request may have stored them.
    pub(in crate::web::setup) async fn save<T>(
        mut self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let before = std::mem::replace(&mut *self.stage, Stage::Used);
        let result = request.await;
        if result
            .as_ref()
            .is_err_and(|failure| failure.status.is_client_error())
        {
            *self.stage = before;
        }
        result
    }
}

impl PendingLogins {
    pub(super) fn add(
        &self,
        form: &Form<'_>,
        client: LoginClient,
        login: Login,
    ) -> Result<Arc<Pending>, Failure> {
        let new = Arc::new(Pending {
            id: token_hash::new_secret().map_err(Failure::internal)?,
            state: login.state.clone(),
            client,
            form_path: form.content.action.clone(),
            form_values: form.values.clone(),
            session: form.visit.csrf.clone(),
            key_name: form.visit.key.name.clone(),
            began: Instant::now(),
            stage: Arc::new(Mutex::new(Stage::Waiting(Box::new(login)))),
        });

        let mut all = self.current();
        let own = Vec::from_iter((0..all.len()).filter(|at| all[*at].key_name == new.key_name));
        if own.len() >= MAX_LOGINS_PER_KEY {
            all.remove(own[0]);
        }
        if all.len() >= MAX_LOGINS {
            let detail = "Too many logins are in progress. Try again later.";
            return Err(Failure::new(StatusCode::TOO_MANY_REQUESTS, detail));
        }
        all.push(Arc::clone(&new));
        Ok(new)
    }

    pub(super) fn by_id(&self, visit: &Visit, id: &str) -> Option<Arc<Pending>> {
        self.find(visit, |pending| pending.id == id)
    }

    pub(super) fn by_state(&self, visit: &Visit, state: &str) -> Option<Arc<Pending>> {
        self.find(visit, |pending| pending.state == state)
    }

    fn find(&self, visit: &Visit, is_match: impl Fn(&Pending) -> bool) -> Option<Arc<Pending>> {
        self.current()
            .iter()
            .find(|pending| pending.session == visit.csrf && is_match(pending))
            .cloned()
    }

    fn current(&self) -> parking_lot::MutexGuard<'_, Vec<Arc<Pending>>> {
        let mut all = self.0.lock();
        all.retain(|pending| pending.began.elapsed() < LIFETIME);
        all
    }
}

impl Pending {
    /// Returns the authorization URL, while the login waits for its callback.
    pub(super) async fn url(&self) -> Result<Url, Failure> {
        match &*self.stage.lock().await {
            Stage::Waiting(login) => Ok(login.url.clone()),
            Stage::Failed(_) | Stage::LoggedIn(_) | Stage::Used => Err(unknown_login()),
        }
    }

    /// Requests only the scopes in `kept`. If it has none of them, changes nothing and returns the choices.
    pub(super) async fn keep_scopes(&self, kept: &[String]) -> Result<(), Vec<String>> {
        if let Stage::Waiting(login) = &mut *self.stage.lock().await {
            let offered = Vec::from_iter(removable_scopes(login).into_iter().map(str::to_owned));
            if offered.is_empty() {
                return Ok(());
            }
            if !offered.iter().any(|scope| kept.contains(scope)) {
                return Err(offered);
            }
            narrow_scopes(login, kept);
        }
        Ok(())
    }

    /// Handles the login's callback. Fails only if it has had one; [`Self::claim`] reports the other errors.
    pub(super) async fn finish(self: Arc<Self>, query: String) -> Result<(), Failure> {
        uncancellable(async move {
            let mut stage = self.stage.lock().await;
            *stage = match std::mem::replace(&mut *stage, Stage::Used) {
                Stage::Waiting(_) if self.began.elapsed() > CALLBACK_TIMEOUT => {
                    Stage::Failed("it expired after 10 minutes".to_owned())
                }
                Stage::Waiting(login) => match self.client.finish(*login, &query).await {
                    Ok(tokens) => Stage::LoggedIn(Box::new(tokens)),
                    Err(problem) => Stage::Failed(problem),
                },
                later @ (Stage::Failed(_) | Stage::LoggedIn(_) | Stage::Used) => {
                    *stage = later;
                    return Err(unknown_login());
                }
            };
            Ok(())
        })
        .await
    }

    /// Returns the tokens, with an access token that is still valid.
    pub(super) async fn claim(self: Arc<Self>) -> Result<Claim, Failure> {
        uncancellable(async move {
            let mut stage = Arc::clone(&self.stage).lock_owned().await;
            let tokens = match &mut *stage {
                Stage::LoggedIn(tokens) => tokens,
                Stage::Waiting(_) => return Err(failure("it was not completed")),
                Stage::Failed(problem) => return Err(failure(problem)),
                Stage::Used => return Err(unknown_login()),
            };

            if let Err(refusal) = self.client.keep_valid(tokens).await {
                // The server may have consumed the refresh token.
                *stage = Stage::Used;
                return Err(failure(&refusal.detail));
            }
            Ok(Claim {
                tokens: (**tokens).clone(),
                stage,
            })
        })
        .await
    }
}

/// Completes a token request even if the browser disconnects, because it cannot be repeated.
async fn uncancellable<T: Send + 'static>(
    work: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    tokio::spawn(work).await.map_err(Failure::internal)?
}

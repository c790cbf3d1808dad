//! Follows the credentials in the file that a URL came from.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio_postgres::Config;

use super::DatabaseUrl;

/// The file, and the settings with its latest credentials. All copies of a URL share it.
pub(super) struct UrlFile {
    path: PathBuf,
    // This mutex keeps `DatabaseUrl` unwind-safe, as it was released.
    config: Mutex<Config>,
}

impl UrlFile {
    fn config(&self) -> MutexGuard<'_, Config> {
        self.config.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reload(&self) -> Result<(), String> {
        // A pipe can be read only once.
        if self.path.metadata().is_ok_and(|file| !file.is_file()) {
            return Ok(());
        }
        let text = input::file::secret(&self.path).map_err(|error| error.to_string())?;
        let url = text
            .parse::<DatabaseUrl>()
            .map_err(|error| error.to_string())?;
        let mut config = self.config();
        if let Some(user) = url.config.get_user() {
            // The database is named after the user by default, and must not change with it.
            let database = config
                .get_dbname()
                .or(config.get_user())
                .unwrap_or(user)
                .to_owned();
            config.dbname(database).user(user);
        }
        if let Some(password) = url.config.get_password() {
            config.password(password);
        }
        Ok(())
    }
}

impl DatabaseUrl {
    /// Names the file that holds this URL. Whenever a connection cannot be opened, the store reads the
    /// user and the password from it again, so that they can be rotated without a restart.
    #[must_use]
    pub fn with_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.file = Some(Arc::new(UrlFile {
            path: path.into(),
            config: Mutex::new(self.config.clone()),
        }));
        self
    }

    /// Returns the settings for a new connection.
    pub(crate) fn current_config(&self) -> Config {
        match &self.file {
            Some(file) => file.config().clone(),
            None => self.config.clone(),
        }
    }

    /// Reads the file again. Returns whether its credentials differ from those in `tried`.
    pub(crate) async fn reload_credentials(&self, tried: &Config) -> bool {
        let Some(file) = self.file.clone() else {
            return false;
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.reload()).await {
            tracing::warn!(
                error,
                "database-url-file: cannot be read again; keeping the former credentials"
            );
        }
        let current = self.current_config();
        (current.get_user(), current.get_password()) != (tried.get_user(), tried.get_password())
    }
}

//! Warns about the monitors whose URLs hold a credential.

use model::{MonitorDefinition, MonitorId, secret_url_fields};

use crate::style;
use crate::table::join;

/// Maximum number of fields that a warning lists.
const MAX_LISTED: usize = 10;

/// The URL fields of some monitors, such as `docs/health/url`.
#[derive(Default)]
pub(crate) struct SecretUrls(Vec<String>);

impl SecretUrls {
    pub(crate) fn add(&mut self, id: &MonitorId, spec: &MonitorDefinition) {
        let pointers = secret_url_fields(id, spec).into_iter();
        self.0
            .extend(pointers.map(|pointer| format!("{id}{pointer}")));
    }

    /// Prints the warning for monitors that are sent to the coordinator.
    pub(crate) fn warn_saved(&self) {
        if self.0.is_empty() {
            return;
        }
        let mut names = join(self.0.iter().take(MAX_LISTED), ", ");
        if self.0.len() > MAX_LISTED {
            names += &format!(" and {} more", self.0.len() - MAX_LISTED);
        }
        style::eprint(&format!(
            "warning: {names}: the URL seems to hold a secret; every key with the scope write can \
             read it; prefer a new secret in a header\n"
        ));
    }
}

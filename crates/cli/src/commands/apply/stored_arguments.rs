//! Fills in the stored tool arguments that a file has left out. A replica of release 0.10.0 would
//! store the redaction marker in their place.

use model::{HIDDEN, keep_url_secrets};

use crate::api::batch::Change;
use crate::api::{Options, monitors};

/// Leaves a change as it is if its arguments cannot be kept. The coordinator then reports why.
pub(super) async fn restore(api: &Options, changes: &mut [Change]) {
    for change in changes {
        let secrets = change.spec.call_secrets();
        if secrets.iter().all(|secret| secret.value != HIDDEN) {
            continue;
        }
        let stored = monitors::find(api, change.id.as_str()).await;
        let stored = stored.ok().flatten().and_then(|stored| stored.definition());

        let mut spec = change.spec.clone();
        if keep_url_secrets(&change.id, &mut spec, stored.as_ref()).is_ok() {
            change.spec = spec;
        }
    }
}

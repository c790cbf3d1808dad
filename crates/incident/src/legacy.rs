//! Reads facts out of sentences, for transitions and members that release 0.5.0 or earlier stored.

use assessment::internal::UNACCEPTED;

use crate::Details;

/// Returns the sentence of an explanation that states the share of probes that fail.
pub(crate) fn share_in(why: &str) -> Option<&str> {
    why.split(". ")
        .find(|it| it.starts_with("About ") && it.contains("% of probes fail"))
}

/// Returns whether a problem is that the server has never accepted the monitor.
pub(crate) fn is_setup_mistake(details: &Details) -> bool {
    details.headline == UNACCEPTED
        || details.headline == "has not accepted the monitor yet, so Parallax cannot see the server"
}

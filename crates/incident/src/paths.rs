//! Describes a path finding: a target that is slow or loses packets for only some agents.

use crate::Details;
use crate::render::names;

/// Returns whether a verdict's reason and scope are those of a path finding. A target that is slow
/// for all agents has no scope.
pub(crate) fn is_path(reason: Option<&str>, scope: Option<&str>) -> bool {
    matches!(reason, Some("latency" | "loss")) && scope.is_some()
}

impl Details {
    pub(crate) fn is_path(&self) -> bool {
        is_path(self.reason.as_deref(), self.scope.as_deref())
    }
}

/// Returns the headline. It names providers if they are the only explanation, and else `regions`.
pub(crate) fn headline(reason: Option<&str>, scope: &str, regions: &[String]) -> String {
    let problem = if reason == Some("loss") {
        "is losing packets"
    } else {
        "is slow"
    };
    let domains = scope.split(" + ");
    let providers: Option<Vec<_>> = domains.map(|it| it.strip_prefix("provider:")).collect();
    match providers.filter(|_| !scope.contains(" or ")) {
        Some(all) => format!("{problem} from agents at {}", names(&all, "providers")),
        None if regions.is_empty() => format!("{problem} for some agents"),
        None => format!("{problem} from {}", names(regions, "regions")),
    }
}

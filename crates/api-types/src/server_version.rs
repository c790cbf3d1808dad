//! Describes a change of a server's version.

use model::report::ServerInfo;
use model::text::line;

/// Returns text such as `Server version 1.0 → 1.1`, if both versions are known and differ.
#[must_use]
pub fn version_change(old: Option<&ServerInfo>, new: Option<&ServerInfo>) -> Option<String> {
    let (old, new) = (&old?.version, &new?.version);
    if old == new || old.is_empty() || new.is_empty() {
        return None;
    }
    Some(format!(
        "Server version {} → {}",
        line(old, 64),
        line(new, 64)
    ))
}

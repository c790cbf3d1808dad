//! A path in `--external-url`. It is accepted, because the API works behind a proxy that removes it.

use url::Url;

pub(crate) const PATH_PROBLEM: &str = "external-url: has a path, but the web UI works only at the root of a host, so links \
    in notifications fail; give the coordinator a host name of its own, and remove the path";

/// Returns the URL's path without a final slash, unless that is empty.
pub(crate) fn path_prefix(url: &Url) -> Option<&str> {
    Some(url.path().trim_end_matches('/')).filter(|it| !it.is_empty())
}

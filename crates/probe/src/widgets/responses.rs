//! Decides whether a browser accepts the response for an asset, by the Fetch and HTML standards.

use mcp::Head;
use model::{Class, Reason, phrase};

use super::exposure::Exposure;
use super::finding::{Finding, PRIVATE};
use super::html::{Destination, Loading, Mode};

/// Stands for the origin of a host's sandbox, which is never the origin of an asset.
pub(super) const SANDBOX_ORIGIN: &str = "https://widget-sandbox.invalid";
pub(super) const CLAUDE_SANDBOXES: &str = ".claudemcpcontent.com";
const CHATGPT_SANDBOXES: &str = ".oaiusercontent.com";

/// Returns the note for an asset that real hosts may be allowed to load.
pub(super) fn allowlist_note() -> Finding {
    Finding::note(
        "the asset may allow only some origins; check that Access-Control-Allow-Origin covers each host's sandbox",
    )
}

/// Applies the cross-origin rules, which also hold for each redirect.
pub(super) fn cross_origin(head: &Head, mode: Mode) -> Option<Finding> {
    if mode == Mode::NoCors {
        let is_blocked = matches!(
            values(head, "cross-origin-resource-policy")[..],
            ["same-origin" | "same-site"]
        );
        return is_blocked.then(|| Finding::broken("browsers refuse the asset because of its Cross-Origin-Resource-Policy header; set it to cross-origin"));
    }

    let allowed = values(head, "access-control-allow-origin");
    let varies = values(head, "vary")
        .iter()
        .any(|name| name.eq_ignore_ascii_case("origin"));
    let is_sandbox = |origin: &str| {
        !origin.contains('*')
            && (origin == "null"
                || origin.ends_with(CLAUDE_SANDBOXES)
                || origin.ends_with(CHATGPT_SANDBOXES))
    };
    match allowed[..] {
        ["*" | SANDBOX_ORIGIN] if mode == Mode::Cors => None,
        [SANDBOX_ORIGIN] if head.header("access-control-allow-credentials") == Some("true") => None,
        ["*" | SANDBOX_ORIGIN] => Some(Finding::broken(
            "Access-Control-Allow-Origin and -Credentials do not allow credentials; remove use-credentials from the tag",
        )),
        [] | [_] if varies => Some(allowlist_note()),
        [origin] if is_sandbox(origin) => Some(allowlist_note()),
        _ => Some(Finding::broken(
            "browsers refuse the asset without a matching Access-Control-Allow-Origin header; send it once, with the value *",
        )),
    }
}

/// Returns the elements of a header that can be a list, or be repeated.
fn values<'a>(head: &'a Head, name: &str) -> Vec<&'a str> {
    let lines = head
        .headers
        .get_all(name)
        .iter()
        .filter_map(|line| line.to_str().ok());
    lines
        .flat_map(|line| line.split(','))
        .map(str::trim)
        .collect()
}

fn wrong_type(head: &Head, destination: Destination) -> Option<Finding> {
    let media_type = head.media_type().unwrap_or_default();
    let (kind, subtype) = media_type.split_once('/').unwrap_or_default();
    let is_script = matches!(kind, "text" | "application")
        && matches!(
            subtype.trim_start_matches("x-"),
            "javascript" | "ecmascript"
        );
    let may_sniff = !values(head, "x-content-type-options")
        .first()
        .is_some_and(|value| value.eq_ignore_ascii_case("nosniff"));

    let (is_accepted, expected) = match destination {
        Destination::Module => (is_script, "text/javascript"),
        Destination::Script => {
            let is_never_script = matches!(kind, "audio" | "image" | "video")
                || matches!(subtype, "csv" | "gzip" | "x-gzip" | "zip" | "pdf");
            (
                is_script || may_sniff && !is_never_script,
                "text/javascript",
            )
        }
        Destination::Style => (
            media_type == "text/css" || may_sniff && media_type.is_empty(),
            "text/css",
        ),
    };
    (!is_accepted).then(|| {
        Finding::broken(format!(
            "browsers refuse the asset because of its Content-Type; serve it as {expected}"
        ))
    })
}

/// Evaluates the final response for an asset.
pub(super) fn asset_response(head: &Head, loading: Loading) -> Option<Finding> {
    let status = head.status.as_u16();
    let problem = |fix: &str| format!("the asset returns HTTP {status}; {fix}");
    if status == 429 || head.headers.contains_key("cf-mitigated") {
        return Some(Finding::unchecked(problem(
            "exempt the probe from the rate limit or bot filter",
        )));
    }
    match status {
        200..300 if head.media_type().as_deref() == Some("text/html") => Some(Finding::broken(
            "the asset returns an HTML page; deploy the file, or correct its URL",
        )),
        200..300 => {
            wrong_type(head, loading.destination).or_else(|| cross_origin(head, loading.mode))
        }
        408 | 500.. => Some(Finding::transient(problem(
            "check the server or CDN that hosts it",
        ))),
        _ => Some(Finding::broken(problem(
            "deploy the file and make it public, or correct its URL",
        ))),
    }
}

/// Evaluates a request for an asset that got no response.
pub(super) fn asset_failure(reason: Reason, exposure: Exposure) -> Finding {
    let cause = phrase(reason, None);
    let problem = |fix: &str| format!("the asset does not load: {cause}; {fix}");
    if reason == Reason::DnsBlockedAddr && exposure == Exposure::Public {
        Finding::broken(PRIVATE)
    } else if reason == Reason::DnsNoData {
        Finding::unchecked(
            "the asset's host has no address of the probe's family; probe over both IPv4 and IPv6",
        )
    } else if matches!(reason.class(), Class::Ours | Class::Refused) {
        Finding::unchecked(format!(
            "the asset was not checked: {cause}; probe from a host that may reach it"
        ))
    } else if reason == Reason::DnsNxdomain {
        Finding::broken(problem("correct its URL or its DNS record"))
    } else if matches!(
        reason,
        Reason::TlsCertExpired
            | Reason::TlsCertNotYetValid
            | Reason::TlsCertName
            | Reason::TlsCertUntrusted
    ) {
        Finding::broken(problem("replace the certificate of its host"))
    } else {
        Finding::transient(problem("check the server or CDN that hosts it"))
    }
}

#[cfg(test)]
mod tests {
    use model::WidgetState;

    use super::*;

    #[test]
    fn network_failures_are_lasting_transient_or_unchecked() {
        for (reason, state, is_transient) in [
            (Reason::DnsBlockedAddr, WidgetState::Broken, false),
            (Reason::DnsNxdomain, WidgetState::Broken, false),
            (Reason::TlsCertName, WidgetState::Broken, false),
            (Reason::HttpTimeoutHeaders, WidgetState::Broken, true),
            (Reason::ProxyFailed, WidgetState::Unchecked, false),
        ] {
            let found = asset_failure(reason, Exposure::Public);
            assert_eq!(
                (found.state, found.is_transient),
                (state, is_transient),
                "{reason}"
            );
        }
    }
}

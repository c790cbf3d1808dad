//! The warnings that a monitor turns off.

use super::FieldError;

const MAX_PATTERNS: usize = 64;
const MAX_PATTERN_CHARS: usize = 128;

crate::closed_words! {
    /// A kind of warning that a monitor can ignore.
    #[non_exhaustive]
    pub enum WarningKind ("kind of warning") {
        /// The server's certificate expires soon.
        Certificate = "certificate",
        /// The monitor's credential expires soon.
        Credential = "credential",
        /// IPv4 fails or is missing, while IPv6 works.
        Ipv4 = "ipv4",
        /// IPv6 fails while IPv4 works.
        Ipv6 = "ipv6",
        /// An address fails while another works, or DNS lists a private address.
        Addresses = "addresses",
        /// The network is slow, or some agents' probes exceed `max_total`.
        SlowPath = "slow_path",
        /// Probes lose packets.
        PacketLoss = "packet_loss",
        /// The server itself is slow.
        SlowServer = "slow_server",
        /// The tool list differs from the contract.
        ToolChanges = "tool_changes",
        /// A widget is broken.
        Widgets = "widgets",
        /// A tool's result is plainly an error, although it does not set `isError`.
        ErrorResults = "error_results",
    }
}

/// Validates `ignore_tools`.
pub(super) fn pattern_problem(patterns: &[String]) -> Option<FieldError> {
    if patterns.len() > MAX_PATTERNS {
        let detail = format!(
            "has {} items; keep at most {MAX_PATTERNS}, and use `*` to match several tools",
            patterns.len()
        );
        return Some(FieldError::new("/ignore_tools", detail));
    }

    let index = patterns.iter().position(|pattern| {
        !(1..=MAX_PATTERN_CHARS).contains(&pattern.chars().count())
            || pattern.trim() != pattern
            || pattern.contains(char::is_control)
            || pattern.contains([',', '?', '[', '^', '|', '\\'])
    })?;
    let detail = format!(
        "must be one tool name of 1 to {MAX_PATTERN_CHARS} characters; the only wildcard is `*`, as in `beta_*`"
    );
    Some(FieldError::new(format!("/ignore_tools/{index}"), detail))
}

pub(super) fn is_match(pattern: &str, name: &str) -> bool {
    let Some((head, suffix)) = pattern.rsplit_once('*') else {
        return pattern == name;
    };
    let (prefix, middle) = head.split_once('*').unwrap_or((head, ""));

    name.strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix))
        .and_then(|rest| {
            middle
                .split('*')
                .try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))
        })
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names() {
        for (pattern, name, expected) in [
            ("search", "search", true),
            ("search", "search_all", false),
            ("beta_*", "beta_", true),
            ("beta_*", "my_beta_x", false),
            ("*", "search", true),
            ("a*a", "a", false),
            ("a*b*c*d", "a-b-c-d", true),
            ("a*b*c*d", "a-c-b-d", false),
        ] {
            assert_eq!(is_match(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn rejects_patterns_in_another_syntax() {
        for pattern in ["", " a", "a,b", "^a", "a?", "a\nb"] {
            let problem = pattern_problem(&["beta_*".to_owned(), pattern.to_owned()]);
            assert_eq!(problem.unwrap().pointer, "/ignore_tools/1");
        }
    }
}

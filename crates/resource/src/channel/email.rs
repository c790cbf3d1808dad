//! The settings of an email channel.

pub(crate) mod options;

use model::monitor::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use self::options::MailOptions;
use super::Settings;
use super::validation::parse;
use crate::checks::{Checks, with_pointers};

const MAX_RECIPIENTS: usize = 100;

/// A list of email recipients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EmailSpec {
    /// The mail server: `smtp://USER:PASSWORD@HOST:587` for STARTTLS, or `smtps://…:465` for
    /// implicit TLS. `?tenant_id=…&client_id=…&client_secret=…` replaces the password with OAuth,
    /// and `?tls=none` turns TLS off for a private relay. Write-only.
    pub url: Secret,
    /// The sender, as `address` or `Name <address>`.
    pub from: String,
    /// The recipients, 1 to 100, in the same form as `from`.
    pub to: Vec<String>,
    /// Whether alerts have a link that acknowledges them without a login. Anyone who can read the channel can use it. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ack_links: bool,
    /// The zone of the times in the text of messages, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Settings for EmailSpec {
    fn validate(&self, checks: &mut Checks) {
        // An unencoded `/`, `?` or `#` in the password would turn a part of it into the host.
        let has_no_path = |url: &Url| matches!(url.path(), "" | "/") && url.fragment().is_none();
        let detail = "must be smtp://USER:PASSWORD@HOST:587 or smtps://USER:PASSWORD@HOST:465, \
                      without a path; percent-encode special characters in the user name and \
                      password";
        let url = parse(self.url.expose(), &["smtp", "smtps"]).filter(has_no_path);
        match url.as_ref().map(MailOptions::parse) {
            Some(Ok(_)) => {}
            Some(Err(problem)) => checks.add("/url", problem),
            None => checks.require(self.url.is_hidden(), "/url", detail),
        }
        let detail = "must be one address, such as ops@example.com or `Ops <ops@example.com>`";
        checks.require(is_mailbox(&self.from), "/from", detail);
        for (pointer, to) in with_pointers("/to", &self.to) {
            checks.require(is_mailbox(to), &pointer, detail);
        }
        let detail = "must list at least one recipient";
        checks.require(!self.to.is_empty(), "/to", detail);
        checks.distinct("/to", &self.to, MAX_RECIPIENTS);
    }

    fn secrets_mut(&mut self) -> Vec<(String, &mut Secret)> {
        vec![("/url".into(), &mut self.url)]
    }
}

/// Returns whether `text` is an address with an optional display name (RFC 5322, section 3.4).
fn is_mailbox(text: &str) -> bool {
    let named = text.strip_suffix('>').and_then(|text| text.split_once('<'));
    let (name, address) = named.unwrap_or(("", text));
    let Some((local, domain)) = address.split_once('@') else {
        return false;
    };
    let is_dotted = |text: &str, others: &str| {
        let is_allowed = |c: char| c.is_alphanumeric() || others.contains(c);
        let mut parts = text.split('.');
        parts.all(|part| !part.is_empty() && part.chars().all(is_allowed))
    };
    let name = name.trim_matches(' ');
    let quoted = name.strip_prefix('"').and_then(|n| n.strip_suffix('"'));
    let forbidden = quoted.map_or("\"\\<>@,;:()[]", |_| "\"\\");
    let is_forbidden = |c: char| c.is_control() || forbidden.contains(c);
    text.len() <= 320
        && local.len() <= 64
        && !quoted.unwrap_or(name).contains(is_forbidden)
        && is_dotted(local, "!#$%&'*+-/=?^_`{|}~")
        && is_dotted(domain, "-")
}

//! Settings that are carried inside a mail server's URL.
//!
//! A mail URL is a secret as a whole, so its parameters are encrypted and write-only.

use model::monitor::Secret;
use url::Url;

const MICROSOFT_LOGIN: &str = "https://login.microsoftonline.com";
const EXCHANGE_SCOPE: &str = "https://outlook.office365.com/.default";
const MAIL_PARAMETERS: [&str; 6] = [
    "tls",
    "tenant_id",
    "client_id",
    "client_secret",
    "token_url",
    "scope",
];

/// The parameters of a mail server's URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MailOptions {
    /// Whether `tls=none` turns encryption off.
    pub is_plain: bool,
    /// The client whose access token replaces a password.
    pub oauth: Option<OAuthClient>,
}

/// An OAuth client that uses the client credentials grant (RFC 6749, section 4.4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthClient {
    /// The URL of the token endpoint.
    pub token_url: String,
    /// The client's ID.
    pub id: String,
    /// The client's secret.
    pub secret: Secret,
    /// The scope to request.
    pub scope: String,
}

impl MailOptions {
    /// Reads the parameters of an `smtp` or `smtps` URL.
    ///
    /// # Errors
    /// Returns the problem and its fix, without any part of the URL.
    pub fn parse(url: &Url) -> Result<Self, String> {
        let mut values = MAIL_PARAMETERS.map(|_| None);
        // `+` occurs in client secrets, and means a space only in a form.
        let query = url.query().unwrap_or_default().replace('+', "%2B");
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            let Some(index) = MAIL_PARAMETERS.iter().position(|known| *known == name) else {
                return Err(format!(
                    "has an unknown parameter; use {}, and percent-encode special characters in \
                     the user name, the password and the values",
                    MAIL_PARAMETERS.join(", ")
                ));
            };
            if value.is_empty() || values[index].replace(value.into_owned()).is_some() {
                return Err(format!("must give `{name}` one value that is not empty"));
            }
        }
        let [tls, oauth @ ..] = values;
        let oauth = oauth.iter().any(Option::is_some).then_some(oauth);
        let options = Self {
            is_plain: tls.is_some(),
            oauth: oauth.map(OAuthClient::new).transpose()?,
        };
        let has_login = !url.username().is_empty() || url.password().is_some();
        let problem = if tls.is_some_and(|tls| tls != "none") {
            "has an unknown value for `tls`; use tls=none, or remove it to require TLS"
        } else if options.is_plain && url.scheme() == "smtps" {
            "combines smtps:// with tls=none; use smtp://"
        } else if options.is_plain && (has_login || options.oauth.is_some()) {
            "would send credentials unencrypted; remove them or tls=none"
        } else if options.oauth.is_some() && url.password().is_some() {
            "has both a password and `client_secret`; remove the password"
        } else {
            return Ok(options);
        };
        Err(problem.to_owned())
    }
}

impl OAuthClient {
    fn new([tenant, id, secret, token_url, scope]: [Option<String>; 5]) -> Result<Self, String> {
        let is_in_tenant = |b: u8| b.is_ascii_alphanumeric() || b".-".contains(&b);
        let is_http = |url: Url| matches!(url.scheme(), "https" | "http");
        let token_url = match (tenant, token_url) {
            (_, Some(url)) if Url::parse(&url).is_ok_and(is_http) => url,
            (_, Some(_)) => return Err("must give `token_url` an https or http URL".into()),
            (Some(tenant), None) if tenant.bytes().all(is_in_tenant) => {
                format!("{MICROSOFT_LOGIN}/{tenant}/oauth2/v2.0/token")
            }
            (_, None) => {
                return Err(
                    "needs `tenant_id` for OAuth; set it to the ID or the domain of \
                            the Microsoft 365 tenant, or set `token_url`"
                        .into(),
                );
            }
        };
        let (Some(id), Some(secret)) = (id, secret) else {
            return Err("needs both `client_id` and `client_secret` for OAuth".into());
        };
        Ok(Self {
            token_url,
            id,
            secret: Secret::new(secret),
            scope: scope.unwrap_or_else(|| EXCHANGE_SCOPE.to_owned()),
        })
    }
}

//! The flags for authenticating to Prometheus other than with a bearer token.

use std::path::PathBuf;

use parallax_coordinator::PrometheusAccess;

// A doc comment would replace the help's summary.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct AccessArgs {
    /// User name for Basic authentication to --prometheus-url
    #[arg(
        long = "prometheus-username",
        id = "prometheus_username",
        env = "PARALLAX_PROMETHEUS_USERNAME",
        value_name = "NAME"
    )]
    #[arg(help_heading = "Gates")]
    username: Option<String>,
    /// File containing the password for --prometheus-username
    #[arg(
        long = "prometheus-password-file",
        id = "prometheus_password_file",
        env = "PARALLAX_PROMETHEUS_PASSWORD_FILE",
        value_name = "FILE"
    )]
    #[arg(help_heading = "Gates")]
    password_file: Option<String>,
    /// Header for --prometheus-url that is not secret, such as `X-Scope-OrgID:docs`. Can be repeated
    #[arg(
        long = "prometheus-header",
        id = "prometheus_header",
        env = "PARALLAX_PROMETHEUS_HEADER",
        value_name = "NAME:VALUE",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Gates")]
    headers: Vec<String>,
    /// Header for --prometheus-url whose secret value is in a file. Can be repeated
    #[arg(
        long = "prometheus-header-file",
        id = "prometheus_header_file",
        env = "PARALLAX_PROMETHEUS_HEADER_FILE",
        value_name = "NAME:FILE",
        value_delimiter = ','
    )]
    #[arg(help_heading = "Gates")]
    header_files: Vec<String>,
}

impl AccessArgs {
    pub(super) fn parse(&self) -> Result<PrometheusAccess, String> {
        let mut access = PrometheusAccess::default();
        let [username, password_file] = [&self.username, &self.password_file]
            .map(|text| text.as_deref().filter(|text| !text.is_empty()));
        let missing = |name, by| {
            Err(format!(
                "prometheus-{name}: is not set; prometheus-{by} requires it"
            ))
        };
        match (username, password_file) {
            (Some(username), Some(file)) => access = access.with_basic(username, file.into()),
            (Some(_), None) => return missing("password-file", "username"),
            (None, Some(_)) => return missing("username", "password-file"),
            (None, None) => {}
        }
        for text in self.headers.iter().filter(|text| !text.is_empty()) {
            let (name, value) = split(text).ok_or(
                "prometheus-header: write it as NAME:VALUE; for a value with a comma, use --prometheus-header-file",
            )?;
            access = access.with_header(name, value);
        }
        for text in self.header_files.iter().filter(|text| !text.is_empty()) {
            let (name, file) =
                split(text).ok_or("prometheus-header-file: write it as NAME:FILE")?;
            access = access.with_header_file(name, PathBuf::from(file));
        }
        Ok(access)
    }
}

fn split(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.split_once(':')?;
    Some((name.trim(), value.trim())).filter(|(_, value)| !value.is_empty())
}

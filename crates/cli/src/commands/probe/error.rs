//! The errors of `parallax probe`, and their exit statuses.

use probe::TemplateError;

use super::{UsageError, baseline, credential, expectations, headers};
use crate::output::SaveError;
use crate::{exit, proxy};

/// An error that prevents a probe from running or its result from being written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(#[from] UsageError),
    /// An option has a value that this build cannot use.
    #[error("{0}")]
    Template(#[from] TemplateError),
    /// A `--header` or `--bearer-file` value is invalid.
    #[error("{0}")]
    Header(#[from] headers::HeaderError),
    /// The OAuth client or token file cannot be used.
    #[error("{0}")]
    Credential(#[from] credential::CredentialError),
    /// The proxy setting is invalid.
    #[error("{0}")]
    Proxy(#[from] proxy::ProxySettingError),
    /// An expectation or the `--flow` file is invalid.
    #[error("{0}")]
    Expectations(#[from] expectations::ExpectationError),
    /// A baseline cannot be read or written.
    #[error("{0}")]
    Baseline(#[from] baseline::BaselineError),
    /// The local DNS or TLS configuration is unusable.
    #[error("{0}")]
    Setup(#[from] dial::SetupError),
    /// A call to the coordinator's API failed.
    #[error("{0}")]
    Api(#[from] crate::api::Error),
    /// The `--save` file cannot be written.
    #[error("{0}")]
    Save(#[from] SaveError),
    /// Writing to stdout failed.
    #[error("stdout: {0}")]
    Stdout(#[source] std::io::Error),
    /// The signal handlers cannot be installed.
    #[error("signal handlers: {0}")]
    Signals(#[source] std::io::Error),
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_)
            | Self::Template(_)
            | Self::Expectations(expectations::ExpectationError::Fields(_)) => exit::USAGE,
            Self::Expectations(_) => exit::CONFIG,
            Self::Baseline(error) => error.exit_code(),
            Self::Header(error) => error.exit_code(),
            Self::Credential(error) => error.exit_code(),
            Self::Proxy(error) => error.exit_code(),
            // Only an agent's report can show that the target is unhealthy. An API error cannot.
            Self::Api(error) => match error.exit_code() {
                exit::UNHEALTHY => exit::UNREACHABLE,
                code => code,
            },
            Self::Setup(_) | Self::Save(_) => exit::CONFIG,
            Self::Stdout(_) | Self::Signals(_) => exit::INTERNAL,
        }
    }
}

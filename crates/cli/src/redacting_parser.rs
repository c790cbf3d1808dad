//! A clap value parser for options that may contain a password. clap's default error message
//! repeats the whole rejected value.

use std::ffi::OsStr;
use std::fmt::Display;
use std::marker::PhantomData;
use std::str::FromStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command, Error};

/// Returns a parser that uses `FromStr` and omits the value from its error message. The errors of
/// `T` must not contain the value either.
pub(crate) const fn redacted<T>() -> RedactingParser<T> {
    RedactingParser(PhantomData)
}

/// The parser returned by [`redacted()`].
#[derive(Debug)]
pub(crate) struct RedactingParser<T>(PhantomData<fn() -> T>);

impl<T> Clone for RedactingParser<T> {
    fn clone(&self) -> Self {
        redacted()
    }
}

impl<T> TypedValueParser for RedactingParser<T>
where
    T: FromStr<Err: Display> + Clone + Send + Sync + 'static,
{
    type Value = T;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Self::Value, Error> {
        value.to_string_lossy().parse().map_err(|problem: T::Err| {
            let option = arg.map_or_else(String::new, |arg| format!("{arg}: "));
            Error::raw(ErrorKind::ValueValidation, format!("{option}{problem}\n")).with_cmd(command)
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::Cli;

    /// A password that a user puts in a URL by mistake must not end up in a CI log.
    #[test]
    fn errors_omit_the_rejected_url() {
        let url = "https://user:hunter2@mcp.example.com/";
        for args in [
            &["probe", "https://x/", "--health", url][..],
            &["status", "--api", url],
            &["doctor", "--api", url],
            &["trace", url],
        ] {
            let args = std::iter::once(&"parallax").chain(args);
            let message = Cli::try_parse_from(args).unwrap_err().to_string();
            assert!(
                !message.contains("hunter2") && !message.contains("user:"),
                "{message}"
            );
            assert!(
                message.starts_with("error: ") && message.contains("remove the user name"),
                "{message}"
            );
        }
    }

    #[test]
    fn errors_omit_the_password_of_a_proxy() {
        let line = "parallax agents add --probe-proxy http://user:hunter2@proxy.test";
        let message = Cli::try_parse_from(line.split(' '))
            .unwrap_err()
            .to_string();
        assert!(
            message.contains("--proxy-file") && !message.contains("hunter2"),
            "{message}"
        );
    }
}

//! Terminal capabilities, colours and output helpers.

use std::io::{IsTerminal as _, Write as _};

use anstyle::{AnsiColor, Style};

/// When to use colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum When {
    /// Use colour on a terminal that supports it, unless `NO_COLOR` is set.
    Auto,
    /// Always use colour.
    Always,
    /// Never use colour.
    Never,
}

/// Rendering settings: colour, Unicode or ASCII, and width in columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Canvas {
    pub(crate) color: bool,
    pub(crate) unicode: bool,
    pub(crate) width: usize,
}

/// The meaning of a piece of text, which determines its colour.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Tone {
    Good,
    Bad,
    Warn,
    Dim,
    Bold,
}

impl Canvas {
    /// Detects the settings for stdout.
    pub(crate) fn for_stdout(when: When) -> Self {
        let is_terminal = std::io::stdout().is_terminal();
        let value = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let set = |name: &str| value(name).is_some();
        let forced = value("CLICOLOR_FORCE").is_some_and(|value| value != "0");
        let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
        let color = match when {
            When::Always => true,
            When::Never => false,
            When::Auto => forced || (is_terminal && !dumb && !set("NO_COLOR")),
        };
        let width = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
        Self {
            color,
            unicode: !dumb && locale_is_utf8(),
            width: width.filter(|_| is_terminal).unwrap_or(80).clamp(40, 120),
        }
    }

    /// Styles `text` if colour is enabled.
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        if !self.color {
            return text.to_owned();
        }
        let style = match tone {
            Tone::Good => AnsiColor::Green.on_default(),
            Tone::Bad => AnsiColor::Red.on_default().bold(),
            Tone::Warn => AnsiColor::Yellow.on_default(),
            Tone::Dim => Style::new().dimmed(),
            Tone::Bold => Style::new().bold(),
        };
        format!("{style}{text}{style:#}")
    }

    /// Returns `unicode` if the terminal supports it, and `ascii` otherwise.
    pub(crate) const fn pick(self, unicode: &'static str, ascii: &'static str) -> &'static str {
        if self.unicode { unicode } else { ascii }
    }
}

/// Returns the terminal's width if a person reads stdout. Some CI systems give scripts a terminal.
pub(crate) fn terminal_width() -> Option<usize> {
    let stdout = std::io::stdout();
    if cfg!(test) || !stdout.is_terminal() || std::env::var_os("CI").is_some() {
        return None;
    }
    let size = terminal_size::terminal_size_of(stdout);
    Some(size.map_or(80, |(width, _)| usize::from(width.0)).max(40))
}

/// Returns `true` if the locale uses UTF-8. As in POSIX, the first variable that is set decides.
fn locale_is_utf8() -> bool {
    let chosen = ["LC_ALL", "LC_CTYPE", "LANG"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()));
    chosen.is_some_and(|value| {
        let value = value.to_ascii_lowercase();
        value.contains("utf-8") || value.contains("utf8")
    })
}

/// Writes to stdout. A closed pipe, for example when piping to `head`, is not an error.
pub(crate) fn print(text: &str) -> std::io::Result<()> {
    let mut stdout = std::io::stdout().lock();
    let written = stdout
        .write_all(text.as_bytes())
        .and_then(|()| stdout.flush());
    match written {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

/// Writes to stderr, ignoring errors.
pub(crate) fn eprint(text: &str) {
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

//! Formats numbers, times and text. The functions are methods, which templates can call on values
//! and references alike.

use api_types::{Time, without_check_ids};
use askama::Template;
use askama::filters::HtmlSafe;
use model::{phrase_of_code, short_duration};

/// Stands for a missing value.
pub(crate) const MISSING: &str = "–";

/// A number that may be missing.
pub(crate) trait Number {
    /// Returns the number if it is present and finite.
    fn finite(&self) -> Option<f64>;

    /// Applies `format` to the number, or returns [`MISSING`].
    fn or_missing(&self, format: impl Fn(f64) -> String) -> String {
        self.finite().map_or_else(|| MISSING.to_owned(), format)
    }

    /// Formats milliseconds with two or three significant digits.
    fn ms(&self) -> String {
        self.or_missing(|ms| match ms {
            ..0.995 => format!("{} ms", decimal(ms, 2)),
            ..9.95 => format!("{} ms", decimal(ms, 1)),
            ..999.5 => format!("{ms:.0} ms"),
            ..9995.0 => format!("{} s", decimal(ms / 1000.0, 2)),
            _ => format!("{} s", decimal(ms / 1000.0, 1)),
        })
    }

    /// Formats microseconds like [`Self::ms`].
    fn us(&self) -> String {
        self.finite().map(|us| us / 1000.0).ms()
    }

    /// Formats a share as a percentage. Only exactly none is `0%`, and only exactly all is `100%`.
    fn share(&self) -> String {
        self.or_missing(|share| match share * 100.0 {
            percent if percent > 0.0 && percent < 0.1 => "<0.1%".to_owned(),
            percent if percent > 99.9 && percent < 100.0 => ">99.9%".to_owned(),
            percent => format!("{}%", decimal(percent, 1)),
        })
    }

    /// Formats progress as a whole percentage, rounded down.
    fn whole_share(&self) -> String {
        self.or_missing(|share| format!("{:.0}%", round_down(share * 100.0, 0)))
    }

    /// Formats a share of successes, rounded down to two decimals of a percent.
    fn probe_success(&self) -> String {
        self.or_missing(|share| match share {
            1.0.. => "100%".to_owned(),
            _ => format!("{:.2}%", round_down(share * 100.0, 2).min(99.99)),
        })
    }

    /// Formats a percentage of successes, rounded down to three decimals.
    fn percent(&self) -> String {
        self.or_missing(|percent| format!("{}%", decimal(round_down(percent, 3), 3)))
    }

    /// Formats a ratio, such as `1.5×`.
    fn factor(&self) -> String {
        self.or_missing(|factor| format!("{factor:.1}×"))
    }

    /// Formats a whole number with thousands separators.
    fn grouped(&self) -> String {
        self.or_missing(|number| {
            let mut text = format!("{:.0}", number.abs());
            for at in (1..text.len()).rev().skip(2).step_by(3) {
                text.insert(at, ',');
            }
            if number <= -0.5 {
                format!("-{text}")
            } else {
                text
            }
        })
    }

    /// Formats a count with a noun whose plural ends in `s`.
    fn of(&self, noun: &str) -> String {
        let plural = if self.finite() == Some(1.0) { "" } else { "s" };
        format!("{} {noun}{plural}", self.grouped())
    }

    /// Formats seconds with the two largest units, such as `3m 20s`.
    fn duration(&self) -> String {
        self.or_missing(|seconds| short_duration(seconds as i64))
    }

    /// Formats a share as an SVG length between 0% and 100%.
    fn length(&self) -> String {
        let share = self.finite().unwrap_or(0.0).clamp(0.0, 1.0);
        format!("{}%", decimal(share * 100.0, 2))
    }
}

impl Number for f64 {
    fn finite(&self) -> Option<f64> {
        self.is_finite().then_some(*self)
    }
}

macro_rules! whole_numbers {
    ($($type:ty),*) => {$(
        impl Number for $type {
            fn finite(&self) -> Option<f64> {
                Some(*self as f64)
            }
        }
    )*};
}
whole_numbers!(u32, u64, i64, usize);

impl<T: Number> Number for Option<T> {
    fn finite(&self) -> Option<f64> {
        self.as_ref()?.finite()
    }
}

/// Rounds down, but tolerates the error of a binary fraction just below a decimal one.
fn round_down(number: f64, decimals: i32) -> f64 {
    let scale = 10_f64.powi(decimals);
    (number * scale + 1e-7).floor() / scale
}

/// Formats a number with at most `decimals` decimals, which must be at least 1.
pub(crate) fn decimal(number: f64, decimals: usize) -> String {
    let text = format!("{number:.decimals$}");
    match text.trim_end_matches('0').trim_end_matches('.') {
        "-0" => "0".to_owned(),
        trimmed => trimmed.to_owned(),
    }
}

/// Returns `part / whole`, or `None` if `whole` is 0.
pub(crate) fn ratio(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}

/// A `time` element whose tooltip is the exact time.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time datetime="{{ "{:.0}"|format(at) }}" title="{{ at.0.strftime("%F %T UTC") }}"{% if !pattern.is_empty() %} data-format="{{ pattern }}"{% endif %}>{{ text }}</time>"#
)]
pub(crate) struct TimeElement {
    at: Time,
    text: String,
    /// How the script formats the time in the browser's zone: a `strftime` pattern, or `clock`.
    /// Empty for a relative time.
    pattern: &'static str,
}

impl HtmlSafe for TimeElement {}

/// A point in time. It is rendered in UTC, and the script converts it to the browser's zone.
pub(crate) trait Moment {
    /// Returns the time.
    fn time(&self) -> Time;

    /// Formats the time with a `strftime` pattern. `ui.js` lists the supported directives.
    fn shown_as(&self, pattern: &'static str) -> TimeElement {
        let at = self.time();
        let text = at.0.strftime(pattern).to_string();
        TimeElement { at, text, pattern }
    }

    /// Formats the time of day if the time is on the same day as `now`, and otherwise the date too.
    fn clock(&self, now: &Time) -> TimeElement {
        let is_same = |pattern| self.shown_as(pattern).text == now.shown_as(pattern).text;
        let element = match (is_same("%Y"), is_same("%F")) {
            (_, true) => self.shown_as("%T"),
            (true, false) => self.shown_as("%b %-d, %H:%M"),
            (false, false) => self.shown_as("%b %-d, %Y, %H:%M"),
        };
        TimeElement {
            pattern: "clock",
            ..element
        }
    }

    /// Formats the time from this moment to `end`.
    fn until(&self, end: &Time) -> String {
        (end.0.as_second() - self.time().0.as_second()).duration()
    }

    /// Formats the time relative to `now`, such as `3m ago` or `in 2h`.
    fn ago(&self, now: &Time) -> TimeElement {
        let at = self.time();
        let text = if at.0.as_second() > now.0.as_second() + 1 {
            format!("in {}", now.until(&at))
        } else {
            format!("{} ago", at.until(now))
        };
        TimeElement {
            at,
            text,
            pattern: "",
        }
    }
}

impl Moment for Time {
    fn time(&self) -> Time {
        *self
    }
}

/// Text from a user or a target.
pub(crate) trait Text {
    /// Returns the text if it is an `http` or `https` URL, and so is safe as a link's target.
    fn web_url(&self) -> Option<&str>;
    /// Truncates the text to one line of at most `max` characters and an ellipsis.
    fn cut(&self, max: usize) -> String;
    /// Converts an identifier such as `no_result` to `No result`.
    fn sentence(&self) -> String;
    /// Converts the first letter to upper case.
    fn capitalized(&self) -> String;
    /// Converts the code of a failure reason to its plain phrase.
    fn phrase(&self) -> String;
    /// Shows the parts between backticks as code.
    fn prose(&self) -> Prose;
    /// Like [`Self::prose`], with plain words for places, witnesses and checks.
    fn explanation(&self) -> Prose;
}

impl Text for str {
    fn web_url(&self) -> Option<&str> {
        let (scheme, rest) = self.split_once("://")?;
        let is_web = scheme.eq_ignore_ascii_case("https") || scheme.eq_ignore_ascii_case("http");
        (is_web && !rest.is_empty()).then_some(self)
    }

    fn cut(&self, max: usize) -> String {
        model::text::line(self, max)
    }

    fn sentence(&self) -> String {
        self.replace('_', " ").capitalized()
    }

    fn capitalized(&self) -> String {
        let mut letters = self.chars();
        let first = letters.next().map(|c| c.to_ascii_uppercase());
        first.into_iter().chain(letters).collect()
    }

    fn phrase(&self) -> String {
        phrase_of_code(self)
    }

    fn explanation(&self) -> Prose {
        crate::wording::places(&without_check_ids(self)).prose()
    }

    fn prose(&self) -> Prose {
        let (mut parts, mut rest) = (Vec::new(), self);
        while let Some((plain, tail)) = rest.split_once('`')
            && let Some((code, tail)) = tail.split_once('`')
        {
            parts.push((plain.to_owned(), code.to_owned()));
            rest = tail;
        }
        let rest = rest.to_owned();
        Prose { parts, rest }
    }
}

/// Escaped text in which some parts are code.
#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for (plain, code) in parts %}{{ plain }}<code>{{ code }}</code>{% endfor %}{{ rest }}"
)]
pub(crate) struct Prose {
    /// Each piece of code, after the text that precedes it.
    parts: Vec<(String, String)>,
    rest: String,
}

impl HtmlSafe for Prose {}

/// Percent-encodes a path segment or a query value.
pub(crate) fn encode(text: &str) -> String {
    let Ok(encoded) = askama::filters::urlencode_strict(text);
    encoded.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_have_two_or_three_significant_digits() {
        let shown = [0.042, 3.24, 9.99, 212.4, 999.7, 1234.0, 30_000.0, f64::NAN].map(|ms| ms.ms());
        let expected = [
            "0.04 ms", "3.2 ms", "10 ms", "212 ms", "1 s", "1.23 s", "30 s", MISSING,
        ];
        assert_eq!(shown, expected);
    }

    #[test]
    fn rounding_never_hides_a_failure() {
        assert_eq!(0.999_999_999_999.probe_success(), "99.99%");
        assert_eq!(0.9996.probe_success(), "99.96%");
        assert_eq!(1.0.probe_success(), "100%");
        assert_eq!(99.8996.percent(), "99.899%");
        assert_eq!(99.9.percent(), "99.9%");
        assert_eq!(0.000_01.share(), "<0.1%");
        assert_eq!(None::<f64>.probe_success(), MISSING);
    }

    #[test]
    fn counts_and_durations() {
        let counts = [0_i64, 999, 1000, 1_234_567, -12_000].map(|count| count.grouped());
        assert_eq!(counts, ["0", "999", "1,000", "1,234,567", "-12,000"]);
        let durations = [-5_i64, 59, 200, 754, 3600, 45_000, 90_000].map(|s| s.duration());
        assert_eq!(
            durations,
            ["0s", "59s", "3m 20s", "12m 34s", "1h", "12h 30m", "1d 1h"]
        );
    }

    #[test]
    fn backticks_become_code_and_markup_stays_text() {
        let html = "<b> `<i>` and `".prose().to_string();
        assert_eq!(html, "&#60;b&#62; <code>&#60;i&#62;</code> and `");
    }

    #[test]
    fn only_web_urls_are_link_targets() {
        for url in ["https://ci.example.com/1", "HTTP://ci/1"] {
            assert_eq!(url.web_url(), Some(url));
        }
        for url in [
            "javascript://%0aalert(1)",
            " https://a",
            "data:text/html,a",
            "//a",
            "http://",
        ] {
            assert_eq!(url.web_url(), None, "{url}");
        }
    }
}

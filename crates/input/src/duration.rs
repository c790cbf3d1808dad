//! Durations in the syntax of Prometheus: whole numbers with units, from the longest unit to the
//! shortest, such as `1m30s`.

use std::time::Duration;

use crate::text::{excerpt, trim};

/// The units in the required order, with their lengths in milliseconds. As in Prometheus, a day
/// always has 24 hours and a year 365 days.
const UNITS: [(&str, u64); 7] = [
    ("y", 365 * 86_400_000),
    ("w", 7 * 86_400_000),
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1000),
    ("ms", 1),
];

/// The error for an invalid duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DurationError {
    /// The text does not have the syntax of a duration.
    #[error("`{0}` is not a valid duration; {hint}", hint = hint(.0))]
    Malformed(String),
    /// The number does not fit into 64 bits.
    #[error("the duration is too large")]
    TooLarge,
}

/// Parses a duration. `0` needs no unit.
///
/// # Errors
/// Fails if the text is not a duration, or if the duration overflows.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let text = trim(text);
    let malformed = || DurationError::Malformed(excerpt(text));
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    // The iterator only advances, so each unit is accepted once and in order.
    let mut units = UNITS.iter();
    let mut total = Duration::ZERO;
    loop {
        let (number, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let letters = after.bytes().take_while(u8::is_ascii_alphabetic).count();
        let (unit, after) = after.split_at(letters);
        let unit = units.find(|(name, _)| *name == unit && !number.is_empty());
        let (_, millis) = unit.ok_or_else(malformed)?;
        let part = number.parse::<u64>().ok().and_then(|number| {
            let millis = u128::from(number) * u128::from(*millis);
            let seconds = Duration::from_secs(u64::try_from(millis / 1000).ok()?);
            seconds.checked_add(Duration::from_millis(u64::try_from(millis % 1000).ok()?))
        });
        let sum = part.and_then(|part| total.checked_add(part));
        total = sum.ok_or(DurationError::TooLarge)?;
        rest = after;
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

/// Returns the fix for a text that is not a valid duration.
#[must_use]
pub fn hint(text: &str) -> String {
    let is_number =
        text.bytes().all(|byte| byte.is_ascii_digit()) && parse(&format!("{text}s")).is_ok();
    let compact = text.replace(' ', "").to_ascii_lowercase();
    match parse(&compact) {
        Ok(Duration::ZERO) => "use a duration longer than zero, such as 10s".to_owned(),
        Ok(_) if text.contains('M') && !text.contains("MS") => {
            "units are lower case: use m for minutes, and 30d for a month".to_owned()
        }
        Ok(_) => format!("units are lower case and follow the number without a space: {compact}"),
        // Other monitors export milliseconds.
        Err(_) if is_number && text.ends_with("000") => {
            format!("add a unit, such as {text}ms for milliseconds")
        }
        Err(_) if is_number => format!("add a unit, such as {text}s for seconds"),
        Err(_) if text.contains(['.', ',']) => {
            "use whole numbers with a smaller unit, such as 1m30s or 1500ms".to_owned()
        }
        Err(_) => "use whole numbers with the units y, w, d, h, m, s and ms, in this order, such \
                   as 500ms, 10s or 1h30m"
            .to_owned(),
    }
}

/// Parses a setting that counts a fixed unit, such as hours. The text is a plain number of that
/// unit, or a duration that is a multiple of it. `name` is the unit's name in the plural.
///
/// # Errors
/// Returns the problem and the fix.
pub fn count(text: &str, unit: Duration, name: &str) -> Result<u64, String> {
    if let Ok(number) = trim(text).parse() {
        return Ok(number);
    }
    let shown = excerpt(trim(text));
    if trim(text).bytes().all(|b| b.is_ascii_digit()) && !shown.is_empty() {
        return Err(DurationError::TooLarge.to_string());
    }
    let millis = parse(text).map_err(|error| error.to_string())?.as_millis();
    if !millis.is_multiple_of(unit.as_millis()) {
        return Err(format!("`{shown}` is not a whole number of {name}"));
    }
    let count = millis.checked_div(unit.as_millis());
    let count = count.and_then(|count| u64::try_from(count).ok());
    count.ok_or_else(|| DurationError::TooLarge.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_syntax_of_prometheus() {
        let table = [
            ("0", 0),
            ("0s", 0),
            ("500ms", 500),
            ("1m30s", 90_000),
            ("1m1ms", 60_001),
            ("1d", 86_400_000),
            ("3w2d1h", (23 * 24 + 1) * 3_600_000),
            ("1y", 31_536_000_000),
            (" 10s\u{a0}", 10_000),
        ];
        for (text, millis) in table {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn errors_name_the_cause() {
        let table = [
            ("60", "add a unit, such as 60s"),
            ("60000", "add a unit, such as 60000ms"),
            ("99999999999999999999999", "use whole numbers"),
            ("1.5h", "use whole numbers with a smaller unit"),
            ("10 S", "without a space: 10s"),
            ("1M", "m for minutes"),
            ("30s1m", "in this order"),
            ("1m1m", "in this order"),
            ("1m30", "in this order"),
            ("-1s", "not a valid duration"),
            ("", "not a valid duration"),
            ("s", "not a valid duration"),
            ("1\u{1b}s", "`1\\u{1b}s`"),
            ("99999999999999999999s", "too large"),
            ("9999999999999999999y", "too large"),
        ];
        for (text, expected) in table {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn counts_a_fixed_unit() {
        let hours = |text| count(text, Duration::from_secs(3600), "hours");
        assert_eq!(hours("36"), Ok(36));
        assert_eq!(hours("1d12h"), Ok(36));
        assert_eq!(
            hours("90m").unwrap_err(),
            "`90m` is not a whole number of hours"
        );
    }
}

//! Shortens the operating system's error messages.

/// Removes the `(os error 111)` that Rust adds to a system error, which repeats its words.
#[must_use]
pub fn without_error_number(message: &str) -> String {
    if let Some((before, rest)) = message.rsplit_once(" (os error ")
        && let Some((number, after)) = rest.split_once(')')
        && number.parse::<u16>().is_ok()
    {
        return format!("{before}{after}");
    }
    message.to_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_words_around_the_number_stay() {
        let message = format!("a: {} (twice)", std::io::Error::from_raw_os_error(13));
        assert_eq!(
            super::without_error_number(&message),
            "a: Permission denied (twice)"
        );
    }
}

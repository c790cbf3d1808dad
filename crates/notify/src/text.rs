//! Makes untrusted text inert, and fits it into a limit.

pub(crate) use model::long_duration as duration;

/// Text that clients turn into a link or a mention, and its inert spelling.
const DEFANGED: [(&str, &str); 7] = [
    ("://", "[:]//"),
    ("mailto:", "mailto[:]"),
    ("www.", "www[.]"),
    ("discord.gg", "discord[.]gg"),
    ("@everyone", "[@]everyone"),
    ("@channel", "[@]channel"),
    ("@here", "[@]here"),
];

/// Converts `text` to one printable line of about `max` characters, in which URLs and group
/// mentions are defanged.
pub(crate) fn inert(text: &str, max: usize) -> String {
    let line = model::text::line(text.trim(), max);
    let mut out = String::with_capacity(line.len());
    let mut rest = line.as_str();
    while let Some(next) = rest.chars().next() {
        let starts_with = |from: &str| {
            let head = rest.get(..from.len());
            head.is_some_and(|head| head.eq_ignore_ascii_case(from))
        };
        let own = &rest[..next.len_utf8()];
        let found = DEFANGED.iter().find(|(from, _)| starts_with(from));
        let (from, to) = found.copied().unwrap_or((own, own));
        out.push_str(to);
        rest = &rest[from.len()..];
    }
    out
}

/// Truncates `text` to `max` bytes at a character boundary. `…` marks a truncation.
pub(crate) fn fit(text: &str, max: usize) -> String {
    escape_and_fit(text, max, |c, out| out.push(c))
}

/// Escapes each character of `text` and truncates the result to `max` bytes, never within a
/// character or an escape sequence.
///
/// Services count bytes, code points or UTF-16 code units. A limit in bytes satisfies all three.
pub(crate) fn escape_and_fit(text: &str, max: usize, escape: fn(char, &mut String)) -> String {
    let (mut out, mut cut) = (String::new(), None);
    for c in text.chars() {
        if out.len() + '…'.len_utf8() <= max {
            cut = Some(out.len());
        }
        escape(c, &mut out);
        if out.len() > max {
            return cut.map_or_else(String::new, |cut| format!("{}…", &out[..cut]));
        }
    }
    out
}

/// Lists up to `max` items, as in `a, b and c` or `a, b and 7 more`.
pub(crate) fn list<T: AsRef<str>>(items: &[T], max: usize) -> String {
    let shown = items.iter().take(max);
    let mut words: Vec<String> = shown.map(|item| item.as_ref().to_owned()).collect();
    if items.len() > max {
        words.push(format!("{} more", items.len() - max));
    }
    match words.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        Some(_) | None => words.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defangs_links_and_group_mentions() {
        assert_eq!(
            inert("HTTPS://WWW.a.example\r\nBcc: @HERE ops@a.example é", 99),
            "HTTPS[:]//www[.]a.example Bcc: [@]here ops@a.example é"
        );
    }

    #[test]
    fn truncates_between_characters_and_escapes() {
        let escape = |c, out: &mut String| match c {
            '&' => out.push_str("&amp;"),
            _ => out.push(c),
        };
        let fitted = [2, 3, 8, 9, 12, 13, 14].map(|max| escape_and_fit("a&🔥bcde", max, escape));
        let whole = "a&amp;🔥bcde";
        let expected = ["", "…", "a…", "a&amp;…", "a&amp;…", "a&amp;🔥…", whole];
        assert_eq!(fitted, expected);
    }

    #[test]
    fn formats_lists_and_durations() {
        assert_eq!(list::<&str>(&[], 2), "");
        assert_eq!(list(&["a"], 2), "a");
        assert_eq!(list(&["a", "b"], 2), "a and b");
        assert_eq!(list(&["a", "b", "c", "d"], 2), "a, b and 2 more");
        assert_eq!(
            [-1, 41, 60, 192, 7_500, 90_000].map(duration),
            ["0 s", "41 s", "1 min", "3 min 12 s", "2 h 5 min", "1 d 1 h"]
        );
    }
}

//! Omits the IDs of checks for people. Programs and other releases read them in the stored text.

/// Returns an explanation without the ID of each check whose finding follows.
#[must_use]
pub fn without_check_ids(explanation: &str) -> String {
    let mut text = explanation.to_owned();
    for check in model::CheckId::ALL {
        text = text.replace(&format!("The check {check} fails: "), "A check fails: ");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_an_id_only_if_nothing_else_says_what_is_wrong() {
        for (text, plain) in [
            ("The check net.tls fails: old", "A check fails: old"),
            ("The check net.tls fails", "The check net.tls fails"),
        ] {
            assert_eq!(without_check_ids(text), plain);
        }
    }
}

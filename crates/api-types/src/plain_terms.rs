//! Rewords explanations for people. Programs and other releases read the stored text, so it stays.

const TERMS: [(&str, &str); 4] = [
    ("independent witnesses", "independent agents"),
    ("independent witness", "independent agent"),
    ("no other witness", "no other agent"),
    ("at least 2 witnesses", "at least 2 agents"),
];

/// Returns an explanation that counts agents instead of witnesses, and has no IDs of checks.
#[must_use]
pub fn plain_terms(explanation: &str) -> String {
    let mut text = explanation.to_owned();
    for (term, plain) in TERMS {
        text = text.replace(term, plain);
    }

    for check in model::CheckId::ALL {
        text = text.replace(&format!("The check {check} fails: "), "A check fails: ");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_terms_but_not_the_words_of_a_server() {
        for (text, plain) in [
            ("1 independent witness can", "1 independent agent can"),
            ("for 2 independent witnesses", "for 2 independent agents"),
            ("The check net.tls fails: old", "A check fails: old"),
            // Without a finding, only the ID says what is wrong.
            ("The check net.tls fails", "The check net.tls fails"),
            ("no witness table", "no witness table"),
        ] {
            assert_eq!(plain_terms(text), plain);
        }
    }
}

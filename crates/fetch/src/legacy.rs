//! Reads the reason code from a [`FetchError`], which is a released type and cannot gain a field.

use model::Reason;

use crate::FetchError;

/// Returns why a connection failed. Returns `None` for an error without a reason code, such as a
/// response that is too large.
#[must_use]
pub fn reason(error: &FetchError) -> Option<Reason> {
    let (code, _) = error.problem.split_once(": ")?;
    code.parse().ok()
}

#[cfg(test)]
mod tests {
    use dial::DialError;

    use super::*;
    use crate::failure::Failure;

    #[test]
    fn reason_does_not_depend_on_the_description() {
        let url = "https://example.test".parse().unwrap();
        let reason_of = |failure: Failure| reason(&FetchError::new(&url, &failure));
        for expected in Reason::ALL {
            for description in ["", "Reworded", "tls_cert_name: another code"] {
                let error = DialError {
                    reason: *expected,
                    detail: description.to_owned(),
                    address: None,
                    resolution: None,
                    tls: None,
                };
                assert_eq!(reason_of(error.into()), Some(*expected));
            }
        }
        assert_eq!(reason_of(Failure::TooLarge(1)), None);
        assert_eq!(reason_of(Failure::Invalid("tls_cert_names: x")), None);
    }
}

//! Validates a spec's client certificate and key as text, without parsing them.

use super::{FieldError, MonitorDefinition};

/// Maximum size of the certificate and of the key. Both are sent to agents with the schedule.
const MAX_BYTES: usize = 16 << 10;

impl MonitorDefinition {
    pub(super) fn certificate_problems(&self, problems: &mut Vec<FieldError>) {
        let mut problem = |pointer: &str, detail: &str| {
            problems.push(FieldError::new(pointer, detail));
        };
        match (&self.client_cert, &self.client_key) {
            (None, None) => return,
            (Some(_), None) => problem(
                "/client_key",
                "is required with `client_cert`; set it to the certificate's private key",
            ),
            (None, Some(_)) => problem(
                "/client_cert",
                "is required with `client_key`; set it to the key's certificate",
            ),
            (Some(_), Some(_)) => {}
        }
        if !self.url.is_https() {
            problem(
                "/client_cert",
                "requires an https:// target URL; change the URL, or remove the certificate",
            );
        }
        if let Some(certificate) = &self.client_cert {
            if certificate.len() > MAX_BYTES {
                problem(
                    "/client_cert",
                    "is longer than 16 KiB; include only the client certificate and its \
                     intermediates",
                );
            }
            if certificate.contains("PRIVATE KEY-----") {
                problem(
                    "/client_cert",
                    "contains a private key, which would be readable through the API; \
                     move the key to `client_key`",
                );
            }
        }
        if let Some(key) = &self.client_key {
            if key.is_hidden() {
                problem(
                    "/client_key",
                    "is the redaction marker `(hidden)`; send the real key",
                );
            } else if key.expose().len() > MAX_BYTES {
                problem(
                    "/client_key",
                    "is longer than 16 KiB; include only one private key",
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const CERT: &str = "-----BEGIN CERTIFICATE-----\n";
    const KEY: &str = "-----BEGIN PRIVATE KEY-----\n";

    #[test]
    fn certificate_and_key_must_both_be_set_in_separate_fields() {
        let long = "x".repeat(MAX_BYTES + 1);
        let both = [CERT, KEY].concat();
        let table = [
            (json!({ "client_cert": CERT, "client_key": KEY }), vec![]),
            (json!({ "client_cert": CERT }), vec!["/client_key"]),
            (json!({ "client_key": KEY }), vec!["/client_cert"]),
            (
                json!({ "client_cert": both, "client_key": KEY }),
                vec!["/client_cert"],
            ),
            (
                json!({ "client_cert": CERT, "client_key": "(hidden)" }),
                vec!["/client_key"],
            ),
            (
                json!({ "client_cert": long, "client_key": long }),
                vec!["/client_cert", "/client_key"],
            ),
            (
                json!({ "url": "http://x/mcp", "client_cert": CERT, "client_key": KEY }),
                vec!["/client_cert"],
            ),
        ];
        for (fields, expected) in table {
            let mut spec = json!({ "url": "https://x/mcp" });
            let fields = fields.as_object().unwrap().clone();
            spec.as_object_mut().unwrap().extend(fields);
            let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
            let found = spec.problems().into_iter().map(|problem| problem.pointer);
            assert_eq!(found.collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn client_key_is_redacted_in_output() {
        let spec = json!({ "url": "https://x/mcp", "client_cert": CERT, "client_key": "s3cret" });
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        assert!(spec.has_credential());
        let shown = format!("{spec:?}{}", serde_json::to_string(&spec).unwrap());
        assert!(!shown.contains("s3cret"), "{shown}");
    }
}

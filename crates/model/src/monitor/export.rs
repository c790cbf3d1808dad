//! Serializes a spec with its secrets, for a store or in the form that a user would write.

use serde_json::Value;

use super::MonitorSpec;

impl MonitorSpec {
    /// Serializes every field to JSON, **including the secrets**. Stores use this form, so that a
    /// changed default does not alter a stored monitor.
    ///
    /// # Errors
    /// Returns an error if a field cannot be serialized.
    pub fn to_unredacted_json(&self) -> serde_json::Result<Value> {
        let mut json = serde_json::to_value(self)?;
        for (name, secret) in &self.headers {
            json["headers"][name] = secret.expose().into();
        }
        if let Some(authorization) = &self.authorization {
            json["authorization"] = authorization.written();
        }
        if let Some(key) = &self.client_key {
            json["client_key"] = key.expose().into();
        }
        Ok(json)
    }

    /// Serializes the spec to JSON **including its secrets**. Pass the result only to a recipient
    /// that is allowed to see them.
    ///
    /// Fields with default values are omitted, so that an older coordinator accepts the spec even
    /// if it does not know a newer field.
    #[must_use]
    pub fn written(&self) -> Value {
        let minimal = Self::new(self.url.clone());
        let (Ok(Value::Object(fields)), Ok(Value::Object(defaults))) =
            (self.to_unredacted_json(), serde_json::to_value(&minimal))
        else {
            // Unreachable: a spec always serializes to an object.
            return Value::Null;
        };
        let differs =
            |(name, value): &(String, Value)| name == "url" || defaults.get(name) != Some(value);
        Value::Object(fields.into_iter().filter(differs).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_spec_round_trips() {
        let full = r#"{"url":"https://x/mcp","interval":"2m","headers":{"a":"s3cret"},
            "authorization":{"grant":"client_credentials","client_id":"c","client_secret":"s4cret"},
            "credential_expires_at":"2027-01-01T00:00:00Z",
            "client_cert":"PEM","client_key":"s5cret",
            "regions":["eu"],"calls":[{"name":"t"}],"severities":{"http.notif_202":"degrade"}}"#;
        for text in [full, r#"{"url":"https://x/mcp"}"#] {
            let spec: MonitorSpec = serde_json::from_str(text).unwrap();
            let written = spec.written();
            assert_eq!(
                serde_json::from_value::<MonitorSpec>(written).unwrap(),
                spec
            );
        }
        let minimal: MonitorSpec = serde_json::from_str(r#"{"url":"https://x/mcp"}"#).unwrap();
        assert_eq!(minimal.written().to_string(), r#"{"url":"https://x/mcp"}"#);
    }
}

//! Serializes a spec with its secrets, for a store or in the form that a user would write.

use serde_json::{Map, Value};

use super::MonitorDefinition;

impl MonitorDefinition {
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
    pub fn written(&self) -> Map<String, Value> {
        let minimal = Self::new(self.url.clone());
        let (Ok(Value::Object(fields)), Ok(Value::Object(defaults))) =
            (self.to_unredacted_json(), serde_json::to_value(&minimal))
        else {
            unreachable!("a definition serializes to an object")
        };
        let differs =
            |(name, value): &(String, Value)| name == "url" || defaults.get(name) != Some(value);
        fields.into_iter().filter(differs).collect()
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
            let spec: MonitorDefinition = serde_json::from_str(text).unwrap();
            let written = Value::Object(spec.written());
            assert_eq!(
                serde_json::from_value::<MonitorDefinition>(written).unwrap(),
                spec
            );
        }
        let minimal: MonitorDefinition =
            serde_json::from_str(r#"{"url":"https://x/mcp"}"#).unwrap();
        assert_eq!(
            Value::Object(minimal.written()).to_string(),
            r#"{"url":"https://x/mcp"}"#
        );
    }
}

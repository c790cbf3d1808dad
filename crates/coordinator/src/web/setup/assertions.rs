//! The assertions of one call in a monitor's form: a row for each stored one, and a row that adds one.

use model::expect::Assertion;
use model::{TEXT_PATH, describe_assertion};
use pages::Input;
use serde_json::{Value, json};

use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};

/// Number of stored assertions of a call that get a row. Any others stay as they are.
const MAX_ROWS: usize = 8;
/// The condition of a row that keeps an assertion which its fields cannot express.
const KEEP: &str = "keep";
const CONDITIONS: [(&str, &str); 7] = [
    ("contains", "contain"),
    ("not_contains", "not contain"),
    ("equals", "equal"),
    ("min", "be at least"),
    ("max", "be at most"),
    ("exists", "have the field"),
    ("absent", "lack the field"),
];

/// The names of the fields of one call's rows.
pub(super) struct AssertionRows {
    stored: [Row; MAX_ROWS],
    new: Row,
}

/// The names or the values of a row's fields.
struct Row {
    field: String,
    condition: String,
    value: String,
}

impl AssertionRows {
    /// Creates the names, which begin with `prefix`.
    pub(super) fn new(prefix: &str) -> Self {
        let names = |row: &str| Row {
            field: format!("{prefix}/{row}/field"),
            condition: format!("{prefix}/{row}/condition"),
            value: format!("{prefix}/{row}/value"),
        };
        Self {
            stored: std::array::from_fn(|index| names(&index.to_string())),
            new: names("new"),
        }
    }

    /// Adds the rows. `room` is the number of bytes of stored values that the form can still hold.
    pub(super) fn declare(
        &'static self,
        form: &mut Form<'_>,
        stored: &[Assertion],
        room: &mut usize,
    ) {
        for (names, assertion) in self.stored.iter().zip(stored) {
            let size = json!(assertion).to_string().len();
            match Row::of(assertion) {
                Some(values) if size <= *room => {
                    *room -= size;
                    names.fill(form, values);
                    names.declare(form, "(remove)");
                }
                Some(_) | None => names.declare_in_words(form, assertion),
            }
        }

        if stored.len() > MAX_ROWS {
            let text = format!(
                "A call has more than {MAX_ROWS} assertions. The others are under Edit as YAML."
            );
            form.content.warnings.push(text);
        }
        self.new.declare(form, "(choose)");
    }

    /// Returns the stored assertions with the changes in the rows.
    pub(super) fn read(
        &self,
        form: &Form<'_>,
        stored: &[Assertion],
    ) -> Result<Vec<Assertion>, Failure> {
        let mut assertions = Vec::new();
        for (index, assertion) in stored.iter().enumerate() {
            let names = self
                .stored
                .get(index)
                .filter(|names| form.values.has(&names.condition));
            match names {
                Some(names) if form.get(&names.condition) != KEEP => {
                    assertions.extend(names.read(form)?)
                }
                Some(_) | None => assertions.push(assertion.clone()),
            }
        }

        let new = &self.new;
        let has_text = [&new.field, &new.value]
            .iter()
            .any(|name| !form.get(name).is_empty());
        if has_text && form.get(&new.condition).is_empty() {
            let detail = "Choose a condition, or clear this row.";
            return Err(Failure::field(&format!("/{}", new.condition), detail));
        }
        assertions.extend(new.read(form)?);
        Ok(assertions)
    }
}

impl Row {
    /// Returns the values that express exactly this assertion, if there are any.
    fn of(assertion: &Assertion) -> Option<Self> {
        let Value::Object(mut fields) = json!(assertion) else {
            return None;
        };
        let field = match (fields.remove("path"), fields.remove("json_path")) {
            (_, Some(Value::String(path))) => path.trim_start_matches(['$', '.']).to_owned(),
            (Some(path), _) if path == TEXT_PATH => String::new(),
            // A filter is easier to read in words.
            (Some(Value::String(path)), _) if !path.contains('?') => path,
            _ => return None,
        };
        let (condition, value) = match fields.into_iter().next()? {
            (name, Value::Bool(true)) if name == "exists" => (name, String::new()),
            (name, _) if name == "exists" => ("absent".to_owned(), String::new()),
            (name, Value::String(text)) if name != "equals" || json_or_text(&text) == text => {
                (name, text)
            }
            (name, value) => (name, value.to_string()),
        };

        let row = Self {
            field,
            condition,
            value,
        };
        // A browser drops or changes control characters.
        let is_plain =
            !row.field.contains(char::is_control) && !row.value.contains(char::is_control);
        let is_offered = CONDITIONS.iter().any(|(name, _)| *name == row.condition);
        (is_plain && is_offered && row.assertion().as_ref() == Ok(assertion)).then_some(row)
    }

    /// Returns the field that the row is about. After "have the field", people type it as the value.
    fn subject(&self) -> &str {
        match (self.condition.as_str(), self.field.as_str()) {
            ("exists" | "absent", "") => self.value.trim(),
            (_, field) => field,
        }
    }

    fn assertion(&self) -> Result<Assertion, String> {
        let subject = self.subject();
        let mut fields = match subject.as_bytes().first() {
            None => json!({ "path": TEXT_PATH }),
            Some(b'$') => json!({ "path": subject }),
            Some(b'[') => json!({ "json_path": format!("${subject}") }),
            Some(_) => json!({ "json_path": format!("$.{subject}") }),
        };
        match self.condition.as_str() {
            "exists" => fields["exists"] = true.into(),
            "absent" => fields["exists"] = false.into(),
            _ if self.value.is_empty() => {
                return Err("Enter the value for this condition.".to_owned());
            }
            "equals" => fields["equals"] = json_or_text(&self.value),
            condition => fields[condition] = self.value.clone().into(),
        }
        model::fields::read(fields).map_err(|error| error.detail().to_owned())
    }

    fn fill(&self, form: &mut Form<'_>, values: Self) {
        if !form.values.has(&self.condition) {
            form.values.add(&self.field, values.field);
            form.values.add(&self.condition, values.condition);
            form.values.add(&self.value, values.value);
        }
    }

    /// Adds the row. `none` is the label of the empty condition.
    fn declare(&'static self, form: &mut Form<'_>, none: &str) {
        let conditions = Input::Select(options([("", none)].into_iter().chain(CONDITIONS)));
        form.row([
            field(&self.condition, "The result must", conditions, ""),
            field(&self.value, "Value", Input::Text, ""),
            field(&self.field, "JSON field", Input::Text, "").with_default("the text"),
        ]);
    }

    fn declare_in_words(&'static self, form: &mut Form<'_>, assertion: &Assertion) {
        let words = format!("Expect {}", describe_assertion(assertion));
        let choices = options([(KEEP, words.as_str()), ("", "Remove this assertion")]);
        let hint = "To change it, use Edit as YAML.";
        form.row([field(
            &self.condition,
            "Assertion",
            Input::Select(choices),
            hint,
        )]);
    }

    fn read(&self, form: &Form<'_>) -> Result<Option<Assertion>, Failure> {
        let values = Self {
            field: form.get(&self.field).to_owned(),
            condition: form.get(&self.condition).to_owned(),
            // Spaces can be part of the expected text.
            value: form.values.get(&self.value).to_owned(),
        };
        if values.condition.is_empty() {
            return Ok(None);
        }

        let invalid = |detail| Failure::field(&format!("/{}", self.condition), detail);
        values.assertion().map(Some).map_err(invalid)
    }
}

fn json_or_text(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_that_must_exist_can_follow_its_condition() {
        for (condition, value, field, exists) in [
            ("exists", "status", "", true),
            ("absent", " status ", "", false),
            ("exists", "left from another condition", "status", true),
        ] {
            let row = Row {
                field: field.to_owned(),
                condition: condition.to_owned(),
                value: value.to_owned(),
            };

            let expected = json!({ "json_path": "$.status", "exists": exists });
            let expected: Assertion = serde_json::from_value(expected).unwrap();
            assert_eq!(row.assertion(), Ok(expected));
        }
    }

    #[test]
    fn a_row_is_used_only_if_it_expresses_the_whole_assertion() {
        let row = |fields: Value| {
            let row = Row::of(&serde_json::from_value(fields).unwrap())?;
            Some(format!("{}|{}|{}", row.field, row.condition, row.value))
        };
        for (fields, expected) in [
            (
                json!({ "path": TEXT_PATH, "contains": "Found " }),
                Some("|contains|Found "),
            ),
            (
                json!({ "json_path": "$.a.b", "equals": "ok" }),
                Some("a.b|equals|ok"),
            ),
            (
                json!({ "json_path": "$.a", "equals": "1" }),
                Some("a|equals|\"1\""),
            ),
            (
                json!({ "json_path": "$[0]", "exists": false }),
                Some("[0]|absent|"),
            ),
            (json!({ "path": "$.a", "min": 1.5 }), Some("$.a|min|1.5")),
            (json!({ "json_path": "$..a", "exists": true }), None),
            (json!({ "path": "$.a", "min": 1, "max": 2 }), None),
            (json!({ "path": "$.a", "equals_path": "$.b" }), None),
            (json!({ "path": TEXT_PATH, "contains": "a\nb" }), None),
        ] {
            assert_eq!(row(fields.clone()).as_deref(), expected, "{fields}");
        }
    }
}

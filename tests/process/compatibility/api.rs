//! Routes, parameters and JSON fields, as the OpenAPI document describes them. Other tests check
//! that the coordinator behaves as its document says.

use serde_json::{Value, json};

use super::{Facts, LATEST, read_fixture};

/// Keywords that limit what a request may contain.
const LIMITS: [&str; 7] = [
    "minimum",
    "maximum",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "pattern",
];

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Request,
    Response,
}

/// What a client may rely on.
#[derive(Default)]
struct Contract {
    /// Statements that must remain true.
    promises: Facts,
    /// Pairs of a location and a statement that would break clients if it were added there.
    restrictions: Vec<(String, String)>,
}

impl Contract {
    fn of(document: &Value) -> Self {
        let mut contract = Self::default();
        for (path, item) in members(&document["paths"]) {
            for (method, operation) in members(item) {
                contract.add_operation(document, &format!("{method} {path}"), operation);
            }
        }
        // Generated clients name their types after the schemas.
        for (name, _) in members(&document["components"]["schemas"]) {
            contract.promise(name, "is a schema");
        }
        contract
    }

    fn promise(&mut self, at: &str, statement: &str) {
        self.promises.insert(format!("{at} {statement}"));
    }

    fn restrict(&mut self, at: &str, statement: String) {
        self.restrictions.push((at.to_owned(), statement));
    }

    fn add_operation(&mut self, document: &Value, at: &str, operation: &Value) {
        self.promise(at, "exists");
        self.promise(at, &format!("has the ID {}", operation["operationId"]));
        self.promise(at, &format!("has security {}", operation["security"]));
        for parameter in elements(&operation["parameters"]) {
            let parameter = resolve(document, parameter);
            let name = format!("{} parameter {}", parameter["in"], parameter["name"]);
            if parameter["required"] == true {
                self.restrict(at, format!("requires {name}"));
            }
            let (at, schema) = (format!("{at} {name}"), &parameter["schema"]);
            self.add_schema(document, &at, schema, Direction::Request, &[]);
        }
        for (media, content) in members(&operation["requestBody"]["content"]) {
            let at = format!("{at} request {media} ");
            self.add_schema(document, &at, &content["schema"], Direction::Request, &[]);
        }
        for (status, response) in members(&operation["responses"]) {
            let (at, response) = (format!("{at} {status}"), resolve(document, response));
            self.promise(&at, "exists");
            for (header, _) in members(&response["headers"]) {
                self.promise(&at, &format!("has the header {header}"));
            }
            for (media, content) in members(&response["content"]) {
                let at = format!("{at} {media} ");
                self.add_schema(document, &at, &content["schema"], Direction::Response, &[]);
            }
        }
    }

    /// Flattens a schema into statements about JSON paths. `open` lists the references that are
    /// being expanded, which stops the recursion of self-referential schemas.
    fn add_schema(
        &mut self,
        document: &Value,
        at: &str,
        schema: &Value,
        direction: Direction,
        open: &[&str],
    ) {
        if schema.is_null() {
            return;
        }
        self.promise(at, "exists");
        if let Some(reference) = schema["$ref"].as_str().filter(|name| !open.contains(name)) {
            let open = [open, &[reference]].concat();
            self.add_schema(document, at, resolve(document, schema), direction, &open);
        }
        for kind in elements(&schema["type"]) {
            match direction {
                Direction::Request => self.promise(at, &format!("accepts {kind}")),
                Direction::Response => self.restrict(at, format!("may be {kind}")),
            }
        }
        for value in elements(&schema["enum"]).chain(elements(&schema["const"])) {
            self.promise(at, &format!("has the value {value}"));
        }
        for field in elements(&schema["required"]) {
            match direction {
                Direction::Request => self.restrict(at, format!("requires {field}")),
                Direction::Response => self.promise(at, &format!("always has {field}")),
            }
        }
        if direction == Direction::Request {
            if !schema["default"].is_null() {
                self.promise(at, &format!("defaults to {}", schema["default"]));
            }
            for limit in LIMITS.into_iter().filter(|limit| !schema[limit].is_null()) {
                self.restrict(at, format!("has {limit} {}", schema[limit]));
            }
        }
        for (name, field) in members(&schema["properties"]) {
            self.add_schema(document, &format!("{at}.{name}"), field, direction, open);
        }
        for (keyword, step) in [
            ("items", "[]"),
            ("prefixItems", "[]"),
            ("additionalProperties", ".*"),
            ("oneOf", ""),
            ("anyOf", ""),
            ("allOf", ""),
        ] {
            for inner in elements(&schema[keyword]).filter(|inner| inner.is_object()) {
                self.add_schema(document, &format!("{at}{step}"), inner, direction, open);
            }
        }
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Iterates over an array, over a single value, or over nothing for `null`.
fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    let all = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter().filter(|element| !element.is_null())
}

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    match value["$ref"].as_str() {
        Some(reference) => document.pointer(&reference[1..]).unwrap(),
        None => value,
    }
}

/// Returns the changes that could break a client of `released`.
fn breaking_changes(released: &Value, current: &Value) -> Facts {
    let (released, current) = (Contract::of(released), Contract::of(current));
    let lost = released.promises.difference(&current.promises);
    let known: std::collections::BTreeSet<_> = released.restrictions.iter().collect();
    let added = current.restrictions.iter().filter(|restriction| {
        let existed = released
            .promises
            .contains(&format!("{} exists", restriction.0));
        existed && !known.contains(restriction)
    });
    lost.map(|promise| format!("no longer true: {promise}"))
        .chain(added.map(|(at, statement)| format!("new: {at} {statement}")))
        .collect()
}

#[test]
fn released_api_remains() {
    let current = serde_json::from_str(include_str!("../../../docs/openapi.json")).unwrap();
    let released = serde_json::from_str(&read_fixture(LATEST, "openapi.json")).unwrap();
    let mut changes = breaking_changes(&released, &current);
    // The changelog has the upgrade step for these defaults.
    for default in [
        r#".call_timeout defaults to "10s""#,
        r#".total_timeout defaults to "30s""#,
    ] {
        changes.retain(|change| !change.ends_with(default));
    }
    assert!(changes.is_empty(), "{changes:#?}");
}

#[test]
fn comparison_tells_breaking_changes_from_additions() {
    let document = |request: Value, response: Value| {
        let body = |schema| json!({ "content": { "application/json": { "schema": schema } } });
        let put = json!({ "requestBody": body(request), "responses": { "200": body(response) } });
        json!({ "paths": { "/things": { "put": put } } })
    };
    let text = json!({ "type": "string" });
    let optional = json!({ "properties": { "a": text } });
    let required = json!({ "properties": { "a": text }, "required": ["a"] });
    let extended = json!({ "properties": { "a": text, "b": text }, "required": ["a"] });
    let nullable =
        json!({ "properties": { "a": { "type": ["string", "null"] } }, "required": ["a"] });
    let released = document(optional.clone(), required.clone());
    for (current, is_breaking) in [
        (document(optional.clone(), extended), false),
        (json!({ "paths": {} }), true),
        (document(json!({}), required.clone()), true),
        (document(required.clone(), required), true),
        (document(optional.clone(), optional.clone()), true),
        (document(optional, nullable), true),
    ] {
        let changes = breaking_changes(&released, &current);
        assert_eq!(!changes.is_empty(), is_breaking, "{current}: {changes:#?}");
    }
}

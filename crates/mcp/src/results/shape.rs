//! Validates a result against the shapes in [`super::shapes`], as each official client would.
//!
//! The TypeScript SDK validates with Zod, which converts nothing and rejects `null` for an optional
//! member. The Python SDK validates with Pydantic, which reads `null` as absent and converts
//! between strings, numbers and booleans. The table bounds the depth of validation and the number
//! of times that it visits a value.

use model::{CheckId, Client, Era, Step};
use serde_json::{Map, Value};

use super::{scalars, shapes};
use crate::findings::Findings;

/// A set of validators. Each client has a different validator for each era.
pub(super) type Validators = u8;
pub(super) const TS_LEGACY: Validators = 1;
pub(super) const TS_MODERN: Validators = 2;
pub(super) const PY_LEGACY: Validators = 4;
pub(super) const PY_MODERN: Validators = 8;
pub(super) const TS: Validators = TS_LEGACY | TS_MODERN;
pub(super) const PY: Validators = PY_LEGACY | PY_MODERN;
pub(super) const LEGACY: Validators = TS_LEGACY | PY_LEGACY;
pub(super) const MODERN: Validators = TS_MODERN | PY_MODERN;

/// The values that a member accepts.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    Text,
    Flag,
    /// One of these strings.
    Word(&'static [&'static str]),
    /// A number from 0 to 1.
    Fraction,
    /// A number of bytes.
    Size,
    /// A number of milliseconds.
    Lifetime,
    /// A string or an integer.
    Token,
    Base64,
    Timestamp,
    /// Any object. TypeScript 1.x also accepts an array, which is how PHP serializes `{}`.
    Settings,
    /// The schema of a property: like [`Self::Settings`], but Python also accepts a boolean.
    Subschema,
    /// An object with the members of all these groups. Other members are ignored.
    Object(&'static [&'static [Member]]),
    Array(&'static Self),
    /// An object whose values all have one shape.
    Record(&'static Self),
    /// An object whose `type` selects its shape.
    Tagged(&'static [(&'static str, Self)]),
    /// A value that has at least one of two shapes.
    Either(&'static Self, &'static Self),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    Required,
    Optional,
    /// May be absent, but not even Python accepts `null`.
    Defaulted,
}

/// A member of an object.
#[derive(Debug, Clone, Copy)]
pub(super) struct Member {
    name: &'static str,
    shape: Shape,
    presence: Presence,
    validators: Validators,
}

pub(super) const fn required(name: &'static str, shape: Shape) -> Member {
    Member {
        name,
        shape,
        presence: Presence::Required,
        validators: TS | PY,
    }
}

pub(super) const fn optional(name: &'static str, shape: Shape) -> Member {
    Member {
        presence: Presence::Optional,
        ..required(name, shape)
    }
}

pub(super) const fn defaulted(name: &'static str, shape: Shape) -> Member {
    Member {
        presence: Presence::Defaulted,
        ..required(name, shape)
    }
}

impl Member {
    /// Restricts the rule to `validators`. The others ignore the member.
    pub(super) const fn only(self, validators: Validators) -> Self {
        Self { validators, ..self }
    }

    fn check(&self, object: &Map<String, Value>, by: Validators) -> Result<(), Mismatch> {
        let checked = match (object.get(self.name), self.presence) {
            _ if self.validators & by == 0 => Ok(()),
            (None, Presence::Required) => Err(Mismatch::new("is missing".to_owned())),
            (None, _) => Ok(()),
            (Some(Value::Null), Presence::Optional) if by & PY != 0 => Ok(()),
            (Some(value), _) => self.shape.check(value, by),
        };
        checked.map_err(|mismatch| mismatch.within(&format!(".{}", self.name)))
    }
}

/// The first place at which a value does not have its shape.
#[derive(Debug)]
struct Mismatch {
    path: String,
    /// The `name` of the outermost array item on the path, such as a tool.
    item: Option<String>,
    problem: String,
}

impl Mismatch {
    const fn new(problem: String) -> Self {
        Self {
            path: String::new(),
            item: None,
            problem,
        }
    }

    fn unexpected(value: &Value, expected: &str) -> Self {
        let found = match value {
            Value::Array(_) => "an array".to_owned(),
            Value::Object(_) => "an object".to_owned(),
            Value::String(text) => format!("\"{}\"", model::mask::line(text, 32)),
            Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        };
        Self::new(format!("is {found}, expected {expected}"))
    }

    fn within(mut self, segment: &str) -> Self {
        self.path.insert_str(0, segment);
        self
    }

    fn describe(&self, step: Step) -> String {
        let (path, method) = (self.path.trim_start_matches('.'), step.method());
        let item = self.item.as_ref().map(|name| format!(" ({name})"));
        let (item, method) = (item.unwrap_or_default(), method.unwrap_or_default());
        format!("`{path}`{item} in the {method} result {}", self.problem)
    }
}

impl Shape {
    fn check(self, value: &Value, by: Validators) -> Result<(), Mismatch> {
        match (self, value) {
            (Self::Object(groups), Value::Object(object)) => {
                let mut members = groups.iter().copied().flatten();
                members.try_for_each(|member| member.check(object, by))
            }
            (Self::Array(shape), Value::Array(items)) => {
                items.iter().enumerate().try_for_each(|(index, item)| {
                    shape.check(item, by).map_err(|mut mismatch| {
                        let name = item["name"].as_str();
                        mismatch.item = name.map(|name| model::text::line(name, 64));
                        mismatch.within(&format!("[{index}]"))
                    })
                })
            }
            (Self::Record(shape), Value::Object(object)) => {
                object.iter().try_for_each(|(key, inner)| {
                    let segment = || format!(".{}", model::text::line(key, 40));
                    let checked = shape.check(inner, by);
                    checked.map_err(|mismatch| mismatch.within(&segment()))
                })
            }
            (Self::Tagged(variants), Value::Object(object)) if !object.contains_key("type") => {
                // In the modern era, Python infers the type from the other members.
                let mut options = variants.iter().map(|(_, shape)| *shape);
                if by == PY_MODERN && options.any(|shape| shape.check(value, by).is_ok()) {
                    return Ok(());
                }
                Err(Mismatch::new("is missing".to_owned()).within(".type"))
            }
            (Self::Tagged(variants), Value::Object(_)) => {
                match variants.iter().find(|(tag, _)| value["type"] == *tag) {
                    Some((_, shape)) => shape.check(value, by),
                    None => {
                        Err(Mismatch::unexpected(&value["type"], "a known type").within(".type"))
                    }
                }
            }
            (Self::Either(first, second), _) => first
                .check(value, by)
                .or_else(|mismatch| second.check(value, by).map_err(|_| mismatch)),
            _ if self.accepts_leaf(value, by) => Ok(()),
            _ => Err(Mismatch::unexpected(value, &self.expected())),
        }
    }

    fn accepts_leaf(self, value: &Value, by: Validators) -> bool {
        let is_python = by & PY != 0;
        let number = || {
            let converted = || scalars::lax_number(value).filter(|_| is_python);
            value.as_f64().or_else(converted)
        };
        let text = value.as_str();
        let is_settings = value.is_object() || (by == TS_LEGACY && value.is_array());
        match self {
            Self::Base64 | Self::Timestamp if is_python => value.is_string(),
            Self::Text => value.is_string(),
            Self::Base64 => text.is_some_and(scalars::is_base64),
            Self::Timestamp => text.is_some_and(scalars::is_timestamp),
            Self::Word(words) => text.is_some_and(|text| words.contains(&text)),
            Self::Flag => value.is_boolean() || (is_python && scalars::lax_flag(value).is_some()),
            Self::Fraction => number().is_some_and(|n| (0.0..=1.0).contains(&n)),
            Self::Size => number().is_some_and(|n| !is_python || n.fract() == 0.0),
            // Python replaces a negative number with 0.
            Self::Lifetime if is_python && value.as_f64().is_some_and(|n| n < 0.0) => true,
            Self::Lifetime => number().is_some_and(|n| n >= 0.0 && n.fract() == 0.0),
            Self::Token => value.is_string() || number().is_some_and(|n| n.fract() == 0.0),
            Self::Settings => is_settings,
            Self::Subschema => is_settings || (is_python && scalars::lax_flag(value).is_some()),
            Self::Object(_)
            | Self::Array(_)
            | Self::Record(_)
            | Self::Tagged(_)
            | Self::Either(..) => false,
        }
    }

    fn expected(self) -> String {
        let expected = match self {
            Self::Word(words) => return format!("\"{}\"", words.join("\" or \"")),
            Self::Text => "a string",
            Self::Flag => "true or false",
            Self::Fraction => "a number from 0 to 1",
            Self::Size => "an integer",
            Self::Lifetime => "a non-negative integer",
            Self::Token => "a string or an integer",
            Self::Base64 => "base64",
            Self::Timestamp => "an RFC 3339 time",
            Self::Array(_) => "an array",
            Self::Settings
            | Self::Subschema
            | Self::Object(_)
            | Self::Record(_)
            | Self::Tagged(_)
            | Self::Either(..) => "an object",
        };
        expected.to_owned()
    }
}

/// The reason why one client rejects a result.
pub(super) struct Rejected {
    pub(super) client: Client,
    pub(super) check: CheckId,
    pub(super) cause: String,
}

/// Returns the clients that reject the result of `step`, each with its first reason.
pub(super) fn rejections(step: Step, result: &Value, era: Era) -> Vec<Rejected> {
    let of_era = match era {
        Era::Legacy => LEGACY,
        Era::Modern => MODERN,
    };
    let first = |(client, validators): (Client, Validators)| {
        let object = result.as_object()?;
        let mut members = shapes::result(step).iter().copied().flatten();
        members.find_map(|member| {
            let mismatch = member.check(object, validators & of_era).err()?;
            Some(Rejected {
                client,
                check: shapes::check_of(step, member.name),
                cause: mismatch.describe(step),
            })
        })
    };
    let clients = [(Client::TypeScript, TS), (Client::Python, PY)];
    clients.into_iter().filter_map(first).collect()
}

/// Records the clients that reject the result of `step`.
pub(super) fn check(step: Step, result: &Value, era: Era, findings: &mut Findings) {
    record(step, rejections(step, result, era), findings);
}

pub(super) fn record(step: Step, rejections: Vec<Rejected>, findings: &mut Findings) {
    findings.pass(CheckId::ResSchema);
    for rejected in rejections {
        findings.break_clients(&[rejected.client], rejected.check, step, rejected.cause);
    }
}

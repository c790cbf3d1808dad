//! Reduces a probe to what a stand-in can apply. Only checks are removed, so a server that passes
//! the whole probe also passes the reduced one.

use rpc::v1::ProbeSpec;
use serde_json::{Map, Value};

/// Removes the settings that an agent lacks.
///
/// The result depends only on the probe and the agent's release, because a running agent ignores a
/// changed probe of the same generation.
pub(super) fn reduce(probe: &mut ProbeSpec, unsupported_fields: &[&str]) {
    let is_supported = |name: &str| !unsupported_fields.contains(&name);

    let mut omits_error_check = false;
    edit(&mut probe.options_json, |options| {
        const ERROR_CHECK: &str = "fail_on_error_result";
        omits_error_check = options.contains_key(ERROR_CHECK) && !is_supported(ERROR_CHECK);
        options.retain(|name, _| is_supported(name));
    });
    reduce_assertions(&mut probe.health_json, unsupported_fields);

    // A failed check ends a probe before its later calls, which may have side effects.
    let mut has_omitted_check = false;
    let mut has_unguarded_call = false;
    for call in &mut probe.calls {
        has_unguarded_call |= has_omitted_check && !call.idempotent && !call.cleanup;
        has_omitted_check |= reduce_assertions(&mut call.expect_json, unsupported_fields);
        has_omitted_check |= omits_error_check;
    }
    if has_unguarded_call {
        // As in a confirmation, these calls need no value and no clean-up from the others.
        probe.calls.retain(|call| call.idempotent);
    }
}

/// Reduces the list `assert` in a JSON object. Returns `true` if it has changed.
fn reduce_assertions(json: &mut String, unsupported_fields: &[&str]) -> bool {
    let mut is_changed = false;
    edit(json, |fields| {
        if let Some(Value::Array(assertions)) = fields.get_mut("assert") {
            let whole = assertions.clone();
            assertions.retain_mut(|assertion| reduce_assertion(assertion, unsupported_fields));
            is_changed = *assertions != whole;
        }
    });
    is_changed
}

/// Removes an assertion's unsupported conditions. Returns `false` if the rest cannot be evaluated.
fn reduce_assertion(assertion: &mut Value, unsupported_fields: &[&str]) -> bool {
    let Value::Object(fields) = assertion else {
        return false;
    };
    // Without its `json_path`, the conditions would apply to the whole result.
    if fields.contains_key("json_path") && unsupported_fields.contains(&"json_path") {
        return false;
    }

    fields.retain(|name, _| !unsupported_fields.contains(&name.as_str()));
    fields
        .keys()
        .any(|name| name != "path" && name != "json_path")
}

/// Changes a JSON object, for which the message has an empty string if it has no fields.
fn edit(json: &mut String, change: impl FnOnce(&mut Map<String, Value>)) {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(json) else {
        return;
    };
    change(&mut fields);

    *json = if fields.is_empty() {
        String::new()
    } else {
        Value::Object(fields).to_string()
    };
}

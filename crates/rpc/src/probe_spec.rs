//! Converts between a monitor's definition and the message that describes its probe.

use model::monitor::{CallSpec, Secret, Timeout};
use model::{MonitorDefinition, Period, TargetUrl, agent_capabilities};
use serde_json::{Map, Value};

use crate::convert::ConvertError;
use crate::v1;

/// The longest timeouts that an agent accepts, in milliseconds.
const MAX_STEP_MS: u32 = 60_000;
const MAX_CALL_MS: u32 = 120_000;
const MAX_TOTAL_MS: u32 = 300_000;

/// Returns the message for a monitor's probe, including its static credentials.
#[must_use]
pub fn encode_probe(spec: &MonitorDefinition) -> v1::ProbeSpec {
    let calls = spec.calls.iter().zip(model::flow::repeatable(&spec.calls));
    let headers = spec.headers.iter().map(|(name, value)| v1::Header {
        name: name.clone(),
        value: value.expose().as_bytes().to_vec(),
        secret: true,
    });
    let severities = spec.severities.iter();
    let severities = severities.map(|(check, severity)| v1::SeverityOverride {
        check: check.to_string(),
        severity: severity.to_string(),
    });
    v1::ProbeSpec {
        url: spec.url.to_string(),
        era: spec.era.to_string(),
        calls: calls.map(encode_call).collect(),
        step_timeout_ms: millis(spec.step_timeout),
        call_timeout_ms: millis(spec.timeout(Timeout::Call)),
        total_timeout_ms: millis(spec.timeout(Timeout::Total)),
        headers: headers.collect(),
        severities: severities.collect(),
        lists: spec.lists.iter().map(ToString::to_string).collect(),
        subscribe: spec.subscribe,
        profile: spec.profile.to_string(),
        expect_json: json_unless_default(&spec.expect),
        health_json: json_unless_default(&spec.health),
        idle_ms: spec.idle_stream.map_or(0, millis),
        network: Some(v1::NetworkSpec {
            connect_to: spec.connect_to.iter().map(ToString::to_string).collect(),
            sni: spec.sni.clone().unwrap_or_default(),
            host: spec.host_header.clone().unwrap_or_default(),
            ca_pem: spec.ca.clone().unwrap_or_default(),
            family: spec.family.to_string(),
            http: spec.http.to_string(),
            alt_svc: spec.alt_svc,
        }),
        instance_json: json_unless_default(&spec.instance),
        // The coordinator adds these two just before it sends the message to an agent.
        access_token: Vec::new(),
        sealed_credential: Vec::new(),
        watch_contract: spec.contract.watch,
        trace_context: spec.trace_context,
        client_certificate: encode_client_certificate(spec),
        options_json: json_unless_default(&spec.probe_options()),
        uses_oauth: spec.authorization.is_some(),
        skips_address_checks: !spec.address_checks,
        required_clients: spec
            .required_clients
            .iter()
            .map(ToString::to_string)
            .collect(),
        watches_results: spec.watches_results(),
        watches_login: spec.watches_login(),
        trial_of: String::new(),
    }
}

/// Returns the options and the fields of assertions that an agent does not know.
#[must_use]
pub fn unknown_options(hello: &v1::WatchHello) -> Vec<&'static str> {
    agent_capabilities()
        .filter(|name| !hello.probe_options.iter().any(|it| it == name))
        .collect()
}

fn encode_client_certificate(spec: &MonitorDefinition) -> Option<v1::ClientCertificate> {
    Some(v1::ClientCertificate {
        certificates_pem: spec.client_cert.clone()?,
        key_pem: spec.client_key.as_ref()?.expose().as_bytes().to_vec(),
    })
}

fn encode_call((call, is_repeatable): (&CallSpec, bool)) -> v1::ToolCall {
    let capture = call.capture.iter();
    v1::ToolCall {
        name: call.name.clone(),
        arguments_json: Value::Object(call.arguments.clone()).to_string(),
        idempotent: is_repeatable,
        answers_json: Value::Object(call.answers.clone()).to_string(),
        expect_json: json_unless_default(&call.expect),
        capture: capture
            .map(|(name, path)| (name.clone(), path.to_string()))
            .collect(),
        cleanup: call.cleanup,
        progress: call.progress,
    }
}

/// Serialises `value` as JSON, or returns an empty string if it is the default.
fn json_unless_default<T: Default + PartialEq + serde::Serialize>(value: &T) -> String {
    if *value == T::default() {
        return String::new();
    }
    // Serialising maps with string keys cannot fail.
    serde_json::to_string(value).unwrap_or_default()
}

fn millis(period: Period) -> u32 {
    u32::try_from(period.duration().as_millis()).unwrap_or(u32::MAX)
}

/// Returns the definition that a message describes. Fields that the message lacks have their
/// defaults, and the access token is not part of the result.
///
/// # Errors
/// Names the first field that is malformed or out of range. No error contains a secret.
pub fn decode_probe(sent: &v1::ProbeSpec) -> Result<MonitorDefinition, ConvertError> {
    if !sent.sealed_credential.is_empty() {
        let problem =
            "cannot be decrypted; it was encrypted for another agent or modified in transit";
        return Err(ConvertError::new("sealed_credential", problem));
    }
    let mut spec = with_options(sent)?;
    spec.era = parsed("era", &sent.era)?;
    spec.step_timeout = timeout("step_timeout_ms", sent.step_timeout_ms, MAX_STEP_MS)?;
    spec.call_timeout = Some(timeout(
        "call_timeout_ms",
        sent.call_timeout_ms,
        MAX_CALL_MS,
    )?);
    spec.total_timeout = Some(timeout(
        "total_timeout_ms",
        sent.total_timeout_ms,
        MAX_TOTAL_MS,
    )?);
    for call in &sent.calls {
        spec.calls.push(decode_call(call)?);
    }
    for list in &sent.lists {
        spec.lists.insert(parsed("lists", list)?);
    }
    for entry in &sent.severities {
        let check = parsed("check", &entry.check)?;
        spec.severities
            .insert(check, parsed("severity", &entry.severity)?);
    }
    for header in &sent.headers {
        decode_header(header, &mut spec)?;
    }
    spec.subscribe = sent.subscribe;
    spec.idle_stream = (sent.idle_ms > 0).then(|| Period::millis(sent.idle_ms.into()));
    spec.profile = optional("profile", &sent.profile)?.unwrap_or(spec.profile);
    spec.expect = json("expect_json", &sent.expect_json)?;
    spec.health = json("health_json", &sent.health_json)?;
    spec.instance = json("instance_json", &sent.instance_json)?;
    spec.contract.watch = sent.watch_contract;
    spec.trace_context = sent.trace_context;
    if let Some(network) = &sent.network {
        decode_network(network, &mut spec)?;
    }
    if let Some(client) = &sent.client_certificate {
        spec.client_cert = Some(client.certificates_pem.clone());
        spec.client_key = Some(Secret::new(String::from_utf8_lossy(&client.key_pem)));
    }
    Ok(spec)
}

/// Returns a definition that has only the URL and the options of a message.
fn with_options(sent: &v1::ProbeSpec) -> Result<MonitorDefinition, ConvertError> {
    let url: TargetUrl = parsed("url", &sent.url)?;
    let mut fields: Map<String, Value> = json("options_json", &sent.options_json)?;
    let mut spec = if fields.is_empty() {
        MonitorDefinition::new(url)
    } else {
        fields.insert("url".to_owned(), sent.url.as_str().into());
        serde_json::from_value(fields.into())
            .map_err(|error| invalid_json("options_json", &error))?
    };
    spec.address_checks = !sent.skips_address_checks;
    let required = sent.required_clients.iter();
    spec.required_clients = required.filter_map(|name| name.parse().ok()).collect();

    if !sent.watches_results {
        spec.fail_on_error_result.get_or_insert(false);
    }
    if !sent.watches_login {
        spec.login_check.get_or_insert(false);
    }
    // A 401 must not count as a success only because the monitor's token is missing.
    if sent.uses_oauth && sent.access_token.is_empty() {
        spec.login_check = Some(false);
    }
    Ok(spec)
}

fn decode_header(sent: &v1::Header, spec: &mut MonitorDefinition) -> Result<(), ConvertError> {
    let invalid = |problem: &str| {
        let name = model::text::line(&sent.name, 40);
        ConvertError::new("headers", format!("{name} {problem}"))
    };
    let value = str::from_utf8(&sent.value).map_err(|_| invalid("has an invalid value"))?;
    match spec.headers.insert(sent.name.clone(), Secret::new(value)) {
        Some(_) => Err(invalid("is given more than once")),
        None => Ok(()),
    }
}

fn decode_network(
    sent: &v1::NetworkSpec,
    spec: &mut MonitorDefinition,
) -> Result<(), ConvertError> {
    for rule in &sent.connect_to {
        spec.connect_to.push(parsed("connect_to", rule)?);
    }
    spec.sni = optional("sni", &sent.sni)?;
    spec.host_header = optional("host", &sent.host)?;
    spec.ca = optional("ca_pem", &sent.ca_pem)?;
    spec.family = optional("family", &sent.family)?.unwrap_or(spec.family);
    spec.http = optional("http", &sent.http)?.unwrap_or(spec.http);
    spec.alt_svc = sent.alt_svc;
    Ok(())
}

fn decode_call(sent: &v1::ToolCall) -> Result<CallSpec, ConvertError> {
    let mut call = CallSpec::new(&sent.name);
    call.arguments = json("arguments_json", &sent.arguments_json)?;
    call.answers = json("answers_json", &sent.answers_json)?;
    call.expect = json("calls.expect_json", &sent.expect_json)?;
    (call.idempotent, call.cleanup, call.progress) = (sent.idempotent, sent.cleanup, sent.progress);
    for (name, path) in &sent.capture {
        call.capture.insert(name.clone(), parsed("capture", path)?);
    }
    Ok(call)
}

fn timeout(field: &'static str, ms: u32, max_ms: u32) -> Result<Period, ConvertError> {
    if !(1..=max_ms).contains(&ms) {
        return Err(ConvertError::new(field, format!("{ms} ms is out of range")));
    }
    Ok(Period::millis(ms.into()))
}

fn parsed<T>(field: &'static str, text: &str) -> Result<T, ConvertError>
where
    T: std::str::FromStr<Err: std::fmt::Display>,
{
    let value = text.parse::<T>();
    value.map_err(|error| ConvertError::new(field, error.to_string()))
}

/// Parses a field for which an empty string means that it is not set.
fn optional<T>(field: &'static str, text: &str) -> Result<Option<T>, ConvertError>
where
    T: std::str::FromStr<Err: std::fmt::Display>,
{
    (!text.is_empty()).then(|| parsed(field, text)).transpose()
}

/// Parses a JSON field. An empty string yields the default value.
fn json<T: Default + serde::de::DeserializeOwned>(
    field: &'static str,
    text: &str,
) -> Result<T, ConvertError> {
    if text.is_empty() {
        return Ok(T::default());
    }
    serde_json::from_str(text).map_err(|error| invalid_json(field, &error))
}

fn invalid_json(field: &'static str, error: &serde_json::Error) -> ConvertError {
    ConvertError::new(field, model::text::line(&error.to_string(), 120))
}

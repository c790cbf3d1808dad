//! Validates a schedule item from the coordinator and converts it into what the agent runs.

mod table;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use mcp::Plan;
use model::monitor::LANES;
use model::{MonitorDefinition, Profile, TargetUrl, Usage};
use probe::Template;
use prost::Message as _;
use rpc::convert::{self, ConvertError};
use rpc::{decode_probe, v1};
use xxhash_rust::xxh3::xxh3_64;

use crate::record::Extent;

pub(crate) use table::Items;

/// Largest accepted slot number. Slots count intervals since an epoch, so real ones are far
/// smaller, and this leaves room to count on without overflow.
const MAX_SLOT: u64 = u64::MAX / 2;
/// Maximum length of the joined list of credential header names.
const MAX_CREDENTIAL_BYTES: usize = 256;

/// A monitor as scheduled on this agent.
#[derive(Debug, Clone)]
pub(crate) struct Item {
    pub(crate) monitor: String,
    pub(crate) generation: u64,
    pub(crate) lane: u16,
    pub(crate) interval: Duration,
    /// The target's scheme, host and port. Rate limits are tracked per origin.
    pub(crate) origin: String,
    pub(crate) url: TargetUrl,
    /// A hash of the settings that select the server's address. It is stored on disk.
    pub(crate) destination: u64,
    /// The target's hosting provider, as far as it is known. See [`model::hosting::of`].
    pub(crate) hosting: String,
    /// Whether this agent checks how the target treats unauthenticated clients.
    pub(crate) checks_auth: bool,
    /// Whether a gate is judging a release of the target.
    pub(crate) is_gated: bool,
    /// Changes with each deploy marker of the target. 0 if none is known.
    pub(crate) deploy_mark: u64,
    pub(crate) spec: Arc<Spec>,
}

/// How a target is probed. [`Items`] shares it between monitors that differ only in their URL.
#[derive(Debug, Clone)]
pub(crate) struct Spec {
    /// The SHA-256 hash of the message that this was read from, without the URL.
    digest: SpecDigest,
    /// Its plan has the URL of any of the monitors. [`Item::plan`] sets the right one.
    pub(crate) template: Template,
    /// Whether the credential is an access token that the coordinator renews.
    pub(crate) is_renewed: bool,
    /// The sorted, comma-separated names of the headers that carry a credential.
    pub(crate) credential: String,
    /// For each tool call in the plan, whether it is idempotent and so may run in a confirmation.
    repeatable: Vec<bool>,
    /// Whether a scheduled probe has succeeded. A new access token comes with a new spec.
    has_worked: OnceLock<()>,
}

impl Spec {
    /// Records that a scheduled probe has succeeded.
    pub(crate) fn record_success(&self) {
        self.has_worked.get_or_init(|| ());
    }

    /// Returns whether the target has accepted the access token.
    pub(crate) fn has_token_worked(&self) -> bool {
        self.is_renewed && self.has_worked.get().is_some()
    }
}

/// Identifies a [`Spec`]. It is derived from credentials, so `Debug` omits it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SpecDigest([u8; 32]);

impl std::fmt::Debug for SpecDigest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("..")
    }
}

impl SpecDigest {
    fn of(probe: &v1::ProbeSpec) -> Self {
        let mut probe = probe.clone();
        probe.url.clear();
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, &probe.encode_to_vec()).as_ref());
        Self(bytes)
    }
}

impl Item {
    /// Returns the plan for a scheduled probe.
    pub(crate) fn plan(&self) -> Plan {
        let mut plan = self.spec.template.plan.clone();
        plan.url = self.url.clone();
        plan
    }

    /// Returns the plan for a confirmation.
    ///
    /// It has the timeouts of a scheduled probe, so that a slow server is not reported as down. It
    /// omits calls that are not idempotent and calls that depend on their results.
    pub(crate) fn confirmation(&self, with_calls: bool) -> Plan {
        let mut plan = self.plan();
        // Some servers ask for a login only when a tool is called.
        let with_calls = with_calls || self.spec.template.login.is_some() && !plan.has_credential;
        let mut repeatable = self.spec.repeatable.iter();
        plan.calls
            .retain(|_| with_calls && repeatable.next().is_some_and(|repeatable| *repeatable));
        // Drop the calls that use values captured by an omitted call.
        let mut captured = BTreeSet::new();
        plan.calls.retain(|call| {
            let has_all = model::flow::names(&call.arguments).is_subset(&captured);
            if has_all {
                captured.extend(call.capture.keys().cloned());
            }
            has_all
        });
        // Skip the extended checks, because they cannot fail a probe.
        plan.profile = Profile::Standard;
        (plan.subscribe, plan.idle) = (false, None);
        // Only scheduled probes report the tool list.
        plan.keep_listing = false;
        plan
    }

    /// Returns the plan of a confirmation that runs every check of a scheduled probe.
    pub(crate) fn complete_confirmation(&self, with_calls: bool) -> (Plan, Extent) {
        let mut plan = self.plan();
        let calls = self.confirmation(with_calls).calls;
        let extent = if calls.len() == plan.calls.len() {
            Extent::Complete
        } else {
            Extent::AllChecks
        };

        plan.calls = calls;
        (plan, extent)
    }

    /// Returns `true` if both items have the same headers, including credentials, and the same
    /// settings for the unauthenticated check, the login check, errors in results and the other era.
    pub(crate) fn has_same_auth(&self, other: &Self) -> bool {
        let (own, others) = (&self.spec.template, &other.spec.template);
        own.headers() == others.headers()
            && own.login_watch.is_some() == others.login_watch.is_some()
            && own.plan.error_rule == others.plan.error_rule
            && self.checks_auth == other.checks_auth
            && self.is_gated == other.is_gated
            && self.deploy_mark == other.deploy_mark
    }

    /// Returns the headers without credentials, for the unauthenticated check.
    pub(crate) fn anonymous_headers(&self) -> HeaderMap {
        let mut anonymous = HeaderMap::new();
        for (name, value) in self.spec.template.headers() {
            if !model::header::is_credential(name.as_str()) {
                anonymous.append(name, value.clone());
            }
        }
        anonymous
    }
}

/// Validates and converts an item. The coordinator is trusted, but may run a different version.
pub(crate) fn read(item: &v1::ScheduleItem) -> Result<Item, ConvertError> {
    let monitor = convert::id_from("monitor_id", &item.monitor_id)?;
    let lane = u16::try_from(item.lane).ok().filter(|lane| *lane < LANES);
    let lane = lane.ok_or_else(|| ConvertError::new("lane", "must be less than 256"))?;
    if item.interval_ms < 1000 {
        return Err(ConvertError::new("interval_ms", "must be at least 1000"));
    }
    if item.next_slot > MAX_SLOT {
        return Err(ConvertError::new("next_slot", "is too large"));
    }
    let probe = item.probe.as_ref();
    let probe = probe.ok_or_else(|| ConvertError::new("probe", "is missing"))?;
    let definition = decode_probe(probe)?;
    let template = template(&definition, &probe.access_token, Usage::Schedule)?;
    let url = &template.plan.url;
    Ok(Item {
        monitor,
        generation: item.generation,
        lane,
        interval: Duration::from_millis(item.interval_ms.into()),
        origin: url.origin(),
        hosting: model::hosting::of(&item.hosting, url),
        url: url.clone(),
        destination: destination(&definition),
        checks_auth: item.looks_at_wall,
        is_gated: item.is_gated,
        deploy_mark: item.deploy_mark,
        spec: Arc::new(Spec {
            digest: SpecDigest::of(probe),
            has_worked: OnceLock::new(),
            repeatable: probe.calls.iter().map(|call| call.idempotent).collect(),
            is_renewed: !probe.access_token.is_empty(),
            credential: credential(template.headers()),
            template,
        }),
    })
}

fn destination(spec: &MonitorDefinition) -> u64 {
    let host = spec.url.as_url().host_str().unwrap_or_default();
    let rules = Vec::from_iter(spec.connect_to.iter().map(ToString::to_string)).join(" ");
    let settings = format!(
        "{host} {} {} {rules}",
        spec.url.port(),
        spec.family.as_str()
    );
    xxh3_64(settings.as_bytes())
}

/// Converts a definition from the coordinator. Unless `token` is empty, it is sent as an
/// `Authorization: Bearer` header.
pub(crate) fn template(
    definition: &MonitorDefinition,
    token: &[u8],
    usage: Usage,
) -> Result<Template, ConvertError> {
    let template = Template::new(definition, usage);
    let mut template = template.map_err(|error| ConvertError::new(error.field, error.problem))?;
    if !token.is_empty() {
        // The error must not include the token.
        let value = HeaderValue::from_bytes(&[b"Bearer ", token].concat());
        let mut value =
            value.map_err(|_| ConvertError::new("access_token", "is not a valid header value"))?;
        value.set_sensitive(true);
        template.set_headers(HeaderMap::from_iter([(AUTHORIZATION, value)]));
    }
    Ok(template)
}

/// Returns the names of the headers that carry the monitor's credential, without their values.
fn credential(headers: &HeaderMap) -> String {
    let secret = headers.iter().filter(|(_, value)| value.is_sensitive());
    let names: BTreeSet<&str> = secret.map(|(name, _)| name.as_str()).collect();
    let mut joined = names.into_iter().collect::<Vec<_>>().join(",");
    joined.truncate(MAX_CREDENTIAL_BYTES);
    joined
}

/// A schedule item as stored on disk.
#[derive(Clone, PartialEq, prost::Message)]
struct StoredItem {
    #[prost(message, optional, tag = "1")]
    item: Option<v1::ScheduleItem>,
    /// When the next slot starts, in milliseconds since the Unix epoch. The wall clock is the only
    /// clock that advances while the machine is off.
    #[prost(uint64, tag = "2")]
    next_slot_at_ms: u64,
}

/// Encodes an item that was received at `wall_ms` for storage.
pub(crate) fn encode_stored(sent: &v1::ScheduleItem, wall_ms: u64) -> Vec<u8> {
    let stored = StoredItem {
        item: Some(sent.clone()),
        next_slot_at_ms: wall_ms.saturating_add(sent.next_slot_in_ms.into()),
    };
    stored.encode_to_vec()
}

/// Decodes the output of [`encode_stored`] and advances the item to its next slot as of `wall_ms`.
pub(crate) fn decode_stored(bytes: &[u8], wall_ms: u64) -> Option<v1::ScheduleItem> {
    let stored = StoredItem::decode(bytes).ok()?;
    let mut item = stored.item?;
    let interval = Duration::from_millis(item.interval_ms.into());
    let (slot, pause) = schedule::slot::resume(
        item.next_slot,
        Duration::from_millis(stored.next_slot_at_ms),
        interval,
        Duration::from_millis(wall_ms),
    );
    item.next_slot = slot;
    item.next_slot_in_ms = u32::try_from(pause.as_millis()).unwrap_or(u32::MAX);
    Some(item)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn item() -> v1::ScheduleItem {
        v1::ScheduleItem {
            monitor_id: "docs".into(),
            generation: 1,
            lane: 5,
            interval_ms: 60_000,
            probe: Some(v1::ProbeSpec {
                url: "https://a/mcp".into(),
                era: "auto".into(),
                step_timeout_ms: 10_000,
                call_timeout_ms: 10_000,
                total_timeout_ms: 30_000,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn confirmation_runs_only_idempotent_calls_with_the_usual_timeouts() {
        let mut sent = item();
        let call = |name: &str, idempotent| v1::ToolCall {
            name: name.into(),
            arguments_json: "{}".into(),
            idempotent,
            ..Default::default()
        };
        sent.probe.as_mut().unwrap().calls =
            vec![call("buy", false), call("look", true), call("sell", false)];
        let item = read(&sent).unwrap();
        assert_eq!((item.plan().calls.len(), &item.hosting[..]), (3, "a"));
        let seconds = Duration::from_secs;
        for (with_calls, calls) in [(false, vec![]), (true, vec!["look"])] {
            let plan = item.confirmation(with_calls);
            let called: Vec<&str> = plan.calls.iter().map(|call| &call.name[..]).collect();
            assert_eq!(called, calls);
            assert_eq!(plan.total_timeout, seconds(30));
            assert_eq!(
                (plan.step_timeout, plan.call_timeout),
                (seconds(10), seconds(10))
            );
        }
    }

    fn with_network(item: &mut v1::ScheduleItem, change: fn(&mut v1::NetworkSpec)) {
        let probe = item.probe.as_mut().unwrap();
        change(probe.network.get_or_insert_default());
    }

    #[test]
    fn confirmation_skips_calls_that_depend_on_a_skipped_call() {
        let mut sent = item();
        let call = |name: &str, idempotent, takes: &str, leaves: &str| v1::ToolCall {
            name: name.into(),
            arguments_json: serde_json::json!({ "a": takes }).to_string(),
            idempotent,
            capture: [(leaves.to_owned(), "$.a".to_owned())].into(),
            ..Default::default()
        };
        sent.probe.as_mut().unwrap().calls = vec![
            call("make", false, "", "id"),
            call("read", true, "{{id}}", "text"),
            call("look", true, "", "page"),
            call("turn", true, "{{page}}", "next"),
            call("show", true, "{{text}}", "x"),
        ];
        let plan = read(&sent).unwrap().confirmation(true);
        let called: Vec<&str> = plan.calls.iter().map(|call| &call.name[..]).collect();
        assert_eq!(called, ["look", "turn"]);
    }

    #[test]
    fn token_is_sent_as_bearer_and_omitted_from_the_unauthenticated_check() {
        let mut sent = item();
        let header = |name: &str| v1::Header {
            name: name.into(),
            value: b"v".to_vec(),
            secret: true,
        };
        let probe = sent.probe.as_mut().unwrap();
        probe.headers = vec![header("x-api-key"), header("x-tenant")];
        probe.access_token = b"hunter2".to_vec();
        let one = read(&sent).unwrap();
        assert_eq!(one.spec.template.headers()[AUTHORIZATION], "Bearer hunter2");
        assert!(one.spec.is_renewed && one.plan().has_credential);
        assert!(!format!("{one:?}").contains("hunter2"));
        let anonymous = one.anonymous_headers();
        assert_eq!(anonymous.keys().collect::<Vec<_>>(), ["x-tenant"]);
        sent.probe.as_mut().unwrap().access_token = b"hunter3".to_vec();
        let other = read(&sent).unwrap();
        assert!(!one.has_same_auth(&other) && one.has_same_auth(&one.clone()));
    }

    #[test]
    fn item_errors_name_the_field_and_contain_no_secret() {
        assert!(read(&item()).is_ok());
        type Mutation = fn(&mut v1::ScheduleItem);
        let table: [(Mutation, &str); 14] = [
            (|i| i.monitor_id.clear(), "monitor_id:"),
            (|i| i.lane = 256, "lane: must be less than 256"),
            (|i| i.interval_ms = 0, "interval_ms:"),
            (|i| i.next_slot = u64::MAX, "next_slot: is too large"),
            (|i| i.probe = None, "probe: is missing"),
            (
                |i| i.probe.as_mut().unwrap().url = "ftp://x".into(),
                "url: url: scheme `ftp`",
            ),
            (
                |i| i.probe.as_mut().unwrap().era = "future".into(),
                "era: `future` is not",
            ),
            (
                |i| i.probe.as_mut().unwrap().total_timeout_ms = 0,
                "total_timeout_ms:",
            ),
            (
                |i| {
                    let value = b"s3cret\n".to_vec();
                    let header = v1::Header {
                        name: "x-key".into(),
                        value,
                        secret: true,
                    };
                    i.probe.as_mut().unwrap().headers.push(header);
                },
                "headers: x-key has an invalid value",
            ),
            (
                |i| i.probe.as_mut().unwrap().access_token = b"s3cret\n".to_vec(),
                "access_token: is not a valid header value",
            ),
            (
                |i| with_network(i, |connect| connect.connect_to.push("a".into())),
                "connect_to: `a` is not a valid connect-to rule",
            ),
            (
                |i| with_network(i, |network| network.ca_pem = "PEM".into()),
                "ca: no PEM certificate found",
            ),
            (
                |i| {
                    i.probe.as_mut().unwrap().client_certificate = Some(v1::ClientCertificate {
                        certificates_pem: "PEM".into(),
                        key_pem: b"s3cret".to_vec(),
                    });
                },
                "client_cert: no PEM certificate found",
            ),
            (
                |i| with_network(i, |network| network.family = "ipx".into()),
                "family: `ipx` is not",
            ),
        ];
        for (mutate, message) in table {
            let mut item = item();
            mutate(&mut item);
            let error = read(&item).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
            assert!(!error.contains("s3cret"));
        }
    }
}

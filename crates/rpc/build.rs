//! Compiles the definitions in `proto/` with protox, so that `protoc` is not required.
//!
//! A new field in an exported message would break struct literals. `rpc::v1` therefore has the
//! messages as they were released, and `rpc::internal::v1` replaces those that have grown.

use std::collections::BTreeSet;
use std::path::PathBuf;

use prost::Message as _;
use tonic_prost_build::FileDescriptorSet;

/// The fields that were added to released messages. Each follows the released fields of its message.
const ADDED: [(&str, &str); 33] = [
    ("Heartbeat", "are_routes_intact"),
    ("Heartbeat", "diskless"),
    ("Heartbeat", "dns_failing"),
    ("Heartbeat", "dns_us"),
    ("Heartbeat", "is_stalling"),
    ("Heartbeat", "lacks_ipv4"),
    ("Heartbeat", "lacks_ipv6"),
    ("Heartbeat", "proxy_fault"),
    ("LatencyWindow", "parts"),
    ("ProbeOutcome", "address_checks"),
    ("ProbeOutcome", "breaks_modern_era"),
    ("ProbeOutcome", "certificate_lifetime_seconds"),
    ("ProbeOutcome", "dns_facts"),
    ("ProbeOutcome", "failing_check"),
    ("ProbeOutcome", "failing_issuer"),
    ("ProbeOutcome", "has_token_worked"),
    ("ProbeOutcome", "host"),
    ("ProbeOutcome", "quota"),
    ("ProbeOutcome", "result_check"),
    ("ProbeOutcome", "states_quota"),
    ("ProbeOutcome", "timing"),
    ("ProbeOutcome", "unchecked_tools"),
    ("ProbeOutcome", "widgets"),
    ("ProbeSpec", "options_json"),
    ("ProbeSpec", "required_clients"),
    ("ProbeSpec", "skips_address_checks"),
    ("ProbeSpec", "uses_oauth"),
    ("ReportOpened", "accepts_window_parts"),
    ("ScheduleItem", "deploy_mark"),
    ("ScheduleItem", "is_gated"),
    ("TraceRequest", "address"),
    ("TraceResult", "names"),
    ("WatchHello", "probe_options"),
];
/// The messages and enums that only those fields use. Each follows the released ones of its file.
const ADDED_TYPES: [&str; 15] = [
    "AddressCheck",
    "CallTiming",
    "DnsFacts",
    "ErrorResult",
    "FailingCheck",
    "HopName",
    "HostFacts",
    "LocalFailure",
    "PreviousRoute",
    "ProbeTiming",
    "RawFailure",
    "ResultCheck",
    "StatedQuota",
    "WidgetCheck",
    "WindowPart",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?).join("../../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let files = ["enrolment", "schedule", "evidence"]
        .map(|name| root.join(format!("parallax/v1/{name}.proto")));
    let descriptors = protox::compile(files, [&root])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.binpb"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure().compile_fds(released(descriptors.clone()))?;
    Ok(compile_grown(descriptors, out.join("grown"))?)
}

fn released(mut set: FileDescriptorSet) -> FileDescriptorSet {
    for message in set.file.iter_mut().flat_map(|it| &mut it.message_type) {
        let name = message.name().to_owned();
        message
            .field
            .retain(|it| !ADDED.contains(&(&name, it.name())));
    }
    for file in &mut set.file {
        file.message_type
            .retain(|it| !ADDED_TYPES.contains(&it.name()));
        file.enum_type
            .retain(|it| !ADDED_TYPES.contains(&it.name()));
    }
    set
}

/// Generates the messages and services that contain an added field at any depth.
fn compile_grown(mut set: FileDescriptorSet, out: PathBuf) -> std::io::Result<()> {
    let path = |name: &str| format!(".parallax.v1.{name}");
    let messages = || set.file.iter().flat_map(|it| &it.message_type);
    let mut grown = BTreeSet::from(ADDED.map(|(message, _)| path(message)));
    grown.extend(ADDED_TYPES.map(path));
    while let Some(parent) = messages().find(|it| {
        !grown.contains(&path(it.name()))
            && it.field.iter().any(|it| grown.contains(it.type_name()))
    }) {
        grown.insert(path(parent.name()));
    }
    std::fs::create_dir_all(&out)?;
    let mut builder = tonic_prost_build::configure()
        .out_dir(out)
        // Most outcomes lack this field, and should not grow by its size.
        .boxed(path("ProbeOutcome.host"));
    let enums = set.file.iter().flat_map(|it| &it.enum_type);
    let names = messages()
        .map(|it| it.name())
        .chain(enums.map(|it| it.name()));
    for name in names.filter(|name| !grown.contains(&path(name))) {
        builder = builder.extern_path(path(name), format!("crate::v1::{name}"));
    }
    for file in &mut set.file {
        file.service.retain(|service| {
            let mut types = service
                .method
                .iter()
                .flat_map(|it| [it.input_type(), it.output_type()]);
            types.any(|it| grown.contains(it))
        });
    }
    builder.compile_fds(set)
}

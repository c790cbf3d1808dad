//! Compiles the definitions in `proto/` with protox, so that `protoc` is not required.
//!
//! A new field in an exported message would break struct literals. `rpc::v1` therefore has the
//! messages as they were released, and `rpc::internal::v1` replaces those that have grown.

use std::collections::BTreeSet;
use std::path::PathBuf;

use prost::Message as _;
use tonic_prost_build::FileDescriptorSet;

/// The messages in `rpc::v1`, with their numbers of fields. Later fields follow those, so this never changes.
#[rustfmt::skip]
const RELEASED_MESSAGES: [(&str, usize); 63] = [
    ("AgentClaim", 3), ("Answerer", 9), ("Attestation", 9), ("ClientCertificate", 2),
    ("ConfirmationRequest", 6), ("Credential", 3), ("Endpoint", 2), ("EndpointMap", 2),
    ("EnrolRequest", 4), ("EnrolResponse", 6), ("EvidenceFrame", 3), ("Gap", 4), ("GoAway", 3),
    ("Header", 3), ("Heartbeat", 15), ("Hold", 2), ("LaneRange", 2), ("LaneStart", 3),
    ("LaneState", 4), ("LatencyWindow", 10), ("Missed", 5), ("NetworkSpec", 7), ("NotOwner", 2),
    ("OnDemandCancel", 1), ("OnDemandRefusal", 3), ("OnDemandRequest", 3),
    ("OnDemandResult", 3), ("OutcomeDetail", 7), ("Peer", 4), ("PeerList", 3), ("PeerPath", 8),
    ("ProbeOutcome", 20), ("ProbeSpec", 21), ("Record", 8), ("RejectedItem", 2),
    ("RenewRequest", 3), ("RenewResponse", 3), ("RenewalRequest", 1), ("ReportAck", 1),
    ("ReportHello", 8), ("ReportOpened", 5), ("ReportRequest", 3), ("ReportResponse", 4),
    ("Run", 2), ("ScheduleDelta", 5), ("ScheduleItem", 9), ("ScheduleResult", 2),
    ("ScheduleSnapshot", 4), ("SeverityOverride", 2), ("Slice", 3), ("SlowProbe", 4),
    ("StepTiming", 3), ("SurfacePart", 5), ("SurfaceRequest", 2), ("SurfaceSeen", 12),
    ("ToolCall", 8), ("TraceRequest", 2), ("TraceResult", 3), ("WallFinding", 2),
    ("WallLook", 4), ("WatchHello", 12), ("WatchRequest", 6), ("WatchResponse", 12),
];
/// The enums in `rpc::v1`.
#[rustfmt::skip]
const RELEASED_ENUMS: [&str; 7] = [
    "GapReason", "MissedReason", "OnDemandRefusalReason", "OutcomeKind", "Phase", "Reason",
    "Step",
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

/// Returns how many of a message's fields `rpc::v1` has, if it has the message.
fn released_fields(message: &str) -> Option<usize> {
    let mut released = RELEASED_MESSAGES.into_iter();
    released.find_map(|(name, fields)| (name == message).then_some(fields))
}

fn released(mut set: FileDescriptorSet) -> FileDescriptorSet {
    for file in &mut set.file {
        file.message_type.retain_mut(|message| {
            let fields = released_fields(message.name());
            message.field.truncate(fields.unwrap_or_default());
            fields.is_some()
        });
        file.enum_type
            .retain(|definition| RELEASED_ENUMS.contains(&definition.name()));
    }
    set
}

/// Generates the messages and services that contain an added field at any depth.
fn compile_grown(mut set: FileDescriptorSet, out: PathBuf) -> std::io::Result<()> {
    let path = |name: &str| format!(".parallax.v1.{name}");
    let messages = || set.file.iter().flat_map(|it| &it.message_type);
    let enums = || {
        set.file
            .iter()
            .flat_map(|file| &file.enum_type)
            .map(|definition| definition.name())
    };

    let changed =
        messages().filter(|message| released_fields(message.name()) != Some(message.field.len()));
    let mut grown = BTreeSet::from_iter(changed.map(|message| path(message.name())));
    grown.extend(
        enums()
            .filter(|name| !RELEASED_ENUMS.contains(name))
            .map(path),
    );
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
    let names = messages().map(|message| message.name()).chain(enums());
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

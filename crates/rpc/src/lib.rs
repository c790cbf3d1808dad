//! The gRPC protocol between agents and coordinators: the generated types, their conversion to
//! model types, and the limits on messages and streams.
//!
//! This is the only interface between agent and coordinator. Fields may be added but never changed.
//! A test enforces this by comparing `proto/` with the committed descriptor set. The number of a
//! field that no supported release uses becomes `reserved`.

mod call_limit;
pub mod convert;
mod failing_part;
mod lifetime;
pub mod limits;
mod outcome;
mod probe_spec;
mod response;
mod result_check;
mod upgrade;
mod watched_fault;
mod window_parts;

pub use call_limit::{attach_call_limit, call_limit_of};
pub use failing_part::{attach_failing_part, issuer_host, working_era};
pub use lifetime::attach_lifetime;
pub use probe_spec::{decode_probe, encode_probe, unknown_options};
pub use response::{
    attach_response, failure_key, failure_parts, mask_secrets, response_of, without_response,
};
pub use result_check::{NOT_CHECKED, error_results, omit_quotes, result_check};
pub use upgrade::{decode_stored, upgrade, upgrade_steps};
pub use watched_fault::{MAX_WATCHED_FAULTS, WatchedFault};
pub use window_parts::{MAX_WINDOW_PARTS, combine_windows};

/// The gRPC metadata key under which an agent reports the `host:port` that it has dialled for a
/// watch stream.
pub const DIALLED_METADATA: &str = "parallax-dialled";

/// Types generated from `proto/parallax/v1`.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    clippy::too_many_lines,
    clippy::use_self,
    clippy::wildcard_enum_match_arm,
    reason = "generated code; it is documented in proto/"
)]
pub mod v1 {
    tonic::include_proto!("parallax.v1");
}

/// The protocol version of this build.
pub const PROTOCOL_VERSION: u32 = 1;

/// Returns whether this build is compatible with a peer that uses protocol version `protocol`.
///
/// Adjacent versions are compatible, so that agents and coordinators can be upgraded in any order.
/// This works because a release ignores what the next one adds, and removes only what the previous
/// one no longer uses. Version 0 means that the peer sent no version, and is rejected.
#[must_use]
pub const fn speaks(protocol: u32) -> bool {
    protocol != 0 && protocol.abs_diff(PROTOCOL_VERSION) <= 1
}

/// Returns the part of the watch stream's first message that is the same for every agent.
#[must_use]
pub fn watch_hello(sealing_key: &[u8]) -> v1::WatchHello {
    v1::WatchHello {
        protocol_version: PROTOCOL_VERSION,
        sealing_key: sealing_key.to_vec(),
        runs_on_demand: true,
        renews: true,
        shows_certificates: true,
        confirms_completely: true,
        ..Default::default()
    }
}

/// The server name in every coordinator's certificate. The mesh's CA issues this name only to
/// coordinators, so agents can connect through any address.
pub const COORDINATOR_NAME: &str = "coordinator.parallax.internal";

/// The gRPC metadata key under which an agent lists its `allow` setting, comma-separated, when it
/// opens a watch stream. The coordinator uses it only for warnings.
pub const ALLOW_METADATA: &str = "parallax-allow";
/// Maximum length of that list in bytes. An agent with a longer list omits it.
pub const MAX_ALLOW_METADATA_BYTES: usize = 4096;

/// The gRPC metadata key that every agent sets on its watch stream. Without it, a coordinator of
/// release 0.10.0 requests no on-demand probe that has a credential.
pub const COMPLETE_ON_DEMAND_METADATA: &str = "parallax-complete-on-demand";

/// The encoded `FileDescriptorSet` of `proto/`, as compiled into this build.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.binpb"));

#[cfg(test)]
mod tests;

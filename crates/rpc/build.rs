//! Compiles the definitions in `proto/` with protox, so that `protoc` is not required.

use std::path::PathBuf;

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?).join("../../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let files = ["enrolment", "schedule", "evidence"]
        .map(|name| root.join(format!("parallax/v1/{name}.proto")));
    let descriptors = protox::compile(files, [&root])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.binpb"), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        // Most outcomes lack these fields, and should not grow by their size.
        .boxed(".parallax.v1.ProbeOutcome.host")
        .boxed(".parallax.v1.OutcomeDetail.failure")
        .compile_fds(descriptors)?;
    Ok(())
}

//! Process support that all Parallax binaries share: logging, the wall clock, signals, file
//! reloading, daemon startup, service manager notifications, process metrics and metrics content
//! negotiation.

pub mod build;
pub mod clock;
pub mod daemon;
pub mod exposition;
pub mod logs;
pub mod panics;
pub mod process;
pub mod reread;
pub mod service;
pub mod signal;
mod text_format;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;

#[cfg(target_os = "linux")]
use linux as os;
#[cfg(not(target_os = "linux"))]
use portable as os;
pub use text_format::{display_seconds, label_value, seconds};

/// Static builds would otherwise use musl's allocator, whose single lock all threads contend for.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

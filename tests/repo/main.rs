//! Checks of the repository itself: structure, documentation and documented commands.

#![allow(clippy::unwrap_used, reason = "a test fails if its setup fails")]

mod build;
mod documents;
mod layers;
mod tidy;

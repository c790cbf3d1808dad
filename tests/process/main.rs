//! The real binaries with the embedded store. These tests need the `rocksdb` feature.

#![allow(clippy::unwrap_used, reason = "a test fails if its setup fails")]

mod access;
mod acme;
mod backup;
mod bad_inputs;
mod browser;
mod chains;
mod channels;
mod cluster;
mod compatibility;
mod consumers;
mod crash;
mod demo;
mod deploy;
mod eras;
mod failures;
mod figures;
mod gates;
mod gitops;
mod import;
mod local_agent;
mod make_run;
mod monitor_options;
mod observability;
mod outbox;
mod paging;
mod panics;
mod people;
mod postgres;
mod promql;
mod recovery;
mod reverse_proxy;
mod rig;
mod rollups;
mod secrets;
mod service;
mod slos;
mod small_fleets;
mod soak;
mod status_pages;
mod takeover;
mod transition_feed;
mod unwatched;
mod verify;
mod web_logins;

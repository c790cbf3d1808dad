//! A coordinator with an in-memory store, its API and its agents.

#![allow(clippy::unwrap_used, reason = "a test fails if its setup fails")]

mod access;
mod api;
mod apply;
mod basics;
mod changes;
mod contract;
mod corrections;
mod deploys;
mod enrolment;
mod evidence;
mod exporter;
mod flood;
mod heartbeat;
mod history;
mod hooks;
mod identity;
mod incidents;
mod inputs;
mod listening;
mod login_check;
mod maintenance;
mod mcp;
mod metrics;
mod monitor_credentials;
mod monitor_probe;
mod monitors;
mod moving;
mod notifications;
mod openapi;
mod push;
mod real_clients;
mod real_login;
mod record;
mod regions;
mod resources;
mod routes;
mod shared_port;
mod sign_in_proxy;
mod slos;
mod status_pages;
mod target_load;
mod unauthenticated;
mod verdict;
mod web;

//! Notifications across kills of the coordinator.

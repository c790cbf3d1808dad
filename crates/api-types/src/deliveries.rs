//! Notifications that were sent, are waiting or have failed.

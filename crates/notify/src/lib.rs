//! Notification channels: message formats, requests to each service and the retry policy.

//! Renders public status pages, feeds and badges from data that is safe to publish.

//! Incidents and their timelines.

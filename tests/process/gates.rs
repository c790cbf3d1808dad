//! Deploy gates with real agents.

//! Measures the coordinator and the agent at scale.

fn main() {}

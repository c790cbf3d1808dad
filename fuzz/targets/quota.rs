//! Fuzzes the rate limit headers. See `mcp::fuzzing::quota` for the properties.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| mcp::fuzzing::quota(bytes));

//! Fuzzes JSONPath queries and assertions on a tool's text. See `mcp::fuzzing::assertions` for the properties.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| mcp::fuzzing::assertions(bytes));

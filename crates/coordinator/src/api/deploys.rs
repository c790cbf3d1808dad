//! Request handlers for deploy markers and gates.

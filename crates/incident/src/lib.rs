//! Groups verdict transitions and other conditions into incidents, without IO.

//! Runs the simulator on many seeds, and its checkers on real processes.

#[cfg(feature = "program")]
mod real;
mod seeds;

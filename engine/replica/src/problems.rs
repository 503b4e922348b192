//! Describes the problems that the Raft core detects, for the list in [`quorate_wire::problems`].

pub mod majority;
pub mod refused;
pub mod rejected;

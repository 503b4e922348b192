//! The quick tests of the `quorate` binary, and the checks of the source tree.

mod common;
mod node;
mod tidy;

//! A node as a value of a program.

pub(crate) mod backup;
pub(crate) mod config;
mod directory;
pub(crate) mod node;
mod threads;

//! A node as a value of a program.

pub(crate) mod config;
mod directory;
pub(crate) mod node;
mod threads;

//! A running node: [`start`] makes it from a configuration, and [`loops`] has its threads.
//!
//! It takes no signal, panic hook, logger or limit of the process. It asks its [`Process`] for
//! them.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod loops;
#[doc(hidden)]
pub mod machine;
mod process;
mod released;
#[doc(hidden)]
pub mod start;

#[doc(hidden)]
pub use process::{Controls, Process, StopRequest};

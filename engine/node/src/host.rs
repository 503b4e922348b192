//! Process-wide setup for a standalone Quorate node: signals, systemd, resource limits and panics.
//!
//! `quorate-engine` can be embedded in any application, so it leaves process-wide state alone. This
//! module provides that part for a process that runs only a node. It turns [`signals`] into stop
//! and reload requests, reports to [`systemd`], raises the open file limit, and aborts on any
//! panic.

mod process;
mod restart;
pub mod signals;
pub mod systemd;

pub use process::run_node;
pub use restart::ProcessRestarter;

//! Starts the node again under the same process id, so that its supervisor notices no exit.

use crate::logging;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::{env, io};

/// The state of the process before a node has changed it.
pub struct ProcessRestarter {
    executable: io::Result<PathBuf>,
    original_cpu_affinity: Option<CpuSet>,
}

impl ProcessRestarter {
    /// Records the current state. Call this before the node pins any thread.
    #[must_use]
    pub fn capture_process_state() -> Self {
        Self {
            executable: env::current_exe(),
            original_cpu_affinity: sched_getaffinity(None).ok(),
        }
    }

    /// Replaces the process with a new run of its command. Returns only if that fails.
    #[must_use]
    pub fn exec(self) -> io::Error {
        logging::flush(logging::EXIT_PATIENCE);
        if let Some(cpus) = &self.original_cpu_affinity {
            let _ = sched_setaffinity(None, cpus);
        }
        match self.executable {
            Ok(program) => Command::new(program).args(env::args_os().skip(1)).exec(),
            Err(error) => error,
        }
    }
}

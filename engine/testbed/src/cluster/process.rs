//! A child process that cannot outlive its owner.

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::process::{Child, Command};

/// A child process that is killed and reaped when this value is dropped.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Spawns `command` with the standard streams that the caller has chosen.
    ///
    /// # Errors
    /// Returns an error that names the binary if it cannot be started.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        command.spawn().map(Self).map_err(|error| {
            let binary = command.get_program().display();
            io::Error::new(error.kind(), format!("cannot start {binary}: {error}"))
        })
    }

    /// Sends a signal to the process.
    ///
    /// # Errors
    /// Returns an error if the process has already been reaped.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Returns whether the process has exited, without reaping it.
    #[must_use]
    pub fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.0)), options);
        !matches!(status, Ok(None))
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Opens a log file for appending, so that it keeps the output of earlier starts.
pub(super) fn open_log(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).open(path)
}

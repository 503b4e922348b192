//! Asks the kernel whether anybody else has a file open.
//!
//! Linux grants a write lease only if the file has no other open file description, in any process.
//! A mapping counts too, even after its descriptor was closed. The lease is released at once.
//!
//! If somebody opens the file during that moment, the kernel signals the lease holder. The default
//! signal, SIGIO, would kill an application that embeds a node. This module selects SIGURG, which
//! a process ignores unless it has installed a handler.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// The `fcntl` command that selects a descriptor's signal. The `libc` crate does not define it.
const F_SETSIG: libc::c_int = 10;

/// Returns whether `file` is open or mapped other than through this descriptor and its duplicates.
///
/// # Errors
/// Fails if leases are disabled or unsupported, or if the file belongs to another user.
pub fn is_open_elsewhere(file: &File) -> io::Result<bool> {
    match acquire_file_lease(file) {
        Ok(()) => fcntl(file, libc::F_SETLEASE, libc::F_UNLCK).map(|()| false),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
        Err(error) => Err(error),
    }
}

fn acquire_file_lease(file: &File) -> io::Result<()> {
    // Releasing a lease resets the signal, so it must be selected every time.
    fcntl(file, F_SETSIG, libc::SIGURG)?;
    fcntl(file, libc::F_SETLEASE, libc::F_WRLCK)
}

fn fcntl(file: &File, command: libc::c_int, value: libc::c_int) -> io::Result<()> {
    // SAFETY: the descriptor is open, and this module's commands take an integer and no memory.
    if unsafe { libc::fcntl(file.as_raw_fd(), command, value) } == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::os::unix::fs::OpenOptionsExt;

    fn broken_lease_does_not_kill_the_process() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut options = File::options();
        options.read(true).custom_flags(libc::O_NONBLOCK);
        assert!(!is_open_elsewhere(file.as_file()).unwrap());
        acquire_file_lease(file.as_file()).unwrap();
        let refused = options.open(file.path()).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::WouldBlock);
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            broken_lease_does_not_kill_the_process,
        ]
    }
}

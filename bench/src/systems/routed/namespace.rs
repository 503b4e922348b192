//! Network namespaces without a name.
//!
//! The kernel deletes such a namespace, and its devices, when no descriptor or process refers to it
//! any more. So nothing has to be cleaned up, however the benchmark ends.
//!
//! A namespace is a property of a thread. Sockets, threads and child processes stay in the
//! namespace in which they were created, so a thread only needs to enter it while it creates them.

use crate::measure::Outcome;
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;

/// A handle that keeps a network namespace alive.
pub(crate) struct Namespace(File);

impl Namespace {
    /// Creates an empty namespace. The calling thread stays in its current one.
    pub(crate) fn new() -> io::Result<Self> {
        let previous = Self::current()?;
        // The replacement is unsafe only because of the flag that unshares file descriptors.
        #[allow(deprecated)]
        rustix::thread::unshare(UnshareFlags::NEWNET)?;
        let created = Self::current();
        previous.enter()?;
        created
    }

    /// Runs `work` on the calling thread inside this namespace.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
        let previous = Self::current()?;
        self.enter()?;
        let result = work();
        previous.enter()?;
        result
    }

    fn current() -> io::Result<Self> {
        File::open("/proc/thread-self/ns/net").map(Self)
    }

    fn enter(&self) -> io::Result<()> {
        let kind = Some(LinkNameSpaceType::Network);
        Ok(move_into_link_name_space(self.0.as_fd(), kind)?)
    }
}

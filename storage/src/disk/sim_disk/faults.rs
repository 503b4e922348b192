//! Faults that can be injected into a [`super::SimDisk`]. None occurs unless requested.

use std::io;
use std::path::PathBuf;

/// A fault injected into one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteFault {
    /// The write fails and has no effect.
    Fails(io::ErrorKind),
    /// The write is short, accepting at most this many bytes.
    Short(usize),
    /// The write reports success but has no effect.
    Lost,
    /// The write reports success but durably lands at another location, without extending that
    /// file.
    Misdirected {
        /// The existing file that receives the data.
        path: PathBuf,
        /// The position at which the data lands.
        at: u64,
    },
}

/// A fault injected into one flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushFault {
    /// The flush fails. Later flushes do not make its data durable, but a crash may still keep it.
    InDoubt,
    /// The flush fails and its data is discarded, even for readers.
    Gone,
    /// The flush reports success but makes nothing durable.
    Lost,
}

/// The injected faults that have not fired yet.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingFaults {
    pub(super) flush_fault: Option<(u64, FlushFault)>,
    pub(super) write_fault: Option<(u64, WriteFault)>,
    pub(super) read_fault: Option<(u64, io::ErrorKind)>,
    /// The disk's capacity in bytes, or `None` if unlimited.
    pub(super) capacity_bytes: Option<u64>,
}

impl PendingFaults {
    /// Clears pending faults but keeps the capacity limit.
    pub(super) fn clear_faults(&mut self) {
        *self = Self {
            capacity_bytes: self.capacity_bytes,
            ..Self::default()
        };
    }
}

/// Takes the armed fault if it is scheduled for operation `number`.
pub(super) fn take_fault_if_due<T>(armed: &mut Option<(u64, T)>, number: u64) -> Option<T> {
    armed
        .take_if(|(nth, _)| *nth == number)
        .map(|(_, fault)| fault)
}

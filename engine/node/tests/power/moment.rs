//! The operations during which the power is cut. A segment roll, a snapshot and an election are
//! each detected by a new file name in the voter's log directory.

use crate::common::{Deadline, TestResult, WAIT_TIMEOUT, pause};
use quorate_testbed::{Process, Voters};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;
use std::mem::MaybeUninit;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Append,
    Roll,
    Snapshot,
    Election,
}

impl Moment {
    pub const ALL: [Self; 4] = [Self::Append, Self::Roll, Self::Snapshot, Self::Election];

    /// Waits until voter `id` begins this operation. For an election, it returns the leadership
    /// transfer process, which the caller must keep until after the cut.
    pub fn wait(self, voters: &Voters, id: i32) -> TestResult<Option<Process>> {
        let suffix = match self {
            Self::Append => return Ok(None),
            Self::Roll => ".log",
            Self::Snapshot => ".checkpoint.part",
            Self::Election => "quorum-state.tmp",
        };
        let watch = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
        let new_names = WatchFlags::CREATE | WatchFlags::MOVED_TO;
        inotify::add_watch(&watch, voters.log_dir(id), new_names)?;
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&watch, &mut buffer);
        let mut transfer: Option<Process> = None;
        let deadline = Deadline::after(WAIT_TIMEOUT);
        // `wait_for` polls too rarely here, because the operation lasts only a few milliseconds.
        loop {
            deadline.check(&format!("{self:?} on voter {id}"));
            match events.next() {
                Err(Errno::AGAIN) => pause(Duration::from_micros(300)),
                event => {
                    let event = event?;
                    let name = event.file_name().unwrap_or_default();
                    if name.to_bytes().ends_with(suffix.as_bytes()) {
                        return Ok(transfer);
                    }
                }
            }
            // Repeat the transfer if needed, because a leader aborts it when the successor lags.
            if self == Self::Election && transfer.as_ref().is_none_or(Process::has_exited) {
                let successor = voters.others(voters.leader()?.leader_id)[0];
                let mut command = voters.transfer(successor);
                transfer = Some(voters.spawn_helper_process("transfer", &mut command)?);
            }
        }
    }
}

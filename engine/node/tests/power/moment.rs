//! The moments for a power cut. Each shows in a new name in the folder of a voter's log.

use crate::common::{Deadline, TestResult, pause, s};
use quorate_testbed::Voters;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;
use std::mem::MaybeUninit;
use std::process::{Child, Stdio};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Append,
    Roll,
    Snapshot,
    Election,
}

/// A `quorate quorum transfer` that causes an election.
pub struct Transfer(Child);

impl Drop for Transfer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Moment {
    pub const ALL: [Self; 4] = [Self::Append, Self::Roll, Self::Snapshot, Self::Election];

    /// Returns as soon as voter `id` has begun this work. Keep the result until after the cut.
    pub fn wait(self, voters: &Voters, id: i32) -> TestResult<Option<Transfer>> {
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
        let mut transfer: Option<Transfer> = None;
        let deadline = Deadline::after(s(90));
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
            // A leader gives a transfer up if its successor lags.
            let has_ended = |one: &mut Transfer| !matches!(one.0.try_wait(), Ok(None));
            if self == Self::Election && transfer.as_mut().is_none_or(has_ended) {
                let successor = voters.others(voters.leader()?.leader_id)[0];
                let mut command = voters.transfer(successor);
                transfer = Some(Transfer(command.stderr(Stdio::null()).spawn()?));
            }
        }
    }
}

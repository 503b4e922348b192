//! Persists the alarm that is raised when the voters' states diverge.
//!
//! The alarm lasts as long as its file exists, so it survives restarts. The operator clears it by
//! removing the file. A dedicated thread writes and watches the file.

use crate::thread_group;
use quorate_config::meta_properties::write_durably;
use quorate_raft::Offset;
use quorate_replica::replica::Replica;
use quorate_state::driver::Agent;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;
use std::{fs, io};

const ALARM_FILE: &str = "state-alarm";
/// The file that preserves the first divergent snapshot, because the leader's snapshot may
/// overwrite a correct state.
const DIVERGENT_SNAPSHOT_FILE: &str = "state-disputed.backup";
const ALARM_FILE_POLL_INTERVAL: Duration = Duration::from_millis(250);

enum AlarmFileTask {
    Raise(Offset),
    End,
    /// Preserves the given snapshot as evidence of the divergence.
    Keep(PathBuf),
}

pub(super) struct DivergenceAlarm {
    dir: PathBuf,
    /// Channels to the lazily started alarm thread: one for tasks, and one that reports the alarm
    /// file's removal.
    thread_channels: Option<(Sender<AlarmFileTask>, Receiver<()>)>,
    is_raised: bool,
    has_divergent_snapshot_file: bool,
}

impl DivergenceAlarm {
    /// Creates the alarm state, and raises the alarm again if its file exists from a previous run.
    pub(super) fn restore_from_disk(dir: &Path, agent: &mut Agent) -> Self {
        if dir.join(ALARM_FILE).symlink_metadata().is_ok() {
            // An unreadable file raises the alarm too.
            let bytes = fs::read(dir.join(ALARM_FILE)).unwrap_or_default();
            let text = String::from_utf8_lossy(&bytes);
            let offset = text.split_whitespace().find_map(|word| word.parse().ok());
            agent.restore_divergence_alarm(Offset(offset.unwrap_or(0)));
            tracing::error!(
                "the states of the voters differed before this start. The alarm lasts until you \
                 remove {}",
                dir.join(ALARM_FILE).display()
            );
        }
        Self {
            dir: dir.to_owned(),
            thread_channels: None,
            is_raised: false,
            has_divergent_snapshot_file: false,
        }
    }

    /// Synchronizes the alarm files with the agent's latest report. Must be called before the agent
    /// runs in each iteration.
    pub(super) fn sync_alarm_files(&mut self, agent: &mut Agent, replica: &Replica) {
        let Some(offset) = replica
            .state_machine_report()
            .and_then(|one| one.divergence_offset)
        else {
            if std::mem::take(&mut self.is_raised) {
                self.send_file_task(AlarmFileTask::End);
            }
            return;
        };
        if !self.is_raised {
            self.is_raised = self.send_file_task(AlarmFileTask::Raise(offset));
        }
        if !self.has_divergent_snapshot_file
            && let Some(info) = replica.snapshot()
            && info.state.is_some()
            && info.id.offset >= offset
        {
            self.has_divergent_snapshot_file =
                self.send_file_task(AlarmFileTask::Keep(info.path(replica.log_dir())));
        }
        if matches!(&self.thread_channels, Some((_, removals)) if removals.try_recv().is_ok()) {
            tracing::info!(
                "{ALARM_FILE} was removed, so the alarm about differing states is cleared"
            );
            agent.dismiss_divergence_alarm();
            self.is_raised = false;
        }
    }

    fn send_file_task(&mut self, task: AlarmFileTask) -> bool {
        if self.thread_channels.is_none() {
            let (tasks, to_do) = channel();
            let (removed, removals) = channel();
            let dir = self.dir.clone();
            let started = thread_group::spawn("alarm", move || {
                run_alarm_file_thread(&dir, &to_do, &removed)
            });
            self.thread_channels = started.is_ok().then_some((tasks, removals));
        }
        matches!(&self.thread_channels, Some((tasks, _)) if tasks.send(task).is_ok())
    }
}

fn run_alarm_file_thread(dir: &Path, tasks: &Receiver<AlarmFileTask>, removed: &Sender<()>) {
    let path = dir.join(ALARM_FILE);
    let disputed = dir.join(DIVERGENT_SNAPSHOT_FILE);
    let mut unwritten = None;
    let mut is_written = false;
    loop {
        match tasks.recv_timeout(ALARM_FILE_POLL_INTERVAL) {
            Ok(AlarmFileTask::Raise(offset)) => unwritten = Some(offset),
            Ok(AlarmFileTask::End) => {
                (unwritten, is_written) = (None, false);
                log_file_error(ALARM_FILE, fs::remove_file(&path));
            }
            Ok(AlarmFileTask::Keep(_)) if disputed.exists() => {}
            Ok(AlarmFileTask::Keep(snapshot)) => {
                log_file_error(DIVERGENT_SNAPSHOT_FILE, fs::hard_link(snapshot, &disputed))
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        if let Some(offset) = unwritten {
            let text = format!(
                "The states of the voters differed at offset {offset}\nSee \"Replicas that \
                 differ\" in docs/state-machines.md. Remove this file to end the alarm.\n"
            );
            // A full disk gets another try.
            is_written = write_durably(dir, ALARM_FILE, text.as_bytes()).is_ok();
            unwritten.take_if(|_| is_written);
        } else if is_written && matches!(path.try_exists(), Ok(false)) {
            is_written = false;
            let _ = removed.send(());
        }
    }
}

fn log_file_error(file: &str, result: io::Result<()>) {
    if let Err(error) = result {
        tracing::error!("cannot change {file} in the data directory: {error}");
    }
}

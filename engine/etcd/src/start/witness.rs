//! Recognizes a `member` directory that was put back from a copy.
//!
//! Such a copy has forgotten the votes and records of the time since it was taken, so it must not
//! vote. The directory therefore carries a counter that rises at each start and stop, and a
//! *witness* file outside of it repeats that counter. `member` is a copy if the witness is missing,
//! belongs to another directory, or is ahead.
//!
//! A copy from the run that a crash has ended has the current counter. So a thread also records in
//! the witness how far the member's epoch and log have advanced. Commits do not wait for that
//! thread, so the witness may lag behind the log, but is never ahead of it.

use super::directory::{self, COPY_DETECTION_FILE, FirstFlags, Mark};
use super::layout::{self, ENGINE_LOG_DIR};
use crate::server::member::random_id;
use quorate_engine::internal::{DurablePosition, DurableProgress};
use serde::Deserialize;
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The shortest time between two updates of the position. Copying a log takes longer than this.
const POSITION_WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The shortest time between two flushes of the position, which only a power failure needs.
const POSITION_FLUSH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct Witness {
    /// The fields of a [`DurablePosition`], in the order of [`format_position_prefix`].
    position: (i32, i32, i64),
    mark: Mark,
    /// The peer URLs of the other members, of which an old copy may know nothing.
    others: Vec<String>,
}

fn read_copy_detection_file(dir: &Path) -> Option<Witness> {
    serde_json::from_slice(&fs::read(dir.join(COPY_DETECTION_FILE)).ok()?).ok()
}

/// Formats the start of the witness file. Its length is fixed, so it can be overwritten in place.
fn format_position_prefix(position: DurablePosition) -> String {
    let DurablePosition {
        epoch,
        log_epoch,
        log_end,
    } = position;
    format!(r#"{{"position":[{epoch:11},{log_epoch:11},{log_end:20}],"#)
}

/// Keeps the position in the witness current until it is dropped.
pub struct LogPositionRecorder(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl LogPositionRecorder {
    pub fn start(dir: &Path, progress: Arc<DurableProgress>) -> io::Result<Self> {
        let (alive, dropped) = mpsc::channel();
        let path = dir.join(COPY_DETECTION_FILE);
        let builder = thread::Builder::new().name("witness".to_owned());
        let thread = builder.spawn(move || run_position_recorder(&path, &progress, &dropped))?;
        Ok(Self(Some((alive, thread))))
    }
}

impl Drop for LogPositionRecorder {
    fn drop(&mut self) {
        if let Some((alive, thread)) = self.0.take() {
            drop(alive);
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

fn run_position_recorder(path: &Path, progress: &DurableProgress, dropped: &mpsc::Receiver<()>) {
    let mut recorded = DurablePosition::default();
    let mut unflushed = None::<File>;
    let mut flushed_at = Instant::now();
    while dropped.try_recv() == Err(TryRecvError::Empty) {
        let position = progress.read_and_subscribe();
        if std::mem::replace(&mut recorded, position) == position {
            thread::park_timeout(POSITION_FLUSH_INTERVAL);
            if progress.read_and_subscribe() != recorded {
                continue;
            }
        } else {
            // After a failure, the older position is still a valid lower bound.
            unflushed = overwrite_log_position(path, position).ok();
            thread::sleep(POSITION_WRITE_INTERVAL);
        }
        if let Some(file) = unflushed.take_if(|_| flushed_at.elapsed() >= POSITION_FLUSH_INTERVAL) {
            let _ = file.sync_data();
            flushed_at = Instant::now();
        }
    }
}

/// Opens the file for each update, because [`increment_start_count`] replaces it.
fn overwrite_log_position(path: &Path, position: DurablePosition) -> io::Result<File> {
    let mut file = File::options().write(true).open(path)?;
    file.write_all(format_position_prefix(position).as_bytes())?;
    Ok(file)
}

/// Returns whether the `member` directory with the flags `first` may have forgotten something.
pub fn is_member_dir_a_copy(dir: &Path, first: &FirstFlags) -> bool {
    first
        .data_mark
        .is_some_and(|mark| is_stamp_outdated(dir, mark) || is_log_rolled_back(dir))
}

fn is_stamp_outdated(dir: &Path, mark: Mark) -> bool {
    read_copy_detection_file(dir).is_none_or(|witness| !mark.is_same_or_newer(witness.mark))
}

/// Returns whether the stopped member's log is behind the position in the witness.
pub fn is_log_rolled_back(dir: &Path) -> bool {
    read_copy_detection_file(dir).is_some_and(|witness| {
        let (epoch, log_epoch, log_end) = witness.position;
        let position = DurablePosition {
            epoch,
            log_epoch,
            log_end,
        };
        position.is_ahead_of_stored_log(&layout::engine_dir(dir).join(ENGINE_LOG_DIR))
    })
}

/// Removes the witness of a stopped member, so that its next start treats `member` as a copy.
pub fn remove_witness(dir: &Path) -> Result<(), String> {
    let path = dir.join(COPY_DETECTION_FILE);
    fs::remove_file(&path).map_err(|error| format!("cannot remove {}: {error}", path.display()))
}

/// Returns the peer URLs of all other members that a copy or its witness knows of.
pub fn other_peer_urls(dir: &Path, first: &FirstFlags) -> Vec<String> {
    let is_related = |witness: &Witness| {
        first
            .data_mark
            .is_some_and(|mark| mark.random == witness.mark.random)
    };
    let witnessed = read_copy_detection_file(dir)
        .filter(is_related)
        .into_iter()
        .flat_map(|witness| witness.others);
    first.others.iter().cloned().chain(witnessed).collect()
}

/// Raises the counter, which outdates all existing copies. A crash at any point leaves `member`
/// level with its witness or ahead of it. With `accepts_copy`, a copy becomes the original.
pub fn increment_start_count(dir: &Path, accepts_copy: bool) -> Result<(), String> {
    let files = layout::engine_dir(dir);
    let Some(first) = directory::read_stored_flags(&files)? else {
        return Ok(());
    };
    let write = |mark: Mark| {
        let head = format_position_prefix(DurablePosition::default());
        let text = format!(
            r#"{head}"mark":{},"others":{}}}"#,
            json!(mark),
            json!(first.others)
        );
        directory::write_atomically(&dir.join(COPY_DETECTION_FILE), |mut file| {
            file.write_all(text.as_bytes())
        })
    };
    match first.data_mark {
        Some(mut mark) if !is_stamp_outdated(dir, mark) => {
            mark.starts += 1;
            directory::update_stored_flags(&files, |first| first.data_mark = Some(mark))?;
            write(mark)
        }
        // Somebody has replaced `member` under the running process.
        Some(_) if !accepts_copy => Ok(()),
        // An accepted copy gets a new mark too, because other copies may have higher counters.
        _ => {
            let mark = Mark {
                random: random_id(),
                starts: 0,
            };
            write(mark)?;
            directory::update_stored_flags(&files, |first| first.data_mark = Some(mark))
        }
    }
}

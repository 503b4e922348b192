//! Recognizes a `member` directory that was put back from a copy.
//!
//! Such a copy has forgotten the votes and records of the time since it was taken, so it must not
//! vote. The directory therefore carries a counter that rises at each start and stop, and a
//! *witness* file outside of it repeats that counter. `member` is a copy if the witness is missing,
//! belongs to another directory, or is ahead.
//!
//! A copy from the run that a crash has ended has the current counter. So while its log advances, a
//! member also *stamps* one file in `member` and then the witness with the same modification time,
//! which costs no flush. A file that was put back has an older stamp, or none, or has changed later
//! than the witness. The stamps are ignored if the witness has none, as after a clean stop.

use super::directory::{self, FirstFlags, Mark, WITNESS};
use super::layout::{ENGINE_LOG, Layout, WAL_FILE};
use crate::server::member::{Member, random_id};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const STAMP_INTERVAL: Duration = Duration::from_millis(100);
/// The part below a millisecond by which a stamp differs from an ordinary modification time.
const STAMP_NANOS: u32 = 595_595;
/// The longest time from reading the clock until the witness has its stamp.
const STAMP_DELAY_MAX: Duration = Duration::from_millis(20);

#[derive(Serialize, Deserialize)]
struct Witness {
    mark: Mark,
    /// The peer URLs of the other members, of which an old copy may know nothing.
    others: Vec<String>,
}

fn read(dir: &Path) -> Option<Witness> {
    serde_json::from_slice(&fs::read(dir.join(WITNESS)).ok()?).ok()
}

fn stamp_of(path: &Path) -> Option<SystemTime> {
    let modified = fs::metadata(path).ok()?.modified().ok()?;
    let nanos = modified.duration_since(UNIX_EPOCH).ok()?.subsec_nanos();
    (nanos % 1_000_000 == STAMP_NANOS).then_some(modified)
}

fn has_old_stamp(dir: &Path) -> bool {
    stamp_of(&dir.join(WITNESS)) > stamp_of(&Layout::Nested.files(dir).join(WAL_FILE))
}

/// Returns when the file's inode last changed, which no copy can preserve. A backup with hard links
/// changes that time too, so it does not count for such a file.
fn change_time(path: &Path) -> Option<SystemTime> {
    let found = fs::metadata(path).ok().filter(|found| found.nlink() == 1)?;
    Some(
        UNIX_EPOCH
            + Duration::new(
                found.ctime().try_into().ok()?,
                found.ctime_nsec().try_into().ok()?,
            ),
    )
}

/// Returns whether the file in `member` was replaced by one with the current stamp. That is unknown
/// if the witness has changed too, as in a move or a `chown` of the whole data directory.
fn is_rewritten(dir: &Path) -> Option<bool> {
    let (inner, witness) = (Layout::Nested.files(dir).join(WAL_FILE), dir.join(WITNESS));
    let (stamp, changed) = (stamp_of(&witness)?, change_time(&witness)?);
    (changed <= stamp + STAMP_DELAY_MAX)
        .then(|| stamp_of(&inner) == Some(stamp) && change_time(&inner) > Some(changed))
}

/// Returns whether a file was copied into the log since the last stamp before a crash. Only a
/// copy can be created later than it was modified, and `chown` changes neither time.
fn has_copied_file(dir: &Path) -> bool {
    let times = |path: &Path| {
        let found = fs::metadata(path).ok()?;
        found.created().ok().zip(found.modified().ok())
    };
    let (witness, log) = (
        dir.join(WITNESS),
        Layout::Nested.files(dir).join(ENGINE_LOG),
    );
    let is_original = |(created, _): &(SystemTime, _)| {
        stamp_of(&witness).is_some_and(|stamp| *created <= stamp + STAMP_DELAY_MAX)
    };
    let Some((_, stamp)) = times(&witness).filter(is_original) else {
        return false;
    };
    let files = log.read_dir().into_iter().flatten().flatten();
    files
        .filter_map(|file| times(&file.path()))
        .any(|(created, modified)| created > stamp.max(modified))
}

pub fn stamp(dir: &Path) -> io::Result<()> {
    // If `member` was replaced under the running process, the next start must still notice.
    if has_old_stamp(dir) {
        return Ok(());
    }
    let paths = [Layout::Nested.files(dir).join(WAL_FILE), dir.join(WITNESS)];
    let millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let now = UNIX_EPOCH + Duration::from_millis(millis) + Duration::new(0, STAMP_NANOS);
    let next = stamp_of(&paths[0]).map_or(now, |last| now.max(last + Duration::from_millis(1)));
    paths
        .iter()
        .try_for_each(|path| File::open(path)?.set_modified(next))
}

/// Renews the stamps whenever the member has voted or its log has advanced. Never returns.
pub async fn keep_stamping(member: &Member, dir: &Path) {
    let mut stamped = None;
    loop {
        let status = member.node.status();
        let progress = (status.epoch, status.committed);
        if (stamped.replace(progress) != Some(progress) || is_rewritten(dir) == Some(true))
            && let Err(error) = stamp(dir)
        {
            tracing::debug!(
                "cannot set a modification time in {}: {error}",
                dir.display()
            );
        }
        tokio::time::sleep(STAMP_INTERVAL).await;
    }
}

/// Returns whether the `member` directory with the flags `first` may have forgotten something.
pub fn is_copy(dir: &Path, first: &FirstFlags) -> bool {
    first.data_mark.is_some_and(|mark| {
        is_outdated(dir, mark) || is_rewritten(dir) == Some(true) || has_copied_file(dir)
    })
}

fn is_outdated(dir: &Path, mark: Mark) -> bool {
    read(dir).is_none_or(|witness| !mark.follows(witness.mark)) || has_old_stamp(dir)
}

/// Returns the peer URLs of all other members that a copy or its witness knows of.
pub fn other_members(dir: &Path, first: &FirstFlags) -> Vec<String> {
    let is_related = |witness: &Witness| {
        first
            .data_mark
            .is_some_and(|mark| mark.random == witness.mark.random)
    };
    let witnessed = read(dir)
        .filter(is_related)
        .into_iter()
        .flat_map(|witness| witness.others);
    first.others.iter().cloned().chain(witnessed).collect()
}

/// Raises the counter, which outdates all existing copies. A crash at any point leaves `member`
/// level with its witness or ahead of it. With `accepts_copy`, a copy becomes the original.
pub fn advance(dir: &Path, accepts_copy: bool) -> Result<(), String> {
    let files = Layout::Nested.files(dir);
    let Some(first) = directory::first_flags(&files)? else {
        return Ok(());
    };
    let write = |mark| {
        directory::write_whole(&dir.join(WITNESS), |file| {
            let witness = Witness {
                mark,
                others: first.others.clone(),
            };
            Ok(serde_json::to_writer(file, &witness)?)
        })
    };
    match first.data_mark {
        Some(mut mark) if !is_outdated(dir, mark) => {
            mark.starts += 1;
            directory::update(&files, |first| first.data_mark = Some(mark))?;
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
            directory::update(&files, |first| first.data_mark = Some(mark))
        }
    }
}

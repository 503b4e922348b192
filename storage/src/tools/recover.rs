//! Makes a stopped voter the only one, for a quorum that has lost its majority for good: adds a
//! record to the log, in an epoch that nobody had, that names no other voter.

use crate::disk::Disk;
use crate::disk::file_disk::FileDisk;
use crate::error::{Context, Operation, RecoveryError, StorageError};
use crate::log::command::StampedBatch;
use crate::log::config::LogConfig;
use crate::log::log_writer::{Io, LogWriter};
use crate::log::producers::ProducerLimits;
use crate::log::state_file::{
    QUORUM_STATE_NAME, read_partition_metadata, read_quorum_state, read_quorum_voters,
    write_quorum_state_without_voters,
};
use crate::log::voter_sets::LoggedSet;
use crate::recovery::found::{Found, Inspection};
use crate::recovery::inspect::{inspect, read_directory};
use crate::recovery::open::open_log;
use crate::recovery::resume::newest_voters;
use crate::recovery::trust::trust;
use quorate_format::{LoggedVoter, LoggedVoters, voters_batch};
use quorate_raft::{ElectionState, Epoch, NodeId, Offset};
use std::path::{Path, PathBuf};

/// What a stopped node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Directory of its log.
    pub dir: PathBuf,
    /// The newest epoch that it knows.
    pub quorum_epoch: Epoch,
    /// Epoch of its last record.
    pub last_epoch: Epoch,
    /// End of its log (exclusive).
    pub log_end: Offset,
    /// The voters that its log names.
    pub voters: Option<LoggedSet>,
    /// The voters that it was configured with, if the log names none.
    pub configured: Vec<NodeId>,
}

/// Looks at the log in `dir` and changes nothing.
///
/// # Errors
/// As a start would name it.
pub fn look_at_survivor(dir: &Path) -> Result<Survivor, RecoveryError> {
    read_survivor(dir).map(|(survivor, _)| survivor)
}

/// The same with all that was found.
pub(super) fn read_survivor(dir: &Path) -> Result<(Survivor, Found), RecoveryError> {
    std::fs::read_dir(dir).during(Operation::List, dir)?;
    let election = read_quorum_state(&FileDisk, dir)?.unwrap_or_default();
    let inspection = Inspection {
        dir,
        topic_id: None,
        index_interval_bytes: 4096,
        quorum_epoch: election.epoch,
        producers: ProducerLimits::default(),
    };
    let directory = read_directory(&FileDisk, &inspection)?;
    let found: Found = match trust(&FileDisk, &inspection, &directory) {
        Some(found) => found,
        None => inspect(&FileDisk, &inspection, directory, None, &mut |_, _| {})?,
    };
    let survivor = Survivor {
        dir: dir.to_path_buf(),
        quorum_epoch: election.epoch,
        last_epoch: found.end_epoch,
        log_end: found.log_end,
        voters: newest_voters(&found).pop(),
        configured: read_quorum_voters(&FileDisk, dir)?,
    };
    Ok((survivor, found))
}

/// Makes `voter` the only one in the log of `survivor`, from `epoch` on, which must be newer than
/// any that the quorum had. `cluster_id` is that of the quorum, `now_ms` the time since 1970.
/// Returns the offset of the record that says so.
///
/// The log continues without a gap, so it uses the offsets of lost records again. `quorate recover`
/// avoids that: it writes a new log (`successor.rs`).
///
/// # Errors
/// What the disk says, or what is wrong with the log.
pub fn make_only_voter(
    survivor: &Survivor,
    voter: LoggedVoter,
    epoch: Epoch,
    cluster_id: &str,
    now_ms: i64,
) -> Result<Offset, RecoveryError> {
    let dir = &survivor.dir;
    let election = ElectionState {
        epoch,
        leader_id: None,
        voted: None,
    };
    write_quorum_state_without_voters(&FileDisk, dir, &election)
        .during(Operation::WriteStateFile, &dir.join(QUORUM_STATE_NAME))?;
    let topic_id = read_partition_metadata(&FileDisk, dir)?.unwrap_or_default();
    let config = LogConfig {
        // The next start makes the segments that are configured.
        segment_bytes: 1024 * 1024,
        ..LogConfig::new(dir.clone(), topic_id)
    };
    let opened = open_log(FileDisk, config, epoch)?;
    let (base, mut writer) = (opened.log_end, opened.writer);
    let begins = opened.voters.iter().all(|set| set.offset < Offset(0));
    let voters = LoggedVoters {
        voters: vec![voter],
        cluster_id: Some(cluster_id.to_owned()),
        ..Default::default()
    };
    let end = Offset(base.0 + if begins { 2 } else { 1 });
    writer.append(StampedBatch {
        bytes: voters_batch(base, epoch, now_ms, begins, &voters).into(),
        base_offset: base,
        end_offset: end,
        epoch,
    });
    writer.close(Some(opened.producers.snapshot(end)));
    settle(&mut writer)?;
    Ok(Offset(end.0 - 1))
}

/// Carries out everything that the writer wants.
fn settle<D: Disk>(writer: &mut LogWriter<D>) -> Result<(), StorageError> {
    while let Some(io) = writer.poll() {
        match io {
            Io::Group(group) => {
                let result = group.run_blocking();
                writer.on_group_done(group, result)?;
            }
            Io::Job(job) => {
                writer.on_job_done(job.run())?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::VoterListener;
    use quorate_raft::{DirectoryId, Endpoint, ReplicaKey};

    #[test]
    fn survivor_is_the_only_voter_and_keeps_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig::new(dir.path().to_path_buf(), [7; 16]);
        drop(open_log(FileDisk, config, Epoch(0)).unwrap());
        let before = look_at_survivor(dir.path()).unwrap();
        assert_eq!((before.log_end, before.voters.clone()), (Offset(0), None));
        let key = ReplicaKey {
            id: 3,
            directory_id: DirectoryId([3; 16]),
        };
        let endpoint = Endpoint {
            host: "h".into(),
            port: 1,
        };
        let voter = LoggedVoter {
            key,
            listeners: vec![VoterListener {
                name: "C".into(),
                endpoint,
            }],
            versions: (0, 1),
        };
        for (epoch, offset) in [(5, 1), (9, 2)] {
            let survivor = look_at_survivor(dir.path()).unwrap();
            let made = make_only_voter(&survivor, voter.clone(), Epoch(epoch), "c", 0).unwrap();
            assert_eq!(made, Offset(offset));
            let after = look_at_survivor(dir.path()).unwrap();
            assert_eq!(after.last_epoch, Epoch(epoch));
            assert_eq!(after.quorum_epoch, Epoch(epoch));
            let voters = after.voters.unwrap().voters;
            assert_eq!(voters.voters, std::slice::from_ref(&voter));
            assert_eq!(voters.cluster_id.as_deref(), Some("c"));
        }
    }
}

//! Released paths and functions that the code no longer uses.

mod idle_reads;

#[doc(hidden)]
use crate::error::{Context, Operation};
use crate::log::state_file::{QUORUM_STATE_NAME, read_partition_metadata};
use crate::tools::recover::{Tolerance, read_survivor};
use crate::{
    BackupError, Disk, FileDisk, GapRule, GroupOffsets, Io, LogConfig, LogWriter, NewVoters,
    OFFSET_GAP, ProducerBatch, RecoveryError, Restore, SequenceCheck, SequenceError, SnapshotInfo,
    StampedBatch, StorageError, Survivor, open_log, write_quorum_state_without_voters,
};
pub use idle_reads::IdleReads;
pub use quorate_format as format;
use quorate_format::{BatchHeader, LoggedVoter, LoggedVoters, voters_batch};
use quorate_raft::{ElectionState, Epoch, Instant, Offset};
use std::path::Path;
#[doc(hidden)]
pub use {
    crate::log::derived::{DerivedState as ProducerStates, StateAt as ProducerSnapshot},
    quorate_ring::{Appended, SnapshotPace},
};

#[doc(hidden)]
impl ProducerStates {
    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.count()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.count() == 0
    }

    #[must_use]
    pub fn knows(&self, producer_id: i64) -> bool {
        self.producers.knows(producer_id)
    }

    pub fn check(
        &mut self,
        now: Instant,
        batch: &ProducerBatch,
    ) -> Result<SequenceCheck, SequenceError> {
        self.producers.check(now, batch)
    }

    pub fn observe(&mut self, now: Instant, header: &BatchHeader) {
        self.follow(now, header, &[]);
    }

    pub fn observe_batch(&mut self, now: Instant, header: &BatchHeader, batch: &[u8]) {
        self.follow(now, header, batch);
    }

    #[must_use]
    pub fn groups(&self) -> &GroupOffsets {
        &self.group_offsets
    }

    pub fn seen_all(&mut self, now: Instant) {
        self.producers.seen_all(now);
    }
}

#[doc(hidden)]
pub fn look_at_survivor(dir: &Path) -> Result<Survivor, RecoveryError> {
    read_survivor(&FileDisk, dir, Tolerance::Strict).map(|(survivor, _)| survivor)
}
#[doc(hidden)]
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
#[doc(hidden)]
pub fn restore_backup(
    path: &Path,
    dir: &Path,
    cluster_id: Option<&str>,
    voters: NewVoters<'_>,
    progress: &mut dyn FnMut(u64),
) -> Result<SnapshotInfo, BackupError> {
    let restore = Restore {
        path,
        dir,
        cluster_id,
        voters,
        gap: GapRule::Offsets(OFFSET_GAP),
    };
    restore.run(&FileDisk, progress)
}
/// Runs the writer's pending I/O synchronously until none remains.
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
#[doc(hidden)]
impl<'a> crate::Backup<'a> {
    pub fn create(
        path: &'a Path,
        start: Offset,
        cluster_id: &str,
        voters: LoggedVoters,
        groups: GroupOffsets,
        made_ms: i64,
    ) -> Result<Self, StorageError> {
        Self::begin(path, start, cluster_id, voters, groups, None, made_ms)
    }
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

//! Checks whether the live log still has all that was committed at an archive's last run.
//!
//! An archive gets changes of users and ACLs as metadata, and not as batches. So its last batch
//! cannot show that a rollback has undone such a change, and after a compaction it shows nothing.
//! The epochs of the log can: a rollback shortens the last archived epoch, removes it, or begins it
//! again with another batch.

use quorate_archive::LogEnd;
use quorate_wire::describe_cluster::LogEpoch;

/// How a log relates to an earlier end of that log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Continuity {
    /// The log continues that end.
    Proven,
    /// The log has that offset in an epoch with the same number, which may have been used again.
    SameEpochNumber,
    /// The log no longer shows what it had at that offset.
    Unknown,
    /// The log has lost records from before that end.
    RolledBack,
}

fn checksum_of(epoch: &LogEpoch) -> Option<u32> {
    u32::try_from(epoch.checksum).ok()
}

/// Returns the end of the log that has `epochs`, if its leader has listed any.
pub(super) fn log_end(epochs: &[LogEpoch]) -> Option<LogEnd> {
    epochs.last().map(|last| LogEnd {
        offset: last.end_offset,
        epoch: last.epoch,
        epoch_checksum: checksum_of(last),
    })
}

/// Compares the newest `epochs` of a log, of which there is at least one, with an `earlier` end.
pub(super) fn compare(earlier: LogEnd, epochs: &[LogEpoch]) -> Continuity {
    let Some(same) = epochs.iter().find(|one| one.epoch == earlier.epoch) else {
        let first = &epochs[0];
        return match first.epoch > earlier.epoch && first.start_offset >= earlier.offset {
            true => Continuity::Unknown,
            false => Continuity::RolledBack,
        };
    };
    match earlier.epoch_checksum.zip(checksum_of(same)) {
        _ if same.end_offset < earlier.offset => Continuity::RolledBack,
        Some((old, new)) if old != new => Continuity::RolledBack,
        Some(_) => Continuity::Proven,
        None => Continuity::SameEpochNumber,
    }
}

#[cfg(test)]
mod tests {
    use super::Continuity::{Proven, RolledBack, SameEpochNumber, Unknown};
    use super::*;

    #[test]
    fn rollback_shortens_removes_or_replaces_the_archived_epoch() {
        let earlier = LogEnd {
            offset: 20,
            epoch: 5,
            epoch_checksum: Some(77),
        };
        let compared = |epochs: &[(i32, i64, i64, i64)]| {
            let epoch = |&(epoch, start_offset, end_offset, checksum)| LogEpoch {
                epoch,
                start_offset,
                end_offset,
                checksum,
            };
            compare(earlier, &Vec::from_iter(epochs.iter().map(epoch)))
        };
        assert_eq!(compared(&[(5, 10, 20, 77)]), Proven);
        assert_eq!(compared(&[(5, 10, 20, 77), (6, 20, 30, 1)]), Proven);
        assert_eq!(compared(&[(5, 90, 99, 77)]), Proven);
        assert_eq!(
            compared(&[(5, 15, 25, -1), (6, 25, 30, 1)]),
            SameEpochNumber
        );
        assert_eq!(compared(&[(6, 20, 30, 1)]), Unknown);
        assert_eq!(compared(&[(5, 10, 19, 77), (6, 19, 30, 1)]), RolledBack);
        assert_eq!(compared(&[(5, 10, 30, 78)]), RolledBack);
        assert_eq!(compared(&[(4, 90, 99, 1)]), RolledBack);
        assert_eq!(compared(&[(4, 0, 25, 1), (6, 25, 30, 1)]), RolledBack);
        assert_eq!(compared(&[(6, 19, 30, 1)]), RolledBack);
    }
}

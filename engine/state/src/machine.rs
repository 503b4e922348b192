//! The [`StateMachine`] trait that applications implement, and its supporting types.

use crate::record::{Committed, Record};
use quorate_replica::replica::Health;
use std::io::{self, Read, Write};

/// Application state that is replicated on all nodes of a quorum.
///
/// One thread per node owns the state, and runs its methods and all reads sequentially. A slow
/// state machine delays the calls on its own node, and slow state machines on a majority delay all
/// proposals. A leader whose state lags by 10 s transfers leadership to a voter that keeps up.
///
/// An error or panic in a method that changes the replicated state stops the node. The node
/// survives a panic in any other method.
#[allow(unused_variables)]
pub trait StateMachine: Send + 'static {
    /// The state machine's name: 1 to 255 printable ASCII characters, without spaces. It is stored
    /// in the log, which then cannot be used with any other state machine.
    const NAME: &'static str;
    /// The version of the command set and snapshot format, starting at 1. Increase it whenever you
    /// add a command or change the snapshot's bytes.
    const VERSION: u16 = 1;
    /// The oldest version that [`snapshot_as`](Self::snapshot_as) can write. If set, the quorum
    /// keeps its active version until `Node::raise_version` is called, so an upgrade can be rolled
    /// back.
    ///
    /// With `None`, each node writes snapshots in its own version, and the active version rises
    /// when the last voter is upgraded.
    const OLDEST_VERSION: Option<u16> = None;
    /// Whether the state consists of the latest record for each key. If so, the log is compacted
    /// and no [`snapshot`](Self::snapshot) is needed. This cannot change for an existing log.
    const COMPACTED: bool = false;

    /// The result of applying a command. It is returned to the proposer and never sent over the
    /// network.
    type Output: Send + 'static;

    /// Applies the next committed proposal.
    ///
    /// This must be deterministic. The new state may depend only on the old state and `batch`, not
    /// on a clock, random numbers or `HashMap` iteration order. After a restart, the proposals
    /// since the last snapshot are applied again.
    ///
    /// # Errors
    /// Return an error only for a local failure, such as an I/O error. A command that fails here
    /// stops every node, even after a restart, so report a rejected command in the output instead.
    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<Self::Output>;

    /// Captures the current state, for example by cloning it. Another thread runs the returned
    /// closure while further proposals are applied.
    ///
    /// If this returns `None`, replicas are not checked for divergence, and an uncompacted log is
    /// never trimmed.
    fn snapshot(&self) -> Option<Save> {
        None
    }

    /// Captures the state like [`snapshot`](Self::snapshot), but in the format of `version`.
    ///
    /// The node passes the active version, which lies between
    /// [`OLDEST_VERSION`](Self::OLDEST_VERSION) and [`VERSION`](Self::VERSION). The default
    /// implementation fails for an older version, because a wrong format would go unnoticed until a
    /// rollback. If all versions use the same format, return `self.snapshot()`.
    fn snapshot_as(&self, version: u16) -> Option<Save> {
        let save = self.snapshot()?;
        if version == Self::VERSION {
            return Some(save);
        }
        let text = format!("the quorum uses version {version}. Implement snapshot_as for it");
        Some(Box::new(|_| Err(io::Error::other(text))))
    }

    /// Replaces the whole state with a snapshot, at startup or when this node is far behind. The
    /// snapshot's checksums have already been verified.
    ///
    /// A compacted state machine receives an empty snapshot and must clear itself. The latest
    /// records are then applied.
    ///
    /// # Errors
    /// Return an error if the snapshot cannot be decoded. The node then stops and keeps the
    /// snapshot.
    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()>;

    /// Returns the offset at which to resume applying, for a state machine with its own storage.
    ///
    /// Return the last [`Committed::end`], [`Snapshot::end`] or
    /// [`on_backup_restored`](Self::on_backup_restored) offset that was persisted. It must be
    /// stored atomically with the data, but not necessarily after every proposal. At startup the
    /// node applies the remaining records again, and restores a snapshot only if the log no longer
    /// has them.
    fn next_offset(&self) -> u64 {
        0
    }

    /// Notifies the state machine that the leader, epoch, voters, active version or health has
    /// changed. These calls differ between nodes, so they must not change the replicated state.
    fn on_status(&mut self, status: &Status) {}

    /// Handles a `Node::ask_leader` request and returns a response of at most 1 MiB.
    ///
    /// This is called only on the leader, after a majority has confirmed its leadership. It must
    /// not change the replicated state. If it panics, the caller gets
    /// [`Error::Invalid`](crate::Error::Invalid).
    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    /// Notifies the state machine that the quorum was restored from a backup or by
    /// `quorate recover`. Proposals after those applied so far may be lost, and new ones start at
    /// or after `offset`.
    ///
    /// This event is part of the log, like a proposal, so it may change the state. The exception is
    /// a state machine that sets `COMPACTED`, whose log keeps only the latest record for each key.
    /// It must not change its state here, because the next compaction removes the event.
    ///
    /// # Errors
    /// See [`apply`](Self::apply).
    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        Ok(())
    }

    /// Returns whether a Kafka producer may append this record. If not, its whole batch is
    /// rejected.
    ///
    /// This can run on the leader's event loop, so it must be fast. A panic rejects the record.
    #[must_use]
    fn admits(record: &Record<'_>) -> bool {
        false
    }
}

/// A closure that serializes a captured state to a buffered writer.
///
/// Equal states of the same version must produce identical bytes, because replicas compare their
/// hashes. After an error or panic, the log keeps its records and the node retries.
pub type Save = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A reader for a snapshot that a [`Save`] closure wrote on this or another node.
pub struct Snapshot<'a> {
    /// The offset below which the snapshot includes all records.
    ///
    /// It is 0 if the state machine sets `COMPACTED`, because such a state is rebuilt from the
    /// log's latest record for each key and its snapshot is empty.
    pub end: u64,
    /// The snapshot's format version, at most the running [`StateMachine::VERSION`]. A state
    /// machine that uses log compaction (`COMPACTED`) always gets the running version.
    pub version: u16,
    pub(crate) reader: &'a mut dyn Read,
}

impl Read for Snapshot<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.reader.read(out)
    }
}

/// One node's view of the quorum, which may be out of date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The id of the leader, if this node is the leader or can reach it.
    pub leader: Option<i32>,
    /// Whether this node is the leader and has applied all records of earlier epochs. The node may
    /// just have been deposed, so use [`only_in_epoch`](crate::Proposal::only_in_epoch) for
    /// leader-only decisions.
    pub leads: bool,
    /// The current epoch (Raft term). Epochs only increase, and each has at most one leader.
    pub epoch: u32,
    /// The ids of the voters, in ascending order.
    pub voters: Vec<i32>,
    /// Whether this node is a voter. This is `false` for a voter that restarted with an empty data
    /// directory, even though its id is still listed.
    pub is_voter: bool,
    /// The offset below which all records are committed.
    pub committed: u64,
    /// The offset below which this node has applied all records.
    pub applied: u64,
    /// The state machine version that the quorum currently uses (the active version), or 0 until
    /// this node has caught up. All voters run at least this [`StateMachine::VERSION`], and none
    /// can be downgraded below it.
    pub lowest_version: u16,
    /// The node's health, which reflects changes within 0.1 s.
    pub health: Health,
}

impl Status {
    /// Returns whether any field other than `committed` and `applied` differs.
    pub(crate) fn differs_ignoring_offsets(&self, other: &Self) -> bool {
        let facts = |status: &Self| {
            let leadership = (status.leader, status.leads, status.epoch);
            (
                leadership,
                status.is_voter,
                status.lowest_version,
                status.health,
            )
        };
        facts(self) != facts(other) || self.voters != other.voters
    }
}

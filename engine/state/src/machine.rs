//! The trait that a program implements.

use crate::record::{Committed, Record};
use quorate_replica::replica::Health;
use std::io::{self, Read, Write};

/// The state that all nodes of a quorum keep.
///
/// One thread of the node owns the state, and calls these methods and all reads in turn. A slow
/// state delays the calls of its own node. Slow states on a majority delay all proposals. A leader
/// whose state is 10 s behind hands over to a voter whose state keeps up.
///
/// An error or a panic in a method that changes the replicated state stops this node. After a panic
/// in any other method, the node goes on.
#[allow(unused_variables)]
pub trait StateMachine: Send + 'static {
    /// The log stores this name, and refuses each other state machine. It has 1 to 255 ASCII
    /// letters, digits and signs.
    const NAME: &'static str;
    /// Raise it for a new command, and whenever the bytes of a snapshot change. It begins at 1.
    const VERSION: u16 = 1;
    /// The oldest version in which [`snapshot_as`](Self::snapshot_as) can save the state. The
    /// quorum then keeps its active version until `Node::raise_version`, so each node can go back.
    ///
    /// With `None`, a node saves its own version, and the active one rises with the last voter.
    const OLDEST_VERSION: Option<u16> = None;
    /// The state is the latest record of each key. The log is then compacted, so the state needs
    /// no [`snapshot`](Self::snapshot). This cannot change for an existing log.
    const COMPACTED: bool = false;

    /// The result of a command. It goes to the proposer, and never crosses the network.
    type Output: Send + 'static;

    /// Applies the next committed proposal. The new state must depend only on the old state and on
    /// `batch`: on no clock, no random number and no order of a `HashMap`.
    ///
    /// After a start, the proposals since the last snapshot are applied again.
    ///
    /// # Errors
    /// Only for a fault of this machine. A command that fails here stops all nodes, also after a
    /// restart. So the refusal of a command belongs into the output.
    fn apply(&mut self, batch: &Committed<'_>) -> io::Result<Self::Output>;

    /// Returns a view of the state, such as a clone. Another thread writes it while applies go on.
    ///
    /// With `None`, replicas are not compared, and a log that is not compacted keeps all records.
    fn snapshot(&self) -> Option<Save> {
        None
    }

    /// As [`snapshot`](Self::snapshot), but with the bytes that the program of `version` would
    /// write. A node calls this with the active version, from
    /// [`OLDEST_VERSION`](Self::OLDEST_VERSION) to [`VERSION`](Self::VERSION).
    ///
    /// The default fails for an older version, because wrong bytes would show only at a rollback.
    /// If all versions write the same bytes, return `self.snapshot()`.
    fn snapshot_as(&self, version: u16) -> Option<Save> {
        let save = self.snapshot()?;
        if version == Self::VERSION {
            return Some(save);
        }
        let text = format!("the quorum uses version {version}. Implement snapshot_as for it");
        Some(Box::new(|_| Err(io::Error::other(text))))
    }

    /// Replaces the whole state by a snapshot, at a start or when this node is far behind. The
    /// checksums of the snapshot are checked before.
    ///
    /// A compacted state gets no bytes and must clear itself. The latest records follow.
    ///
    /// # Errors
    /// If the bytes are no state. The node stops, and the snapshot stays.
    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()>;

    /// For a state with its own files: the last [`Committed::end`], [`Snapshot::end`] or offset of
    /// [`on_backup_restored`](Self::on_backup_restored) that it has stored. Applies begin there.
    ///
    /// The state must store that offset atomically with its data. It may store both only now and
    /// then. A start applies the rest again, and restores a snapshot only if the log lacks it.
    fn next_offset(&self) -> u64 {
        0
    }

    /// Reports a change of the leader, the epoch, the voters, the lowest version or the health.
    /// Each node gets other calls, so they must not change the replicated part of the state.
    fn on_status(&mut self, status: &Status) {}

    /// Responds to `Node::ask_leader`, with at most 1 MiB. Only a leader gets the call, after a
    /// majority has confirmed it. It must not change the replicated part of the state. After a
    /// panic, the caller gets [`Error::Invalid`](crate::Error::Invalid).
    fn on_request(&mut self, request: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    /// The quorum was restored from a backup, or by `quorate recover`. Proposals after those
    /// applied so far may be lost, and new ones begin at `offset` or later.
    ///
    /// This is a step of the log like a proposal, so it may change the state. A compacted state
    /// must not change: it gets this call only until the next compaction.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    fn on_backup_restored(&mut self, offset: u64) -> io::Result<()> {
        Ok(())
    }

    /// Whether a Kafka producer may append this record. Its whole batch is refused otherwise.
    /// The leader's loop calls this, so it must be quick. A panic refuses the record.
    #[must_use]
    fn admits(record: &Record<'_>) -> bool {
        false
    }
}

/// Writes a view of the state. The writer is buffered.
///
/// Equal states of one version must write equal bytes, because replicas compare their hashes.
/// After an error or a panic, the log keeps its records, and the node tries again.
pub type Save = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// The bytes that a [`Save`] has written, on this node or on another one. Use [`Read`].
pub struct Snapshot<'a> {
    /// The saved state had applied all records before this offset. A compacted state gets 0.
    pub end: u64,
    /// The version in which it was saved. It is never above the running [`StateMachine::VERSION`],
    /// which a compacted state gets.
    pub version: u16,
    pub(crate) bytes: &'a mut dyn Read,
}

impl Read for Snapshot<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.bytes.read(out)
    }
}

/// The quorum as one node knows it. It may be out of date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The id of the leader, if this node leads or reaches it.
    pub leader: Option<i32>,
    /// This node leads, and has applied all earlier epochs. It may have been replaced a moment ago,
    /// so use [`only_in_epoch`](crate::Proposal::only_in_epoch) for a leader's decisions.
    pub leads: bool,
    /// Each epoch has at most one leader. Epochs only rise.
    pub epoch: u32,
    /// The ids of the voters, ascending.
    pub voters: Vec<i32>,
    /// This node is one of them. A voter that has returned empty is none, although its id stands
    /// there.
    pub is_voter: bool,
    /// The records before this offset are committed.
    pub committed: u64,
    /// The state has applied the records before this offset.
    pub applied: u64,
    /// The active version. All voters run this [`StateMachine::VERSION`] or a later one, and none
    /// can go back below it. It is 0 until this node has caught up.
    pub lowest_version: u16,
    /// Whether this node can serve, and why not. It follows a change within 0.1 s.
    pub health: Health,
}

impl Status {
    /// Whether anything differs apart from the two offsets.
    pub(crate) fn differs_from(&self, other: &Self) -> bool {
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

//! Decides how a member starts, from its flags and the state of its data directory.
//!
//! The decision performs no I/O. `preparation` collects the facts, and carries out the action.

/// What a starting member knows before it contacts any peer.
#[derive(Clone, Copy, Debug, Default)]
pub struct StartFacts {
    /// Whether `--force-new-cluster` applies to this start.
    pub is_forced: bool,
    /// Whether the data directory records that the cluster has removed this member.
    pub is_removed: bool,
    /// Whether the data directory is new, wiped or just restored.
    pub is_first_start: bool,
    /// Whether the first start is, or was, to join an existing cluster.
    pub joins: bool,
    /// Whether the data directory holds a backup to restore.
    pub has_backup: bool,
    /// Whether `member` was put back from a copy, and so may have forgotten votes and writes.
    pub is_copy: bool,
}

/// What a member must do before its node starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAction {
    /// Exit, because the member was removed.
    ExitAsRemoved,
    /// Create an empty cluster, unless a peer waits with a copy of an existing one.
    Bootstrap,
    /// Ask the existing cluster for this member's ID.
    Join,
    /// Restore the backup as a cluster of one, whichever members it was restored for.
    RestoreAlone,
    /// Let the peers decide whether the copy is recovered, or is wiped so that the member rejoins.
    ResolveCopy,
    /// Recover the copy as a cluster of one, without asking the peers.
    RecoverCopyAlone,
    /// Nothing. The engine opens the log, or creates it from the backup.
    Open,
}

/// Returns the action for a member with these `facts`.
pub fn choose_start_action(facts: StartFacts) -> StartAction {
    if facts.is_removed && !facts.is_forced {
        StartAction::ExitAsRemoved
    } else if facts.is_first_start {
        choose_first_start_action(facts)
    } else if !facts.is_copy {
        StartAction::Open
    } else if facts.is_forced {
        StartAction::RecoverCopyAlone
    } else {
        StartAction::ResolveCopy
    }
}

fn choose_first_start_action(facts: StartFacts) -> StartAction {
    if facts.is_forced && facts.has_backup {
        StartAction::RestoreAlone
    } else if facts.joins {
        StartAction::Join
    } else if facts.is_forced || facts.has_backup {
        StartAction::Open
    } else {
        StartAction::Bootstrap
    }
}

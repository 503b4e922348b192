//! Mistakes that the core can be told to make, so that the simulator can show that it finds them.
//!
//! There only with the feature `mutants`, which no package but the simulator asks for. Without it
//! [`Raft::is_mutant`] is false when the code is compiled, and nothing of them is left.
#![cfg_attr(not(feature = "mutants"), allow(dead_code))]

#[cfg(feature = "mutants")]
use crate::membership::voters::Voters;
#[cfg(feature = "mutants")]
use crate::output::{Outputs, Role};
use crate::raft::Raft;
#[cfg(feature = "mutants")]
use crate::raft::State;
#[cfg(feature = "mutants")]
use crate::types::Instant;
use crate::types::Offset;
#[cfg(feature = "mutants")]
use alloc::vec::Vec;

/// A mistake of the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The high watermark rises over records of an older epoch.
    CommitsOldEpoch,
    /// The leader's own end counts before it is flushed.
    LeaderCountsUnflushed,
    /// A follower acknowledges before it has flushed.
    FollowerAcknowledgesUnflushed,
    /// What was flushed before a truncation counts for the log after it.
    StaleFlushed,
    /// A follower whose log diverges cuts all of it.
    CutsCommitted,
    /// A replica raises its epoch before it asks for pre-votes.
    PreVoteRaisesEpoch,
    /// A Fetch of an older epoch is refused, and counts.
    DeposedFetchCounts,
    /// A leader needs no majority to keep leading.
    NoCheckQuorum,
    /// A leader is sure to lead although another may have been elected.
    LeaseIgnored,
    /// A leader serves reads within its lease, without a round of confirmation.
    ReadNotConfirmed,
    /// A pipelined Fetch of a session that is over counts.
    EndedSessionCounts,
    /// A pipelined Fetch may take back what an earlier one of its session acknowledged.
    AcknowledgementTakenBack,
    /// Records that come in a session are appended wherever they begin.
    GapAppended,
    /// A pipelined Fetch acknowledges what is not flushed.
    PipelineAcknowledgesUnflushed,
    /// A leader goes on in a new session where it was in the one before.
    SentOffsetKept,
    /// Any process with a voter's id counts, whatever its data directory.
    StrayHeard,
    /// Votes and leaders of processes with other voters count.
    OtherVotersHeard,
    /// Every process with a voter's data directory counts, however many there are.
    CopyHeard,
    /// A replica takes any epoch that it is told of.
    EpochLeapTaken,
    /// An observer waits for a silent leader for ever: it grants no pre-vote and starts no search.
    ObserverWaitsForEver,
    /// Without a leader, no replica finds a voter that was restarted at another address.
    MovedVotersLost,
    /// A leader announces and writes advertised addresses that nobody has reached.
    UnreachedAddressCounts,
    /// No voter waits for the votes of others to be saved.
    SlowVotesIgnored,
    /// A damaged snapshot is neither reported nor replaced.
    SnapshotNeverRepaired,
    /// A voter refuses its vote to a replica that its own log does not name as a voter.
    StrangerRefused,
    /// A voter does not follow a leader that its own log does not name as a voter.
    UnknownLeaderRefused,
    /// A leader changes the voters before it has committed anything of its epoch.
    VotersChangedTooEarly,
    /// A leader changes the voters while the change before is not committed.
    TwoChangesAtOnce,
    /// A truncation leaves the voters that it cut off.
    TruncationKeepsVoters,
    /// A leader removes itself and goes on leading.
    LeaderRemovesItself,
    /// Voters change although those that are left are no majority.
    MajorityNotChecked,
    /// Voters change without a round of confirmation: a recent Fetch is enough.
    ChangeNotConfirmed,
    /// A replica becomes a voter that has not caught up.
    LaggardAdded,
    /// A new leader forgets the target of a reassignment.
    TargetForgotten,
    /// A replica that is no voter gets records before they are committed.
    RemovalToldEarly,
    /// New voters count only once the record that names them is committed.
    VotersCountLate,
    /// A replica that starts counts the configured voters, whatever its log says.
    StartForgetsVoters,
    /// A leader hands over to a voter that is to be removed.
    LeavingVoterLeads,
    /// A leader that corrects an address forgets the reassignment.
    UpdateDropsTarget,
    /// A replica with a voter's id and another data directory counts as that voter.
    OldKeyHeard,
    /// A replica that hears its leader gives its vote to a stranger.
    StrangerDeposesLeader,
    /// A removed voter that hears the leader keeps it the leader.
    LeaseCountsRemoved,
    /// A reassignment adds voters before it removes the dead.
    DeadRemovedLast,
    /// Voters move to the log although the directory of one is not known.
    UpgradeWithoutDirectory,
    /// A single change is taken while a reassignment is under way.
    ChangeDuringReassignment,
    /// A replica tells no histories apart, and forgets at a start what is committed.
    HistoryIgnored,
    /// A voter counts that was emptied and formatted with its old directory id.
    EmptiedVoterHeard,
    /// A leader switches the format before every voter has stored the new version.
    GateSkipped,
    /// A majority of empty voters begins a quorum that should wait for all of them.
    MajorityFounds,
    /// The names of quorums are not compared.
    NameIgnored,
    /// A node that joins votes before a leader has admitted it.
    JoinerVotes,
    /// The gap after a backup does not follow the clock.
    GapIgnoresClock,
    /// A leader takes its own epoch for the gap, and not that of the first record.
    GapOfLastLeader,
    /// A voter drops its log before it has stored the agreed gap.
    GapNotStored,
    /// One voter with a wrong clock can decide the gap.
    GapOfAnyClock,
}

impl Mutant {
    /// Mistakes that only a quorum shows whose voters change.
    pub const OF_MEMBERSHIP: [Self; 22] = [
        Self::StrangerRefused,
        Self::UnknownLeaderRefused,
        Self::VotersChangedTooEarly,
        Self::TwoChangesAtOnce,
        Self::TruncationKeepsVoters,
        Self::LeaderRemovesItself,
        Self::MajorityNotChecked,
        Self::ChangeNotConfirmed,
        Self::LaggardAdded,
        Self::TargetForgotten,
        Self::RemovalToldEarly,
        Self::VotersCountLate,
        Self::StartForgetsVoters,
        Self::LeavingVoterLeads,
        Self::UpdateDropsTarget,
        Self::OldKeyHeard,
        Self::StrangerDeposesLeader,
        Self::LeaseCountsRemoved,
        Self::DeadRemovedLast,
        Self::UpgradeWithoutDirectory,
        Self::ChangeDuringReassignment,
        Self::FollowerAcknowledgesUnflushed,
    ];
}

/// The mistake that a replica makes, and what it needs for it.
#[derive(Debug, Default)]
pub(crate) struct Mutation {
    #[cfg(feature = "mutants")]
    mutant: Option<Mutant>,
    #[cfg(feature = "mutants")]
    flushed_before_cut: Offset,
    #[cfg(feature = "mutants")]
    older_release: Option<u8>,
}

#[cfg(feature = "mutants")]
impl Raft {
    /// Makes this mistake from now on.
    pub fn mutate(&mut self, mutant: Mutant) {
        self.mutation.mutant = Some(mutant);
        if mutant == Mutant::StartForgetsVoters {
            self.voters = Voters::new(self.config.local, self.config.voters.clone(), Vec::new());
        }
    }

    /// Acts as a release without histories that reads log versions up to this one. Call it in place
    /// of [`Raft::know_history`].
    pub fn act_as_older_release(&mut self, readable_version: u8) {
        self.mutation.older_release = Some(readable_version);
    }

    /// Whether this replica takes the process with this start for voter `id`, and has not seen its
    /// connection close.
    #[must_use]
    pub fn is_connected_to(&self, id: crate::NodeId, start: u64) -> bool {
        let held = self
            .identities
            .as_ref()
            .and_then(|known| known.held.get(&id));
        held.is_some_and(|held| held.holder.start == start && held.left_at.is_none())
    }

    pub(crate) fn older_release(&self) -> Option<u8> {
        self.mutation.older_release
    }

    /// Stands for election in the epoch in which it had voted for itself before it was restarted.
    pub fn stand_again(&mut self, now: Instant, out: &mut Outputs) {
        let voted = self.election().voted;
        if voted.is_some_and(|key| key.matches(self.config.local))
            && self.role() == Role::Unattached
        {
            self.state = State::Candidate(self.new_candidate(now));
            self.push_become("a mistake", out);
            self.maybe_win(now, out);
            self.settle(now, out);
        }
    }

    pub(crate) fn is_mutant(&self, mutant: Mutant) -> bool {
        self.mutation.mutant == Some(mutant)
    }

    pub(crate) fn before_cut(&mut self) {
        self.mutation.flushed_before_cut = self.log.flushed();
    }

    /// Up to where a follower takes its log for flushed by mistake.
    pub(crate) fn mistaken_flush(&self) -> Option<Offset> {
        let end = self.log.end();
        match self.mutation.mutant? {
            Mutant::FollowerAcknowledgesUnflushed => Some(end),
            Mutant::PipelineAcknowledgesUnflushed => self.is_pipelining().then_some(end),
            Mutant::StaleFlushed => Some(self.mutation.flushed_before_cut.min(end)),
            _ => None,
        }
    }
}

#[cfg(not(feature = "mutants"))]
#[allow(clippy::unused_self)]
impl Raft {
    pub(crate) const fn is_mutant(&self, _mutant: Mutant) -> bool {
        false
    }

    pub(crate) const fn older_release(&self) -> Option<u8> {
        None
    }

    pub(crate) const fn before_cut(&self) {}

    pub(crate) const fn mistaken_flush(&self) -> Option<Offset> {
        None
    }
}

//! The quorum status shown to operators (DescribeQuorum), and the replica's invariant checks.

use crate::config::{QuorumDescription, ReplicaDescription};
use crate::identity::Introduction;
use crate::output::Role;
use crate::raft::{EPOCH_LIMIT, Raft, State};
use crate::replication::progress::Progress;
use quorate_types::{Instant, NodeId, ReplicaKey};

impl Raft {
    /// Records a Fetch from another node that uses the leader's node id, so that operators can see
    /// it. Such a node only sends probes, because it finds no leader to follow.
    pub(crate) fn note_duplicate_leader_id(&mut self, now: Instant, replica: ReplicaKey) {
        if let State::Leader(leader) = &mut self.state
            && replica.id == self.config.local.id
            && replica != self.config.local
        {
            leader
                .duplicate_replica
                .insert(Progress::new(replica))
                .last_fetch = Some(now);
        }
    }

    /// Records the start id of a fetching process, which identifies its current run. If an observer
    /// alternates between two start ids, two copies of its data directory are running, and the
    /// duplicate is recorded.
    pub(crate) fn record_process_start_id(&mut self, now: Instant, sender: &Introduction) {
        if let State::Leader(leader) = &mut self.state
            && let Some(progress) = leader.replica_progress_mut(sender.replica)
            && progress.process_start_id != sender.start
        {
            let is_back = progress.previous_process_start_id == sender.start;
            (
                progress.previous_process_start_id,
                progress.process_start_id,
            ) = (progress.process_start_id, sender.start);
            if is_back && leader.observers.get(sender.replica).is_some() {
                leader
                    .duplicate_replica
                    .insert(Progress::new(sender.replica))
                    .last_fetch = Some(now);
            }
        }
    }

    /// Returns the voters that are running with a different data directory than the voter set
    /// names. A leader reports all such voters, and a follower reports only itself.
    pub fn voters_with_wrong_directory(&self, now: Instant) -> impl Iterator<Item = NodeId> {
        let is_live = move |one: &Progress| one.is_live(now, self.config.fetch_timeout_ms);
        let is_replaced = move |id: &NodeId| match &self.state {
            State::Leader(leader) => {
                let mut observers = leader.observers.iter_active(now);
                leader.voters.get(id).is_some_and(|voter| !is_live(voter))
                    && observers.any(|one| one.key.id == *id && is_live(one))
            }
            // A lagging log may lack the record that made this directory a voter.
            State::Follower(_) => {
                let is_current = (self.following())
                    .is_some_and(|own| own.has_all_committed_records(self.log.end()));
                *id == self.local_id() && !self.is_voter() && is_current
            }
            _ => false,
        };
        let ids = self.voters().voters().iter().map(|voter| voter.key.id);
        ids.filter(is_replaced)
    }

    /// Returns the offset up to which voter `id` has flushed. Only a leader knows this.
    #[must_use]
    pub fn voter_flushed_offset(&self, id: NodeId) -> Option<crate::Offset> {
        match &self.state {
            State::Leader(_) if id == self.local_id() => Some(self.log.flushed_offset()),
            State::Leader(leader) => leader.voters.get(&id)?.flushed_end_offset,
            _ => None,
        }
    }

    pub(crate) fn describe_quorum(&self, now: Instant) -> Option<QuorumDescription> {
        // A leader is not described until its election is durable, just as it accepts no appends.
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if !leader.has_appended_leader_change {
            return None;
        }
        let own = ReplicaDescription {
            replica: self.config.local,
            log_end_offset: Some(self.log.end()),
            last_fetch: Some(now),
            last_caught_up: Some(now),
            trouble: self.disk_trouble(),
        };
        let describe_voter = |id: NodeId| leader.voters.get(&id).map_or(own, describe_replica);
        let voters = self.voters().voters().iter();
        let duplicate = leader
            .duplicate_replica
            .iter()
            .filter(|one| !one.is_expired(now));
        let observers = leader.observers.iter_active(now).chain(duplicate);
        Some(QuorumDescription {
            leader_id: self.local_id(),
            leader_epoch: self.epoch(),
            high_watermark: leader.high_watermark,
            voters: voters.map(|voter| describe_voter(voter.key.id)).collect(),
            observers: observers.map(describe_replica).collect(),
            targets: self.describe_target_voters(now),
        })
    }

    pub(crate) fn assert_invariants(&self) {
        self.log.check_invariants();
        let election = self.election_state();
        assert!(
            self.log.last_epoch() <= election.epoch,
            "log beyond {election:?}"
        );
        assert!(election.epoch < EPOCH_LIMIT, "{election:?}");
        if let Some(committed) = self.committed_offset {
            assert!(committed <= self.log.end(), "{committed} committed");
        }
        assert!(
            self.requests.peers().all(|peer| peer != self.local_id()),
            "a request to itself"
        );
        self.assert_state_invariants();
        self.check_bootstrap_invariants();
        self.leader_eligibility.check_invariants();
    }

    fn assert_state_invariants(&self) {
        let election = self.election_state();
        let is_self = election.leader_id == Some(self.local_id());
        let role = self.role();
        match &self.state {
            State::Unattached(_) | State::Prospective(_) => assert!(!is_self, "{role:?}"),
            State::Candidate(_) => {
                let is_own_vote = election.voted.is_some_and(|v| v.id == self.local_id());
                assert!(is_own_vote && election.leader_id.is_none(), "{election:?}");
            }
            State::Follower(_) => {
                assert!(election.leader_id.is_some() && !is_self, "{election:?}");
                assert!(
                    self.leader_endpoint.is_some(),
                    "a leader without an endpoint"
                );
            }
            State::Resigned(_) => assert!(is_self, "resigned from {election:?}"),
            State::Leader(leader) => {
                assert!(is_self && self.is_voter(), "leader of {election:?}");
                assert!(
                    leader
                        .high_watermark
                        .is_none_or(|hw| hw > leader.epoch_start_offset)
                );
                assert!(
                    leader.high_watermark <= self.committed_offset,
                    "a commit without an output"
                );
                assert!(
                    !leader.has_appended_leader_change || self.log.last_epoch() == election.epoch
                );
                assert!(
                    leader.has_appended_leader_change
                        || self.log.end() == leader.epoch_start_offset
                );
            }
        }
        let may_be_observer = matches!(role, Role::Unattached | Role::Follower);
        assert!(self.is_voter() || may_be_observer, "observer is {role:?}");
    }
}

fn describe_replica(progress: &Progress) -> ReplicaDescription {
    ReplicaDescription {
        replica: progress.key,
        log_end_offset: progress.flushed_end_offset,
        // A Fetch lasts until its response has arrived.
        last_fetch: progress.last_fetch.max(progress.last_delivery_at),
        last_caught_up: progress.last_caught_up,
        trouble: progress.disk_problems,
    }
}

//! Bootstraps a quorum whose voters format their own directories.
//!
//! Such a voter cannot distinguish its first start from a lost disk. So it listens for an existing
//! quorum before it creates one, and never creates one after it has seen one. Its directory is
//! *unadmitted* until the log defines the voters, or until a leader of static voters accepts it.
//!
//! With [`BootstrapPolicy::All`], an unadmitted voter needs the votes of all listed voters, each of
//! which must be unadmitted and have the same list. The winner logs their directory ids before any
//! client record, and no leader commits until all of them have stored that record. From then on
//! only those directories vote, so a wiped voter becomes an observer. A crash in between leaves
//! either a log that defines the voters, or unadmitted directories that vote again. An unadmitted
//! directory may also be a copy from before the bootstrap, so its vote counts only in a unanimous
//! election.
//!
//! `quorate start` and embedded nodes use this unanimous election, and compare the lists through a
//! checksum in each message's stamp. A separate protocol before Raft would need its own messages,
//! files and recovery.
//!
//! Embedded nodes can choose `BootstrapPolicy::Majority`. They then begin with static voters, so
//! that a majority can start the quorum, and the leader moves the voters into the log once it knows
//! all their directories.
//!
//! `phase` has the state machine. This module feeds it with events from startup, peer messages and
//! completed writes, and combines its phase with the log to decide on votes and the first commit.

mod phase;

use crate::identity::bootstrap::phase::{Event, Phase};
use crate::identity::gap::RestoreGapState;
use crate::identity::history::StoredHistory;
use crate::identity::stamp::SenderMetadata;
use crate::message::VoteRequest;
use crate::mutant::Mutant;
use crate::output::Outputs;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::replication::quorum::VoteTally;
use crate::roles::leader::Leader;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use quorate_types::{DirectoryId, Epoch, Holder, Instant, NodeId, Offset, Voter, VoterSet};

/// The maximum number of peers whose voter lists are remembered during bootstrap.
const PEER_VOTER_LISTS_MAX: usize = 64;

/// The bootstrap rule, which decides when voters with empty logs may create a quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BootstrapPolicy {
    /// An operator has formatted each voter, so a majority may create the quorum immediately.
    #[default]
    Ordered,
    /// A majority of the voters may create the quorum if they find no existing one.
    Majority,
    /// All listed voters must agree to create the quorum, and must find no existing one.
    All,
}

/// The reason why a node is blocking the bootstrap of a new quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapBlocker {
    /// The node does not respond.
    Silent,
    /// The node is configured with different voters or addresses.
    OtherList,
    /// The node is not bootstrapping: it has records, has seen an existing quorum, or uses a
    /// different bootstrap rule.
    NotFounding,
}

/// The bootstrap state of a replica.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    policy: BootstrapPolicy,
    phase: Phase,
    /// Whether the node was ever started as a non-voter with this data directory empty, in order to
    /// join an existing quorum. Constant after startup.
    joins_existing_quorum: bool,
    /// The hash of the configured quorum name.
    pub(crate) quorum_name_hash: Option<u64>,
    /// Whether no earlier quorum can have used the voters' addresses. If so, the node need not wait
    /// for contact from an existing quorum before it creates one.
    has_never_used_addresses: bool,
    /// The checksum of the configured voters; never 0.
    voter_list_checksum: u32,
    /// The time of each peer's last message, and the voter list checksum that it carried.
    peer_voter_list_checksums: BTreeMap<NodeId, (Instant, u32)>,
    /// The data directory id of each voter that has voted for this replica during bootstrap.
    granting_voter_directories: BTreeMap<NodeId, DirectoryId>,
    /// The highest log version that each of those voters reads. The first leader needs it before
    /// any of them has fetched.
    pub(crate) granting_voter_log_versions: BTreeMap<NodeId, u8>,
}

impl Bootstrap {
    pub(crate) fn new(
        policy: BootstrapPolicy,
        has_never_used_addresses: bool,
        listed: &VoterSet,
    ) -> Self {
        Self {
            policy,
            has_never_used_addresses,
            phase: Phase::load(policy, &StoredHistory::default()),
            joins_existing_quorum: false,
            quorum_name_hash: None,
            voter_list_checksum: voter_list_checksum(listed),
            peer_voter_list_checksums: BTreeMap::new(),
            granting_voter_directories: BTreeMap::new(),
            granting_voter_log_versions: BTreeMap::new(),
        }
    }

    /// Restores the bootstrap state from the [marker files](crate#marker-files).
    pub(crate) fn load(&mut self, stored: &StoredHistory) {
        self.phase = Phase::load(self.policy, stored);
        self.joins_existing_quorum = stored.joins_existing_quorum;
    }

    fn apply_event(&mut self, event: Event) {
        self.phase = self.phase.transition(event);
    }

    /// Advances the bootstrap state after the [marker files](crate#marker-files) in `written` have
    /// become durable.
    pub(crate) fn on_markers_written(&mut self, written: &StoredHistory) {
        if !written.awaits_quorum_admission {
            self.apply_event(Event::Admitted);
        }
    }

    /// Returns whether the node formats its own directory, instead of an operator.
    pub(crate) fn formats_own_directory(&self) -> bool {
        self.policy != BootstrapPolicy::Ordered
    }

    /// Returns whether the data directory needs the marker file which says that no quorum has
    /// accepted it as a member yet.
    pub(crate) fn needs_not_admitted_marker_file(&self) -> bool {
        self.phase.needs_not_admitted_marker_file()
    }

    /// Returns whether the data directory needs the marker file which says that the node has seen
    /// an existing quorum.
    pub(crate) fn needs_joined_marker_file(&self) -> bool {
        self.phase.needs_joined_marker_file()
    }

    pub(crate) fn joins_existing_quorum(&self) -> bool {
        self.joins_existing_quorum
    }

    /// Asserts that the bootstrap phase agrees with the configured bootstrap rule and with the
    /// state on disk, `written`.
    fn check_invariants(&self, written: &StoredHistory) {
        let is_preformatted = matches!(self.phase, Phase::Preformatted { .. });
        assert_ne!(is_preformatted, self.formats_own_directory(), "{self:?}");
        assert!(
            self.peer_voter_list_checksums.len() <= PEER_VOTER_LISTS_MAX,
            "{self:?}"
        );
        assert!(
            !is_preformatted || self.peer_voter_list_checksums.is_empty(),
            "{self:?}"
        );
        assert!(
            self.policy == BootstrapPolicy::All || self.granting_voter_directories.is_empty(),
            "{self:?}"
        );
        // These two markers are never removed.
        assert!(
            !written.has_seen_existing_quorum || self.needs_joined_marker_file(),
            "the existing quorum was forgotten: {self:?}"
        );
        assert!(
            !written.joins_existing_quorum || self.joins_existing_quorum,
            "{self:?}"
        );
        if matches!(self.phase, Phase::Formed | Phase::Member) {
            assert!(
                !written.awaits_quorum_admission,
                "the admission is not durable: {self:?}"
            );
        }
    }
}

/// Returns the FNV-1a hash of the voters' ids and addresses. Host names are case-insensitive.
fn voter_list_checksum(listed: &VoterSet) -> u32 {
    let mut sum = 0x811c_9dc5_u32;
    for Voter { key, endpoint } in listed.voters() {
        let host = endpoint.host.bytes().map(|byte| byte.to_ascii_lowercase());
        let bytes = key.id.to_be_bytes().into_iter().chain(host);
        for byte in bytes.chain(endpoint.port.to_be_bytes()) {
            sum = (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
    }
    sum.max(1)
}

/// Returns whether a voter has reported that the quorum has committed at least one record. A newly
/// elected leader may not know this itself.
fn has_reported_commit(voter: &Progress) -> bool {
    voter.sender_metadata.is_some_and(|stamp| {
        stamp.history_id.id != 0 || stamp.first_batch.is_some_and(|first| first.is_committed)
    })
}

impl Raft {
    /// Asserts that the bootstrap state agrees with the [marker files](crate#marker-files), the
    /// role and the log.
    pub(crate) fn check_bootstrap_invariants(&self) {
        self.bootstrap
            .check_invariants(self.log_identity.persisted_identity());
        if matches!(
            self.state,
            State::Prospective(_) | State::Candidate(_) | State::Leader(_)
        ) {
            assert!(
                !self.must_store_not_admitted_marker(),
                "an election began before the bootstrap marker was durable"
            );
        }
        let has_begun =
            matches!(&self.state, State::Leader(leader) if leader.has_appended_leader_change);
        if has_begun && self.restore_gap() == RestoreGapState::Settled {
            assert!(
                !self.awaits_unanimous_bootstrap(),
                "the first leader accepts records before it has logged the voters"
            );
        }
    }

    /// Returns whether this node has yet to persist the marker file which says that no quorum has
    /// accepted its self-formatted data directory.
    ///
    /// If the node restarted before that write, the directory would look as if an operator had
    /// formatted it. So the node starts no election until then.
    pub(crate) fn must_store_not_admitted_marker(&self) -> bool {
        self.bootstrap.needs_not_admitted_marker_file()
            && !self
                .log_identity
                .persisted_identity()
                .awaits_quorum_admission
    }

    /// Returns whether this replica must wait for contact from an existing quorum before it may
    /// create a new one.
    ///
    /// This applies to a node that formats its own data directory, while its log is empty or holds
    /// only a restored backup.
    pub(crate) fn must_wait_before_bootstrap(&self) -> bool {
        self.bootstrap.formats_own_directory()
            && self.is_log_empty_or_backup_only()
            && !self.has_voters_in_log()
    }

    /// Returns whether this node's data directory has yet to be accepted as a member of a quorum.
    /// In that state the log may already hold a quorum's first records, but not the one that
    /// defines the voters.
    pub(crate) fn awaits_quorum_admission(&self) -> bool {
        self.bootstrap.phase.awaits_quorum_admission() && !self.has_voters_in_log()
    }

    /// Returns whether this replica is waiting to bootstrap a quorum together with all listed
    /// voters.
    pub(crate) fn awaits_unanimous_bootstrap(&self) -> bool {
        self.is_bootstrapping() && !self.has_voters_in_log()
    }

    /// Returns whether this process has taken part in a
    /// [unanimous bootstrap](crate#unanimous-bootstrap) since it started. Returns `false` once it
    /// learns that the quorum already existed.
    #[must_use]
    pub fn took_part_in_bootstrap(&self) -> bool {
        self.bootstrap.policy == BootstrapPolicy::All && self.is_founder()
    }

    /// Returns whether this process helps to create a quorum, or has done so since it started.
    pub(crate) fn is_founder(&self) -> bool {
        matches!(
            self.bootstrap.phase,
            Phase::Forming | Phase::Listed | Phase::Formed
        )
    }

    /// Returns whether this replica is creating a new quorum together with all configured voters,
    /// and has not yet recorded on disk that this is complete.
    #[must_use]
    pub fn is_bootstrapping(&self) -> bool {
        self.bootstrap.phase.may_bootstrap_quorum() && self.bootstrap.policy == BootstrapPolicy::All
    }

    /// Initializes the bootstrap state at startup. Call this after the log's stored identity is
    /// loaded.
    pub(crate) fn start_bootstrap(&mut self, now: Instant) {
        assert!(
            self.committed_offset.is_none() && self.bootstrap.peer_voter_list_checksums.is_empty(),
            "the bootstrap must start before the first input"
        );
        if !self.bootstrap.formats_own_directory() {
            return;
        }
        if !self.is_voter() {
            self.bootstrap.apply_event(Event::QuorumSeen);
        }
        if self.must_wait_before_bootstrap() {
            self.bootstrap.apply_event(Event::EmptyStart);
            self.bootstrap.joins_existing_quorum |= !self.is_voter();
            self.state = self.initial_role_state(now);
        }
        self.recover_joined_epoch();
    }

    /// Returns the first election deadline after startup. A bootstrapping voter normally waits for
    /// a fetch timeout, within which an existing leader would contact it.
    pub(crate) fn first_election_deadline(&mut self, now: Instant) -> Instant {
        if !self.must_wait_before_bootstrap() {
            return self.random_election_deadline(now);
        }
        if self.bootstrap.has_never_used_addresses
            && self.other_voters().all(|id| id > self.local_id())
        {
            return now;
        }
        let jitter_ms = self.rng.next_below(self.config.election_timeout_ms / 4 + 1);
        now.plus_ms(self.config.fetch_timeout_ms + jitter_ms)
    }

    /// Returns the voter list checksum to send to peers, or 0 unless this replica is waiting for a
    /// [unanimous bootstrap](crate#unanimous-bootstrap).
    pub(crate) fn bootstrap_voters_checksum(&self) -> u32 {
        if self.awaits_unanimous_bootstrap() {
            self.bootstrap.voter_list_checksum
        } else {
            0
        }
    }

    /// Updates the bootstrap state from a message of peer `id`, which may reveal an existing
    /// quorum.
    ///
    /// A voter that was restored from a backup only considers a quorum restored from the same
    /// backup. Surviving nodes of the original quorum must not block the restore.
    #[inline]
    pub(crate) fn update_bootstrap_from_peer(
        &mut self,
        now: Instant,
        id: NodeId,
        stamp: Option<SenderMetadata>,
    ) {
        let may_bootstrap = self.must_wait_before_bootstrap() || self.awaits_unanimous_bootstrap();
        if !may_bootstrap || matches!(self.state, State::Leader(_)) {
            return;
        }
        let SenderMetadata {
            history_id,
            bootstrap_voters_checksum,
            ..
        } = stamp.unwrap_or_default();
        let is_from_quorum = match self.history_id().restore_origin_id {
            0 => history_id.is_known(),
            own => history_id.restore_origin_id == own && history_id.id != 0,
        };
        if is_from_quorum {
            self.bootstrap.apply_event(Event::QuorumSeen);
        }
        let peer_lists = &mut self.bootstrap.peer_voter_list_checksums;
        if id >= 0 && (peer_lists.len() < PEER_VOTER_LISTS_MAX || peer_lists.contains_key(&id)) {
            peer_lists.insert(id, (now, bootstrap_voters_checksum));
        }
    }

    /// Returns whether this replica knows that the quorum already existed when the local data
    /// directory was created.
    pub(crate) fn has_seen_existing_quorum(&self) -> bool {
        self.bootstrap.phase.has_seen_existing_quorum()
    }

    /// Returns whether this replica must wait for the leader of an existing quorum instead of
    /// starting elections. A node configured as the only voter waits until it has fetched the real
    /// voter set.
    #[must_use]
    pub fn awaits_existing_quorum(&self) -> bool {
        let is_alone = self.is_only_voter() && !self.has_voters_in_log();
        self.has_seen_existing_quorum()
            && (self.must_wait_before_bootstrap() || self.awaits_quorum_admission() || is_alone)
            || self.is_behind_restored_quorum()
    }

    /// Returns the nodes that are blocking a [unanimous bootstrap](crate#unanimous-bootstrap),
    /// ordered by id.
    #[must_use]
    pub fn voters_blocking_bootstrap(&self, now: Instant) -> Vec<(NodeId, BootstrapBlocker)> {
        if !self.awaits_unanimous_bootstrap() {
            let awaited = self.voters_without_bootstrap_record(now);
            return awaited.map(|id| (id, BootstrapBlocker::Silent)).collect();
        }
        let mut awaited: BTreeMap<_, _> =
            (self.other_voters().map(|id| (id, BootstrapBlocker::Silent))).collect();
        let recent_ms = self.config.fetch_timeout_ms + 2 * self.config.election_timeout_ms;
        for (id, (at, list)) in &self.bootstrap.peer_voter_list_checksums {
            match *list {
                _ if now.ms_since(*at) >= recent_ms => {}
                0 => {
                    _ = awaited
                        .entry(*id)
                        .and_modify(|why| *why = BootstrapBlocker::NotFounding)
                }
                list if list == self.bootstrap.voter_list_checksum => _ = awaited.remove(id),
                _ => _ = awaited.insert(*id, BootstrapBlocker::OtherList),
            }
        }
        awaited.into_iter().collect()
    }

    /// Returns whether a peer is trying to bootstrap with a different voter list, which means that
    /// one of the lists is wrong.
    pub(crate) fn has_conflicting_voter_list(&self, now: Instant) -> bool {
        let mut awaited = self.voters_blocking_bootstrap(now).into_iter();
        awaited.any(|(_, why)| why == BootstrapBlocker::OtherList)
    }

    /// Creates the vote tally for a new election.
    ///
    /// If all configured voters must agree to create the quorum, the election that creates it
    /// requires all votes. A majority is still enough for the preliminary election after a restore,
    /// which only chooses the offset at which the log continues.
    pub(crate) fn new_vote_tally(&self) -> VoteTally {
        let tally = VoteTally::new(self.voters(), self.local_id());
        // The election that chooses the offset gap creates no quorum, and must succeed without a
        // voter whose clock is wrong.
        let needs_all =
            self.awaits_unanimous_bootstrap() && self.restore_gap() == RestoreGapState::Settled;
        if needs_all && !self.has_planted_bug(Mutant::MajorityFounds) {
            tally.require_unanimity()
        } else {
            tally
        }
    }

    /// Returns whether the bootstrap rules allow a vote for the sender of `request`.
    pub(crate) fn bootstrap_allows_vote(
        &self,
        now: Instant,
        request: &VoteRequest,
        stamp: Option<&SenderMetadata>,
    ) -> bool {
        let candidate = stamp.copied().unwrap_or_default();
        if candidate.bootstrap_voters_checksum != 0 {
            return candidate.bootstrap_voters_checksum == self.bootstrap_voters_checksum()
                && !self.has_conflicting_voter_list(now);
        }
        let has_records =
            request.last.epoch > candidate.log_lineage.restore_epoch.unwrap_or(Epoch(0));
        let joins = !self.is_voter() || self.bootstrap.joins_existing_quorum;
        let joins = joins && !self.has_planted_bug(Mutant::JoinerVotes);
        let is_careful = self.bootstrap.policy == BootstrapPolicy::All || joins;
        if self.awaits_quorum_admission() && is_careful {
            // Only a log proves that this directory is the voter's. The exception is a pair of
            // static voters: each has all committed records, so a wiped voter's vote cannot lose
            // any.
            let is_named = request
                .voter
                .is_some_and(|key| key.directory_id.is_defined());
            // The first commit waits for all initial voters. So one that lacks the voters record
            // although the quorum exists may be a copy from before the bootstrap.
            let may_be_copy =
                self.bootstrap.policy == BootstrapPolicy::All && self.has_seen_existing_quorum();
            return if candidate.has_voters_in_log {
                is_named && !may_be_copy
            } else {
                has_records && self.voters().len() == 2
            };
        }
        has_records || !self.awaits_existing_quorum()
    }

    /// Applies the bootstrap rules to a vote granted by `from`, and returns whether it counts. The
    /// candidate must check this, because Kafka nodes grant votes without these rules.
    pub(crate) fn accept_bootstrap_vote(
        &mut self,
        from: NodeId,
        stamp: Option<&SenderMetadata>,
    ) -> bool {
        let list = stamp.map_or(0, |stamp| stamp.bootstrap_voters_checksum);
        if list != 0 && self.has_voters_in_log() {
            match &mut self.state {
                State::Prospective(state) => state.tally.count_only_if_unanimous(from),
                State::Candidate(state) => state.tally.count_only_if_unanimous(from),
                _ => unreachable!("a vote without a request"),
            }
        }
        if self.bootstrap.policy != BootstrapPolicy::All || !self.awaits_quorum_admission() {
            return true;
        }
        let voter = self.process_at_address(from).map(|process| process.replica);
        let agrees = list != 0 && list == self.bootstrap_voters_checksum();
        let Some(voter) = voter.filter(|voter| agrees && voter.id == from) else {
            return false;
        };
        self.bootstrap
            .granting_voter_directories
            .insert(from, voter.directory_id);
        let readable = stamp.map(|stamp| (from, stamp.readable_log_version));
        self.bootstrap.granting_voter_log_versions.extend(readable);
        true
    }

    /// Appends the initial voter set, with directory ids, if this leader was elected in a
    /// [unanimous bootstrap](crate#unanimous-bootstrap).
    pub(crate) fn maybe_write_bootstrap_voters(&mut self, now: Instant, out: &mut Outputs) {
        if !self.awaits_unanimous_bootstrap() {
            return;
        }
        assert!(
            self.election.is_durable(),
            "the first leader is not durable"
        );
        assert_eq!(
            self.restore_gap(),
            RestoreGapState::Settled,
            "the offset gap must come first"
        );
        let local = self.config.local;
        self.bootstrap
            .granting_voter_directories
            .insert(local.id, local.directory_id);
        let mut voters = self.voters().voters().to_vec();
        voters.retain(|voter| {
            self.bootstrap
                .granting_voter_directories
                .contains_key(&voter.key.id)
        });
        assert!(
            voters.len() == self.voters().len() || self.has_planted_bug(Mutant::MajorityFounds),
            "a founder without all votes"
        );
        let State::Leader(leader) = &mut self.state else {
            unreachable!("only a leader writes the voters");
        };
        for Voter { key, .. } in &mut voters {
            key.directory_id = self.bootstrap.granting_voter_directories[&key.id];
            if *key != local {
                leader.voters.insert(key.id, Progress::new(*key));
            }
        }
        self.append_voters(now, self.with_current_addresses(voters), None, &[], out);
    }

    /// Returns the leader state and the offset of the record that lists the initial voters. Returns
    /// `None` unless this replica leads a quorum that it helped to create and that has not
    /// committed that record yet.
    fn uncommitted_bootstrap_record(&self) -> Option<(&Leader, Offset)> {
        match &self.state {
            State::Leader(leader)
                if leader.high_watermark.is_none() && self.took_part_in_bootstrap() =>
            {
                let is_open = self
                    .awaits_admission_after_commit(self.committed_offset.unwrap_or_default())
                    && !leader.voters.values().any(has_reported_commit);
                let record = self.voters_record().filter(|_| is_open);
                record.map(|record| (leader, record.offset))
            }
            _ => None,
        }
    }

    /// Returns whether the first commit must wait because an initial voter, possibly the leader,
    /// has not flushed the voters record.
    pub(crate) fn awaits_bootstrap_flush(&self, now: Instant) -> bool {
        self.uncommitted_bootstrap_record()
            .is_some_and(|(_, record)| {
                self.log.flushed_offset() <= record
                    || self.voters_without_bootstrap_record(now).next().is_some()
            })
    }

    /// Returns the voters that have not flushed the record that lists a new quorum's initial
    /// voters. Until they do, they could still help to create a second quorum.
    ///
    /// A voter that was wiped after voting and now fetches as an observer is excluded.
    pub(crate) fn voters_without_bootstrap_record(
        &self,
        now: Instant,
    ) -> impl Iterator<Item = NodeId> {
        let first = self.uncommitted_bootstrap_record();
        first.into_iter().flat_map(move |(leader, record)| {
            let observes = move |id| {
                leader
                    .observers
                    .iter_active(now)
                    .any(|one| one.key.id == id)
            };
            let voters = leader.voters.values();
            let behind = voters.filter(move |voter| voter.flushed_end_offset <= Some(record));
            behind
                .map(|voter| voter.key.id)
                .filter(move |id| !observes(*id))
        })
    }

    /// Checks whether the leader lists this directory as a voter. With static voters, this is how a
    /// directory joins an existing quorum.
    pub(crate) fn on_voter_table_received(
        &mut self,
        holders: &[Holder],
        stamp: Option<&SenderMetadata>,
    ) {
        let local = self.config.local;
        let is_own = |one: &Holder| (one.id, one.directory_id) == (local.id, local.directory_id);
        let has_fixed_voters = !stamp.is_some_and(|stamp| stamp.has_voters_in_log);
        if has_fixed_voters && holders.iter().any(is_own) {
            self.bootstrap.apply_event(Event::Accepted);
        }
    }

    /// Returns whether this node's data directory will still be waiting to be accepted as a member
    /// of a quorum after the records before `end` are committed.
    pub(crate) fn awaits_admission_after_commit(&self, end: Offset) -> bool {
        if !self.bootstrap.needs_not_admitted_marker_file() {
            return false;
        }
        let has_formed_quorum = self.bootstrap.policy == BootstrapPolicy::Majority
            && self.bootstrap.phase.may_bootstrap_quorum()
            && !self.must_wait_before_bootstrap()
            && end > self.log.start();
        !has_formed_quorum && self.voters.last_record_before_offset(end).is_none()
    }
}

#[cfg(test)]
mod tests;

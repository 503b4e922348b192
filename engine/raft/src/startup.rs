//! Builds a replica's initial state from its persisted state (Kafka `QuorumState.initialize`).

use crate::config::{Config, LogState};
use crate::election::patience::ElectionWriteWait;
use crate::election::persistence::ElectionStateWriter;
use crate::election::save_time::VotePersistLatency;
use crate::identity::bootstrap::{Bootstrap, BootstrapPolicy};
use crate::identity::history::{HistoryWrite, LogIdentityTracker, StoredHistory};
use crate::identity::joined::JoinCheck;
use crate::identity::rollback::{EpochChecksum, RollbackGuard};
use crate::identity::unlisted::EarlyContacts;
use crate::identity::{Introduction, VoterProcessTable};
use crate::membership::addresses::LearnedAddresses;
use crate::membership::discovery::Discovery;
use crate::membership::formats::LogFormatVersions;
use crate::membership::voters::{VoterSetHistory, VotersRecord};
use crate::mutant::PlantedBug;
use crate::output::Outputs;
use crate::raft::{EPOCH_LIMIT, Raft, Shutdown, State};
use crate::replication::arrival::TransferRateMeter;
use crate::replication::fetch_size::FetchSizeLimit;
use crate::replication::log_view::LogView;
use crate::requests::RequestManager;
use crate::rng::Rng;
use crate::roles::follower::Follower;
use crate::roles::unattached::Unattached;
use crate::transfer::eligibility::LeaderEligibility;
use alloc::vec::Vec;
use quorate_types::{ElectionState, Epoch, Holder, Instant, Offset};

/// The stored state that a replica starts with. The default describes an empty directory.
#[derive(Debug, Default)]
pub struct StoredState {
    /// The last epoch, leader and vote.
    pub election: ElectionState,
    /// The offsets and epochs of the log.
    pub log: LogState,
    /// The epoch of the record before the log start, or 0 if no snapshot tells it.
    pub log_start_epoch: Epoch,
    /// The voters records that are in effect or that a truncation could restore, ascending by
    /// offset.
    pub voters: Vec<VotersRecord>,
    /// The identity of the log, by which peers with unrelated logs are rejected.
    pub history: StoredHistory,
    /// The directory's log format version.
    pub log_version: u8,
    /// The epoch and the checksum of the batch at offset 0.
    pub first_batch_fingerprint: Option<(Epoch, u32)>,
    /// The first batches of the newest epochs, by ascending offset.
    pub epoch_checksums: Vec<(Offset, EpochChecksum)>,
    /// The last persisted result of [`Raft::holders`].
    pub holders: Vec<Holder>,
}

/// The facts about the process in which a replica starts.
#[derive(Debug)]
pub struct StartOptions {
    /// The identity that this process announces to its peers.
    pub introduction: Introduction,
    /// A random number unique to this run. It becomes the [history id](crate#history-id) if this
    /// replica has to generate one.
    pub random: u64,
    /// Whether the node is able to serve clients as a leader.
    pub may_lead: bool,
    /// Whether a voter may detect a silent leader before the fetch timeout.
    pub has_fast_failure_detection: bool,
    /// The rule for which voters with empty logs may create a quorum.
    pub bootstrap_policy: BootstrapPolicy,
    /// The hash of the configured quorum name, if any.
    pub quorum_name_hash: Option<u64>,
    /// Whether the voters' addresses are new, so that no existing quorum can be using them.
    pub has_never_used_addresses: bool,
}

impl StartOptions {
    /// Creates the options for a directory that an operator has formatted, in a quorum without a
    /// name.
    #[must_use]
    pub fn new(introduction: Introduction, random: u64) -> Self {
        Self {
            introduction,
            random,
            may_lead: true,
            has_fast_failure_detection: false,
            bootstrap_policy: BootstrapPolicy::Ordered,
            quorum_name_hash: None,
            has_never_used_addresses: false,
        }
    }
}

impl Raft {
    /// Creates a replica from its persisted state.
    ///
    /// A former leader that is still a voter starts as resigned, and a former candidate must run
    /// again in a newer epoch. A sole voter leads a new epoch as soon as that is durable, unless it
    /// may not start elections yet or must first listen for an existing quorum or for added voters.
    /// The election state is always rewritten.
    ///
    /// `store_history` persists a new history id or the bootstrap markers, and returns whether it
    /// succeeded.
    ///
    /// # Panics
    /// Panics if the local node id is negative. Also panics if the log or the election state is
    /// inconsistent, but recovery has already validated both.
    pub fn open(
        config: Config,
        stored: StoredState,
        options: StartOptions,
        store_history: impl FnOnce(&HistoryWrite) -> bool,
        now: Instant,
        out: &mut Outputs,
    ) -> Self {
        let mut raft = Self::from_stored_state(
            config,
            stored.election,
            stored.log,
            stored.voters,
            options.introduction,
            now,
        );
        raft.set_may_lead(options.may_lead);
        let listed = &raft.config.voters;
        raft.bootstrap = Bootstrap::new(
            options.bootstrap_policy,
            options.has_never_used_addresses,
            listed,
        );
        raft.bootstrap.quorum_name_hash = options.quorum_name_hash;
        raft.leader_response_delays = options.has_fast_failure_detection.then(Default::default);
        raft.log.set_start_epoch(stored.log_start_epoch);
        raft.load_history(stored.history, stored.log_version, options.random);
        raft.start_bootstrap(now);
        if let Some((epoch, crc)) = stored.first_batch_fingerprint {
            raft.set_first_batch_fingerprint(epoch, crc);
        }
        for (offset, checksum) in stored.epoch_checksums {
            raft.on_control_batch(offset, checksum);
        }
        raft.store_history_at_startup(now, store_history);
        raft.start(now, out);
        raft.load_voter_table(now, &stored.holders);
        raft.start_join_check();
        raft.start_discovery(now);
        raft
    }

    fn from_stored_state(
        config: Config,
        election: ElectionState,
        log: LogState,
        voters: Vec<VotersRecord>,
        introduction: Introduction,
        now: Instant,
    ) -> Self {
        assert!(config.local.id >= 0, "node id {}", config.local.id);
        assert!(
            election.epoch >= Epoch(0) && election.epoch < EPOCH_LIMIT,
            "{election:?}"
        );
        let log = LogView::new(log);
        let requests = RequestManager::new(&config);
        let mut raft = Self {
            rng: Rng::new(
                config
                    .seed
                    .wrapping_add(u64::from(config.local.id.unsigned_abs()) << 32),
            ),
            election: ElectionStateWriter::new(initial_election_state(election, &log)),
            requests,
            rollback_guard: RollbackGuard::new(log.last_epoch()),
            state: State::Unattached(Unattached {
                election_deadline: None,
            }),
            voters: VoterSetHistory::new(config.local, config.voters.clone(), voters),
            bootstrap: Bootstrap::new(BootstrapPolicy::Ordered, false, &config.voters),
            config,
            log,
            snapshots: Vec::new(),
            requested_snapshot_end: None,
            leader_endpoint: None,
            committed_offset: None,
            unreachable_voters: Vec::new(),
            learned_addresses: LearnedAddresses::default(),
            discovery: Discovery::default(),
            caught_up_at: None,
            has_readers: false,
            promotable_nodes: None,
            voter_without_pre_vote: None,
            fetch_receive_rate: TransferRateMeter::default(),
            fetch_size_limit: FetchSizeLimit::default(),
            thin_links_accepted_until: Instant::default(),
            vote_persist_latency: VotePersistLatency::default(),
            election_write_wait: ElectionWriteWait::default(),
            lost_elections: 0,
            shutdown: Shutdown::NotAsked,
            has_storage_failed: false,
            leader_eligibility: LeaderEligibility::new(),
            speed: None,
            leader_response_delays: None,
            has_abandoned_pre_vote: false,
            is_isolated: false,
            is_refused: false,
            join_check: JoinCheck::default(),
            voter_process_table: VoterProcessTable::new(introduction, now),
            log_identity: LogIdentityTracker::default(),
            log_versions: LogFormatVersions::default(),
            rejected_peers: Vec::new(),

            early_contacts: EarlyContacts::default(),
            clone_evidence: None,
            called_as: None,
            responding_predecessor: None,
            first_fetched_at: None,
            planted_bug: PlantedBug::default(),
            #[cfg(feature = "mutants")]
            flushed_before_truncation: Offset(0),
        };
        raft.state = raft.initial_role_state(now);
        raft
    }

    fn start(&mut self, now: Instant, out: &mut Outputs) {
        self.election.mark_dirty();
        self.emit_role_change("started", out);
        if self.is_only_voter()
            && self.may_campaign()
            && !self.must_wait_before_bootstrap()
            && !self.wait_for_added_voters(now)
        {
            self.become_prospective(now, "this is the only voter", out);
        }
        self.run_after_input(now, out);
    }

    pub(crate) fn initial_role_state(&mut self, now: Instant) -> State {
        let ElectionState {
            epoch,
            leader_id,
            voted,
        } = *self.election_state();
        match leader_id {
            Some(id) if id == self.local_id() && self.is_voter() => {
                return State::Resigned(self.new_resigned_state(now, Vec::new()));
            }
            // This replica was the leader before it was removed from the voters.
            Some(id) if id == self.local_id() => {
                let forgotten = ElectionState {
                    epoch,
                    leader_id: None,
                    voted,
                };
                self.election = ElectionStateWriter::new(forgotten);
            }
            Some(id) => {
                if let Some(endpoint) = self.voter_endpoint(id) {
                    self.leader_endpoint = Some(endpoint);
                    let fetch_deadline = now.plus_ms(self.config.fetch_timeout_ms);
                    return State::Follower(Follower::new(fetch_deadline));
                }
            }
            // A former candidate does not resume, because a copy of its directory may be running in
            // the same epoch.
            None => {}
        }
        let deadline = self.first_election_deadline(now);
        State::Unattached(Unattached {
            election_deadline: self.is_voter().then_some(deadline),
        })
    }
}

/// Returns the election state to start with. If the log has a newer epoch, the stored state is
/// stale, and only the log's epoch is used.
fn initial_election_state(election: ElectionState, log: &LogView) -> ElectionState {
    if election.epoch >= log.last_epoch() {
        return election;
    }
    ElectionState {
        epoch: log.last_epoch(),
        leader_id: None,
        voted: None,
    }
}

//! Builds a replica's initial state from its persisted state (Kafka `QuorumState.initialize`).

use crate::config::{Config, LogState};
use crate::election::persistence::Election;
use crate::election::save_time::SaveTime;
use crate::identity::bootstrap::{Bootstrap, Founding};
use crate::identity::history::{History, HistoryWrite, StoredHistory};
use crate::identity::{Holder, Introduction};
use crate::membership::addresses::Addresses;
use crate::membership::discovery::Discovery;
use crate::membership::formats::Formats;
use crate::membership::voters::{Voters, VotersRecord};
use crate::mutant::Mutation;
use crate::output::{ElectionState, Outputs};
use crate::raft::{EPOCH_LIMIT, Raft, Shutdown, State};
use crate::replication::arrival::Arrival;
use crate::replication::log_view::LogView;
use crate::requests::RequestManager;
use crate::rng::Rng;
use crate::roles::follower::Follower;
use crate::roles::unattached::Unattached;
use crate::transfer::eligibility::Eligibility;
use crate::types::{Epoch, Instant};
use alloc::vec::Vec;

/// The stored state that a replica starts with.
#[doc(hidden)]
#[derive(Debug)]
pub struct StoredState {
    pub election: ElectionState,
    pub log: LogState,
    /// The epoch of the record before the log start, if known from a snapshot.
    pub start_epoch: Option<Epoch>,
    /// The voters records that are in effect or that a truncation could restore, ascending by
    /// offset.
    pub voters: Vec<VotersRecord>,
    /// The log's stored identity, the directory's log format version, and a random number unique to
    /// this run. `None` disables the checks that reject peers with unrelated logs.
    pub history: Option<(StoredHistory, u8, u64)>,
    /// The epoch and the checksum of the batch at offset 0.
    pub first_batch: Option<(Epoch, u32)>,
    /// The identity of this process, and the persisted table of which process acts as each voter.
    /// `None` disables process identity checks.
    pub process: Option<(Introduction, Vec<Holder>)>,
    /// Whether the node is able to serve clients as a leader.
    pub may_lead: bool,
    /// Whether a voter may detect a silent leader before the fetch timeout.
    pub notices_silence: bool,
    pub founding: Founding,
    /// The hash of the configured quorum name, if any.
    pub name: Option<u64>,
    /// Whether the voters' addresses are new, so that no existing quorum can be using them.
    pub has_new_addresses: bool,
    /// If set, the simulated replica emulates an older release that reads up to this log version.
    #[cfg(feature = "mutants")]
    pub older_release: Option<u8>,
}

impl StoredState {
    /// Creates a state with static voters, in which neither the identity of peers' logs nor that of
    /// their processes is checked.
    #[must_use]
    pub fn plain(election: ElectionState, log: LogState) -> Self {
        Self {
            election,
            log,
            start_epoch: None,
            voters: Vec::new(),
            history: None,
            first_batch: None,
            process: None,
            may_lead: true,
            notices_silence: false,
            founding: Founding::Ordered,
            name: None,
            has_new_addresses: false,
            #[cfg(feature = "mutants")]
            older_release: None,
        }
    }
}

impl Raft {
    /// Creates a replica from its persisted state.
    ///
    /// A former leader that is still a voter starts as resigned, and a former candidate must run
    /// again in a newer epoch. A sole voter leads a new epoch as soon as that is durable, unless it
    /// may not start elections yet or must first listen for an existing quorum. The election state
    /// is always rewritten.
    ///
    /// `store_history` persists a new history id or the bootstrap markers, and returns whether it
    /// succeeded.
    ///
    /// # Panics
    /// Panics if the local node id is negative. Also panics if the log or the election state is
    /// inconsistent, but recovery has already validated both.
    #[doc(hidden)]
    pub fn open(
        config: Config,
        stored: StoredState,
        store_history: impl FnOnce(&HistoryWrite) -> bool,
        now: Instant,
        out: &mut Outputs,
    ) -> Self {
        let mut raft = Self::restored(config, stored.election, stored.log, stored.voters, now);
        raft.set_may_lead(stored.may_lead);
        let listed = &raft.config.voters;
        raft.bootstrap = Bootstrap::new(stored.founding, stored.has_new_addresses, listed);
        raft.bootstrap.name = stored.name;
        raft.delays = stored.notices_silence.then(Default::default);
        if let Some(epoch) = stored.start_epoch {
            raft.know_start_epoch(epoch);
        }
        if let Some((history, log_version, random)) = stored.history {
            raft.know_history(history, log_version, random);
        }
        raft.start_bootstrap(now);
        if let Some((epoch, crc)) = stored.first_batch {
            raft.know_first_batch(epoch, crc);
        }
        #[cfg(feature = "mutants")]
        if let Some(version) = stored.older_release {
            raft.act_as_older_release(version);
        }
        raft.store_first_history(now, store_history);
        raft.start(now, out);
        if let Some((own, holders)) = stored.process {
            raft.identify(now, own, &holders);
        }
        raft
    }

    fn restored(
        config: Config,
        election: ElectionState,
        log: LogState,
        voters: Vec<VotersRecord>,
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
            election: Election::new(restored_election(election, &log)),
            requests,
            state: State::Unattached(Unattached {
                election_deadline: None,
            }),
            voters: Voters::new(config.local, config.voters.clone(), voters),
            bootstrap: Bootstrap::new(Founding::Ordered, false, &config.voters),
            config,
            log,
            snapshots: Vec::new(),
            wanted_snapshot: None,
            leader_endpoint: None,
            committed: None,
            unreachable_voters: Vec::new(),
            addresses: Addresses::default(),
            discovery: Discovery::default(),
            caught_up_at: None,
            promotable: None,
            voter_without_pre_vote: None,
            receive_rate: Arrival::default(),
            vote_persist_time: SaveTime::default(),
            lost_elections: 0,
            shutdown: Shutdown::NotAsked,
            has_storage_failed: false,
            eligibility: Eligibility::new(),
            delays: None,
            has_abandoned_pre_vote: false,
            is_isolated: false,
            identities: None,
            history: History::default(),
            formats: Formats::default(),
            rejected: Vec::new(),
            mutation: Mutation::default(),
        };
        raft.state = raft.restored_state(now);
        raft
    }

    fn start(&mut self, now: Instant, out: &mut Outputs) {
        self.election.mark_dirty();
        self.push_become("started", out);
        if self.is_only_voter() && self.may_campaign() && !self.must_listen_for_quorum() {
            self.become_prospective(now, "this is the only voter", out);
        }
        self.settle(now, out);
    }

    pub(crate) fn restored_state(&mut self, now: Instant) -> State {
        let ElectionState {
            epoch,
            leader_id,
            voted,
        } = *self.election();
        match leader_id {
            Some(id) if id == self.local_id() && self.is_voter() => {
                return State::Resigned(self.new_resigned(now, Vec::new()));
            }
            // This replica was the leader before it was removed from the voters.
            Some(id) if id == self.local_id() => {
                let forgotten = ElectionState {
                    epoch,
                    leader_id: None,
                    voted,
                };
                self.election = Election::new(forgotten);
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
fn restored_election(election: ElectionState, log: &LogView) -> ElectionState {
    if election.epoch >= log.last_epoch() {
        return election;
    }
    ElectionState {
        epoch: log.last_epoch(),
        leader_id: None,
        voted: None,
    }
}

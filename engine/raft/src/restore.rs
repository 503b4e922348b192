//! The state that a replica starts in, from what its disk says (Kafka `QuorumState.initialize`).

use crate::config::{Config, LogState};
use crate::election::held::Election;
use crate::election::save_time::SaveTime;
use crate::identity::founding::{Founders, Founding};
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
use crate::types::{Epoch, Instant};
use alloc::vec::Vec;

/// The stored state that a replica starts with.
#[doc(hidden)]
#[derive(Debug)]
pub struct StoredState {
    pub election: ElectionState,
    pub log: LogState,
    /// The epoch of the record before the start of the log, if a snapshot says it.
    pub start_epoch: Option<Epoch>,
    /// The records that name the voters: all that a truncation can bring back, ascending.
    pub voters: Vec<VotersRecord>,
    /// The history, the log version of the directory, and a number that no other start has.
    /// Without them, the replica does not tell histories apart.
    pub history: Option<(StoredHistory, u8, u64)>,
    /// The epoch and the checksum of the batch at offset 0.
    pub first_batch: Option<(Epoch, u32)>,
    /// What this process says of itself, and the stored holders of the voter ids. Without them
    /// only ids count, as in Kafka.
    pub process: Option<(Introduction, Vec<Holder>)>,
    /// The node can serve clients as a leader.
    pub may_lead: bool,
    /// A voter may give up a silent leader before the fetch timeout.
    pub notices_silence: bool,
    pub founding: Founding,
    /// The hash of the name in the configuration.
    pub name: Option<u64>,
    /// No older quorum can know the addresses of the voters.
    pub has_new_addresses: bool,
    /// The simulator has the replica act as the release that reads this log version.
    #[cfg(feature = "mutants")]
    pub older_release: Option<u8>,
}

impl StoredState {
    /// For a log with fixed voters, whose replicas know only each other's ids.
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
    /// The replica as its disk describes it. A leader of the stored epoch starts resigned. A
    /// candidate stands again in a newer epoch. An only voter leads a new epoch as soon as that is
    /// durable. The election is written again in any case.
    ///
    /// `store_history` writes the id of a new history, and says whether that has succeeded.
    ///
    /// # Panics
    /// If the log or the election contradict themselves; recovery has checked both.
    #[doc(hidden)]
    pub fn open(
        config: Config,
        stored: StoredState,
        store_history: impl FnOnce(&HistoryWrite) -> bool,
        now: Instant,
        out: &mut Outputs,
    ) -> Self {
        let mut raft = Self::restored(config, stored.election, stored.log, stored.voters, now);
        raft.may_lead = stored.may_lead;
        let listed = &raft.config.voters;
        raft.founders = Founders::new(stored.founding, stored.has_new_addresses, listed);
        raft.founders.name = stored.name;
        raft.delays = stored.notices_silence.then(Default::default);
        if let Some(epoch) = stored.start_epoch {
            raft.know_start_epoch(epoch);
        }
        if let Some((history, log_version, random)) = stored.history {
            raft.know_history(history, log_version, random);
        }
        raft.start_founding(now);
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
            fetched_voters: Vec::new(),
            config,
            log,
            snapshots: Vec::new(),
            wanted_snapshot: None,
            leader_endpoint: None,
            committed: None,
            gone: Vec::new(),
            addresses: Addresses::default(),
            discovery: Discovery::default(),
            current_at: None,
            voter_without_pre_vote: None,
            demoted: Vec::new(),
            heir: None,
            arriving: Arrival::default(),
            save_time: SaveTime::default(),
            lost_elections: 0,
            shutdown: Shutdown::NotAsked,
            has_storage_failed: false,
            may_lead: true,
            founders: Founders::default(),
            delays: None,
            is_disk_full: false,
            damaged: None,
            has_led_ailing: false,
            was_sent_back: false,
            is_cut_off: false,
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
        self.election.touch();
        self.push_become("started", out);
        if self.is_only_voter() && self.may_stand() && !self.listens_first() {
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
            // It led before it was taken out of the voters.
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
            // Also for a candidate: a copy of its directory may stand in that epoch as well.
            None => {}
        }
        let deadline = self.first_election_deadline(now);
        State::Unattached(Unattached {
            election_deadline: self.is_voter().then_some(deadline),
        })
    }
}

/// A log that is ahead of the file proves that the file is old: all that is known is the epoch.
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

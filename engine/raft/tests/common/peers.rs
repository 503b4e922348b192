//! Starts Raft cores as a node does, and stands in for the peers that a test does not run.
//!
//! A node introduces itself on each connection, and puts a stamp on each message. [`FromPeer`] adds
//! both to a synthetic message, so that it passes through all guards as a real one does.

use quorate_raft::*;

/// The history id of the logs that tests start with.
pub const HISTORY_ID: u64 = 5;
/// The history id that a replica uses if it has to generate one.
pub const GENERATED_HISTORY_ID: u64 = 77;

/// Returns the key of the first data directory of node `id`.
pub fn key(id: NodeId) -> ReplicaKey {
    ReplicaKey {
        id,
        directory_id: DirectoryId([id.to_le_bytes()[0]; 16]),
    }
}

pub fn endpoint(id: NodeId) -> Endpoint {
    Endpoint::new(&format!("node{id}"), 9093)
}

/// Returns the start id of the first process on a node's first disk.
pub fn first_start_id() -> u64 {
    new_process_start_id(0, 1)
}

pub fn start_options(config: &Config) -> StartOptions {
    StartOptions::new(
        Introduction::new(config, first_start_id()),
        GENERATED_HISTORY_ID,
    )
}

/// Returns the files of a node with this log. A node that has records also knows its history id,
/// and the processes of the other voters.
pub fn stored_state(config: &Config, election: ElectionState, log: LogState) -> StoredState {
    let mut stored = StoredState {
        election,
        log,
        ..StoredState::default()
    };
    if let Some(first) = stored.log.epochs.first() {
        stored.history.history_id.id = HISTORY_ID;
        stored.history.joined_epoch = first.epoch;
        let holder = |id| Holder {
            id,
            directory_id: key(id).directory_id,
            start: first_start_id(),
        };
        let voters = config.voters.voters().iter().map(|voter| voter.key.id);
        stored.holders = voters
            .filter(|id| *id != config.local.id)
            .map(holder)
            .collect();
    }
    stored
}

/// Starts a core whose history file can always be written.
pub fn open(config: Config, stored: StoredState, now: Instant, out: &mut Outputs) -> Raft {
    let options = start_options(&config);
    Raft::open(config, stored, options, |_| true, now, out)
}

/// Completes the due writes of the history file and of the table of the voters' processes. Returns
/// the former.
pub fn store_identity_files(raft: &mut Raft, now: Instant) -> Option<HistoryWrite> {
    raft.on_holders_stored(raft.holders_version());
    let write = raft.next_history_write(now)?;
    raft.on_history_written(now, true);
    Some(write)
}

/// Returns the identity and the stamp of a healthy peer of `raft` that has the same history.
pub fn healthy_peer(raft: &Raft, replica: ReplicaKey) -> (Introduction, SenderMetadata) {
    let address = raft.voter_address(replica.id).cloned();
    let process = Introduction {
        replica,
        start: first_start_id(),
        endpoint: address.unwrap_or_else(|| endpoint(replica.id)),
        ..raft.introduction().clone()
    };
    let stamp = SenderMetadata {
        is_bootstrapping: false,
        fetched_epoch_checksum: None,
        committed_epoch_checksum: None,
        committed_voters_position: None,
        is_ineligible_to_lead: false,
        is_building_key_index: false,
        has_readers: false,
        is_leader: raft.leader_id() == Some(replica.id),
        ..raft.sender_metadata()
    };
    (process, stamp)
}

/// Returns the replica that has sent `request`.
pub fn sender_of(request: &Request) -> ReplicaKey {
    match request {
        Request::Vote(vote) => vote.replica,
        Request::Fetch(fetch) => fetch.replica,
        Request::FetchSnapshot(fetch) => fetch.replica,
        Request::BeginQuorumEpoch(begin) => key(begin.leader_id),
        Request::EndQuorumEpoch(end) => key(end.leader_id),
    }
}

/// Delivers messages from a [`healthy_peer`].
pub trait FromPeer {
    fn on_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &Request,
        out: &mut Outputs,
    );

    fn on_response(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        out: &mut Outputs,
    );
}

impl FromPeer for Raft {
    fn on_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &Request,
        out: &mut Outputs,
    ) {
        let (process, stamp) = healthy_peer(self, sender_of(request));
        self.on_peer_request(now, token, Some(&process), Some(stamp), request, out);
    }

    fn on_response(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        out: &mut Outputs,
    ) {
        let (process, stamp) = healthy_peer(self, key(from));
        // A negative id stands for an address. The test says which process listens there.
        if from >= 0 {
            self.on_introduced(now, from, &process);
        }
        self.on_peer_response(
            now,
            (from, id),
            Some(stamp),
            response,
            batches,
            Vec::new(),
            out,
        );
    }
}

//! Repairs the log with the records and snapshots of other voters.

use quorate_net::blocking_client::BlockingClient;
use quorate_net::connection_set::node_call_client_id;
use quorate_net::raft_wire::{
    Identity, repair_request, request_to_wire, response_compatibility_stamp, response_from_wire,
    set_request_compatibility_stamp,
};
use quorate_raft::{
    ANY_EPOCH, Endpoint, ErrorCode, FetchSnapshotRequest, LOG_VERSION_MAX, Offset, OffsetAndEpoch,
    Peer, ReplicaKey, Request, Response, SenderMetadata,
};
use quorate_security::ClientSecurity;
use quorate_storage::{
    FileDisk, PeerRepairSource, Repaired, SegmentRepair, StorageError, read_history,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

/// How long a voter may take for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of snapshot bytes to fetch per request.
const SNAPSHOT_CHUNK_BYTES: i32 = 1024 * 1024;

/// A background job that repairs a segment from other voters' copies.
#[derive(Debug)]
pub struct RepairTask {
    /// The segment to repair.
    pub segment_repair: SegmentRepair,
    /// The addresses of the other voters.
    pub other_voters: Vec<Endpoint>,
    /// This node's identity.
    pub identity: Arc<Identity>,
}

/// The result of a [`RepairTask`].
#[derive(Debug)]
pub struct RepairDone {
    /// The repair that was attempted.
    pub segment_repair: SegmentRepair,
    /// The outcome of the repair.
    pub result: Result<Repaired, StorageError>,
}

impl RepairTask {
    /// Runs the repair, blocking on network and disk I/O.
    pub(crate) fn carry_out(self, security: &ClientSecurity) -> RepairDone {
        let mut others = VoterRepairSource::new(
            self.segment_repair.dir(),
            &self.other_voters,
            &self.identity,
            security,
        );
        let result = self
            .segment_repair
            .run(&FileDisk, &mut |from| others.fetch_records(from));
        let segment_repair = self.segment_repair;
        RepairDone {
            segment_repair,
            result,
        }
    }
}

/// A source of records and snapshots for repairs, which tries the other voters in sequence.
pub(crate) struct VoterRepairSource<'a> {
    endpoints: &'a [Endpoint],
    identity: &'a Identity,
    security: &'a ClientSecurity,
    /// The local log's history stamp, which makes nodes with another history reject the request. If
    /// it is unreadable, no request is sent.
    history_stamp: Option<SenderMetadata>,
    /// Index of the voter to try first, which `client` is connected to.
    current_voter_index: usize,
    client: Option<BlockingClient>,
    has_any_voter_responded: bool,
    has_voter_removed_records: bool,
    has_warned: bool,
}

impl<'a> VoterRepairSource<'a> {
    /// Creates a repair source for the log in `dir`.
    pub(crate) fn new(
        dir: &Path,
        endpoints: &'a [Endpoint],
        identity: &'a Identity,
        security: &'a ClientSecurity,
    ) -> Self {
        let history_stamp = read_history(&FileDisk, dir)
            .ok()
            .map(|stored| SenderMetadata {
                history_id: stored.history_id,
                readable_log_version: LOG_VERSION_MAX,
                ..SenderMetadata::default()
            });
        Self {
            history_stamp,
            endpoints,
            identity,
            security,
            current_voter_index: 0,
            client: None,
            has_any_voter_responded: false,
            has_voter_removed_records: false,
            has_warned: false,
        }
    }

    /// Returns whether any voter has responded so far.
    pub(crate) fn has_any_voter_responded(&self) -> bool {
        self.has_any_voter_responded
    }

    fn send_request(&mut self, mut request: ApiRequest) -> Option<ApiResponse> {
        set_request_compatibility_stamp(&mut request, Some(self.history_stamp?));
        let Endpoint { host, port } = self.endpoints.get(self.current_voter_index)?;
        let name = &node_call_client_id(self.identity.node_id);
        let open = || BlockingClient::connect(host, *port, name, RESPONSE_TIMEOUT, self.security);
        let mut client = self.client.take().or_else(|| open().ok())?;
        let response = client.ask(&request).ok()?;
        self.client = Some(client);
        let knows_history =
            |stamp: Option<SenderMetadata>| stamp.is_some_and(|it| it.history_id.is_known());
        if knows_history(response_compatibility_stamp(&response))
            && !knows_history(self.history_stamp)
        {
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    "the node at {host}:{port} cannot repair this log: the log has no history id, \
                     so that node may have another history. If that node belongs to this quorum, \
                     give this node an empty data directory (see docs/repair.md)"
                );
            }
            return None;
        }
        self.has_any_voter_responded = true;
        Some(response)
    }

    fn switch_to_next_voter(&mut self) {
        self.current_voter_index = (self.current_voter_index + 1) % self.endpoints.len().max(1);
        self.client = None;
    }

    /// Calls `ask` for each voter until one returns a result.
    fn try_each_voter<T>(&mut self, ask: impl Fn(&mut Self) -> Option<T>) -> Option<T> {
        for _ in 0..self.endpoints.len() {
            match ask(self) {
                None => self.switch_to_next_voter(),
                found => return found,
            }
        }
        None
    }

    fn request_records(&mut self, from: Offset) -> Option<Bytes> {
        let request = repair_request(self.identity, from);
        let ApiResponse::Fetch(response) = self.send_request(request)? else {
            return None;
        };
        let partition = response.responses.first()?.partitions.first()?;
        self.has_voter_removed_records |= partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE;
        let records = partition.records.concat();
        (partition.error_code.is_none() && !records.is_empty()).then(|| records.into())
    }

    fn request_snapshot_chunk(
        &mut self,
        end: Offset,
        position: u64,
    ) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        let request = Request::FetchSnapshot(FetchSnapshotRequest {
            replica: ReplicaKey::of(-1),
            current_leader_epoch: ANY_EPOCH,
            id: OffsetAndEpoch::new(end, ANY_EPOCH),
            position: i64::try_from(position).ok()?,
            max_bytes: SNAPSHOT_CHUNK_BYTES,
            connection: 0,
        });
        let endpoint = self.endpoints.get(self.current_voter_index)?.clone();
        let request = request_to_wire(self.identity, &Peer { id: -1, endpoint }, &request);
        let (Response::FetchSnapshot(piece), bytes) =
            response_from_wire(self.send_request(request)?)?
        else {
            return None;
        };
        let is_asked = piece.error.is_none() && u64::try_from(piece.position) == Ok(position);
        is_asked.then_some((piece.id, piece.size, bytes))
    }
}

impl PeerRepairSource for VoterRepairSource<'_> {
    fn fetch_records(&mut self, from: Offset) -> Option<Bytes> {
        self.has_voter_removed_records = false;
        self.try_each_voter(|others| others.request_records(from))
    }

    fn has_peer_removed_records(&self) -> bool {
        self.has_voter_removed_records
    }

    fn fetch_snapshot_chunk(
        &mut self,
        end: Offset,
        position: u64,
    ) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        if position > 0 {
            return self.request_snapshot_chunk(end, position);
        }
        // The previous voter's snapshot may be damaged.
        self.switch_to_next_voter();
        self.try_each_voter(|others| others.request_snapshot_chunk(end, 0))
    }
}

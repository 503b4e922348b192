//! Repairs the log with the records and snapshots of other voters.

use quorate_client::blocking_client::BlockingClient;
use quorate_net::raft_wire::{
    Identity, repair_request, request_to_wire, response_from_wire, response_stamp, stamp_request,
};
use quorate_raft::{
    ANY_EPOCH, Endpoint, ErrorCode, FetchSnapshotRequest, LOG_VERSION_MAX, Offset, OffsetAndEpoch,
    Peer, ReplicaKey, Request, Response, Stamp,
};
use quorate_security::ClientSecurity;
use quorate_storage::{FileDisk, OtherCopies, Repaired, SegmentRepair, StorageError, read_history};
use quorate_wire::{ApiRequest, ApiResponse};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

/// How long a voter may take for each response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Number of snapshot bytes to fetch per request.
const CHUNK_BYTES: i32 = 1024 * 1024;

/// A background job that repairs a segment from other voters' copies.
#[derive(Debug)]
pub struct RepairTask {
    /// The segment to repair.
    pub repair: SegmentRepair,
    /// The addresses of the other voters.
    pub others: Vec<Endpoint>,
    /// This node's identity.
    pub identity: Arc<Identity>,
}

/// The result of a [`RepairTask`].
#[derive(Debug)]
pub struct RepairDone {
    /// The repair that was attempted.
    pub repair: SegmentRepair,
    /// The outcome of the repair.
    pub result: Result<Repaired, StorageError>,
}

impl RepairTask {
    /// Runs the repair, blocking on network and disk I/O.
    pub(crate) fn carry_out(self, security: &ClientSecurity) -> RepairDone {
        let mut others =
            OtherVoters::new(self.repair.dir(), &self.others, &self.identity, security);
        let result = self.repair.run(&FileDisk, &mut |from| others.records(from));
        let repair = self.repair;
        RepairDone { repair, result }
    }
}

/// A source of records and snapshots for repairs, which tries the other voters in sequence.
pub(crate) struct OtherVoters<'a> {
    endpoints: &'a [Endpoint],
    identity: &'a Identity,
    security: &'a ClientSecurity,
    /// The local log's history stamp, which makes nodes with another history reject the request. If
    /// it is unreadable, no request is sent.
    stamp: Option<Stamp>,
    /// Index of the voter to try first, which `client` is connected to.
    current: usize,
    client: Option<BlockingClient>,
    has_responded: bool,
    has_removed: bool,
    has_warned: bool,
}

impl<'a> OtherVoters<'a> {
    /// Creates a repair source for the log in `dir`.
    pub(crate) fn new(
        dir: &Path,
        endpoints: &'a [Endpoint],
        identity: &'a Identity,
        security: &'a ClientSecurity,
    ) -> Self {
        let stamp = read_history(&FileDisk, dir).ok().map(|stored| Stamp {
            history: stored.history,
            readable_version: LOG_VERSION_MAX,
            ..Stamp::default()
        });
        Self {
            stamp,
            endpoints,
            identity,
            security,
            current: 0,
            client: None,
            has_responded: false,
            has_removed: false,
            has_warned: false,
        }
    }

    /// Returns whether any voter has responded so far.
    pub(crate) fn has_responded(&self) -> bool {
        self.has_responded
    }

    fn ask(&mut self, mut request: ApiRequest) -> Option<ApiResponse> {
        stamp_request(&mut request, Some(self.stamp?));
        let Endpoint { host, port } = self.endpoints.get(self.current)?;
        let name = "quorate-repair";
        let open = || BlockingClient::connect(host, *port, name, TIMEOUT, self.security);
        let mut client = self.client.take().or_else(|| open().ok())?;
        let response = client.ask(&request).ok()?;
        self.client = Some(client);
        let knows_history = |stamp: Option<Stamp>| stamp.is_some_and(|it| it.history.is_known());
        if knows_history(response_stamp(&response)) && !knows_history(self.stamp) {
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    "the node at {host}:{port} cannot repair this log: the log has no history id, \
                     so that node may have another history. If that node belongs to this quorum, \
                     give this node an empty data directory (see docs/repair.md)"
                );
            }
            return None;
        }
        self.has_responded = true;
        Some(response)
    }

    fn turn_to_next(&mut self) {
        self.current = (self.current + 1) % self.endpoints.len().max(1);
        self.client = None;
    }

    /// Calls `ask` for each voter until one returns a result.
    fn ask_each<T>(&mut self, ask: impl Fn(&mut Self) -> Option<T>) -> Option<T> {
        for _ in 0..self.endpoints.len() {
            match ask(self) {
                None => self.turn_to_next(),
                found => return found,
            }
        }
        None
    }

    fn fetch_records(&mut self, from: Offset) -> Option<Bytes> {
        let request = repair_request(self.identity, from);
        let ApiResponse::Fetch(response) = self.ask(request)? else {
            return None;
        };
        let partition = response.responses.first()?.partitions.first()?;
        self.has_removed |= partition.error_code == ErrorCode::OFFSET_OUT_OF_RANGE;
        let records = partition.records.concat();
        (partition.error_code.is_none() && !records.is_empty()).then(|| records.into())
    }

    fn fetch_piece(&mut self, end: Offset, position: u64) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        let request = Request::FetchSnapshot(FetchSnapshotRequest {
            replica: ReplicaKey::of(-1),
            current_leader_epoch: ANY_EPOCH,
            id: OffsetAndEpoch::new(end, ANY_EPOCH),
            position: i64::try_from(position).ok()?,
            max_bytes: CHUNK_BYTES,
            connection: 0,
        });
        let endpoint = self.endpoints.get(self.current)?.clone();
        let request = request_to_wire(self.identity, &Peer { id: -1, endpoint }, &request);
        let (Response::FetchSnapshot(piece), bytes) = response_from_wire(self.ask(request)?)?
        else {
            return None;
        };
        let is_asked = piece.error.is_none() && u64::try_from(piece.position) == Ok(position);
        is_asked.then_some((piece.id, piece.size, bytes))
    }
}

impl OtherCopies for OtherVoters<'_> {
    fn records(&mut self, from: Offset) -> Option<Bytes> {
        self.has_removed = false;
        self.ask_each(|others| others.fetch_records(from))
    }

    fn has_removed(&self) -> bool {
        self.has_removed
    }

    fn snapshot(&mut self, end: Offset, position: u64) -> Option<(OffsetAndEpoch, u64, Bytes)> {
        if position > 0 {
            return self.fetch_piece(end, position);
        }
        // The previous voter's snapshot may be damaged.
        self.turn_to_next();
        self.ask_each(|others| others.fetch_piece(end, 0))
    }
}

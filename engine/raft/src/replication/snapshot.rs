//! Snapshot transfer (KIP-630).
//!
//! If a follower's log ends before the leader's starts, the leader responds to its Fetch with the
//! id of the newest snapshot. The follower downloads it in chunks, and then fetches the records
//! that follow it.
//!
//! Raft only knows the ids and sizes of snapshots. The driver stores each chunk and reports when
//! the whole snapshot is durable. Only then is the log replaced.
//!
//! A replica with a damaged snapshot downloads another one and keeps its log. It requests
//! [`ANY_EPOCH`], which means the newest snapshot that ends at or after the given offset. A node
//! that has none creates one. Kafka nodes respond with `SNAPSHOT_NOT_FOUND`.

use crate::membership::VoterChangeError;
use crate::membership::voters::VotersRecord;
use crate::message::{
    FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, Request, Response,
};
use crate::mutant::Mutant;
use crate::output::{Output, Outputs, RequestToken};
use crate::raft::{Raft, State};
use crate::replication::log_view::LogView;
use crate::requests::RequestKind;
use alloc::vec::Vec;
use quorate_types::{Epoch, ErrorCode, Instant, NodeId, Offset, OffsetAndEpoch, Peer, ReplicaKey};

/// The upper bound for plausible snapshot offsets. No real log reaches it.
const PLAUSIBLE_OFFSET_MAX: i64 = i64::MAX / 2;

/// A wildcard epoch in a FetchSnapshot request. At position 0, it matches the newest snapshot that
/// ends at or after the requested offset. At later positions, the end offset must match exactly.
pub const ANY_EPOCH: Epoch = Epoch(-1);

/// A complete snapshot on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// The snapshot's end offset (exclusive) and the epoch of its last record.
    pub id: OffsetAndEpoch,
    /// The size of the snapshot file, in bytes.
    pub size: u64,
}

/// A follower's snapshot download in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotDownload {
    id: OffsetAndEpoch,
    /// The number of bytes stored so far.
    stored_bytes: u64,
    /// Whether a chunk is being written to disk.
    is_writing_chunk: bool,
    /// Whether the local log already reaches the snapshot, so that it is kept and replication
    /// continues during the download.
    should_keep_log: bool,
    /// Whether the next request should be a Fetch, so that the follower keeps up during the
    /// download.
    should_fetch_records_next: bool,
}

impl SnapshotDownload {
    fn new(id: OffsetAndEpoch, should_keep_log: bool) -> Self {
        Self {
            id,
            stored_bytes: 0,
            is_writing_chunk: false,
            should_keep_log,
            should_fetch_records_next: false,
        }
    }
}

impl Raft {
    /// Sets the list of snapshots on disk, oldest first. A leader offers the last one to its
    /// followers.
    pub fn know_snapshots(&mut self, snapshots: &[StoredSnapshot]) {
        self.snapshots.clear();
        self.snapshots.extend_from_slice(snapshots);
        self.log.set_snapshot(self.newest_snapshot());
    }

    /// Returns the id of the newest snapshot on disk.
    #[must_use]
    pub fn newest_snapshot(&self) -> Option<OffsetAndEpoch> {
        self.snapshots.last().map(|snapshot| snapshot.id)
    }

    /// Returns the log start offset and the epoch of the preceding record.
    #[must_use]
    pub fn log_start(&self) -> OffsetAndEpoch {
        self.log.start_position()
    }

    /// Returns the leader's log start offset as last reported to this follower, or 0 if unknown.
    #[must_use]
    pub fn leader_log_start(&self) -> Offset {
        match &self.state {
            State::Follower(follower) => follower.leader_log_start,
            _ => Offset(0),
        }
    }

    /// Reports that the records before `start` were deleted, because a snapshot covers them.
    ///
    /// # Panics
    /// Panics if `start` is beyond the flushed offset.
    pub fn on_log_trimmed(&mut self, start: OffsetAndEpoch) {
        self.log.advance_log_start(start);
    }

    /// Returns the snapshot that this follower is downloading, and the number of bytes stored so
    /// far.
    #[must_use]
    pub fn loading_snapshot(&self) -> Option<(OffsetAndEpoch, u64)> {
        let loading = match &self.state {
            State::Prospective(state) => state.paused_download.as_ref(),
            _ => self.snapshot_download(),
        }?;
        Some((loading.id, loading.stored_bytes))
    }

    /// Makes a follower download the leader's newest snapshot, if the leader has trimmed its log.
    /// The local log is kept if it reaches the end of that snapshot.
    pub fn look_for_snapshot(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.wants_snapshot = true;
        }
        // The snapshot id cannot be requested within a pipelining session.
        if self.position_forcing_snapshot().is_some() {
            self.end_follower_session();
        }
    }

    /// Returns whether damaged snapshots should be repaired. Always `true` unless the simulator
    /// injects a bug.
    #[must_use]
    pub fn should_repair_snapshots(&self) -> bool {
        !self.has_planted_bug(Mutant::SnapshotNeverRepaired)
    }

    /// Makes a follower download a replacement for its damaged snapshot. The log is kept, so no
    /// acknowledged record is lost.
    pub fn replace_damaged_snapshot(&mut self, now: Instant, out: &mut Outputs) {
        let any = OffsetAndEpoch::new(self.log.start(), ANY_EPOCH);
        if let State::Follower(follower) = &mut self.state
            && follower.snapshot_download.is_none()
        {
            follower.snapshot_download = Some(SnapshotDownload::new(any, true));
            self.end_follower_session();
        }
        self.run_after_input(now, out);
    }

    /// Returns the minimum end offset of a snapshot that a peer has requested and this replica has
    /// yet to create.
    #[must_use]
    pub fn requested_snapshot_end(&self) -> Option<Offset> {
        let newest = self.newest_snapshot().map(|id| id.offset);
        self.requested_snapshot_end
            .filter(|end| newest < Some(*end))
    }

    /// Appends the current voters record again, so that the driver can update other data stored in
    /// it.
    ///
    /// If `loses_records` is set, the log is going to be trimmed, and every replica must support
    /// snapshots.
    ///
    /// # Errors
    /// Returns why the record cannot be appended now. Nothing is appended in that case.
    pub fn repeat_voters(
        &mut self,
        now: Instant,
        loses_records: bool,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.voters_record_for_change()?;
        let voters = record.voters.clone();
        let reassignment = record.reassignment.clone();
        let unable = self.replicas_without_snapshot_support(now);
        if loses_records && !unable.is_empty() {
            return Err(VoterChangeError::Unsupported(unable));
        }
        let offset = self.append_voters(now, voters, reassignment, &[], out);
        self.run_after_input(now, out);
        Ok(offset)
    }

    /// Returns the replicas that may be Kafka nodes, which cannot load Quorate's snapshots.
    fn replicas_without_snapshot_support(&self, now: Instant) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let voters = leader.voters.values();
        // A removed voter that never fetched from this leader is gone.
        let observers = leader.observers.iter_active(now);
        let replicas = voters.chain(observers.filter(|one| one.last_fetch.is_some()));
        let unable = replicas.filter(|replica| !replica.is_quorate_node);
        unable.map(|replica| replica.key.id).collect()
    }

    fn snapshot_download(&self) -> Option<&SnapshotDownload> {
        match &self.state {
            State::Follower(follower) => follower.snapshot_download.as_ref(),
            _ => None,
        }
    }

    pub(crate) fn is_storing_snapshot_chunk(&self) -> bool {
        self.snapshot_download()
            .is_some_and(|loading| loading.is_writing_chunk)
    }

    /// Returns the download that a follower can continue after a failed pre-vote. On a lossy link,
    /// a large download would otherwise start again and again.
    pub(crate) fn resumable_download(&self) -> Option<SnapshotDownload> {
        let loading = self.snapshot_download().copied();
        loading.filter(|loading| loading.stored_bytes > 0 && !loading.is_writing_chunk)
    }

    fn abort_snapshot_download(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.snapshot_download = None;
        }
    }

    // ---- at the leader -------------------------------------------------------------------------

    /// Handles a FetchSnapshot request. The checks run in the same order as in Kafka
    /// (`KafkaRaftClient.handleFetchSnapshotRequest`).
    pub(crate) fn on_fetch_snapshot(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &FetchSnapshotRequest,
        out: &mut Outputs,
    ) {
        if request.current_leader_epoch > self.epoch() {
            self.on_non_voter_with_newer_epoch(now, request.current_leader_epoch, out);
        }
        let stored = self.find_snapshot(request);
        // A node that repairs its snapshot before startup has no replica id. Any node may serve it,
        // because a snapshot holds only committed records.
        let asks_anybody = request.id.epoch == ANY_EPOCH && request.replica.id < 0;
        let size = stored.map(|stored| stored.size);
        let position = u64::try_from(request.position).ok();
        let found = match (size, position) {
            (None, _) => ErrorCode::SNAPSHOT_NOT_FOUND,
            (Some(size), Some(position)) if position < size => ErrorCode::NONE,
            _ => ErrorCode::POSITION_OUT_OF_RANGE,
        };
        let error = if asks_anybody {
            found
        } else if request.current_leader_epoch < self.epoch() {
            ErrorCode::FENCED_LEADER_EPOCH
        } else if request.current_leader_epoch > self.epoch() {
            ErrorCode::UNKNOWN_LEADER_EPOCH
        } else if !matches!(self.state, State::Leader(_)) {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        } else {
            found
        };
        if error.is_none() && !asks_anybody {
            self.on_contact_without_acknowledgement(now, request.replica, request.connection);
        }
        let is_wanted = error == ErrorCode::SNAPSHOT_NOT_FOUND && request.id.epoch == ANY_EPOCH;
        if is_wanted && (1..=self.log.end().0).contains(&request.id.offset.0) {
            self.requested_snapshot_end = self.requested_snapshot_end.max(Some(request.id.offset));
        }
        let response = FetchSnapshotResponse {
            error,
            leader: self.leader_info(),
            id: stored
                .filter(|_| error.is_none())
                .map_or(request.id, |stored| stored.id),
            size: size.filter(|_| error.is_none()).unwrap_or_default(),
            position: request.position,
            bytes: 0,
        };
        let output = match error {
            ErrorCode::NONE => Output::RespondSnapshot {
                token,
                response,
                max_bytes: request.max_bytes,
            },
            _ => Output::Respond {
                token,
                response: Response::FetchSnapshot(response),
            },
        };
        self.election.respond_when_durable(token, output, out);
    }

    fn find_snapshot(&self, request: &FetchSnapshotRequest) -> Option<StoredSnapshot> {
        let asked = request.id;
        let fits = |stored: &&StoredSnapshot| match (asked.epoch, request.position) {
            (ANY_EPOCH, 0) => stored.id.offset >= asked.offset,
            (ANY_EPOCH, _) => stored.id.offset == asked.offset,
            _ => stored.id == asked,
        };
        self.snapshots.iter().rfind(fits).copied()
    }

    /// Counts a request as contact with the replica, but not as an acknowledgement.
    pub(crate) fn on_contact_without_acknowledgement(
        &mut self,
        now: Instant,
        replica: ReplicaKey,
        connection: u64,
    ) {
        let is_voter = self.voters().contains(replica);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if let Some(progress) = leader.replica_progress_mut(replica) {
            progress.on_snapshot_fetch(now, connection);
        }
        if is_voter && replica.id != self.local_id() {
            self.on_voter_contact(now, replica.id);
        }
    }

    // ---- at a follower -------------------------------------------------------------------------

    /// Handles a Fetch response that refers to a snapshot instead of carrying records. Returns
    /// whether a download was started.
    pub(crate) fn on_snapshot_offered(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        from: NodeId,
        out: &mut Outputs,
    ) -> bool {
        self.end_follower_session();
        let is_possible = (0..PLAUSIBLE_OFFSET_MAX).contains(&id.offset.0);
        if !is_possible || id.epoch < Epoch(0) || id.epoch > self.epoch() {
            self.report_conflict("the leader names an impossible snapshot", Some(from), out);
            self.note_refusal_of_leader();
            return false;
        }
        let keeps_log = self.log.reaches_snapshot_end(id);
        // Unless this follower has asked for it, a snapshot is meant to replace the log.
        let is_wanted = matches!(&self.state, State::Follower(follower) if follower.wants_snapshot);
        let committed = self.known_committed_offset().max(self.log.start());
        if !keeps_log && !is_wanted {
            if id.offset < committed || id.offset == committed && self.log_contradicts(id) {
                self.refuse_leader_that_lacks(now, committed, from, out);
                return false;
            }
            self.is_refused = false;
            self.forget_log_confirmation();
        }
        // A stored snapshot that is ahead of the log is downloaded again, because the node crashed
        // before replacing its log.
        let has_it = keeps_log && self.newest_snapshot() == Some(id);
        let start = self.log.start();
        let is_damaged = self
            .damaged_records()
            .is_some_and(|range| range.first < start);
        // A snapshot that ends before the log start would leave a gap, or replace committed
        // records.
        let is_needless = has_it && !is_damaged || id.offset < start;
        if let State::Follower(follower) = &mut self.state {
            follower.wants_snapshot = false;
            follower.snapshot_download =
                (!is_needless).then(|| SnapshotDownload::new(id, keeps_log));
        }
        !is_needless
    }

    /// Returns whether the last record of snapshot `id` has another epoch in the local log. That is
    /// normal if the node has stored this snapshot, and crashed before replacing its log.
    fn log_contradicts(&self, id: OffsetAndEpoch) -> bool {
        let own = self.log.epoch_at_offset(Offset(id.offset.0 - 1));
        own.is_some_and(|epoch| epoch != id.epoch) && self.newest_snapshot() != Some(id)
    }

    /// Requests the next snapshot chunk if one is due. Returns `true` if the download prevents
    /// sending a Fetch now.
    pub(crate) fn request_next_snapshot_chunk(
        &mut self,
        now: Instant,
        leader: &Peer,
        out: &mut Outputs,
    ) -> bool {
        let epoch = self.epoch();
        let is_ready = self.requests.is_ready(leader.id);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(loading) = &mut follower.snapshot_download else {
            return false;
        };
        let may_fetch = loading.should_keep_log
            && (loading.should_fetch_records_next || loading.is_writing_chunk);
        if loading.is_writing_chunk || may_fetch || !is_ready {
            loading.should_fetch_records_next &= !(may_fetch && is_ready);
            return !may_fetch;
        }
        loading.should_fetch_records_next = true;
        self.fetch_size_limit.before_new_request();
        let request = Request::FetchSnapshot(FetchSnapshotRequest {
            replica: self.config.local,
            current_leader_epoch: epoch,
            id: loading.id,
            position: i64::try_from(loading.stored_bytes).unwrap_or(i64::MAX),
            max_bytes: self.fetch_size_limit.max_bytes(self.config.fetch_max_bytes),
            connection: 0,
        });
        self.send(
            now,
            leader.clone(),
            RequestKind::FetchSnapshot,
            request,
            out,
        );
        true
    }

    /// Returns whether the leader may hold this replica's Fetch while it waits for new records.
    /// This is not allowed during a snapshot download.
    pub(crate) fn may_long_poll_fetch(&self) -> bool {
        self.snapshot_download().is_none()
    }

    /// Returns the fetch position of an empty log, which makes the leader respond with its newest
    /// snapshot. Returns `None` if no snapshot is wanted or the leader's log is untrimmed.
    pub(crate) fn position_forcing_snapshot(&self) -> Option<OffsetAndEpoch> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let wants = follower.wants_snapshot && follower.snapshot_download.is_none();
        (wants && follower.leader_log_start > Offset(0)).then(OffsetAndEpoch::default)
    }

    /// Handles a FetchSnapshot response of the current epoch.
    pub(crate) fn on_snapshot_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchSnapshotResponse,
        out: &mut Outputs,
    ) {
        let Some(mut loading) = self.snapshot_download().copied() else {
            self.requests.on_success(from);
            return;
        };
        match response.error {
            ErrorCode::NONE => {}
            ErrorCode::SNAPSHOT_NOT_FOUND => {
                // The leader has probably replaced the snapshot with a newer one.
                self.abort_snapshot_download();
                // A Kafka leader names its snapshot only in the response to a Fetch.
                if loading.id.epoch == ANY_EPOCH {
                    self.look_for_snapshot();
                }
                self.on_leader_contact(now);
                self.requests.on_success(from);
                return;
            }
            error => {
                self.abort_snapshot_download();
                self.on_fetch_refused(now, from, error, out);
                return;
            }
        }
        self.on_leader_contact(now);
        self.on_voter_table_confirmed(now);
        if loading.id.epoch == ANY_EPOCH {
            let is_usable = response.id.epoch > ANY_EPOCH && response.id.offset >= self.log.start();
            // The log catches up first. The snapshot is then asked for again.
            if !is_usable || !self.log.reaches_snapshot_end(response.id) {
                self.abort_snapshot_download();
                self.requests.on_success(from);
                return;
            }
            loading.id = response.id;
        }
        let position = u64::try_from(response.position).ok();
        let end = loading.stored_bytes + response.bytes;
        let is_asked = response.id == loading.id && position == Some(loading.stored_bytes);
        if !is_asked || response.bytes == 0 || end > response.size {
            self.abort_snapshot_download();
            self.report_conflict(
                "the leader sends another part of a snapshot",
                Some(from),
                out,
            );
            self.requests.on_failure(now, from, &mut self.rng);
            return;
        }
        self.requests.on_success(from);
        loading.is_writing_chunk = true;
        if let State::Follower(follower) = &mut self.state {
            follower.snapshot_download = Some(loading);
        }
        out.push(Output::StoreSnapshot {
            id: loading.id,
            position: loading.stored_bytes,
            size: response.size,
        });
    }

    /// Reports that snapshot `id` is stored up to byte `position`. The report is ignored if the
    /// download was abandoned.
    pub fn on_snapshot_stored(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        position: u64,
        out: &mut Outputs,
    ) {
        if let State::Follower(follower) = &mut self.state
            && let Some(loading) = &mut follower.snapshot_download
            && loading.id == id
            && loading.is_writing_chunk
        {
            (loading.stored_bytes, loading.is_writing_chunk) = (position, false);
        }
        self.run_after_input(now, out);
    }

    /// Reports that snapshot `id` is completely stored and verified. `voters` is the snapshot's
    /// voter set. Call [`Self::know_snapshots`] first.
    pub fn on_snapshot_loaded(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        out: &mut Outputs,
    ) {
        if let Some(loading) = self.snapshot_download().copied()
            && loading.id == id
            && loading.is_writing_chunk
        {
            self.abort_snapshot_download();
            if let Some(leader_id) = self.leader_id()
                && !self.log.reaches_snapshot_end(id)
            {
                self.replace_log_with_snapshot(id, voters, leader_id, out);
            }
        }
        self.run_after_input(now, out);
    }

    /// Aborts the download of snapshot `id`, because it is corrupt or cannot be stored.
    pub fn on_snapshot_refused(&mut self, now: Instant, id: OffsetAndEpoch, out: &mut Outputs) {
        if self
            .snapshot_download()
            .is_some_and(|loading| loading.id == id)
        {
            self.abort_snapshot_download();
            if let Some(leader_id) = self.leader_id() {
                self.requests.on_failure(now, leader_id, &mut self.rng);
            }
        }
        self.run_after_input(now, out);
    }

    /// Replaces the whole log with a snapshot, unless that would discard committed records.
    fn replace_log_with_snapshot(
        &mut self,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        from: NodeId,
        out: &mut Outputs,
    ) {
        if self.known_committed_offset() > id.offset {
            let what = "a snapshot ends below the high watermark";
            self.report_conflict(what, Some(from), out);
            self.abort_snapshot_download();
            return;
        }
        self.end_follower_session();
        let generation = self.log.reset_to_snapshot(id);
        let names_voters = voters.is_some();
        if let Some(voters) = voters {
            self.voters.reset_from_snapshot(voters);
            self.forget_former_voters();
        }
        out.push(Output::ReplaceLog {
            id,
            generation,
            names_voters,
        });
        if id.offset > Offset(0) {
            self.advance_committed_offset(id.offset, out);
        }
    }

    /// Builds a Fetch response that directs the fetcher to snapshot `id`.
    pub(crate) fn snapshot_response(&self, id: OffsetAndEpoch) -> FetchResponse {
        FetchResponse {
            snapshot: Some(id),
            ..self.fetch_response(ErrorCode::NONE, None, None)
        }
    }
}

impl LogView {
    /// Returns whether this log reaches the end of snapshot `id` in the same epoch, so that it need
    /// not be replaced.
    pub(crate) fn reaches_snapshot_end(&self, id: OffsetAndEpoch) -> bool {
        let end = self.end_offset_for_epoch(id.epoch);
        end.epoch == id.epoch && end.offset >= id.offset
    }
}

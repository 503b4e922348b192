//! Snapshots (KIP-630): a leader names its newest one to a replica whose log ends before its own
//! begins. The replica loads it piece by piece and goes on behind it.
//!
//! The core knows the ends of snapshots, never their bytes. Whoever drives it stores each piece,
//! and says when the whole snapshot is durable. Only then does it replace the log.
//!
//! A replica whose own snapshot is damaged loads another one beside its log. It asks with the epoch
//! [`ANY_EPOCH`], which means: the newest snapshot, if it ends at this offset or later. A node that
//! has none makes one. Kafka's nodes and release 0.2.0 respond that they have no such snapshot.

use crate::error_code::ErrorCode;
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
use crate::types::{Epoch, Instant, NodeId, Offset, OffsetAndEpoch, Peer};
use alloc::vec::Vec;

/// No log reaches it.
const OFFSET_LIMIT: i64 = i64::MAX / 2;

/// In the id of a snapshot that is asked for: any snapshot will do that reaches the offset.
#[doc(hidden)]
pub const ANY_EPOCH: Epoch = Epoch(-1);

/// A whole snapshot on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredSnapshot {
    /// Its end offset (exclusive), and the epoch of the last record before it.
    pub id: OffsetAndEpoch,
    /// Bytes of the file.
    pub size: u64,
}

/// A snapshot that a follower loads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Loading {
    id: OffsetAndEpoch,
    /// Bytes that are stored.
    position: u64,
    /// A piece is on its way to the disk.
    is_storing: bool,
    /// The log stays as it is: the snapshot only replaces its beginning.
    is_beside: bool,
    /// A Fetch is next, so that the follower keeps up meanwhile.
    fetches_next: bool,
}

impl Loading {
    fn new(id: OffsetAndEpoch, is_beside: bool) -> Self {
        Self {
            id,
            position: 0,
            is_storing: false,
            is_beside,
            fetches_next: false,
        }
    }
}

impl Raft {
    /// Says which snapshots are on the disk, ascending. Leaders name the last one.
    pub fn know_snapshots(&mut self, snapshots: &[StoredSnapshot]) {
        self.snapshots.clear();
        self.snapshots.extend_from_slice(snapshots);
        self.log.set_snapshot(self.newest_snapshot());
    }

    /// Says the epoch of the record before the log. To be called before the first input, if the log
    /// does not begin at offset 0.
    pub fn know_start_epoch(&mut self, epoch: Epoch) {
        self.log.set_start_epoch(epoch);
    }

    /// The newest snapshot on the disk.
    #[must_use]
    pub fn newest_snapshot(&self) -> Option<OffsetAndEpoch> {
        self.snapshots.last().map(|snapshot| snapshot.id)
    }

    /// The first offset of the log and the epoch of the record before it.
    #[must_use]
    pub fn log_start(&self) -> OffsetAndEpoch {
        self.log.start_position()
    }

    /// Where the log of the leader begins, if this follower knows it.
    #[must_use]
    pub fn leader_log_start(&self) -> Offset {
        match &self.state {
            State::Follower(follower) => follower.leader_log_start,
            _ => Offset(0),
        }
    }

    /// The log begins at `start` now. A snapshot holds what was before.
    ///
    /// # Panics
    /// If the log never reached it.
    pub fn on_log_trimmed(&mut self, start: OffsetAndEpoch) {
        self.log.trim(start);
    }

    /// The snapshot that this follower loads, and how many bytes of it are stored.
    #[must_use]
    pub fn loading_snapshot(&self) -> Option<(OffsetAndEpoch, u64)> {
        let loading = self.loading()?;
        Some((loading.id, loading.position))
    }

    /// Has a follower load the newest snapshot of its leader, if that has shortened its log. The
    /// own log stays.
    pub fn look_for_snapshot(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.wants_snapshot = true;
        }
        // The question cannot be asked within a session.
        if self.question_for_snapshot().is_some() {
            self.end_session();
        }
    }

    /// Whether damaged snapshots are repaired. Only a mutant says no.
    #[doc(hidden)]
    #[must_use]
    pub fn repairs_snapshots(&self) -> bool {
        !self.is_mutant(Mutant::SnapshotNeverRepaired)
    }

    /// Has a follower load a snapshot that reaches its log, because its own is damaged. The log
    /// stays, so the follower forgets nothing that it has acknowledged.
    #[doc(hidden)]
    pub fn replace_snapshot(&mut self, now: Instant, out: &mut Outputs) {
        let any = OffsetAndEpoch::new(self.log.start(), ANY_EPOCH);
        if let State::Follower(follower) = &mut self.state
            && follower.loading.is_none()
        {
            follower.loading = Some(Loading::new(any, true));
            self.end_session();
        }
        self.settle(now, out);
    }

    /// The offset up to which another replica needs a snapshot that this one does not have yet.
    #[doc(hidden)]
    #[must_use]
    pub fn wanted_snapshot(&self) -> Option<Offset> {
        let newest = self.newest_snapshot().map(|id| id.offset);
        self.wanted_snapshot.filter(|end| newest < Some(*end))
    }

    /// Writes the record that names the voters once more, for whatever else the log says in it. If
    /// the log is to lose records, each replica must be able to go on from a snapshot.
    ///
    /// # Errors
    /// Nothing was written.
    pub fn repeat_voters(
        &mut self,
        now: Instant,
        loses_records: bool,
        out: &mut Outputs,
    ) -> Result<Offset, VoterChangeError> {
        let record = self.changeable_voters()?;
        let (voters, reassignment) = (record.voters.clone(), record.reassignment.clone());
        let unable = self.replicas_without_snapshots(now);
        if loses_records && !unable.is_empty() {
            return Err(VoterChangeError::Unsupported(unable));
        }
        let offset = self.append_voters(now, voters, reassignment, &[], out);
        self.settle(now, out);
        Ok(offset)
    }

    /// Those that have not said that they can go on from a snapshot.
    fn replicas_without_snapshots(&self, now: Instant) -> Vec<NodeId> {
        let State::Leader(leader) = &self.state else {
            return Vec::new();
        };
        let voters = leader.voters.values();
        // A removed voter that never fetched from this leader is gone.
        let observers = leader.observers.active(now);
        let replicas = voters.chain(observers.filter(|one| one.last_fetch.is_some()));
        let unable = replicas.filter(|replica| !replica.loads_snapshots);
        unable.map(|replica| replica.key.id).collect()
    }

    fn loading(&self) -> Option<&Loading> {
        match &self.state {
            State::Follower(follower) => follower.loading.as_ref(),
            _ => None,
        }
    }

    fn stop_loading(&mut self) {
        if let State::Follower(follower) = &mut self.state {
            follower.loading = None;
        }
    }

    // ---- at the leader -------------------------------------------------------------------------

    /// A replica asks for a piece of a snapshot. The order of the checks is Kafka's
    /// (`KafkaRaftClient.handleFetchSnapshotRequest`).
    pub(crate) fn on_fetch_snapshot(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &FetchSnapshotRequest,
        out: &mut Outputs,
    ) {
        if request.current_leader_epoch > self.epoch() {
            self.on_newer_epoch_outside(now, request.current_leader_epoch, out);
        }
        let stored = self.find_snapshot(request);
        // A node that repairs its snapshot before its start is no replica yet. Any node may serve
        // it, because a snapshot holds only committed records.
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
            self.on_snapshot_asked_for(now, request);
        }
        let is_wanted = error == ErrorCode::SNAPSHOT_NOT_FOUND && request.id.epoch == ANY_EPOCH;
        if is_wanted && (1..=self.log.end().0).contains(&request.id.offset.0) {
            self.wanted_snapshot = self.wanted_snapshot.max(Some(request.id.offset));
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
        self.election.answer(token, output, out);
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

    /// Who loads a snapshot has not left its leader. It acknowledges nothing.
    fn on_snapshot_asked_for(&mut self, now: Instant, request: &FetchSnapshotRequest) {
        let is_voter = self.voters().contains(request.replica);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if let Some(progress) = leader.progress_of(request.replica) {
            progress.on_snapshot_fetch(now, request.connection);
        }
        if is_voter && request.replica.id != self.local_id() {
            self.on_voter_contact(now, request.replica.id);
        }
    }

    // ---- at a follower -------------------------------------------------------------------------

    /// The leader has named a snapshot instead of records. Whether that was of any use.
    pub(crate) fn on_snapshot_named(
        &mut self,
        id: OffsetAndEpoch,
        from: NodeId,
        out: &mut Outputs,
    ) -> bool {
        self.end_session();
        let is_possible = (0..OFFSET_LIMIT).contains(&id.offset.0);
        if !is_possible || id.epoch < Epoch(0) || id.epoch > self.epoch() {
            self.conflict("the leader names an impossible snapshot", Some(from), out);
            return false;
        }
        let is_beside = self.log.covers(id);
        // One that stands ahead of the log is loaded again: a crash came between the two.
        let has_it = is_beside && self.newest_snapshot() == Some(id);
        let start = self.log.start();
        let is_damaged = self.damaged.is_some_and(|range| range.first < start);
        // One that ends before the log would leave a gap, or replace committed records.
        let is_needless = has_it && !is_damaged || id.offset < start;
        if let State::Follower(follower) = &mut self.state {
            follower.wants_snapshot = false;
            follower.loading = (!is_needless).then(|| Loading::new(id, is_beside));
        }
        !is_needless
    }

    /// Asks the leader for the next piece. Whether there is nothing else to be asked for now.
    pub(crate) fn load_snapshot(&mut self, now: Instant, leader: &Peer, out: &mut Outputs) -> bool {
        let request = FetchSnapshotRequest {
            replica: self.config.local,
            current_leader_epoch: self.epoch(),
            id: OffsetAndEpoch::default(),
            position: 0,
            max_bytes: self.config.fetch_max_bytes,
            connection: 0,
        };
        let is_ready = self.requests.is_ready(leader.id);
        let State::Follower(follower) = &mut self.state else {
            return false;
        };
        let Some(loading) = &mut follower.loading else {
            return false;
        };
        let may_fetch = loading.is_beside && (loading.fetches_next || loading.is_storing);
        if loading.is_storing || may_fetch || !is_ready {
            loading.fetches_next &= !(may_fetch && is_ready);
            return !may_fetch;
        }
        loading.fetches_next = true;
        let request = Request::FetchSnapshot(FetchSnapshotRequest {
            id: loading.id,
            position: i64::try_from(loading.position).unwrap_or(i64::MAX),
            ..request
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

    /// Whether a Fetch may wait at the leader: not while a snapshot is loaded beside it.
    pub(crate) fn may_wait(&self) -> bool {
        self.loading().is_none()
    }

    /// The question for the newest snapshot of the leader: who has nothing is told of it. `None` if
    /// nobody wants to know, or the leader has all its log.
    pub(crate) fn question_for_snapshot(&self) -> Option<OffsetAndEpoch> {
        let State::Follower(follower) = &self.state else {
            return None;
        };
        let wants = follower.wants_snapshot && follower.loading.is_none();
        (wants && follower.leader_log_start > Offset(0)).then(OffsetAndEpoch::default)
    }

    /// The response to a request for a piece, in this epoch, while following.
    pub(crate) fn on_snapshot_response(
        &mut self,
        now: Instant,
        from: NodeId,
        response: &FetchSnapshotResponse,
        out: &mut Outputs,
    ) {
        let Some(mut loading) = self.loading().copied() else {
            self.requests.succeeded(from);
            return;
        };
        match response.error {
            ErrorCode::NONE => {}
            ErrorCode::SNAPSHOT_NOT_FOUND => {
                // There is a newer one by now.
                self.stop_loading();
                // An older release names its snapshot only in the response to a Fetch.
                if loading.id.epoch == ANY_EPOCH {
                    self.look_for_snapshot();
                }
                self.on_leader_contact(now);
                self.requests.succeeded(from);
                return;
            }
            error => {
                self.stop_loading();
                self.on_fetch_refused(now, from, error, out);
                return;
            }
        }
        self.on_leader_contact(now);
        self.on_vouched(now);
        if loading.id.epoch == ANY_EPOCH {
            let is_usable = response.id.epoch > ANY_EPOCH && response.id.offset >= self.log.start();
            // The log catches up first. The snapshot is then asked for again.
            if !is_usable || !self.log.covers(response.id) {
                self.stop_loading();
                self.requests.succeeded(from);
                return;
            }
            loading.id = response.id;
        }
        let position = u64::try_from(response.position).ok();
        let end = loading.position + response.bytes;
        let is_asked = response.id == loading.id && position == Some(loading.position);
        if !is_asked || response.bytes == 0 || end > response.size {
            self.stop_loading();
            self.conflict(
                "the leader sends another part of a snapshot",
                Some(from),
                out,
            );
            self.requests.failed(now, from, &mut self.rng);
            return;
        }
        self.requests.succeeded(from);
        loading.is_storing = true;
        if let State::Follower(follower) = &mut self.state {
            follower.loading = Some(loading);
        }
        out.push(Output::StoreSnapshot {
            id: loading.id,
            position: loading.position,
            size: response.size,
        });
    }

    /// The snapshot `id` is stored up to `position`. Ignored if it is not loaded any more.
    pub fn on_snapshot_stored(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        position: u64,
        out: &mut Outputs,
    ) {
        if let State::Follower(follower) = &mut self.state
            && let Some(loading) = &mut follower.loading
            && loading.id == id
            && loading.is_storing
        {
            (loading.position, loading.is_storing) = (position, false);
        }
        self.settle(now, out);
    }

    /// All of a snapshot is on the disk, and it is sound. `voters`: what it says of them. Call
    /// [`Self::know_snapshots`] first.
    pub fn on_snapshot_loaded(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        out: &mut Outputs,
    ) {
        if let Some(loading) = self.loading().copied()
            && loading.id == id
            && loading.is_storing
        {
            self.stop_loading();
            if let Some(leader_id) = self.leader_id()
                && !self.log.covers(id)
            {
                self.replace_log(id, voters, leader_id, out);
            }
        }
        self.settle(now, out);
    }

    /// What the leader sends is no sound snapshot, or cannot be stored.
    pub fn on_snapshot_refused(&mut self, now: Instant, id: OffsetAndEpoch, out: &mut Outputs) {
        if self.loading().is_some_and(|loading| loading.id == id) {
            self.stop_loading();
            if let Some(leader_id) = self.leader_id() {
                self.requests.failed(now, leader_id, &mut self.rng);
            }
        }
        self.settle(now, out);
    }

    /// A snapshot takes the place of the whole log. What is known to be committed is never given up
    /// for one that ends before it.
    fn replace_log(
        &mut self,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        from: NodeId,
        out: &mut Outputs,
    ) {
        if self.known_committed() > id.offset {
            let what = "a snapshot ends below the high watermark";
            self.conflict(what, Some(from), out);
            self.stop_loading();
            return;
        }
        self.end_session();
        let generation = self.log.replace(id);
        let names_voters = voters.is_some();
        if let Some(voters) = voters {
            self.voters.replace(voters);
            self.forget_former_voters();
        }
        out.push(Output::ReplaceLog {
            id,
            generation,
            names_voters,
        });
        if id.offset > Offset(0) {
            self.commit_to(id.offset, out);
        }
    }

    /// The snapshot that a Fetch gets.
    pub(crate) fn snapshot_response(&self, id: OffsetAndEpoch) -> FetchResponse {
        FetchResponse {
            snapshot: Some(id),
            ..self.fetch_response(ErrorCode::NONE, None, None)
        }
    }
}

impl LogView {
    /// Whether this log has the records before a snapshot, so that it can go on as it is.
    pub(crate) fn covers(&self, id: OffsetAndEpoch) -> bool {
        let end = self.end_offset_for_epoch(id.epoch);
        end.epoch == id.epoch && end.offset >= id.offset
    }
}

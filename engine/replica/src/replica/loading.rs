//! Transfers snapshots between replicas.
//!
//! The leader serves FetchSnapshot requests in rate-limited chunks, and pins the snapshot while it
//! is being read. The follower passes each chunk to a worker thread for storage. Once the file is
//! complete, the follower checks its cluster id and voters, and the Raft core decides whether it
//! replaces the log.

use super::catch_up::DiskRead;
use super::paced_responses::CatchUpResponse;
use super::snapshots::REPLICA_IDLE_TIMEOUT_MS;
use super::{PendingRead, Replica, voters_record};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{ChunkWrite, FileOperation, Piece, SnapshotTask, WholeSnapshot};
use bytes::Bytes;
use quorate_raft::{
    ErrorCode, FetchSnapshotResponse, Generation, Instant, OffsetAndEpoch, RequestToken, Response,
};
use quorate_storage::{Download, DownloadError, LogCommand, ReadError, SnapshotRead};

/// How long a snapshot stays pinned after its last chunk, so that the follower can resume fetching
/// from its end.
const SNAPSHOT_PIN_MS: u64 = 3_000;

/// The interval between log lines about downloads that keep failing.
const FAILURE_LOG_INTERVAL_MS: u64 = 10_000;

/// The state of outgoing and incoming snapshot transfers.
#[derive(Debug, Default)]
pub(super) struct SnapshotTransfers {
    /// Recently served snapshots, each with the time until which it and the following log are
    /// retained.
    recently_served_snapshots: Vec<(OffsetAndEpoch, Instant)>,
    /// The chunk from the FetchSnapshot response that is being processed.
    received_chunk: Bytes,
    download: Option<Download>,
    /// The sequence number of the latest chunk, used to ignore stale write results.
    chunk_sequence: u64,
    /// Whether a partial download may exist on disk.
    has_partial_download: bool,
    /// The most recently completed snapshot, held until it replaces the log.
    downloaded_snapshot: Option<WholeSnapshot>,
    /// The time until which further failed downloads are not logged.
    quiet_until: Instant,
}

impl SnapshotTransfers {
    fn may_log_failure(&mut self, now: Instant) -> bool {
        let is_due = self.quiet_until <= now;
        if is_due {
            self.quiet_until = now.plus_ms(FAILURE_LOG_INTERVAL_MS);
        }
        is_due
    }

    pub(super) fn on_chunk_received(&mut self, piece: Bytes) {
        self.received_chunk = piece;
    }

    /// Holds a complete snapshot that is about to replace the log.
    pub(super) fn on_download_complete(&mut self, whole: WholeSnapshot) {
        self.downloaded_snapshot = Some(whole);
    }

    pub(super) fn has_partial_download(&self) -> bool {
        self.has_partial_download
    }

    /// Pins a snapshot for a while because a backup is reading it.
    pub(super) fn pin_for_backup(&mut self, now: Now, id: OffsetAndEpoch) {
        self.pin_snapshot(now, id, REPLICA_IDLE_TIMEOUT_MS);
    }

    fn pin_snapshot(&mut self, now: Now, id: OffsetAndEpoch, ms: u64) {
        self.recently_served_snapshots
            .retain(|(other, until)| *other != id && now.instant < *until);
        self.recently_served_snapshots
            .push((id, now.instant.plus_ms(ms)));
    }

    /// Returns the snapshots that are pinned by other replicas or backups.
    pub(super) fn pinned_snapshots(&self, now: Now) -> impl Iterator<Item = OffsetAndEpoch> {
        let current = self
            .recently_served_snapshots
            .iter()
            .filter(move |(_, until)| now.instant < *until);
        current.map(|(id, _)| *id)
    }
}

impl Replica {
    /// Removes the partial file of a download that the Raft core has abandoned.
    pub(super) fn remove_abandoned_download(&mut self) {
        if self.snapshot_transfers.has_partial_download && self.raft.loading_snapshot().is_none() {
            self.snapshot_transfers.has_partial_download = false;
            self.snapshot_transfers.download = None;
            let dir = self.segment_index.dir().to_path_buf();
            self.start_file_task(FileOperation::RemoveDownload(dir));
        }
    }

    /// Starts reading a snapshot chunk to answer a FetchSnapshot request.
    pub(super) fn respond_to_fetch_snapshot(
        &mut self,
        now: Now,
        token: RequestToken,
        response: FetchSnapshotResponse,
        max_bytes: i32,
    ) {
        let mut stored = self.snapshots.stored_snapshots().iter();
        let info = stored.find(|info| info.id == response.id);
        let info = info.expect("the core knows what is stored");
        if !self.disk_reads.has_free_replica_slot(token) {
            return self.respond_with_snapshot_error(
                token,
                response,
                ErrorCode::UNKNOWN_SERVER_ERROR,
            );
        }
        let bytes_max = usize::try_from(max_bytes).unwrap_or(0).max(1);
        let bytes_max = self.catch_up.allowed_read_bytes(now.instant, bytes_max);
        let position = u64::try_from(response.position).unwrap_or(0);
        let is_last = position + bytes_max as u64 >= info.bytes;
        let until_ms = if is_last {
            SNAPSHOT_PIN_MS
        } else {
            REPLICA_IDLE_TIMEOUT_MS
        };
        self.snapshot_transfers.pin_snapshot(now, info.id, until_ms);
        let read = SnapshotRead::part(self.segment_index.dir(), info, position, bytes_max);
        let id = self.register_pending_read(PendingRead::Piece { token, response });
        self.start_throttled_read(now.instant, token, id, DiskRead::Snapshot(read));
    }

    pub(super) fn on_snapshot_chunk_read(
        &mut self,
        token: RequestToken,
        response: FetchSnapshotResponse,
        result: Result<Bytes, ReadError>,
    ) {
        match result {
            Ok(bytes) => {
                self.send_after_disk_read(token, CatchUpResponse::Snapshot(response), bytes);
            }
            Err(error) => {
                let error = self.on_snapshot_unreadable(error);
                self.respond_with_snapshot_error(token, response, error);
            }
        }
    }

    fn respond_with_snapshot_error(
        &mut self,
        token: RequestToken,
        mut response: FetchSnapshotResponse,
        error: ErrorCode,
    ) {
        response.error = error;
        self.emit_work(Work::Respond(
            token,
            Response::FetchSnapshot(response),
            Vec::new(),
        ));
    }

    /// Emits a task that writes the snapshot chunk just received.
    pub(super) fn store_snapshot_chunk(&mut self, id: OffsetAndEpoch, position: u64, size: u64) {
        let begun = self.snapshot_transfers.download.take();
        let download = match begun.filter(|one| one.id() == id && one.stored() == position) {
            Some(download) => download,
            None if position == 0 => Download::new(self.segment_index.dir(), id),
            None => panic!("a piece at byte {position} without those before it"),
        };
        if position == 0 {
            tracing::info!(
                end_offset = %id.offset,
                bytes = size,
                "loading a snapshot from the leader"
            );
        }
        self.snapshot_transfers.chunk_sequence += 1;
        self.snapshot_transfers.has_partial_download = true;
        self.disk_space.on_reservation_used();
        let store = ChunkWrite {
            chunk_sequence: self.snapshot_transfers.chunk_sequence,
            download,
            bytes: std::mem::take(&mut self.snapshot_transfers.received_chunk),
            snapshot_size_bytes: size,
            dir: self.segment_index.dir().to_path_buf(),
            producer_limits: self.snapshots.limits,
        };
        let piece = Piece(FileOperation::Store(Box::new(store)));
        self.emit_work(Work::Snapshot(SnapshotTask::Store(piece)));
    }

    pub(super) fn on_snapshot_chunk_stored(
        &mut self,
        now: Now,
        number: u64,
        download: Download,
        result: Result<Option<Box<WholeSnapshot>>, DownloadError>,
    ) {
        // Another leader has started to send a snapshot in the meantime.
        if number != self.snapshot_transfers.chunk_sequence {
            return;
        }
        let at = now.instant;
        let id = download.id();
        let stored = download.stored();
        match result {
            Ok(None) => {
                self.snapshot_transfers.download = Some(download);
                let out = &mut self.raft_outputs;
                self.raft.on_snapshot_stored(at, id, stored, out);
            }
            Ok(Some(whole)) => self.on_snapshot_downloaded(now, *whole),
            Err(error) => {
                if self.snapshot_transfers.may_log_failure(at) {
                    tracing::error!(
                        %error,
                        end_offset = %id.offset,
                        "cannot load the snapshot of the leader. The node retries automatically. \
                         If this error persists, check the disks of both nodes"
                    );
                }
                self.raft
                    .on_snapshot_refused(at, id, &mut self.raft_outputs);
            }
        }
        self.process_raft_outputs(now);
    }

    fn on_snapshot_downloaded(&mut self, now: Now, whole: WholeSnapshot) {
        let id = whole.info.id;
        let set = whole.info.voters.clone();
        let set = set.filter(|set| !set.voters.has_only_cleanup_policy());
        let voters = set.as_ref().map(|set| {
            let listener = &self.derived.voters.listener;
            voters_record(listener, set)
        });
        let said = whole.info.cluster_id.as_deref();
        let is_other = self
            .cluster_id()
            .is_some_and(|own| said.is_some_and(|id| id != own));
        if is_other || voters == Some(None) {
            if self.snapshot_transfers.may_log_failure(now.instant) {
                tracing::error!(
                    end_offset = %id.offset,
                    cluster_id = said,
                    "refused the snapshot of the leader: it comes from another cluster, or lists a \
                     voter without an address"
                );
            }
            let out = &mut self.raft_outputs;
            return self.raft.on_snapshot_refused(now.instant, id, out);
        }
        tracing::info!(end_offset = %id.offset, "loaded the snapshot of the leader");
        self.snapshot_transfers.has_partial_download = false;
        self.clear_snapshot_failures(now);
        self.reset_scrub_before_install(now, id);
        self.snapshot_transfers.on_download_complete(whole.clone());
        self.adopt_snapshot(whole);
        let out = &mut self.raft_outputs;
        self.raft
            .on_snapshot_loaded(now.instant, id, voters.flatten(), out);
    }

    /// Discards the log and restarts it at the end of the snapshot that was just stored.
    pub(super) fn replace_log_with_snapshot(
        &mut self,
        now: Now,
        at: OffsetAndEpoch,
        generation: Generation,
        names_voters: bool,
    ) {
        let loaded = self.snapshot_transfers.downloaded_snapshot.take();
        let loaded = loaded.filter(|whole| whole.info.id == at);
        let WholeSnapshot { info, producers } = loaded.expect("it was just loaded");
        self.log_tail.reset(at.offset);
        self.derived
            .on_log_replaced(now, at.offset, producers, info.voters.as_ref());
        self.snapshots.on_log_replaced(at.offset);
        self.report_snapshots_to_raft();

        self.emit_work(Work::Log(LogCommand::Replace {
            at,
            generation,
            names_voters,
        }));
    }
}

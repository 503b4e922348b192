//! Transfers snapshots between replicas.
//!
//! The leader serves FetchSnapshot requests in rate-limited chunks, and pins the snapshot while it
//! is being read. The follower passes each chunk to a worker thread for storage. Once the file is
//! complete, the follower checks its cluster id and voters, and the Raft core decides whether it
//! replaces the log.

use super::catch_up::DiskRead;
use super::snapshots::REPLICA_ACTIVE_MS;
use super::{PendingRead, Replica, voters_record};
use crate::now::Now;
use crate::work::Work;
use crate::work::snapshot_tasks::{FileWork, Piece, SnapshotTask, Store, WholeSnapshot};
use bytes::Bytes;
use quorate_raft::{
    ErrorCode, FetchSnapshotResponse, Generation, Instant, OffsetAndEpoch, RequestToken, Response,
};
use quorate_storage::{Download, DownloadError, LogCommand, ReadError, SnapshotRead};

/// How long a snapshot stays pinned after its last chunk, so that the follower can resume fetching
/// from its end.
const SNAPSHOT_PIN_MS: u64 = 3_000;

/// The state of outgoing and incoming snapshot transfers.
#[derive(Debug, Default)]
pub(super) struct Loading {
    /// Recently served snapshots, each with the time until which it and the following log are
    /// retained.
    served: Vec<(OffsetAndEpoch, Instant)>,
    /// The chunk from the FetchSnapshot response that is being processed.
    chunk: Bytes,
    download: Option<Download>,
    /// The sequence number of the latest chunk, used to ignore stale write results.
    chunk_sequence: u64,
    /// Whether a partial download may exist on disk.
    has_file: bool,
    /// The most recently completed snapshot, held until it replaces the log.
    loaded: Option<WholeSnapshot>,
}

impl Loading {
    pub(super) fn on_piece(&mut self, piece: Bytes) {
        self.chunk = piece;
    }

    /// Holds a complete snapshot that is about to replace the log.
    pub(super) fn on_download_complete(&mut self, whole: WholeSnapshot) {
        self.loaded = Some(whole);
    }

    pub(super) fn has_file(&self) -> bool {
        self.has_file
    }

    /// Pins a snapshot for a while because a backup is reading it.
    pub(super) fn pin_for_backup(&mut self, now: Now, id: OffsetAndEpoch) {
        self.keep_for(now, id, REPLICA_ACTIVE_MS);
    }

    fn keep_for(&mut self, now: Now, id: OffsetAndEpoch, ms: u64) {
        self.served
            .retain(|(other, until)| *other != id && now.instant < *until);
        self.served.push((id, now.instant.plus_ms(ms)));
    }

    /// Returns the snapshots that are pinned by other replicas or backups.
    pub(super) fn pinned_snapshots(&self, now: Now) -> impl Iterator<Item = OffsetAndEpoch> {
        let current = self
            .served
            .iter()
            .filter(move |(_, until)| now.instant < *until);
        current.map(|(id, _)| *id)
    }
}

impl Replica {
    /// Removes the partial file of a download that the Raft core has abandoned.
    pub(super) fn remove_abandoned_download(&mut self) {
        if self.loading.has_file && self.raft.loading_snapshot().is_none() {
            self.loading.has_file = false;
            self.loading.download = None;
            let dir = self.index.dir().to_path_buf();
            self.start_file_task(FileWork::RemoveDownload(dir));
        }
    }

    /// Starts reading a snapshot chunk to answer a FetchSnapshot request.
    pub(super) fn respond_snapshot(
        &mut self,
        now: Now,
        token: RequestToken,
        response: FetchSnapshotResponse,
        max_bytes: i32,
    ) {
        let mut stored = self.snapshots.stored().iter();
        let info = stored.find(|info| info.id == response.id);
        let info = info.expect("the core knows what is stored");
        if !self.reads.has_free_slot() {
            return self.respond_without_piece(token, response, ErrorCode::UNKNOWN_SERVER_ERROR);
        }
        let bytes_max = usize::try_from(max_bytes).unwrap_or(0).max(1);
        let bytes_max = self.catch_up.bytes_max(now.instant, bytes_max);
        let position = u64::try_from(response.position).unwrap_or(0);
        let is_last = position + bytes_max as u64 >= info.bytes;
        let until_ms = if is_last {
            SNAPSHOT_PIN_MS
        } else {
            REPLICA_ACTIVE_MS
        };
        self.loading.keep_for(now, info.id, until_ms);
        let read = SnapshotRead::part(self.index.dir(), info, position, bytes_max);
        let id = self.note_read(PendingRead::Piece { token, response });
        self.start_paced_read(now.instant, id, DiskRead::Snapshot(read));
    }

    pub(super) fn on_piece_read(
        &mut self,
        token: RequestToken,
        response: FetchSnapshotResponse,
        result: Result<Bytes, ReadError>,
    ) {
        match result {
            Ok(bytes) => {
                self.catch_up.on_sent(bytes.len());
                self.emit(Work::Respond(
                    token,
                    Response::FetchSnapshot(response),
                    vec![bytes],
                ));
            }
            Err(error) => {
                let error = self.on_snapshot_unreadable(error);
                self.respond_without_piece(token, response, error);
            }
        }
    }

    fn respond_without_piece(
        &mut self,
        token: RequestToken,
        mut response: FetchSnapshotResponse,
        error: ErrorCode,
    ) {
        response.error = error;
        self.emit(Work::Respond(
            token,
            Response::FetchSnapshot(response),
            Vec::new(),
        ));
    }

    /// Emits a task that writes the snapshot chunk just received.
    pub(super) fn store_chunk(&mut self, id: OffsetAndEpoch, position: u64, size: u64) {
        let begun = self.loading.download.take();
        let download = match begun.filter(|one| one.id() == id && one.stored() == position) {
            Some(download) => download,
            None if position == 0 => Download::new(self.index.dir(), id),
            None => panic!("a piece at byte {position} without those before it"),
        };
        if position == 0 {
            tracing::info!(
                end_offset = %id.offset,
                bytes = size,
                "loading a snapshot from the leader"
            );
        }
        self.loading.chunk_sequence += 1;
        self.loading.has_file = true;
        self.space.on_reservation_used();
        let store = Store {
            number: self.loading.chunk_sequence,
            download,
            bytes: std::mem::take(&mut self.loading.chunk),
            size,
            dir: self.index.dir().to_path_buf(),
            limits: self.snapshots.limits,
        };
        let piece = Piece(FileWork::Store(Box::new(store)));
        self.emit(Work::Snapshot(SnapshotTask::Store(piece)));
    }

    pub(super) fn on_piece_stored(
        &mut self,
        now: Now,
        number: u64,
        download: Download,
        result: Result<Option<Box<WholeSnapshot>>, DownloadError>,
    ) {
        // Another leader has started to send a snapshot in the meantime.
        if number != self.loading.chunk_sequence {
            return;
        }
        let at = now.instant;
        let id = download.id();
        let stored = download.stored();
        match result {
            Ok(None) => {
                self.loading.download = Some(download);
                let out = &mut self.outputs;
                self.raft.on_snapshot_stored(at, id, stored, out);
            }
            Ok(Some(whole)) => self.on_snapshot_whole(now, *whole),
            Err(error) => {
                tracing::error!(
                    %error,
                    end_offset = %id.offset,
                    "cannot load the snapshot of the leader. The node retries automatically. If \
                     this error persists, check the disks of both nodes"
                );
                self.raft.on_snapshot_refused(at, id, &mut self.outputs);
            }
        }
        self.process_outputs(now);
    }

    fn on_snapshot_whole(&mut self, now: Now, whole: WholeSnapshot) {
        let id = whole.info.id;
        let set = whole.info.voters.clone();
        let set = set.filter(|set| !set.voters.is_only_policy());
        let voters = set.as_ref().map(|set| {
            let listener = &self.derived.voters.listener;
            voters_record(listener, set)
        });
        let said = whole.info.cluster_id.as_deref();
        let is_other = self
            .cluster_id()
            .is_some_and(|own| said.is_some_and(|id| id != own));
        if is_other || voters == Some(None) {
            tracing::error!(
                end_offset = %id.offset,
                cluster_id = said,
                "refused the snapshot of the leader: it comes from another cluster, or lists a \
                 voter without an address"
            );
            let out = &mut self.outputs;
            return self.raft.on_snapshot_refused(now.instant, id, out);
        }
        tracing::info!(end_offset = %id.offset, "loaded the snapshot of the leader");
        self.loading.has_file = false;
        self.forget_snapshot_failures(now);
        self.before_loaded_snapshot(now, id);
        self.loading.on_download_complete(whole.clone());
        self.adopt_snapshot(whole);
        let out = &mut self.outputs;
        self.raft
            .on_snapshot_loaded(now.instant, id, voters.flatten(), out);
    }

    /// Discards the log and restarts it at the end of the snapshot that was just stored.
    pub(super) fn replace_log(
        &mut self,
        now: Now,
        at: OffsetAndEpoch,
        generation: Generation,
        names_voters: bool,
    ) {
        let loaded = self.loading.loaded.take();
        let loaded = loaded.filter(|whole| whole.info.id == at);
        let WholeSnapshot { info, producers } = loaded.expect("it was just loaded");
        self.tail.reset(at.offset);
        self.derived
            .on_replace(now, at.offset, producers, info.voters.as_ref());
        self.snapshots.on_replace(at.offset);
        self.report_snapshots();

        self.emit(Work::Log(LogCommand::Replace {
            at,
            generation,
            names_voters,
        }));
    }
}

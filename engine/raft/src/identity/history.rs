//! The history id, which all replicas of a log share and no other log has.
//!
//! Offsets and epochs identify a record only within one history. Reformatting the first voter
//! starts a second history with the same offsets, epochs and cluster id.
//!
//! A history never gets two ids, because only these replicas generate one:
//!
//! - **A sole voter** whose log is empty or holds only a backup generates the id at startup. So a
//!   crash cannot leave it with records but no id, and it never adopts another quorum's id.
//! - **The first leader**, elected with such a log, generates the id when its first record is
//!   committed. No later leader has an empty log.
//! - **Any other leader** adopts the id of a replica whose log matches its own, or generates one
//!   after every voter has reported in its epoch that it has none. This is how a log that Kafka or
//!   release 0.2.0 has created gets an id.
//!
//! A leader persists a new id before announcing it, and followers adopt their leader's id. The id
//! is not a log record, so Kafka nodes never see it. If it were a record, they would drop it from
//! their snapshots, and a later leader would generate a second id. Logs without an id are
//! distinguished by the checksum of their first batch and by their [`LogLineage`].
//!
//! The history file also stores:
//!
//! - The offset known to be committed. No leader, with or without an id, can make the replica
//!   truncate below it.
//! - The epoch in which the log was last empty under a leader. A wiped voter may reuse its
//!   directory id and fetch old records that list it as the only voter. It must not become leader
//!   because of them.

use crate::identity::gap::RestoreGapState;
use crate::identity::stamp::{FirstBatchFingerprint, LogLineage, SenderMetadata};
use crate::message::FetchResponse;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use quorate_types::{Epoch, HistoryId, Instant, Offset};

/// The minimum interval between writes of the committed offset, and between retries of a failed
/// write.
const WRITE_INTERVAL_MS: u64 = 1_000;

/// The highest offset at which the first leader's initial control records can end.
pub const BOOTSTRAP_RECORDS_END_MAX: Offset = Offset(3);

/// The persisted identity of a log: the `quorate-history` file, the bootstrap marker files and the
/// quorum name file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredHistory {
    /// The identifier that all replicas of the log share.
    pub history_id: HistoryId,
    /// The epoch at which a restored or recovered log starts, or 0 if the log started empty.
    pub restore_epoch: Epoch,
    /// All records before this offset are committed, and durable on this disk.
    pub committed_offset: Offset,
    /// The epoch in which this replica, with an empty log, joined other voters. 0 if it never did.
    pub joined_epoch: Epoch,
    /// Whether the node formatted its own data directory, and no quorum has accepted that directory
    /// as a member yet.
    pub awaits_quorum_admission: bool,
    /// Whether the quorum existed before this directory, which therefore must never bootstrap one.
    pub has_seen_existing_quorum: bool,
    /// Whether the empty directory was started in order to join an existing quorum. Later
    /// configuration changes do not reset this.
    pub joins_existing_quorum: bool,
    /// The hash of the quorum's name; 0 for none.
    pub quorum_name_hash: u64,
    /// The progress in choosing the [offset gap](crate#offset-gap) after a restore.
    pub restore_gap: RestoreGapState,
}

impl StoredHistory {
    /// Returns the fields that must be durable before the log accepts records.
    fn quorum_join_fields(&self) -> (Epoch, [bool; 3], RestoreGapState) {
        let marks = [
            self.awaits_quorum_admission,
            self.has_seen_existing_quorum,
            self.joins_existing_quorum,
        ];
        (self.joined_epoch, marks, self.restore_gap)
    }
}

/// A write of the [history files](crate#history-files) that the driver must perform, and then
/// report with [`Raft::on_history_written`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryWrite {
    /// The new content of `quorate-history`.
    pub content: StoredHistory,
    /// Whether the write must be fsynced. An update of only the committed offset rarely is.
    pub needs_fsync: bool,
    /// The [log version](crate#log-version) to persist in the data directory, if it must be raised.
    pub log_version: Option<u8>,
}

/// The in-memory values of [`StoredHistory`], the log's persisted identity. The flags about
/// creating or joining a quorum are kept in `Bootstrap` instead.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InMemoryLogIdentity {
    pub(crate) history_id: HistoryId,
    pub(crate) restore_epoch: Epoch,
    committed_offset: Offset,
    joined_epoch: Epoch,
    pub(crate) quorum_name_hash: u64,
    pub(crate) restore_gap: RestoreGapState,
}

/// The identity of the local log, and the state of its persistence.
#[derive(Debug, Default)]
pub(crate) struct LogIdentityTracker {
    /// The random id to use if this replica has to generate the [history id](crate#history-id).
    pregenerated_history_id: u64,
    pub(crate) current_identity: InMemoryLogIdentity,
    persisted_identity: StoredHistory,
    write_in_flight: Option<HistoryWrite>,
    /// The earliest time for the next non-urgent write, or for any write after a failure.
    next_write_at: Instant,
    has_write_failed: bool,
    /// Whether the leader's latest Fetch response said that it is about to choose the
    /// [history id](crate#history-id).
    is_leader_choosing_id: bool,
    /// Whether this replica generated the current [history id](crate#history-id) and has not
    /// persisted it yet.
    has_unstored_id: bool,
    /// Whether this process began the log as its first leader or sole voter, instead of continuing
    /// an existing log.
    has_created_log: bool,
    /// Whether this replica has led other voters since startup.
    has_led_other_voters: bool,
    /// Epoch of the last record when this replica was last elected.
    pub(crate) last_epoch_at_election: Epoch,
    /// Epoch and checksum of the batch at offset 0.
    first_batch_fingerprint: Option<(Epoch, u32)>,
    /// The time of day in ms since 1970, and when it was read.
    pub(crate) wall_clock: Option<(Instant, i64)>,
}

impl LogIdentityTracker {
    /// Returns the [history id](crate#history-id) to send to peers. A newly generated id is
    /// withheld until it is durable.
    pub(crate) fn announced_id(&self) -> HistoryId {
        if self.has_unstored_id {
            self.persisted_identity.history_id
        } else {
            self.current_identity.history_id
        }
    }

    pub(crate) fn has_created_log(&self) -> bool {
        self.has_created_log
    }

    pub(crate) fn restore_epoch(&self) -> Epoch {
        self.current_identity.restore_epoch
    }

    pub(crate) fn stored_restore_gap(&self) -> RestoreGapState {
        self.persisted_identity.restore_gap
    }

    /// Returns the contents of the [history files](crate#history-files) as last written.
    pub(crate) fn persisted_identity(&self) -> &StoredHistory {
        &self.persisted_identity
    }

    fn lacks_id(&self) -> bool {
        self.current_identity.history_id.id == 0
            && self.current_identity.restore_gap == RestoreGapState::Settled
    }
}

impl Raft {
    /// Loads the log's stored identity.
    ///
    /// `log_version` is the version stored in the directory. `random` must be unique to this run of
    /// the process.
    pub(crate) fn load_history(&mut self, stored: StoredHistory, log_version: u8, random: u64) {
        self.log_identity.pregenerated_history_id = random.max(1);
        self.log_identity.persisted_identity = stored;
        self.bootstrap.load(&stored);
        self.log_identity.current_identity = InMemoryLogIdentity {
            history_id: stored.history_id,
            restore_epoch: stored.restore_epoch,
            // The log may have been replaced by an older copy.
            committed_offset: stored.committed_offset.min(self.log.end()),
            joined_epoch: stored.joined_epoch,
            quorum_name_hash: stored.quorum_name_hash,
            restore_gap: stored.restore_gap,
        };
        // Kafka and release 0.2.0 store no committed offset. If clients have appended, the first
        // batch is most likely committed, so a leader with a different first batch has a different
        // history.
        let has_appends = self.log.end() > BOOTSTRAP_RECORDS_END_MAX;
        if stored == StoredHistory::default() && self.is_log_without_joined_epoch() && has_appends {
            self.log_identity.current_identity.committed_offset = Offset(1);
        }
        self.log_versions.stored_version = log_version;
        let is_new = self.is_creating_new_log() || self.is_log_empty_or_backup_only();
        if self.is_only_voter()
            && is_new
            && !self.must_wait_before_bootstrap()
            && self.log_identity.lacks_id()
        {
            self.log_identity.has_created_log = true;
            self.generate_history_id();
        }
    }

    /// Records the epoch and checksum of the batch at offset 0. Call this at startup, and whenever
    /// that batch is appended.
    pub fn set_first_batch_fingerprint(&mut self, epoch: Epoch, crc: u32) {
        self.log_identity.first_batch_fingerprint = Some((epoch, crc));
    }

    pub(crate) fn first_batch_fingerprint(&self) -> Option<FirstBatchFingerprint> {
        let first = self
            .log
            .epochs()
            .first()
            .filter(|first| first.start_offset == Offset(0));
        let (epoch, crc) = self.log_identity.first_batch_fingerprint?;
        let is_committed = self.known_committed_offset() > Offset(0);
        let is_present =
            first.is_some_and(|first| first.epoch == epoch) && self.log.end() > Offset(0);
        is_present.then_some(FirstBatchFingerprint {
            epoch,
            crc,
            is_committed,
        })
    }

    pub(crate) fn log_lineage(&self) -> LogLineage {
        let is_set = |epoch: &Epoch| *epoch > Epoch(0);
        if self.log_identity.current_identity.history_id.is_known() {
            let is_alone = self.is_only_voter() && !self.is_sole_voter_in_stale_set();
            let record = self.voters.latest_record().filter(|_| is_alone);
            return LogLineage {
                restore_epoch: Some(self.log_identity.current_identity.restore_epoch)
                    .filter(is_set),
                sole_voter_since_offset: record.map(|record| record.offset),
                ..LogLineage::default()
            };
        }
        let snapshot = self.newest_snapshot().unwrap_or(self.log_start());
        let committed = self.known_committed_offset().max(snapshot.offset);
        let record = self
            .voters
            .last_record_before_offset(committed)
            .filter(|_| committed > Offset(0));
        let several = record.filter(|record| record.voters.voters().len() > 1);
        LogLineage {
            last_epoch: Some(self.log.last_epoch()).filter(is_set),
            multi_voter_record_offset: several.map(|record| record.offset),
            ..LogLineage::default()
        }
    }

    /// Returns whether the log is empty or has no records beyond a restored backup.
    pub(crate) fn is_log_empty_or_backup_only(&self) -> bool {
        self.log.last_epoch() <= self.log_identity.restore_epoch()
    }

    /// Returns the log's current identity and the bootstrap flags in the form in which they are
    /// persisted.
    #[inline]
    fn history_to_store(&self) -> StoredHistory {
        let current = &self.log_identity.current_identity;
        StoredHistory {
            history_id: current.history_id,
            restore_epoch: current.restore_epoch,
            committed_offset: current.committed_offset,
            joined_epoch: current.joined_epoch,
            awaits_quorum_admission: self.bootstrap.needs_not_admitted_marker_file(),
            has_seen_existing_quorum: self.bootstrap.needs_joined_marker_file(),
            joins_existing_quorum: self.bootstrap.joins_existing_quorum(),
            quorum_name_hash: current.quorum_name_hash,
            restore_gap: current.restore_gap,
        }
    }

    fn generate_history_id(&mut self) {
        self.log_identity.current_identity.history_id.id =
            self.log_identity.pregenerated_history_id;
        self.log_identity.has_unstored_id = true;
    }

    /// Calls `store` if startup has produced either of these, which must be persisted first:
    ///
    /// - A newly generated id for the log.
    /// - The marker file which says that no quorum has accepted this data directory yet.
    ///
    /// A failed write is requested again later.
    pub(crate) fn store_history_at_startup(
        &mut self,
        now: Instant,
        store: impl FnOnce(&HistoryWrite) -> bool,
    ) {
        if (self.log_identity.has_unstored_id || self.must_store_not_admitted_marker())
            && let Some(write) = self.next_history_write(now)
        {
            self.on_history_written(now, store(&write));
        }
    }

    /// Returns the identifier that all replicas of this log share, as far as it is known.
    #[must_use]
    pub fn history_id(&self) -> HistoryId {
        self.log_identity.announced_id()
    }

    /// Returns the offset below which all records are known to be committed. Unlike the high
    /// watermark, it survives restarts.
    #[must_use]
    pub fn known_committed_offset(&self) -> Offset {
        let noted = self.log_identity.current_identity.committed_offset;
        let is_forgotten = self.has_planted_bug(Mutant::HistoryIgnored);
        let noted = if is_forgotten { Offset(0) } else { noted };
        noted.max(self.committed_offset.unwrap_or_default())
    }

    pub(crate) fn is_creating_new_log(&self) -> bool {
        let history = &self.log_identity;
        let is_founder = matches!(self.state, State::Leader(_))
            && history.last_epoch_at_election <= history.current_identity.restore_epoch;
        history.has_unstored_id || history.lacks_id() && is_founder
    }

    /// Returns whether this process created a new quorum and has always been its only voter. The
    /// log must have started empty or from the backup with id `origin`.
    pub(crate) fn bootstrapped_as_sole_voter(&self, origin: u64) -> bool {
        let has_started_history = self.log_identity.has_created_log || self.is_creating_new_log();
        has_started_history
            && [0, origin].contains(
                &self
                    .log_identity
                    .current_identity
                    .history_id
                    .restore_origin_id,
            )
            && !self.log_identity.has_led_other_voters
            && self.other_voters().next().is_none()
    }

    /// Gives a leader's log a [history id](crate#history-id) if it has none, by adopting a
    /// replica's id or generating one when that is safe.
    pub(crate) fn maybe_assign_history_id(&mut self, now: Instant) {
        self.maybe_store_quorum_name();
        let State::Leader(leader) = &self.state else {
            return;
        };
        self.log_identity.has_led_other_voters |= !leader.voters.is_empty();
        let Some(committed) = leader
            .high_watermark
            .filter(|_| self.log_identity.lacks_id())
        else {
            return;
        };
        // An id excludes all unadmitted directories from the bootstrap, so the initial voters
        // record must be committed first.
        if self.took_part_in_bootstrap() && self.awaits_admission_after_commit(committed) {
            return;
        }
        self.log_identity.has_created_log = self.is_creating_new_log();
        if !self.log_identity.has_created_log {
            let replicas = leader
                .voters
                .values()
                .chain(leader.observers.iter_active(now));
            let mut histories = replicas.filter_map(|one| Some(one.sender_metadata?.history_id));
            if let Some(named) = histories.find(|history| history.id != 0) {
                self.log_identity.current_identity.history_id = named;
                return;
            }
            // Observers may know an id that all voters have lost. They need time to find a leader.
            let has_waited = now.ms_since(leader.leading_since) >= self.config.fetch_timeout_ms;
            let all_lack_it = leader.voters.values().all(is_known_to_lack_history_id);
            if !all_lack_it || !has_waited {
                return;
            }
        }
        self.generate_history_id();
        self.maybe_store_quorum_name();
    }

    /// Returns whether this replica appears to be the only voter, but only according to a voter set
    /// from before it joined the quorum. That outdated set refers to this node with an earlier
    /// disk.
    pub(crate) fn is_sole_voter_in_stale_set(&self) -> bool {
        let joined = self.log_identity.current_identity.joined_epoch;
        let is_past = if self.has_voters_in_log() {
            self.log.last_epoch() < joined
        } else {
            self.bootstrap.formats_own_directory() && joined > Epoch(0)
        };
        is_past && self.is_only_voter()
    }

    /// Returns whether the log was created by Kafka or by release 0.2.0, which do not store the
    /// epoch in which the replica joined its quorum.
    ///
    /// Returns `false` if no quorum has accepted the data directory yet. There the epoch can also
    /// be missing because the quorum's first leader crashed before storing it.
    pub(crate) fn is_log_without_joined_epoch(&self) -> bool {
        let InMemoryLogIdentity {
            history_id,
            joined_epoch,
            ..
        } = self.log_identity.current_identity;
        !self.bootstrap.needs_not_admitted_marker_file()
            && self.log.last_epoch() > Epoch(0)
            && (joined_epoch, history_id.restore_origin_id) == (Epoch(0), 0)
    }

    /// Recovers `joined_epoch` for a first leader that crashed before storing it. Otherwise its log
    /// would later appear to come from Kafka or release 0.2.0, and would be exempt from the quorum
    /// name check.
    pub(crate) fn recover_joined_epoch(&mut self) {
        let first = self.log.epochs().first().map(|first| first.epoch);
        let has_others = !self.is_only_voter();
        let stored = &mut self.log_identity.current_identity;
        let is_lost = (stored.joined_epoch, stored.history_id.restore_origin_id) == (Epoch(0), 0);
        if self.bootstrap.needs_not_admitted_marker_file() && is_lost && has_others {
            stored.joined_epoch = first.unwrap_or_default();
        }
    }

    /// Records the current epoch as the one in which this replica joined its quorum, if the log is
    /// empty. Returns whether the log may accept records.
    ///
    /// The log may do so once that epoch is durable. A node that formatted its own directory and
    /// has no records must also have persisted its bootstrap state.
    pub(crate) fn record_joined_epoch(&mut self) -> bool {
        if self.log.end() == Offset(0) {
            self.log_identity.current_identity.joined_epoch = self.epoch();
        }
        let LogIdentityTracker {
            current_identity,
            persisted_identity,
            ..
        } = &self.log_identity;
        if self.must_wait_before_bootstrap() {
            self.history_to_store().quorum_join_fields() == persisted_identity.quorum_join_fields()
        } else {
            current_identity.joined_epoch == persisted_identity.joined_epoch
        }
    }

    /// Adopts the [history id](crate#history-id), quorum name and requested log format version from
    /// the leader's Fetch response. The id is not adopted if the logs diverge.
    pub(crate) fn adopt_leader_metadata(
        &mut self,
        response: &FetchResponse,
        stamp: Option<&SenderMetadata>,
    ) {
        self.log_identity.is_leader_choosing_id = stamp.is_some_and(|stamp| stamp.is_bootstrapping);
        let Some(stamp) = stamp else {
            return;
        };
        if self.log_identity.lacks_id() && stamp.history_id.id != 0 && response.diverging.is_none()
        {
            self.log_identity.current_identity.history_id = stamp.history_id;
        }
        if self.log_identity.current_identity.quorum_name_hash == 0 {
            self.log_identity.current_identity.quorum_name_hash =
                stamp.quorum_name_hashes.stored_hash;
        }
        self.on_log_version_requested(stamp.requested_log_version);
    }

    /// Returns whether this replica expects a [history id](crate#history-id) that is not durable
    /// yet.
    ///
    /// After a restart in this state, the replica could not tell empty nodes that their quorum
    /// exists. A quorum that gets no id, for example under a Kafka leader, is never in this state.
    #[must_use]
    pub fn is_storing_history_id(&self) -> bool {
        let history = &self.log_identity;
        let expects_id = history.current_identity.history_id.id != 0
            || self.is_creating_new_log()
            || history.is_leader_choosing_id && matches!(self.state, State::Follower(_));
        history.persisted_identity.history_id.id == 0 && expects_id
    }

    /// Returns the next write of the [history files](crate#history-files), if one is due and none
    /// is in flight. Call this after each event loop iteration.
    pub fn next_history_write(&mut self, now: Instant) -> Option<HistoryWrite> {
        if self.history_write_deadline()? > now {
            return None;
        }
        self.log_identity.write_in_flight = self.pending_history_write();
        self.log_identity.write_in_flight
    }

    /// Returns the time at which [`Raft::next_history_write`] will return a write.
    #[must_use]
    pub fn history_write_deadline(&self) -> Option<Instant> {
        if self.log_identity.write_in_flight.is_some() {
            return None;
        }
        let write = self.pending_history_write()?;
        let is_urgent = write.needs_fsync
            || write.log_version.is_some()
            || self.is_second_voter_newly_committed(write.content.committed_offset);
        if is_urgent && !self.log_identity.has_write_failed {
            Some(Instant(0))
        } else {
            Some(self.log_identity.next_write_at)
        }
    }

    /// Returns the write that would bring the [history files](crate#history-files) up to date, even
    /// if it is not due yet. A node performs it last when shutting down.
    #[must_use]
    pub fn pending_history_write(&self) -> Option<HistoryWrite> {
        let history = &self.log_identity;
        if self.has_storage_failed {
            return None;
        }
        let durable = self
            .committed_offset
            .unwrap_or_default()
            .min(self.log.flushed_offset());
        let durable = if self.log.is_truncating() {
            Offset(0)
        } else {
            durable
        };
        let content = StoredHistory {
            committed_offset: history.current_identity.committed_offset.max(durable),
            awaits_quorum_admission: self.awaits_admission_after_commit(durable),
            ..self.history_to_store()
        };
        let log_version = self.log_version_to_persist();
        (content != history.persisted_identity || log_version.is_some()).then(|| HistoryWrite {
            content,
            needs_fsync: (content.history_id, content.quorum_name_hash)
                != (
                    history.persisted_identity.history_id,
                    history.persisted_identity.quorum_name_hash,
                )
                || content.quorum_join_fields() != history.persisted_identity.quorum_join_fields()
                || self.is_first_commit_since_startup(content.committed_offset),
            log_version,
        })
    }

    /// Reports that the [history write](crate#history-files) in flight has completed. A failed
    /// write is requested again later.
    ///
    /// # Panics
    /// Panics if no write is in flight.
    pub fn on_history_written(&mut self, now: Instant, has_succeeded: bool) {
        let history = &mut self.log_identity;
        let write = history
            .write_in_flight
            .take()
            .expect("a write is in flight");
        history.next_write_at = now.plus_ms(WRITE_INTERVAL_MS);
        history.has_write_failed = !has_succeeded;
        if has_succeeded {
            history.persisted_identity = write.content;
            history.current_identity.committed_offset = write.content.committed_offset;
            self.bootstrap.on_markers_written(&write.content);
            history.has_unstored_id &=
                write.content.history_id != history.current_identity.history_id;
            self.log_versions.stored_version = write
                .log_version
                .unwrap_or(self.log_versions.stored_version);
        }
    }
}

/// Returns whether a voter definitely has no [history id](crate#history-id) and is not about to
/// generate one.
///
/// Kafka nodes send no metadata, and never have the id.
fn is_known_to_lack_history_id(voter: &Progress) -> bool {
    let lacks_id = |stamp: SenderMetadata| !stamp.is_bootstrapping && stamp.history_id.id == 0;
    voter.flushed_end_offset.is_some() && voter.sender_metadata.is_none_or(lacks_id)
}

//! The history of a log: an id that all its replicas share, and that no other log has.
//!
//! Offsets and epochs identify a record only within one history. Whoever formats a first voter
//! again begins a second one, with the same numbers and the same cluster id.
//!
//! One history never gets two ids, because only these replicas draw one:
//!
//! - **An only voter** with an empty log, or with nothing but a backup, draws at its start. So no
//!   crash leaves it with records and without an id, and it never takes the id of another quorum.
//! - **The founder** was elected with an empty log, or with nothing but a backup. It draws when
//!   its first record is committed. No later leader has an empty log.
//! - **Any other leader** draws when every voter has said in its epoch that it has no id. It takes
//!   the id of any replica whose log continues its own. So a log of an older release gets its id.
//!
//! A leader stores a drawn id before it names it. Followers take the id of their leader. The id is
//! no record of the log, so older releases and Kafka's nodes never see it.
//!
//! The checksum of its first batch and its [`Landmarks`] tell a log without an id from others.
//!
//! The file of the id keeps how much of the log is known to be committed. No leader makes a replica
//! truncate that, also one without an id.
//!
//! It also keeps the epoch in which the log was last empty under a leader. An emptied voter may get
//! its old directory id again, and fetch a past in which it was the only voter. It must not lead.

use crate::identity::founding::Founding;
use crate::identity::gap::Gap;
use crate::identity::stamp::{FirstBatch, Landmarks, Stamp};
use crate::message::FetchResponse;
use crate::mutant::Mutant;
use crate::raft::{Raft, State};
use crate::replication::progress::Progress;
use crate::types::{Epoch, Instant, Offset};

/// The committed offset is written at most this often, and a full disk is tried again.
const WRITE_INTERVAL_MS: u64 = 1_000;

/// The control records of the first leader end here at the latest.
#[doc(hidden)]
pub const FIRST_LEADER_END: Offset = Offset(3);

/// Names a history.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryId {
    /// The backup or the recovery that the history began with; 0 if it began with an empty log.
    pub origin: u64,
    /// Drawn at random by a leader; 0 while the replica does not know it.
    pub id: u64,
}

impl HistoryId {
    /// Whether this says anything.
    #[must_use]
    pub fn is_known(&self) -> bool {
        *self != Self::default()
    }
}

/// The file `quorate-history`, the empty files that mark a directory for `founding`, and the
/// file of the quorum's name.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredHistory {
    /// The history of the log.
    pub history: HistoryId,
    /// Epoch of the last record that the history began with; 0 if it began with an empty log.
    pub origin_epoch: Epoch,
    /// All records before this offset are committed, and durable on this disk.
    pub committed: Offset,
    /// The epoch in which the empty log got its first records beside other voters; else 0.
    pub joined_epoch: Epoch,
    /// The directory has formatted itself, and no quorum has taken it in yet.
    pub is_newcomer: bool,
    /// Its quorum is older than the directory, so it never begins one.
    pub knows_of_quorum: bool,
    /// It was started as a node that joins, whatever its configuration says later.
    pub is_joiner: bool,
    /// The hash of the quorum's name; 0 for none.
    pub name: u64,
    /// How far a restored log has come with the gap after its backup.
    pub gap: Gap,
}

impl StoredHistory {
    /// The part that must be durable before the log takes records.
    fn standing(&self) -> (Epoch, [bool; 3], Gap) {
        let marks = [self.is_newcomer, self.knows_of_quorum, self.is_joiner];
        (self.joined_epoch, marks, self.gap)
    }
}

/// A write that the driver must do. It reports the end by [`Raft::on_history_written`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryWrite {
    /// The new content of `quorate-history`.
    pub content: StoredHistory,
    /// More changes than the committed offset, which needs no fsync.
    pub needs_fsync: bool,
    /// The directory must have this log version, durably.
    pub log_version: Option<u8>,
}

/// The history as this replica knows it.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The id for a history that this replica names; 0: it takes no part in histories.
    fresh_id: u64,
    pub(crate) current: StoredHistory,
    written: StoredHistory,
    writing: Option<HistoryWrite>,
    /// No write without an fsync begins before this time, and none at all after a failed one.
    pause_ends: Instant,
    has_failed: bool,
    /// This replica has drawn the current id, and has not stored it yet.
    is_drawing: bool,
    /// This process has begun the history.
    has_founded: bool,
    /// This replica has led other voters since its start.
    has_led_others: bool,
    /// Epoch of the last record when this replica was last elected.
    pub(crate) elected_after: Epoch,
    /// Epoch and checksum of the batch at offset 0.
    first_batch: Option<(Epoch, u32)>,
    /// The stamp of the message that is handled.
    pub(crate) incoming: Option<Stamp>,
    /// The time of day in ms since 1970, and when it was read.
    pub(crate) wall_clock: Option<(Instant, i64)>,
}

impl History {
    pub(crate) fn is_active(&self) -> bool {
        self.fresh_id != 0
    }

    /// The history that this replica may name to others.
    pub(crate) fn announced(&self) -> HistoryId {
        match self.is_drawing {
            true => self.written.history,
            false => self.current.history,
        }
    }

    pub(crate) fn has_founded(&self) -> bool {
        self.has_founded
    }

    pub(crate) fn origin_epoch(&self) -> Epoch {
        self.current.origin_epoch
    }

    pub(crate) fn stored_gap(&self) -> Gap {
        self.written.gap
    }

    /// Whether a restart would take this newcomer for a voter that an operator has formatted.
    pub(crate) fn is_unmarked(&self) -> bool {
        self.is_active() && self.current.is_newcomer && !self.written.is_newcomer
    }

    fn lacks_id(&self) -> bool {
        self.is_active() && self.current.history.id == 0 && self.current.gap == Gap::Settled
    }
}

impl Raft {
    /// Makes this replica tell histories apart, and take part in the gate for formats.
    /// `log_version`: that of the directory. `random`: any number that no other start has.
    #[doc(hidden)]
    pub fn know_history(&mut self, stored: StoredHistory, log_version: u8, random: u64) {
        self.history.fresh_id = random.max(1);
        self.history.written = stored;
        self.history.current = StoredHistory {
            // An older copy of the log may have taken the place of this one.
            committed: stored.committed.min(self.log.end()),
            ..stored
        };
        // An older release notes no committed offset. Its quorum has most likely had a first commit
        // if clients have appended, and then a leader with another first batch has another history.
        let has_appends = self.log.end() > FIRST_LEADER_END;
        if stored == StoredHistory::default() && self.began_under_older_release() && has_appends {
            self.history.current.committed = Offset(1);
        }
        self.formats.stored = log_version;
        let is_new = self.is_founding() || self.is_at_origin();
        if self.is_only_voter() && is_new && !self.listens_first() && self.history.lacks_id() {
            self.history.has_founded = true;
            self.draw_id();
        }
    }

    /// The log has a batch with this epoch and checksum at offset 0. Call it at the start, and for
    /// each such append.
    #[doc(hidden)]
    pub fn know_first_batch(&mut self, epoch: Epoch, crc: u32) {
        self.history.first_batch = Some((epoch, crc));
    }

    pub(crate) fn first_batch(&self) -> Option<FirstBatch> {
        let first = self
            .log
            .epochs()
            .first()
            .filter(|first| first.start_offset == Offset(0));
        let (epoch, crc) = self.history.first_batch?;
        let is_committed = self.known_committed() > Offset(0);
        let is_there =
            first.is_some_and(|first| first.epoch == epoch) && self.log.end() > Offset(0);
        is_there.then_some(FirstBatch {
            epoch,
            crc,
            is_committed,
        })
    }

    pub(crate) fn landmarks(&self) -> Landmarks {
        let is_set = |epoch: &Epoch| *epoch > Epoch(0);
        if self.history.current.history.is_known() {
            let is_alone = self.is_only_voter() && !self.is_only_voter_of_the_past();
            let record = self.voters.record().filter(|_| is_alone);
            return Landmarks {
                origin_epoch: Some(self.history.current.origin_epoch).filter(is_set),
                alone_since: record.map(|record| record.offset),
                ..Landmarks::default()
            };
        }
        let snapshot = self.newest_snapshot().unwrap_or(self.log_start());
        let committed = self.known_committed().max(snapshot.offset);
        let record = self
            .voters
            .record_before(committed)
            .filter(|_| committed > Offset(0));
        let several = record.filter(|record| record.voters.voters().len() > 1);
        Landmarks {
            last_epoch: Some(self.log.last_epoch()).filter(is_set),
            several_since: several.map(|record| record.offset),
            ..Landmarks::default()
        }
    }

    /// Whether the log is empty, or has no record beyond its backup.
    pub(crate) fn is_at_origin(&self) -> bool {
        self.log.last_epoch() <= self.history.origin_epoch()
    }

    fn draw_id(&mut self) {
        self.history.current.history.id = self.history.fresh_id;
        self.history.is_drawing = true;
    }

    /// Stores the id that [`Raft::know_history`] has drawn, or the mark of a newcomer. Call it
    /// before the first output is carried out. A write that fails is asked for again later.
    #[doc(hidden)]
    pub fn store_first_history(&mut self, now: Instant, store: impl FnOnce(&HistoryWrite) -> bool) {
        if (self.history.is_drawing || self.history.is_unmarked())
            && let Some(write) = self.next_history_write(now)
        {
            self.on_history_written(now, store(&write));
        }
    }

    /// The history of this log, as far as it is known.
    #[doc(hidden)]
    #[must_use]
    pub fn history(&self) -> HistoryId {
        self.history.announced()
    }

    /// All records before this offset are committed. It outlasts a restart, unlike the high
    /// watermark.
    #[doc(hidden)]
    #[must_use]
    pub fn known_committed(&self) -> Offset {
        let noted = self.history.current.committed;
        let is_forgotten = self.is_mutant(Mutant::HistoryIgnored);
        let noted = if is_forgotten { Offset(0) } else { noted };
        noted.max(self.committed.unwrap_or_default())
    }

    pub(crate) fn is_founding(&self) -> bool {
        let history = &self.history;
        let is_founder = matches!(self.state, State::Leader(_))
            && history.elected_after <= history.current.origin_epoch;
        history.is_drawing || history.lacks_id() && is_founder
    }

    /// Whether this process has begun a history on an empty log or on `origin`, and was always its
    /// only voter.
    pub(crate) fn is_lone_founder(&self, origin: u64) -> bool {
        let has_founded = self.history.has_founded || self.is_founding();
        has_founded
            && [0, origin].contains(&self.history.current.history.origin)
            && !self.history.has_led_others
            && self.other_voters().next().is_none()
    }

    /// A leader without an id takes that of a replica, or draws one as soon as it may.
    pub(crate) fn maybe_name_history(&mut self, now: Instant) {
        self.maybe_store_name();
        let State::Leader(leader) = &self.state else {
            return;
        };
        self.history.has_led_others |= !leader.voters.is_empty();
        let Some(committed) = leader.high_watermark.filter(|_| self.history.lacks_id()) else {
            return;
        };
        // An id bars all newcomers, so the record that names the founders must be safe first.
        if self.is_founder() && self.stays_newcomer(committed) {
            return;
        }
        self.history.has_founded = self.is_founding();
        if !self.history.has_founded {
            let replicas = leader.voters.values().chain(leader.observers.active(now));
            let mut histories = replicas.filter_map(|one| Some(one.stamp?.history));
            if let Some(named) = histories.find(|history| history.id != 0) {
                self.history.current.history = named;
                return;
            }
            // Observers may know an id that all voters have lost. They need time to find a leader.
            let has_waited = now.ms_since(leader.since) >= self.config.fetch_timeout_ms;
            let all_lack_it = leader.voters.values().all(surely_lacks_id);
            if !all_lack_it || !has_waited {
                return;
            }
        }
        self.draw_id();
        self.maybe_store_name();
    }

    /// Whether the log names this replica as the only voter, but in a past before it joined. That
    /// voter had another disk, and the quorum has gone on without it.
    pub(crate) fn is_only_voter_of_the_past(&self) -> bool {
        let joined = self.history.current.joined_epoch;
        let is_past = match self.has_voters_in_log() {
            true => self.log.last_epoch() < joined,
            false => self.founders.rule != Founding::Ordered && joined > Epoch(0),
        };
        is_past && self.is_only_voter()
    }

    /// Whether the first records of this log came from a release that stores no joined epoch. A
    /// first leader may crash before it has stored that epoch, but after its mark as a newcomer.
    pub(crate) fn began_under_older_release(&self) -> bool {
        let StoredHistory {
            history,
            joined_epoch,
            is_newcomer,
            ..
        } = self.history.current;
        self.history.is_active()
            && !is_newcomer
            && self.log.last_epoch() > Epoch(0)
            && (joined_epoch, history.origin) == (Epoch(0), 0)
    }

    /// Such a first leader notes the epoch at its next start. Otherwise it would look like an older
    /// release once it is no newcomer, and no name would keep it apart from other quorums.
    pub(crate) fn note_lost_joined_epoch(&mut self) {
        let first = self.log.epochs().first().map(|first| first.epoch);
        let has_others = !self.is_only_voter();
        let stored = &mut self.history.current;
        let is_lost = (stored.joined_epoch, stored.history.origin) == (Epoch(0), 0);
        if stored.is_newcomer && is_lost && has_others {
            stored.joined_epoch = first.unwrap_or_default();
        }
    }

    /// This replica has met a leader, or leads others. Whether it may take records: an empty log
    /// first stores the epoch in which it joins, and its marks.
    pub(crate) fn join_epoch(&mut self) -> bool {
        if self.history.is_active() && self.log.end() == Offset(0) {
            self.history.current.joined_epoch = self.epoch();
        }
        let History {
            current, written, ..
        } = &self.history;
        match self.listens_first() {
            true => current.standing() == written.standing(),
            false => current.joined_epoch == written.joined_epoch,
        }
    }

    /// The leader has served a Fetch. Its history is this replica's, unless their logs diverge.
    pub(crate) fn on_leader_stamp(&mut self, response: &FetchResponse) {
        let Some(stamp) = self.history.incoming else {
            return;
        };
        if self.history.lacks_id() && stamp.history.id != 0 && response.diverging.is_none() {
            self.history.current.history = stamp.history;
        }
        if self.history.current.name == 0 && self.history.is_active() {
            self.history.current.name = stamp.names.stored;
        }
        self.on_version_wanted(stamp.wanted_version);
    }

    /// The next write, if one is due and none is in flight. Ask after each turn.
    #[doc(hidden)]
    pub fn next_history_write(&mut self, now: Instant) -> Option<HistoryWrite> {
        if self.history_deadline()? > now {
            return None;
        }
        self.history.writing = self.pending_history_write();
        self.history.writing
    }

    /// When [`Raft::next_history_write`] has something.
    #[doc(hidden)]
    #[must_use]
    pub fn history_deadline(&self) -> Option<Instant> {
        if self.history.writing.is_some() {
            return None;
        }
        let write = self.pending_history_write()?;
        let is_urgent = write.needs_fsync || write.log_version.is_some();
        match is_urgent && !self.history.has_failed {
            true => Some(Instant(0)),
            false => Some(self.history.pause_ends),
        }
    }

    /// The write that would bring the disk up to date, due or not. A node that stops does it last.
    #[doc(hidden)]
    #[must_use]
    pub fn pending_history_write(&self) -> Option<HistoryWrite> {
        let history = &self.history;
        if !history.is_active() || self.has_storage_failed {
            return None;
        }
        let durable = self.committed.unwrap_or_default().min(self.log.flushed());
        let durable = if self.log.is_truncating() {
            Offset(0)
        } else {
            durable
        };
        let content = StoredHistory {
            committed: history.current.committed.max(durable),
            is_newcomer: self.stays_newcomer(durable),
            ..history.current
        };
        let log_version = self.unstored_version();
        (content != history.written || log_version.is_some()).then_some(HistoryWrite {
            content,
            needs_fsync: (content.history, content.name)
                != (history.written.history, history.written.name)
                || content.standing() != history.written.standing(),
            log_version,
        })
    }

    /// The write in flight has ended. One that failed is asked for again later.
    ///
    /// # Panics
    /// If no write is in flight.
    #[doc(hidden)]
    pub fn on_history_written(&mut self, now: Instant, has_succeeded: bool) {
        let history = &mut self.history;
        let write = history.writing.take().expect("a write is in flight");
        history.pause_ends = now.plus_ms(WRITE_INTERVAL_MS);
        history.has_failed = !has_succeeded;
        if has_succeeded {
            history.written = write.content;
            history.current.committed = write.content.committed;
            history.current.is_newcomer &= write.content.is_newcomer;
            history.is_drawing &= write.content.history != history.current.history;
            self.formats.stored = write.log_version.unwrap_or(self.formats.stored);
        }
    }
}

/// Whether a voter has no id and is not about to have one. An older release may have one on its
/// disk without knowing it. Kafka's nodes never have one.
fn surely_lacks_id(voter: &Progress) -> bool {
    let lacks_id = |stamp: Stamp| !stamp.is_older && !stamp.is_founding && stamp.history.id == 0;
    voter.end.is_some() && voter.stamp.is_none_or(lacks_id)
}

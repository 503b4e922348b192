//! Saves the ages of keys in the log, hands them to a successor, and voids them for renewals.
//! `crate::ttl` has the rules.
//!
//! A handover is a record too, but each voter keeps it only in memory. A process that has restarted
//! since cannot rule out that its disk was rolled back past a later renewal. For the same reason,
//! the first leader after a stop of all voters discards the saved ages. Only a sole voter trusts
//! them after a restart, because it has no other kind of leader change.

use super::Replica;
use crate::now::Now;
use crate::ttl::{AgeCollector, InheritedAges};
use quorate_format::AgesRecord;
use quorate_raft::{Epoch, Mutant, Offset, Role};
use quorate_storage::{AgeTable, SavedAges};

/// The most keys whose ages are collected in one loop iteration.
const KEYS_PER_STEP_MAX: usize = 16_384;

/// Ages that are being collected over several iterations.
struct Collection {
    is_handover: bool,
    collector: AgeCollector,
    next_offset: Offset,
    /// The positions of the keys that were renewed after the collection began.
    renewed: Vec<u64>,
}

/// The progress of a handover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Handover {
    /// There are no ages that this node could hand over.
    #[default]
    Needless,
    /// The leader must hand over the ages before it resigns.
    Owed,
    /// The leader is collecting the ages, and refuses renewals.
    Collecting,
    /// The record is appended, and the leader refuses renewals.
    Appended,
}

#[derive(Default)]
pub(super) struct AgeRecords {
    collection: Option<Collection>,
    handover: Handover,
    /// The reading of the TTL clock when the last save began.
    last_save_ms: u64,
    /// The epoch and the end of the newest record of ages that this node has appended.
    newest_record: Option<(Epoch, Offset)>,
    /// Whether this process has followed a leader, or has dealt with the saved ages as one.
    pub trusts_saved_ages: bool,
}

impl Replica {
    /// Returns the saved ages, unless they are from before a restore or a recovery.
    fn saved_ages(&self) -> SavedAges {
        let saved = &self.derived.replay.state().saved_ages;
        let holds = saved.history_id == self.raft.history_id().id;
        if holds {
            saved.clone()
        } else {
            SavedAges::default()
        }
    }

    /// Discards the saved ages if this leader is the first after a stop of all voters.
    pub(super) fn check_saved_ages(&mut self, now: Now) {
        if self.age_records.trusts_saved_ages {
            return;
        }
        self.age_records.trusts_saved_ages = match self.raft.role() {
            Role::Follower => self.raft.following().is_some_and(|own| own.has_fetched),
            Role::Leader if self.derived_state().is_some() => {
                self.raft.voters().len() == 1
                    || self.saved_ages().table.range_count() == 0
                    || self.append_ages(now, &SavedAges::default().to_record())
            }
            _ => false,
        };
    }

    /// Returns the ages with which a new schedule of this leader begins. It gets the handover only
    /// once, because a rebuilt index knows nothing of the renewals since.
    pub(super) fn inherit_ages(&mut self) -> InheritedAges {
        self.cancel_age_records();
        self.age_records.last_save_ms = 0;
        let epoch = self.raft.epoch();
        let handover = self.derived.handover.take_if(|(from, _)| *from < epoch);
        let handover = handover.filter(|(from, _)| from.0 + 1 == epoch.0);
        let ages = InheritedAges {
            saved: self.saved_ages().table,
            handed_over: AgeTable::new(&handover.unwrap_or_default().1),
        };
        if self.raft.has_planted_bug(Mutant::AgesRestart) {
            return InheritedAges::default();
        }
        ages
    }

    /// Returns the offset that must be committed before a renewal is confirmed, because a later
    /// leader could otherwise use an age from before the renewal.
    pub(crate) fn ages_record_end(&self) -> Offset {
        let newest = self.age_records.newest_record;
        let own = newest.filter(|(epoch, _)| *epoch == self.raft.epoch());
        own.map_or(Offset(0), |(_, end)| end)
    }

    /// Returns whether a stopping leader has yet to commit its handover.
    pub(crate) fn is_handover_pending(&self) -> bool {
        match self.age_records.handover {
            Handover::Needless => false,
            Handover::Owed | Handover::Collecting => true,
            Handover::Appended => self.raft.high_watermark() < Some(self.ages_record_end()),
        }
    }

    /// Returns whether this leader has begun to hand over the ages, and so must renew no key.
    pub(crate) fn has_begun_handover(&self) -> bool {
        matches!(
            self.age_records.handover,
            Handover::Collecting | Handover::Appended
        )
    }

    /// Voids all ages that the log has of the keys at `positions`, which were just renewed and have
    /// long TTLs. Any renewal also withdraws the handover of an aborted transfer. Returns whether
    /// the necessary records are appended.
    pub(super) fn void_ages(&mut self, now: Now, mut positions: Vec<u64>) -> bool {
        if self.raft.has_planted_bug(Mutant::VoidedAgeUsed) {
            return true;
        }
        if let Some(collection) = &mut self.age_records.collection {
            collection.renewed.extend(&positions);
        }
        let saved = self.saved_ages().table;
        positions.retain(|position| saved.age_ms(*position).is_some());
        let handover = self.derived.handover.as_ref();
        let has_handed_over = handover.is_some_and(|(from, _)| *from == self.raft.epoch());
        (!has_handed_over || self.append_ages(now, &AgesRecord::Handover(Vec::new())))
            && (positions.is_empty() || self.append_ages(now, &AgesRecord::Void(positions)))
    }

    /// Ends all work on ages, because this node cannot decide about expiry.
    pub(super) fn cancel_age_records(&mut self) {
        self.age_records.collection = None;
        self.set_handover(Handover::Needless);
    }

    fn set_handover(&mut self, handover: Handover) {
        self.age_records.handover = handover;
        self.raft
            .set_last_record_owed(matches!(handover, Handover::Owed | Handover::Collecting));
    }

    /// Takes the next step of a handover or a save. Returns the reading of the TTL clock at which
    /// another step is due, which is `clock_ms` if that is at once.
    pub(super) fn advance_age_records(
        &mut self,
        now: Now,
        clock_ms: u64,
        is_stopping: bool,
    ) -> Option<u64> {
        self.update_handover(is_stopping);
        if self.age_records.collection.is_none() {
            let save_ms = self.next_save_ms()?;
            if clock_ms < save_ms {
                return Some(save_ms);
            }
            self.age_records.last_save_ms = clock_ms;
            let collector = AgeCollector::for_save(self.ttl_rules, self.saved_ages());
            self.begin_collection(collector, false);
        }
        self.collect_ages(now, clock_ms);
        Some(clock_ms)
    }

    fn update_handover(&mut self, is_stopping: bool) {
        let is_leaving = is_stopping || self.raft.is_handing_over();
        if self.has_begun_handover() && is_leaving {
            return;
        }
        self.age_records.collection.take_if(|one| one.is_handover);
        // A full disk might never commit the record, and would then prevent the transfer.
        if self.checked_key_index().expiring.len() == 0
            || self.raft.voters().len() == 1
            || self.lacks_disk_space()
        {
            self.set_handover(Handover::Needless);
        } else if is_stopping || self.raft.is_ready_for_last_record() {
            self.set_handover(Handover::Collecting);
            self.begin_collection(AgeCollector::for_handover(), true);
        } else {
            self.set_handover(Handover::Owed);
        }
    }

    fn next_save_ms(&mut self) -> Option<u64> {
        let may_save = self.condition_settings().has_log_version_5
            && !self.has_begun_handover()
            && !self.raft.is_handing_over()
            && !self.lacks_disk_space();
        let (rules, last_save_ms) = (self.ttl_rules, self.age_records.last_save_ms);
        let deadlines = self.checked_key_index().expiring.deadlines();
        rules
            .next_save_ms(last_save_ms, deadlines)
            .filter(|_| may_save)
    }

    fn begin_collection(&mut self, collector: AgeCollector, is_handover: bool) {
        self.age_records.collection = Some(Collection {
            is_handover,
            collector,
            next_offset: Offset(0),
            renewed: Vec::new(),
        });
    }

    /// Collects the ages of some more keys, and appends the record after the last key.
    fn collect_ages(&mut self, now: Now, clock_ms: u64) {
        let collection = self.age_records.collection.take();
        let mut collection = collection.expect("the collection has begun");
        let expiring = &self.checked_key_index().expiring;
        let examined_end = expiring.scheduled_end().0.unsigned_abs();
        let mut keys = expiring.ages_from(collection.next_offset, clock_ms);
        for key in keys.by_ref().take(KEYS_PER_STEP_MAX) {
            collection.collector.push(key);
        }
        let next_key = keys.next();
        drop(keys);
        if let Some(key) = next_key {
            collection.next_offset = Offset(key.position.cast_signed());
            self.age_records.collection = Some(collection);
            return;
        }
        let mut table = collection.collector.finish();
        for position in collection.renewed {
            table.remove(position);
        }
        if collection.is_handover {
            self.append_ages(now, &AgesRecord::Handover(table.to_ranges()));
            self.set_handover(Handover::Appended);
        } else if table.range_count() > 0 {
            let saved = SavedAges {
                history_id: self.raft.history_id().id,
                examined_end,
                table,
            };
            self.append_ages(now, &saved.to_record());
        }
    }

    /// Appends `record`, and returns whether this node could do so.
    fn append_ages(&mut self, now: Now, record: &AgesRecord) -> bool {
        let Ok(appended) = self.raft.append_despite_transfer(now.instant) else {
            return false;
        };
        let batch = record.to_control_batch(now.wall_ms);
        let end = self.append_at(now, (&batch).into(), appended, 1).end;
        self.age_records.newest_record = Some((appended.epoch, end));
        true
    }
}

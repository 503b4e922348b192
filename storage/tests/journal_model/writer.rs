//! The model's writer, which takes any step that the rules allow.

use super::Flaw;
use super::disk::{CAPACITY, Change, Disk, Entry, Point, Sector};
use super::recovery::newest_whole_entry;
use fastrand::Rng;
use std::collections::VecDeque;

/// The id of the write that only puts data in place. An entry's id is its sequence number.
const PLACEMENT: usize = usize::MAX;

struct InFlight {
    sequence: usize,
    end: Point,
    /// What the entry says is in place.
    names: usize,
    is_large: bool,
    is_done: bool,
}

#[derive(Default)]
pub struct Writer {
    pub flaw: Option<Flaw>,
    /// The records that were handed to the disk. Each has a value of its own.
    pub history: Vec<u32>,
    /// The number of records that recovery must find.
    pub acknowledged: usize,
    depth: usize,
    last_value: u32,
    run: u32,
    first_sequence: usize,
    next_sequence: usize,
    groups: VecDeque<InFlight>,
    durable: Point,
    /// The end of the last write in place.
    written: Point,
    placed: Point,
    /// The first entry that must not be overwritten.
    needed_from: usize,
    data_writes: usize,
    /// Whether the last entry had no records and two blocks, which the next one must have too.
    has_promised_two_blocks: bool,
}

impl Writer {
    pub fn new(depth: usize, flaw: Option<Flaw>) -> Self {
        let mut writer = Self {
            flaw,
            depth,
            ..Self::default()
        };
        writer.begin_after(0);
        writer
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    /// Continues after the entry `sequence`, which has no records and calls the whole log placed.
    fn begin_after(&mut self, sequence: usize) {
        let end = Point {
            records: self.history.len(),
            sequence: sequence + 1,
        };
        (self.durable, self.written, self.placed) = (end, end, end);
        (self.needed_from, self.first_sequence) = (sequence, sequence);
        self.next_sequence = end.sequence;
        self.acknowledged = end.records;
        self.groups.clear();
        self.data_writes = 0;
        self.has_promised_two_blocks = false;
    }

    /// Returns whether the newest entry is durable and has promised two blocks for the next.
    pub fn is_idle(&self) -> bool {
        self.has_promised_two_blocks && self.groups.is_empty()
    }

    pub fn laps(&self, disk: &Disk) -> u64 {
        ((self.next_sequence - self.first_sequence) / disk.ring_blocks()) as u64
    }

    pub fn step(&mut self, disk: &mut Disk, rng: &mut Rng) {
        match rng.usize(..12) {
            0..4 => self.start_group(disk, rng.usize(1..=2), false, rng),
            4 => self.start_group(disk, rng.usize(1..=3), true, rng),
            5 => self.start_group(disk, 0, false, rng),
            6 | 7 => {
                if self.may_write_data() && self.written.records < self.history.len() {
                    let changes = self.begin_data_write();
                    disk.in_flight.push((PLACEMENT, changes));
                }
            }
            _ => self.complete_one(disk, rng),
        }
    }

    fn may_write_data(&self) -> bool {
        self.data_writes == 0 || self.has(Flaw::OverlapsDataWrites)
    }

    /// Returns a write of whole blocks that has all records which are not in place yet.
    fn begin_data_write(&mut self) -> Vec<Change> {
        let sectors = self.written.records / 2 * 2..self.history.len().next_multiple_of(2);
        self.data_writes += 1;
        self.written = Point {
            records: self.history.len(),
            sequence: self.next_sequence,
        };
        let change = |at| Change::Data(at, self.history.get(at).copied().unwrap_or(0));
        sectors.map(change).collect()
    }

    fn start_group(&mut self, disk: &mut Disk, count: usize, is_large: bool, rng: &mut Rng) {
        let needed = if is_large { 1 } else { count.max(1) };
        let is_padded = self.has_promised_two_blocks && !self.has(Flaw::BreaksPromise)
            || count == 0 && rng.bool();
        let blocks = needed.max(1 + usize::from(is_padded));
        let start = self.history.len();
        let names = if self.placed.records >= self.durable.records {
            self.durable
        } else {
            self.placed
        };
        // The last free block is kept for an entry that frees all others.
        let frees_all = count == 0 && names.sequence == self.next_sequence;
        let end = self.next_sequence + blocks + usize::from(!frees_all);
        let has_room = end <= self.needed_from + disk.ring_blocks();
        if !(has_room || self.has(Flaw::ReusesBlocksEarly))
            || self.groups.len() >= self.depth
            || is_large && !self.may_write_data()
            || start + count > CAPACITY
        {
            return;
        }
        let records: Vec<u32> = (1..=count as u32).map(|n| self.last_value + n).collect();
        self.last_value += count as u32;
        self.history.extend(&records);
        let sequence = self.next_sequence;
        self.next_sequence += blocks;
        self.has_promised_two_blocks = count == 0 && blocks > 1;
        let mut changes = disk.changes_for(Entry {
            run: self.run,
            sequence,
            blocks,
            content_sectors: 2 * needed - usize::from(count == 0 || rng.bool()),
            start,
            records,
            is_large,
            durable: self.durable,
            placed: names.records,
        });
        if is_large {
            changes.extend(self.begin_data_write());
        }
        disk.in_flight.push((sequence, changes));
        self.groups.push_back(InFlight {
            sequence,
            end: Point {
                records: self.history.len(),
                sequence: self.next_sequence,
            },
            names: names.sequence,
            is_large,
            is_done: false,
        });
    }

    fn complete_one(&mut self, disk: &mut Disk, rng: &mut Rng) {
        if disk.in_flight.is_empty() {
            return;
        }
        let (id, changes) = disk.in_flight.remove(rng.usize(..disk.in_flight.len()));
        disk.apply(changes);
        let Some(group) = self.groups.iter_mut().find(|group| group.sequence == id) else {
            self.placed = self.written;
            self.data_writes -= 1;
            return;
        };
        group.is_done = true;
        if self.flaw == Some(Flaw::AcknowledgesOutOfOrder) {
            self.acknowledged = self.acknowledged.max(group.end.records);
        }
        while let Some(group) = self.groups.pop_front_if(|group| group.is_done) {
            self.durable = group.end;
            self.acknowledged = self.acknowledged.max(group.end.records);
            self.needed_from = self.needed_from.max(group.names);
            if group.is_large {
                self.placed = group.end;
                self.data_writes -= 1;
            }
        }
    }

    /// Puts all records in place, and removes the last few of them. A crash may interrupt that.
    pub fn truncate(&mut self, disk: &mut Disk, rng: &mut Rng) {
        while !disk.in_flight.is_empty() {
            self.complete_one(disk, rng);
        }
        let changes = self.begin_data_write();
        disk.apply(changes);
        self.acknowledged = self.history.len().saturating_sub(rng.usize(..4));
        self.resume(disk, self.history[..self.acknowledged].to_vec(), rng);
    }

    /// Makes `log` durable and continues the ring after it. Returns `false` if it stops at a write
    /// in flight, for a crash to follow.
    pub fn resume(&mut self, disk: &mut Disk, log: Vec<u32>, rng: &mut Rng) -> bool {
        let blocks = disk.ring_blocks();
        let newest = newest_whole_entry(disk).expect("recovery has found one");
        let mut sequence = newest.sequence + newest.blocks;
        if !self.has(Flaw::ContinuesRun) {
            self.run += 1;
            sequence += 2 * blocks;
        }
        let place = log.iter().enumerate();
        let restart = disk.changes_for(Entry {
            run: self.run,
            sequence,
            blocks: 1,
            content_sectors: 1,
            start: log.len(),
            durable: Point {
                records: log.len(),
                sequence,
            },
            placed: log.len(),
            ..Entry::default()
        });
        let mut clear: Vec<_> = (log.len()..CAPACITY)
            .map(|at| Change::Data(at, 0))
            .collect();
        if !self.has(Flaw::ContinuesRun) {
            let others = (0..2 * blocks).filter(|at| at / 2 != sequence % blocks);
            clear.extend(others.map(|at| Change::Ring(at, Sector::Empty)));
        }
        let place = place.map(|(at, value)| Change::Data(at, *value)).collect();
        for changes in [place, restart, clear] {
            if rng.usize(..8) == 0 {
                disk.in_flight.push((PLACEMENT, changes));
                return false;
            }
            disk.apply(changes);
        }
        self.history = log;
        self.begin_after(sequence);
        true
    }
}

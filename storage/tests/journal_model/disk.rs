//! The model's segment. A block has two sectors, and a data sector holds one record.

use fastrand::Rng;
use std::rc::Rc;

/// The content of a data sector that damage has hit. Unwritten sectors hold 0.
pub const GARBAGE: u32 = u32::MAX;
/// The number of records that fit into the segment.
pub const CAPACITY: usize = 128;

/// A point in the log: a number of records, and the first entry after them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Point {
    pub records: usize,
    pub sequence: usize,
}

#[derive(Debug, Default)]
pub struct Entry {
    pub run: u32,
    /// The number of the entry's first block, counted over all laps.
    pub sequence: usize,
    pub blocks: usize,
    /// The number of leading sectors that are more than a stamp.
    pub content_sectors: usize,
    pub start: usize,
    pub records: Vec<u32>,
    /// Whether `records` stands for checksums, because the group was written in place.
    pub is_large: bool,
    pub durable: Point,
    pub placed: usize,
}

impl Entry {
    pub fn end(&self) -> usize {
        self.start + self.records.len()
    }
}

#[derive(Clone, Debug)]
pub enum Sector {
    Empty,
    Of(Rc<Entry>),
    Invalid,
}

/// The write of one sector.
#[derive(Clone, Debug)]
pub enum Change {
    Ring(usize, Sector),
    Data(usize, u32),
}

#[derive(Clone, Debug)]
pub struct Disk {
    pub data: [u32; CAPACITY],
    pub ring: Vec<Sector>,
    /// The writes in flight, each with its id.
    pub in_flight: Vec<(usize, Vec<Change>)>,
}

impl Disk {
    /// Creates a prepared segment, whose ring begins with an entry without records.
    pub fn new(ring_blocks: usize) -> Self {
        let mut ring = vec![Sector::Empty; 2 * ring_blocks];
        ring[..2].fill(Sector::Of(Rc::new(Entry {
            blocks: 1,
            content_sectors: 1,
            ..Entry::default()
        })));
        Self {
            data: [0; CAPACITY],
            ring,
            in_flight: Vec::new(),
        }
    }

    pub fn ring_blocks(&self) -> usize {
        self.ring.len() / 2
    }

    /// Returns the changes that write `entry` into the ring.
    pub fn changes_for(&self, entry: Entry) -> Vec<Change> {
        let sectors = 2 * entry.sequence..2 * (entry.sequence + entry.blocks);
        let sector = Sector::Of(Rc::new(entry));
        let change = |at| Change::Ring(at % self.ring.len(), sector.clone());
        sectors.map(change).collect()
    }

    pub fn apply(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            match change {
                Change::Ring(at, sector) => self.ring[at] = sector,
                Change::Data(at, value) => self.data[at] = value,
            }
        }
    }

    /// Keeps any sectors of the writes in flight, in any order (D2).
    pub fn crash(&mut self, rng: &mut Rng) {
        rng.shuffle(&mut self.in_flight);
        for (_, changes) in std::mem::take(&mut self.in_flight) {
            let percent = [0, 50, 80, 100][rng.usize(..4)];
            self.apply(changes.into_iter().filter(|_| rng.usize(..100) < percent));
        }
    }
}

//! The journal: a ring of blocks at the end of the active segment, with one entry per write group.
//!
//! The entry of a small group carries its batches, so one write makes the group durable. The entry
//! of a large group, which is written in place, carries checksums instead. An entry takes whole
//! blocks and never wraps around the end of the ring. Its *sequence number* counts the blocks that
//! were written before it, so it begins at block `sequence % journal blocks`.
//!
//! Every sector of the ring begins with a *stamp*, also before its first use. A crash leaves each
//! sector old or new (D2), and both have a valid stamp. So a sector without one is damaged, even if
//! it holds only zeros. Records never reach the place of a stamp, so they cannot imitate one. Each
//! stamp also has the offsets of its entry, so that any surviving sector tells what to repair.
//!
//! All numbers are big-endian. The stamp:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 4 | `QRJ1` |
//! | 4 | 4 | CRC-32C of bytes 8 to 511, XOR the number of sectors from this one to the file's end |
//! | 8 | 8 | run id, drawn whenever the ring is prepared or restarted |
//! | 16 | 8 | sequence number of the entry |
//! | 24 | 8 | offset of the group's first record |
//! | 32 | 4 | number of offsets in the group |
//! | 36 | 2 | blocks of the entry; 0 in a sector that no entry has used |
//! | 38 | 2 | blocks of the journal |
//!
//! The other 472 bytes of an entry's sectors, taken together, hold its content and then zeros:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 16 | identity of the log (`log_identity.rs`) |
//! | 16 | 8 | base offset of the segment; -1 in entry 0 |
//! | 24 | 8 | sequence number of the first entry that was not durable when this one was submitted |
//! | 32 | 8 | durable position: where the batches of the durable entries end |
//! | 40 | 8 | log end offset at the durable position |
//! | 48 | 4 | epoch of the last durable batch |
//! | 52 | 4 | epoch of the group's last batch |
//! | 56 | 8 | start position of the group |
//! | 64 | 8 | end position of the group |
//! | 72 | 8 | placed position: the batches before it are durable in their place |
//! | 80 | 4 | length of the body |
//! | 84 | 4 | kind of the body: 0 for batches, 1 for checksums (`group_sums.rs`) |
//! | 88 | | body |

use crate::batch::read_byte_array;
use crate::crc::crc32c;
use crate::group_sums::{AREA_BYTES_MIN, BLOCK_BYTES, GroupSums, RunningChecksums, SECTOR_BYTES};
use crate::log_identity::LogIdentity;
use crate::mark::Mark;
use quorate_types::{Epoch, Offset};

/// The size of the smallest journal, in blocks.
pub const JOURNAL_BLOCKS_MIN: u64 = 4;
/// The size of the largest journal, in blocks.
pub const JOURNAL_BLOCKS_MAX: u64 = 4096;

const MAGIC: [u8; 4] = *b"QRJ1";
const STAMP_BYTES: usize = 40;
const SECTORS_PER_BLOCK: usize = BLOCK_BYTES / SECTOR_BYTES;
const CONTENT_BYTES_PER_SECTOR: usize = SECTOR_BYTES - STAMP_BYTES;
const CONTENT_BYTES_PER_BLOCK: usize = SECTORS_PER_BLOCK * CONTENT_BYTES_PER_SECTOR;
const HEADER_BYTES: usize = 88;
/// The room for checksums, with which an entry still takes one block.
const SUMS_AREA_BYTES: usize = CONTENT_BYTES_PER_BLOCK - HEADER_BYTES;
const _: () = assert!(SUMS_AREA_BYTES >= AREA_BYTES_MIN);
const KIND_BATCHES: u32 = 0;
const KIND_CHECKSUMS: u32 = 1;
/// A bound that no real sequence number reaches, so that arithmetic on a decoded one cannot wrap.
const SEQUENCE_LIMIT: u64 = 1 << 62;

/// What each sector of the journal says about the entry that wrote it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The random id that all entries since the ring was prepared or restarted have in common.
    pub run_id: u64,
    /// The entry's sequence number.
    pub sequence: u64,
    /// The number of blocks of the entry, or 0 if no entry has used the sector.
    pub blocks: u64,
    /// The offset of the group's first record.
    pub start_offset: Offset,
    /// The log end offset (exclusive) after the group.
    pub end_offset: Offset,
}

/// The fields of a journal entry, without its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// The group's position and the durable end of the log. The checksums are left empty.
    pub mark: Mark,
    /// See [`Stamp::run_id`].
    pub run_id: u64,
    /// The number of blocks of the entry, which may be more than its content needs.
    pub blocks: u64,
    /// The offset of the group's first record.
    pub start_offset: Offset,
    /// The sequence number of the first entry that was not durable when this one was submitted.
    pub durable_sequence: u64,
    /// The file position up to which batches were durable in their place by then.
    pub placed_position: u64,
}

/// What a journal entry carries for its group.
#[derive(Debug)]
pub enum EntryBody<'a> {
    /// The batches themselves. An entry without batches only records positions.
    Batches(&'a [u8]),
    /// The checksums of a group that is written in place.
    ChecksumsOf {
        /// The segment's bytes from the start of the group's first block to the group's end.
        data: &'a [u8],
        /// The checksums of `data` that have already been computed.
        running: &'a mut RunningChecksums,
    },
}

/// Returns the number of blocks that an entry with `bytes` of batches needs.
#[must_use]
pub const fn journal_blocks_for_batches(bytes: usize) -> u64 {
    (HEADER_BYTES + bytes).div_ceil(CONTENT_BYTES_PER_BLOCK) as u64
}

/// Returns the fewest blocks of the entry that follows one of `blocks`.
///
/// An entry without batches and with several blocks promises two. One destroyed block then cannot
/// hide whether an idle log had another entry.
#[must_use]
pub const fn journal_blocks_promised(blocks: u64, has_batches: bool) -> u64 {
    if blocks > 1 && !has_batches { 2 } else { 1 }
}

/// Returns an upper bound on the bytes of batches that `blocks` of a journal can carry.
#[must_use]
pub const fn journal_content_bytes(blocks: u64) -> usize {
    blocks as usize * CONTENT_BYTES_PER_BLOCK
}

impl JournalEntry {
    /// Returns entry 0, with which a preallocated segment begins.
    #[must_use]
    pub fn of_spare(run_id: u64) -> Self {
        let mark = Mark::of_spare();
        Self {
            start_offset: mark.end_offset,
            mark,
            run_id,
            blocks: 1,
            durable_sequence: 0,
            placed_position: 0,
        }
    }

    /// Returns the stamp of this entry's sectors.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        Stamp {
            run_id: self.run_id,
            sequence: self.mark.sequence,
            blocks: self.blocks,
            start_offset: self.start_offset,
            end_offset: self.mark.end_offset,
        }
    }

    /// Encodes the entry for a journal of `journal_blocks` into `out`, without allocating.
    ///
    /// # Panics
    /// Panics if `out` is not as long as the entry, if the body does not fit or differs from the
    /// group's length, or if the entry would wrap around the end of the ring.
    pub fn encode(
        &self,
        identity: LogIdentity,
        journal_blocks: u64,
        body: EntryBody<'_>,
        out: &mut [u8],
    ) {
        assert_eq!(out.len(), self.blocks as usize * BLOCK_BYTES);
        let group_bytes = (self.mark.end_position - self.mark.start_position) as usize;
        out.fill(0);
        match body {
            EntryBody::Batches(batches) => {
                assert_eq!(batches.len(), group_bytes, "length of a group");
                self.encode_content(identity, KIND_BATCHES, batches, out);
            }
            EntryBody::ChecksumsOf { data, running } => {
                let prefix = self.mark.start_position as usize % BLOCK_BYTES;
                assert_eq!(data.len(), prefix + group_bytes, "length of a group");
                let mut area = [0; SUMS_AREA_BYTES];
                let used = running.encode(data, prefix, &mut area);
                self.encode_content(identity, KIND_CHECKSUMS, &area[..used], out);
            }
        }
        let first_block = self.mark.sequence % journal_blocks;
        self.stamp().write(journal_blocks, first_block, out);
    }

    fn encode_content(&self, identity: LogIdentity, kind: u32, body: &[u8], out: &mut [u8]) {
        assert!(journal_blocks_for_batches(body.len()) <= self.blocks);
        let mark = &self.mark;
        let (first, later) = out.split_at_mut(SECTOR_BYTES);
        let content = &mut first[STAMP_BYTES..];
        let mut put = |at: usize, bytes: &[u8]| content[at..][..bytes.len()].copy_from_slice(bytes);
        put(0, &identity.0);
        put(16, &mark.segment_base.0.to_be_bytes());
        put(24, &self.durable_sequence.to_be_bytes());
        put(32, &mark.durable_position.to_be_bytes());
        put(40, &mark.durable_offset.0.to_be_bytes());
        put(48, &mark.durable_epoch.0.to_be_bytes());
        put(52, &mark.end_epoch.0.to_be_bytes());
        put(56, &mark.start_position.to_be_bytes());
        put(64, &mark.end_position.to_be_bytes());
        put(72, &self.placed_position.to_be_bytes());
        put(80, &(body.len() as u32).to_be_bytes());
        put(84, &kind.to_be_bytes());
        let (head, rest) = body.split_at(body.len().min(CONTENT_BYTES_PER_SECTOR - HEADER_BYTES));
        put(HEADER_BYTES, head);
        let sectors = later.as_chunks_mut::<SECTOR_BYTES>().0.iter_mut();
        for (sector, part) in sectors.zip(rest.chunks(CONTENT_BYTES_PER_SECTOR)) {
            sector[STAMP_BYTES..][..part.len()].copy_from_slice(part);
        }
    }
}

/// Fills `blocks` with unused sectors. They begin at `first_block` of a journal of
/// `journal_blocks`.
///
/// # Panics
/// Panics if the blocks extend past the end of the journal.
pub fn stamp_empty_blocks(journal_blocks: u64, first_block: u64, blocks: &mut [u8]) {
    blocks.fill(0);
    Stamp::default().write(journal_blocks, first_block, blocks);
}

/// Returns the size of the journal in blocks, if a sector of `end_of_file` has a valid stamp.
#[must_use]
pub fn journal_blocks_in_stamps(end_of_file: &[u8]) -> Option<u64> {
    let sectors = end_of_file.as_rchunks::<SECTOR_BYTES>().1.iter().rev();
    let mut stamps = sectors
        .zip(1..)
        .filter_map(|(sector, to_end)| Stamp::read(sector, to_end));
    stamps.next().map(|(_, journal_blocks)| journal_blocks)
}

/// Returns the file `segment` as it is once the batches of its journal are in their place.
///
/// This is for checks that compare logs. Unlike recovery, it does not look for damage.
#[must_use]
pub fn with_batches_placed(segment: &[u8]) -> Vec<u8> {
    let mut placed = segment.to_vec();
    let Some(journal) = JournalImage::at_end_of(segment) else {
        return placed;
    };
    let run_id = journal.newest_entry().map(|whole| whole.entry.run_id);
    for whole in journal.whole_entries() {
        if let Some(batches) = whole
            .batches()
            .filter(|_| Some(whole.entry.run_id) == run_id)
        {
            let start = whole.entry.mark.start_position as usize;
            placed[start..start + batches.len()].copy_from_slice(&batches);
        }
    }
    placed
}

impl Stamp {
    /// Returns whether an entry has used the sector.
    #[must_use]
    pub fn is_of_entry(&self) -> bool {
        self.blocks > 0
    }

    /// Returns the fewest blocks that the next entry takes.
    #[must_use]
    pub fn next_entry_blocks_min(&self) -> u64 {
        journal_blocks_promised(self.blocks, self.start_offset != self.end_offset)
    }

    /// Stamps each sector of `blocks`, whose content must be complete.
    fn write(&self, journal_blocks: u64, first_block: u64, blocks: &mut [u8]) {
        assert!((JOURNAL_BLOCKS_MIN..=JOURNAL_BLOCKS_MAX).contains(&journal_blocks));
        let end_block = first_block + (blocks.len() / BLOCK_BYTES) as u64;
        assert!(end_block <= journal_blocks, "blocks past the journal's end");
        let offsets = u32::try_from(self.end_offset.0 - self.start_offset.0);
        let mut stamp = [0; STAMP_BYTES];
        stamp[..4].copy_from_slice(&MAGIC);
        stamp[8..16].copy_from_slice(&self.run_id.to_be_bytes());
        stamp[16..24].copy_from_slice(&self.sequence.to_be_bytes());
        stamp[24..32].copy_from_slice(&self.start_offset.0.to_be_bytes());
        stamp[32..36].copy_from_slice(&offsets.expect("offsets of one segment").to_be_bytes());
        stamp[36..38].copy_from_slice(&(self.blocks as u16).to_be_bytes());
        stamp[38..].copy_from_slice(&(journal_blocks as u16).to_be_bytes());
        let mut to_end = (journal_blocks - first_block) as u32 * SECTORS_PER_BLOCK as u32;
        for sector in blocks.as_chunks_mut::<SECTOR_BYTES>().0 {
            sector[..STAMP_BYTES].copy_from_slice(&stamp);
            let crc = crc32c(&sector[8..]) ^ to_end;
            sector[4..8].copy_from_slice(&crc.to_be_bytes());
            to_end -= 1;
        }
    }

    /// Returns the stamp and the journal's size in blocks. `to_end` counts the sectors from this
    /// one to the end of the file, so a sector that was written to a wrong place is invalid.
    fn read(sector: &[u8; SECTOR_BYTES], to_end: u32) -> Option<(Self, u64)> {
        if sector[..4] != MAGIC || sector[4..8] != (crc32c(&sector[8..]) ^ to_end).to_be_bytes() {
            return None;
        }
        let start_offset = i64::from_be_bytes(read_byte_array(sector, 24));
        let offsets = u32::from_be_bytes(read_byte_array(sector, 32));
        let stamp = Self {
            run_id: u64::from_be_bytes(read_byte_array(sector, 8)),
            sequence: u64::from_be_bytes(read_byte_array(sector, 16)),
            blocks: u16::from_be_bytes(read_byte_array(sector, 36)).into(),
            start_offset: Offset(start_offset),
            end_offset: Offset(start_offset.checked_add(offsets.into())?),
        };
        let journal_blocks = u64::from(u16::from_be_bytes(read_byte_array(sector, 38)));
        if !(JOURNAL_BLOCKS_MIN..=JOURNAL_BLOCKS_MAX).contains(&journal_blocks) {
            return None;
        }
        let block = journal_blocks.checked_sub(to_end.div_ceil(SECTORS_PER_BLOCK as u32).into())?;
        let first = stamp.sequence % journal_blocks;
        let end = first + stamp.blocks;
        let is_in_entry = (first..end).contains(&block) && end <= journal_blocks;
        (stamp.sequence < SEQUENCE_LIMIT && (is_in_entry || !stamp.is_of_entry()))
            .then_some((stamp, journal_blocks))
    }
}

/// The bytes of a whole journal, with the stamp of each sector checked once.
#[derive(Debug)]
pub struct JournalImage<'a> {
    sectors: &'a [[u8; SECTOR_BYTES]],
    stamps: Vec<Option<Stamp>>,
}

/// An entry whose content is complete. Sectors that hold only its padding may be missing.
#[derive(Clone, Debug)]
pub struct WholeEntry<'a> {
    /// The entry's fields. The mark has the checksums if the group was written in place.
    pub entry: JournalEntry,
    /// The identity of the log that wrote the entry.
    pub identity: LogIdentity,
    /// The sectors with the header and the batches, or `None` if the group was written in place.
    batch_sectors: Option<&'a [[u8; SECTOR_BYTES]]>,
}

impl<'a> WholeEntry<'a> {
    /// Decodes the `blocks` that [`JournalEntry::encode`] has filled, without the rest of the ring.
    #[must_use]
    pub fn decode(blocks: &'a [u8]) -> Option<Self> {
        let (sectors, _) = blocks.as_chunks::<SECTOR_BYTES>();
        let first = sectors.first()?;
        let ring = u64::from(u16::from_be_bytes(read_byte_array(first, 38)));
        let first_block = u64::from_be_bytes(read_byte_array(first, 16)).checked_rem(ring)?;
        let to_end = (1..=(ring - first_block) as u32 * SECTORS_PER_BLOCK as u32).rev();
        let read = |(sector, to_end)| Stamp::read(sector, to_end).map(|(stamp, _)| stamp);
        Self::assemble(
            sectors,
            &sectors.iter().zip(to_end).map(read).collect::<Vec<_>>(),
        )
    }

    /// Returns the entry that begins with the first of `sectors`, which have these `stamps`.
    fn assemble(sectors: &'a [[u8; SECTOR_BYTES]], stamps: &[Option<Stamp>]) -> Option<Self> {
        let stamp = stamps[0].filter(Stamp::is_of_entry)?;
        let header = &sectors[0][STAMP_BYTES..];
        let number = |at| u64::from_be_bytes(read_byte_array(header, at));
        let offset = |at| Offset(i64::from_be_bytes(read_byte_array(header, at)));
        let epoch = |at| Epoch(i32::from_be_bytes(read_byte_array(header, at)));
        let body_bytes = u32::from_be_bytes(read_byte_array(header, 80)) as usize;
        let count = (HEADER_BYTES + body_bytes).div_ceil(CONTENT_BYTES_PER_SECTOR);
        let stamps = stamps.get(..count)?;
        let mut entry = JournalEntry {
            mark: Mark {
                segment_base: offset(16),
                sequence: stamp.sequence,
                durable_position: number(32),
                durable_offset: offset(40),
                durable_epoch: epoch(48),
                start_position: number(56),
                end_position: number(64),
                end_offset: stamp.end_offset,
                end_epoch: epoch(52),
                sums: GroupSums::default(),
            },
            run_id: stamp.run_id,
            blocks: stamp.blocks,
            start_offset: stamp.start_offset,
            durable_sequence: number(24),
            placed_position: number(72),
        };
        let is_ordered = entry.mark.is_ordered()
            && entry.durable_sequence <= stamp.sequence
            && entry.placed_position <= entry.mark.durable_position;
        if !is_ordered || stamps.iter().any(|found| *found != Some(stamp)) {
            return None;
        }
        let sectors = &sectors[..count];
        let group_bytes = entry.mark.end_position - entry.mark.start_position;
        let batch_sectors = match u32::from_be_bytes(read_byte_array(header, 84)) {
            KIND_BATCHES if body_bytes as u64 == group_bytes => Some(sectors),
            KIND_CHECKSUMS => {
                entry.mark.sums = GroupSums::decode(&read_body(sectors, SUMS_AREA_BYTES), false)?;
                entry.mark.checksums_cover_write_group().then_some(None)?
            }
            _ => return None,
        };
        Some(Self {
            entry,
            identity: LogIdentity(read_byte_array(header, 0)),
            batch_sectors,
        })
    }

    /// Returns whether the entry has checksums instead of the group's batches.
    #[must_use]
    pub fn is_written_in_place(&self) -> bool {
        self.batch_sectors.is_none()
    }

    /// Returns the group's batches, or `None` if they were written in place.
    #[must_use]
    pub fn batches(&self) -> Option<Vec<u8>> {
        let mark = &self.entry.mark;
        let bytes = (mark.end_position - mark.start_position) as usize;
        self.batch_sectors.map(|sectors| read_body(sectors, bytes))
    }
}

/// Returns the first `bytes` after the header, with zeros for those that `sectors` lack.
fn read_body(sectors: &[[u8; SECTOR_BYTES]], bytes: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(bytes + CONTENT_BYTES_PER_SECTOR);
    for (index, sector) in sectors.iter().enumerate() {
        let header_bytes = if index == 0 { HEADER_BYTES } else { 0 };
        body.extend_from_slice(&sector[STAMP_BYTES + header_bytes..]);
    }
    body.resize(bytes, 0);
    body
}

impl<'a> JournalImage<'a> {
    /// Checks the sectors of `journal`, which must be all of its blocks.
    ///
    /// # Panics
    /// Panics if `journal` is not a positive number of whole blocks.
    #[must_use]
    pub fn new(journal: &'a [u8]) -> Self {
        assert!(!journal.is_empty() && journal.len().is_multiple_of(BLOCK_BYTES));
        let (sectors, _) = journal.as_chunks::<SECTOR_BYTES>();
        let stamps = sectors.iter().enumerate().map(|(index, sector)| {
            let (stamp, blocks) = Stamp::read(sector, (sectors.len() - index) as u32)?;
            (blocks as usize * BLOCK_BYTES == journal.len()).then_some(stamp)
        });
        let stamps = stamps.collect();
        Self { sectors, stamps }
    }

    /// Returns the stamp of each sector in the order of the file, with `None` for a damaged one.
    #[must_use]
    pub fn stamps(&self) -> &[Option<Stamp>] {
        &self.stamps
    }

    /// Returns the stamps in the `blocks` that an entry with this sequence number takes.
    ///
    /// # Panics
    /// Panics if such an entry would wrap around the end of the ring.
    #[must_use]
    pub fn stamps_at(&self, sequence: u64, blocks: u64) -> &[Option<Stamp>] {
        let rest = &self.stamps[self.first_sector(sequence)..];
        &rest[..rest.len().min(blocks as usize * SECTORS_PER_BLOCK)]
    }

    fn first_sector(&self, sequence: u64) -> usize {
        (sequence % (self.sectors.len() / SECTORS_PER_BLOCK) as u64) as usize * SECTORS_PER_BLOCK
    }

    /// Returns the journal of the file `segment`, if its last block has a valid stamp.
    #[must_use]
    pub fn at_end_of(segment: &'a [u8]) -> Option<Self> {
        let blocks = journal_blocks_in_stamps(segment.last_chunk::<BLOCK_BYTES>()?)?;
        let start = segment.len().checked_sub(blocks as usize * BLOCK_BYTES)?;
        Some(Self::new(&segment[start..]))
    }

    /// Returns the whole entry with the highest sequence number.
    #[must_use]
    pub fn newest_entry(&self) -> Option<WholeEntry<'a>> {
        self.whole_entries()
            .max_by_key(|whole| whole.entry.mark.sequence)
    }

    /// Returns the whole entries of all logs and runs, in the order of the file.
    pub fn whole_entries(&self) -> impl Iterator<Item = WholeEntry<'a>> {
        let firsts = (0..self.stamps.len()).step_by(SECTORS_PER_BLOCK);
        firsts.filter_map(|first| {
            let stamp = self.stamps[first]?;
            (self.first_sector(stamp.sequence) == first)
                .then(|| WholeEntry::assemble(&self.sectors[first..], &self.stamps[first..]))?
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group_sums::{ChunkIntegrity, WRITE_GROUP_BLOCKS_MAX};

    const ID: LogIdentity = LogIdentity([9; 16]);
    const BLOCKS: u64 = 8;

    fn bytes(count: usize) -> Vec<u8> {
        (0..count).map(|at| (at % 251) as u8 + 1).collect()
    }

    /// Returns an entry for `group_bytes` that begins at block 2 of the ring.
    fn entry(group_bytes: usize, blocks: u64) -> JournalEntry {
        JournalEntry {
            mark: Mark {
                segment_base: Offset(100),
                sequence: 3 * BLOCKS + 2,
                durable_position: 8000,
                durable_offset: Offset(130),
                durable_epoch: Epoch(2),
                start_position: 8200,
                end_position: 8200 + group_bytes as u64,
                end_offset: Offset(140),
                end_epoch: Epoch(3),
                sums: GroupSums::default(),
            },
            run_id: 77,
            blocks,
            start_offset: Offset(133),
            durable_sequence: 3 * BLOCKS,
            placed_position: 500,
        }
    }

    fn journal_with(entry: &JournalEntry, body: EntryBody<'_>) -> Vec<u8> {
        let mut journal = vec![0xff; BLOCKS as usize * BLOCK_BYTES];
        stamp_empty_blocks(BLOCKS, 0, &mut journal);
        let place = &mut journal[2 * BLOCK_BYTES..][..entry.blocks as usize * BLOCK_BYTES];
        entry.encode(ID, BLOCKS, body, place);
        journal
    }

    #[test]
    fn entry_returns_its_batches_at_each_boundary_of_a_sector_or_block() {
        for count in [0, 1, 384, 385, 856, 857, 3688, 3689, 3 * 3776 - 88] {
            let entry = entry(count, journal_blocks_for_batches(count));
            let journal = journal_with(&entry, EntryBody::Batches(&bytes(count)));
            assert_eq!(
                journal_blocks_in_stamps(&journal[4 * BLOCK_BYTES..]),
                Some(BLOCKS)
            );
            let image = JournalImage::new(&journal);
            assert!(image.stamps().iter().all(Option::is_some));
            let found: Vec<_> = image.whole_entries().collect();
            assert_eq!(found.len(), 1);
            assert_eq!((&found[0].entry, found[0].identity), (&entry, ID));
            assert_eq!(found[0].batches(), Some(bytes(count)));
            let alone = WholeEntry::decode(&journal[2 * BLOCK_BYTES..]).unwrap();
            assert_eq!((alone.batches(), alone.entry), (Some(bytes(count)), entry));
        }
    }

    #[test]
    fn checksums_of_any_group_fit_into_one_block() {
        for blocks in [1, 408, 409, WRITE_GROUP_BLOCKS_MAX] {
            let data = bytes(blocks * BLOCK_BYTES);
            let running = &mut RunningChecksums::default();
            running.add_filled_blocks(&data, 8);
            let body = EntryBody::ChecksumsOf {
                data: &data,
                running,
            };
            let journal = journal_with(&entry(data.len() - 8, 1), body);
            let found = JournalImage::new(&journal).whole_entries().next().unwrap();
            assert_eq!(found.batches(), None);
            let sums = &found.entry.mark.sums;
            let last = sums.chunk_count() - 1;
            assert_eq!(sums.chunk_range(last).end, data.len());
            let integrity = sums.check_chunk_integrity(0, &data[sums.chunk_range(0)], 8);
            assert_eq!(integrity, ChunkIntegrity::Landed);
        }
    }

    #[test]
    fn flipped_bit_invalidates_one_sector_and_the_entry_only_if_it_has_content() {
        let journal = journal_with(&entry(1000, 1), EntryBody::Batches(&bytes(1000)));
        for at in 2 * BLOCK_BYTES..3 * BLOCK_BYTES {
            let mut damaged = journal.clone();
            damaged[at] ^= 1 << (at % 8);
            let image = JournalImage::new(&damaged);
            let is_invalid = |index: &usize| image.stamps()[*index].is_none();
            let invalid: Vec<_> = (0..image.stamps().len()).filter(is_invalid).collect();
            assert_eq!(invalid, [at / SECTOR_BYTES]);
            let is_padding = at >= 2 * BLOCK_BYTES + 3 * SECTOR_BYTES;
            assert_eq!(image.whole_entries().count(), usize::from(is_padding));
        }
    }

    #[test]
    fn zeroed_or_moved_sector_is_invalid() {
        let mut journal = journal_with(&entry(0, 1), EntryBody::Batches(&[]));
        journal.copy_within(..SECTOR_BYTES, SECTOR_BYTES);
        journal[2 * SECTOR_BYTES..][..SECTOR_BYTES].fill(0);
        let image = JournalImage::new(&journal);
        let empty = Some(Stamp::default());
        assert_eq!(image.stamps()[..4], [empty, None, None, empty]);
    }

    #[test]
    fn sectors_of_two_runs_do_not_form_an_entry() {
        let batches = bytes(1000);
        let mut entry = entry(1000, 1);
        let mut mixed = journal_with(&entry, EntryBody::Batches(&batches));
        entry.run_id += 1;
        let other = journal_with(&entry, EntryBody::Batches(&batches));
        let from = 2 * BLOCK_BYTES + SECTOR_BYTES;
        mixed[from..].copy_from_slice(&other[from..]);
        assert_eq!(JournalImage::new(&mixed).whole_entries().count(), 0);
    }
}

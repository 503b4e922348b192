//! A disk in memory that loses, tears and fails, for the simulator and the crash tests. It runs the
//! same storage code as the real one; it has no say in what that code does.
//!
//! Every file has a live and a durable image. A flush makes the pending changes of one file
//! durable, a directory flush those of one directory. A crash keeps of what was not flushed:
//! - of writes, any sectors (the rest is as before), so that any can be there without any other;
//! - of changes of a file's length, the first few, in order: a write that makes its file longer is
//!   such a change and a write;
//! - of a directory's changes, the first few, in order, as a file system with a journal keeps them,
//!   or any that do not share a name with a lost one before ([`EntryOrder`]).
//!
//! A failed flush leaves its writes in doubt: no later flush makes them durable, and a crash may
//! keep them, unless something newer that was flushed stands in their place. Lengths of files are
//! the file system's own: a later flush covers them.
//!
//! Beside crashes there are the faults of [`WriteFault`] and [`FlushFault`], failing reads,
//! unreadable blocks, flipped bits and a disk that is full. A stall is no fault of the disk here:
//! whoever drives the storage code decides when a completion comes back.

mod faults;
mod image;
mod state;
#[cfg(test)]
mod tests;

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::segment::BLOCK_BYTES;
use bytes::Bytes;
use faults::take_fault_if_due;
pub use faults::{FlushFault, WriteFault};
use image::FileContent;
use state::{
    DirChange, FileChangeKind, Inode, SimDiskState, disk_crashed_error, failed_flush_error,
    not_found_error, split_dir_and_file_name, unreadable_block_error,
};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

/// An unflushed change that a simulated crash may keep or lose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsettled {
    /// A creation, a renaming or a removal in a directory.
    Entry,
    /// The length of a file.
    Length {
        /// The file's inode number.
        file: u64,
    },
    /// A sector of a write that differs from the durable content.
    Sector {
        /// The file's inode number.
        file: u64,
        /// The write's index among the file's pending changes.
        write: usize,
    },
}

/// The ordering guarantee for unflushed directory changes in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryOrder {
    /// A change survives only if all earlier changes do.
    Journal,
    /// A change survives only if earlier changes to the same names do.
    Any,
}

/// The atomicity and ordering rules of a simulated crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashRules {
    /// The atomic write size in bytes: 512 or 4096.
    pub sector_bytes: usize,
    /// The ordering guarantee for directory changes.
    pub entries: EntryOrder,
}

/// An in-memory disk with fault injection. Clones share state; [`SimDisk::duplicate`] makes an
/// independent copy.
#[derive(Clone, Default)]
pub struct SimDisk {
    state: Arc<Mutex<SimDiskState>>,
}

/// An open file of a [`SimDisk`]. Useless after the crash of its disk.
pub struct SimFile {
    disk: SimDisk,
    inode: u64,
    is_direct: bool,
    /// The disk's crash count when the file was opened.
    crash_count_at_open: u64,
}

impl SimDisk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn state(&self) -> MutexGuard<'_, SimDiskState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an independent copy, including pending changes and counters.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        let state = self.state().clone();
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Returns the total number of mutating operations, including flushes.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.state().operation_count
    }

    /// Makes all operations fail after operation number `operation`, as counted by
    /// [`SimDisk::operations`]. The first failing operation may still take effect, as if a crash
    /// had interrupted it. The failures last until [`SimDisk::crash`] is called.
    pub fn crash_after(&self, operation: u64) {
        self.state().crash_after_operation = Some(operation);
    }

    /// Returns whether operations fail because of [`SimDisk::crash_after`].
    #[must_use]
    pub fn is_crashed(&self) -> bool {
        self.state().is_crashed()
    }

    /// Makes the `nth` flush from now on (1: the next) fail. Flushes of directories count.
    pub fn fail_flush(&self, nth: u64) {
        self.disturb_flush(nth, FlushFault::InDoubt);
    }

    /// Injects `fault` into the `nth` next file or directory flush, counting from 1.
    pub fn disturb_flush(&self, nth: u64, fault: FlushFault) {
        let mut state = self.state();
        state.faults.flush_fault = Some((state.flush_count + nth, fault));
    }

    /// Makes the `nth` write from now on (1: the next) fail with `kind`, without an effect.
    pub fn fail_write(&self, nth: u64, kind: io::ErrorKind) {
        self.disturb_write(nth, WriteFault::Fails(kind));
    }

    /// Injects `fault` into the `nth` next write, counting from 1.
    pub fn disturb_write(&self, nth: u64, fault: WriteFault) {
        let mut state = self.state();
        state.faults.write_fault = Some((state.write_count + nth, fault));
    }

    /// Makes the `nth` read from now on (1: the next) fail with `kind`.
    pub fn fail_read(&self, nth: u64, kind: io::ErrorKind) {
        let mut state = self.state();
        state.faults.read_fault = Some((state.read_count + nth, kind));
    }

    /// Returns the numbers of writes, flushes and reads so far.
    #[must_use]
    pub fn counts(&self) -> (u64, u64, u64) {
        let state = self.state();
        (state.write_count, state.flush_count, state.read_count)
    }

    /// Returns the number of bytes that all reads have returned so far.
    #[must_use]
    pub fn bytes_read(&self) -> u64 {
        self.state().bytes_read
    }

    /// Sets the disk's capacity, or removes the limit. On a full disk, existing data stays but
    /// files cannot be created or extended.
    pub fn limit_room(&self, bytes: Option<u64>) {
        self.state().faults.capacity_bytes = bytes;
    }

    /// Returns the bytes used, with each file rounded up to whole blocks.
    #[must_use]
    pub fn used_room(&self) -> u64 {
        let state = self.state();
        let lens = state
            .linked_inodes()
            .into_iter()
            .map(|file| state.inodes[&file].visible_content.len());
        lens.map(|len| len.next_multiple_of(BLOCK_BYTES) as u64)
            .sum()
    }

    /// Silently corrupts one byte of a file by XORing it with `mask`.
    ///
    /// # Panics
    /// Panics if the byte does not exist.
    pub fn flip(&self, path: &Path, position: usize, mask: u8) {
        let mut state = self.state();
        let inode = state.find_inode(path).expect("the file to be changed");
        let inode = state.inodes.entry(inode).or_default();
        assert!(position < inode.visible_content.len(), "no byte {position}");
        inode.visible_content.flip_bits(position, mask);
        inode.durable_content.flip_bits(position, mask);
    }

    /// Makes the block at `position` unreadable, until it is written as a whole.
    ///
    /// # Panics
    /// Panics if there is no such file.
    pub fn make_unreadable(&self, path: &Path, position: u64) {
        let mut state = self.state();
        let inode = state.find_inode(path).expect("the file to be damaged");
        let inode = state.inodes.entry(inode).or_default();
        inode
            .unreadable_blocks
            .insert(position / BLOCK_BYTES as u64);
    }

    /// Simulates a power failure, which randomly keeps or loses unflushed changes and invalidates
    /// open files. `random` should return uniform bits; all zeros loses every change.
    pub fn crash(&self, random: &mut dyn FnMut() -> u64) {
        let word = random();
        let rules = CrashRules {
            sector_bytes: if word & 1 == 0 { 512 } else { BLOCK_BYTES },
            entries: EntryOrder::Journal,
        };
        // Of 256: how likely each entry and each length is kept.
        let order = [0, 128, 250, 256][(word >> 1 & 3) as usize];
        let mut last = None;
        let mut mode = 0;
        let mut keeps_write = false;
        self.crash_keeping(rules, &mut |unsettled| {
            let Unsettled::Sector { file, write } = unsettled else {
                return (random() & 0xff) < order;
            };
            if last.is_none_or(|(before, _)| before != file) {
                mode = random() & 3;
            }
            if last != Some((file, write)) {
                keeps_write = random() & 1 == 1;
            }
            last = Some((file, write));
            match mode {
                0 => false,
                1 => true,
                2 => keeps_write,
                _ => random() & 1 == 1,
            }
        });
    }

    /// Simulates a power failure in which `keep` selects the surviving unflushed changes. It is not
    /// called for unchanged sectors or for changes that `rules` exclude.
    pub fn crash_keeping(&self, rules: CrashRules, keep: &mut dyn FnMut(Unsettled) -> bool) {
        self.state().crash(rules, keep);
    }

    /// Simulates a process restart without power loss. Unflushed data stays readable but is still
    /// not durable.
    pub fn revive(&self) {
        let mut state = self.state();
        state.crash_after_operation = None;
        for inode in state.inodes.values_mut() {
            inode.unflushed_changes.retain(|change| change.is_visible);
        }
    }

    /// Returns a copy of the disk with only its durable data.
    #[must_use]
    pub fn durable_only(&self) -> Self {
        let disk = self.duplicate();
        disk.crash(&mut || 0);
        disk
    }

    /// Returns the content of a file as a reader sees it; `None` if there is none.
    #[must_use]
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state();
        let inode = state.find_inode(path)?;
        Some(state.inodes[&inode].visible_content.to_vec())
    }

    /// Durably edits a file out of band, to simulate bit rot or operator error.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn edit(&self, path: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let inode = state.find_inode(path).expect("the file to be edited");
        let inode = state.inodes.entry(inode).or_default();
        let mut content = inode.visible_content.to_vec();
        edit(&mut content);
        inode.visible_content = FileContent::new(&content);
        inode.durable_content = inode.visible_content.clone();
        inode.unflushed_changes.clear();
    }

    /// Durably creates or replaces a file.
    pub fn put(&self, path: &Path, content: &[u8]) {
        let mut state = self.state();
        let inode = state.make_inode();
        let (dir, name) = split_dir_and_file_name(path);
        let dir = state.dirs.entry(dir).or_default();
        dir.visible_entries.insert(name.clone(), inode);
        dir.durable_entries.insert(name, inode);
        let inode = state.inodes.entry(inode).or_default();
        inode.visible_content = FileContent::new(content);
        inode.durable_content = inode.visible_content.clone();
    }
}

impl Disk for SimDisk {
    type File = SimFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check_not_crashed()?;
        state.dirs.entry(dir.to_path_buf()).or_default();
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut state = self.state();
        state.check_not_crashed()?;
        Ok(state.dir(dir)?.visible_entries.keys().cloned().collect())
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<SimFile> {
        let mut state = self.state();
        state.check_not_crashed()?;
        let (dir, name) = split_dir_and_file_name(path);
        let found = state.dir(&dir)?.visible_entries.get(&name).copied();
        let creates = matches!(mode, OpenMode::Create | OpenMode::CreateDirect);
        let inode = match found {
            Some(inode) => {
                if creates {
                    let is_done = state.begin_mutating_operation()?;
                    let file = state.inodes.entry(inode).or_default();
                    file.record_change(FileChangeKind::SetLen(0), is_done);
                }
                inode
            }
            None if creates => {
                state.begin_mutating_operation()?;
                state.check_free_space(BLOCK_BYTES)?;
                let inode = state.make_inode();
                state.dir(&dir)?.record_change(DirChange::Set(name, inode));
                inode
            }
            None => return Err(not_found_error()),
        };
        state.check_not_crashed()?;
        Ok(SimFile {
            disk: self.clone(),
            inode,
            is_direct: mode.is_direct(),
            crash_count_at_open: state.crash_count,
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        let (dir, from) = split_dir_and_file_name(from);
        let (to_dir, to) = split_dir_and_file_name(to);
        assert_eq!(dir, to_dir, "a rename stays in its directory");
        state.begin_mutating_operation()?;
        let entries = state.dir(&dir)?;
        if !entries.visible_entries.contains_key(&from) {
            return Err(not_found_error());
        }
        entries.record_change(DirChange::Rename(from, to));
        state.check_not_crashed()
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.begin_mutating_operation()?;
        state
            .find_inode(one)
            .and(state.find_inode(other))
            .ok_or_else(not_found_error)?;
        let (dir, one) = split_dir_and_file_name(one);
        let (other_dir, other) = split_dir_and_file_name(other);
        assert_eq!(dir, other_dir, "an exchange stays in its directory");
        state
            .dir(&dir)?
            .record_change(DirChange::Exchange(one, other));
        state.check_not_crashed()
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.begin_mutating_operation()?;
        let inode = state.find_inode(from).ok_or_else(not_found_error)?;
        if state.find_inode(to).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let (dir, name) = split_dir_and_file_name(to);
        state.dir(&dir)?.record_change(DirChange::Set(name, inode));
        state.check_not_crashed()
    }

    fn free_bytes(&self, _: &Path) -> Option<u64> {
        let room = self.state().faults.capacity_bytes?;
        Some(room.saturating_sub(self.used_room()))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        let (dir, name) = split_dir_and_file_name(path);
        state.check_not_crashed()?;
        if !state.dir(&dir)?.visible_entries.contains_key(&name) {
            return Err(not_found_error());
        }
        state.begin_mutating_operation()?;
        state.dir(&dir)?.record_change(DirChange::Remove(name));
        state.check_not_crashed()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        match state.begin_flush()? {
            Some(FlushFault::InDoubt | FlushFault::Gone) => return Err(failed_flush_error()),
            Some(FlushFault::Lost) => return Ok(()),
            None => {}
        }
        // The root and parents that nobody created are always durable.
        if let Ok(dir) = state.dir(dir) {
            dir.flush();
        }
        Ok(())
    }

    /// Returns a deterministic ID that differs on every call.
    fn unique_id(&self) -> io::Result<[u8; 16]> {
        let mut state = self.state();
        state.check_not_crashed()?;
        state.generated_id_count += 1;
        let mut id = [0x5a; 16];
        id[..8].copy_from_slice(&state.generated_id_count.to_be_bytes());
        Ok(id)
    }
}

impl SimFile {
    /// Locks the disk state. Fails if the disk has crashed since the file was opened.
    fn state(&self) -> io::Result<MutexGuard<'_, SimDiskState>> {
        let state = self.disk.state();
        if state.crash_count != self.crash_count_at_open {
            return Err(disk_crashed_error());
        }
        Ok(state)
    }

    fn check_aligned(&self, at: u64, bytes: usize) -> io::Result<()> {
        let block = BLOCK_BYTES as u64;
        if self.is_direct && !(at.is_multiple_of(block) && bytes.is_multiple_of(BLOCK_BYTES)) {
            return Err(io::Error::from(io::ErrorKind::InvalidInput));
        }
        Ok(())
    }

    /// Flushes only the writes within `range`, as `RWF_DSYNC` may.
    ///
    /// # Errors
    /// As [`DiskFile::sync_data`].
    pub fn sync_range(&self, range: Range<usize>) -> io::Result<()> {
        self.flush_with(|inode| inode.flush_range(range))
    }

    fn flush_with(&self, flush: impl FnOnce(&mut Inode)) -> io::Result<()> {
        let mut state = self.state()?;
        let fault = state.begin_flush()?;
        let inode = state.inodes.entry(self.inode).or_default();
        match fault {
            None => flush(inode),
            Some(FlushFault::Lost) => {}
            Some(FlushFault::InDoubt) => inode.mark_flush_failed(),
            Some(FlushFault::Gone) => inode.discard_pending_writes(),
        }
        match fault {
            None | Some(FlushFault::Lost) => Ok(()),
            Some(_) => Err(failed_flush_error()),
        }
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        let state = self.state()?;
        state.check_not_crashed()?;
        Ok(state.inodes[&self.inode].visible_content.len() as u64)
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        self.check_aligned(pos, buf.len())?;
        let mut state = self.state()?;
        state.check_not_crashed()?;
        state.read_count += 1;
        let number = state.read_count;
        if let Some(kind) = take_fault_if_due(&mut state.faults.read_fault, number) {
            return Err(io::Error::from(kind));
        }
        let inode = &state.inodes[&self.inode];
        let content = &inode.visible_content;
        let start = usize::try_from(pos)
            .unwrap_or(usize::MAX)
            .min(content.len());
        let count = buf.len().min(content.len() - start);
        if !inode.can_read(start, count) {
            return Err(unreadable_block_error());
        }
        content.read(start, &mut buf[..count]);
        state.bytes_read += count as u64;
        Ok(count)
    }

    fn write_at(&self, buf: &[u8], pos: u64) -> io::Result<usize> {
        self.check_aligned(pos, buf.len())?;
        let mut state = self.state()?;
        let is_done = state.begin_mutating_operation()?;
        state.write_count += 1;
        let number = state.write_count;
        let at = usize::try_from(pos).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
        let mut taken = buf.len();
        match take_fault_if_due(&mut state.faults.write_fault, number) {
            None => {}
            Some(WriteFault::Fails(kind)) => return Err(io::Error::from(kind)),
            Some(WriteFault::Short(bytes)) => taken = taken.min(bytes),
            Some(WriteFault::Lost) => return Ok(taken),
            Some(WriteFault::Misdirected { path, at }) => {
                let other = state
                    .find_inode(&path)
                    .expect("the file that a write strays to");
                let other = state.inodes.entry(other).or_default();
                write_visible_and_durable(other, at as usize, buf);
                return Ok(taken);
            }
        }
        let allocated = state.inodes[&self.inode]
            .visible_content
            .len()
            .next_multiple_of(BLOCK_BYTES);
        let growth = (at + taken).saturating_sub(allocated);
        if growth > 0 {
            state.check_free_space(growth)?;
        }
        let data = Bytes::copy_from_slice(&buf[..taken]);
        let inode = state.inodes.entry(self.inode).or_default();
        inode.record_change(FileChangeKind::Write { at, data }, is_done);
        if !is_done {
            return Err(disk_crashed_error());
        }
        Ok(taken)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.state()?;
        let is_done = state.begin_mutating_operation()?;
        let len = usize::try_from(len).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
        let inode = state.inodes.entry(self.inode).or_default();
        inode.record_change(FileChangeKind::SetLen(len), is_done);
        state.check_not_crashed()
    }

    fn allocate(&self, bytes: u64) -> io::Result<bool> {
        self.reserve_room(bytes)?;
        self.set_len(bytes).map(|()| true)
    }

    fn reserve_room(&self, bytes: u64) -> io::Result<()> {
        let state = self.state()?;
        state.check_not_crashed()?;
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let growth = bytes.saturating_sub(state.inodes[&self.inode].visible_content.len());
        state.check_free_space(growth)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.flush_with(Inode::flush)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.flush_with(Inode::flush)
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimDisk({} operations)", self.operations())
    }
}

impl fmt::Debug for SimFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimFile({})", self.inode)
    }
}

/// Writes `data` into both the readable and the durable content of a file.
fn write_visible_and_durable(inode: &mut Inode, at: usize, data: &[u8]) {
    let data = Bytes::copy_from_slice(data);
    for image in [&mut inode.visible_content, &mut inode.durable_content] {
        image.write(at, &data);
    }
}

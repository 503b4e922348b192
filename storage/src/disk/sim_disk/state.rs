//! What a [`super::SimDisk`] holds: live and durable images, and what lies between them.

use super::faults::{FlushFault, PendingFaults, take_fault_if_due};
use super::image::{FileContent, split_range_at_alignment};
use super::{CrashRules, EntryOrder, Unsettled};
use crate::segment::BLOCK_BYTES;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

#[derive(Clone, Default)]
pub(super) struct SimDiskState {
    pub(super) inodes: BTreeMap<u64, Inode>,
    pub(super) dirs: BTreeMap<PathBuf, Dir>,
    pub(super) created_inode_count: u64,
    pub(super) generated_id_count: u64,
    pub(super) crash_count: u64,
    pub(super) operation_count: u64,
    pub(super) flush_count: u64,
    pub(super) write_count: u64,
    pub(super) read_count: u64,
    pub(super) bytes_read: u64,
    pub(super) crash_after_operation: Option<u64>,
    pub(super) faults: PendingFaults,
}

/// A file.
#[derive(Clone, Default)]
pub(super) struct Inode {
    pub(super) visible_content: FileContent,
    pub(super) durable_content: FileContent,
    pub(super) unflushed_changes: Vec<FileChange>,
    /// Numbers of the blocks that cannot be read.
    pub(super) unreadable_blocks: BTreeSet<u64>,
}

#[derive(Clone)]
pub(super) struct FileChange {
    pub(super) kind: FileChangeKind,
    /// Whether readers see the change. An interrupted change can appear only after a crash.
    pub(super) is_visible: bool,
    /// Whether a flush of this change has failed.
    pub(super) has_failed_flush: bool,
}

#[derive(Clone)]
pub(super) enum FileChangeKind {
    /// A write within the file's length. Growth is a separate `SetLen` change.
    Write {
        at: usize,
        data: Bytes,
    },
    SetLen(usize),
}

#[derive(Clone, Default)]
pub(super) struct Dir {
    pub(super) visible_entries: BTreeMap<String, u64>,
    pub(super) durable_entries: BTreeMap<String, u64>,
    pub(super) unflushed_changes: Vec<DirChange>,
}

#[derive(Clone)]
pub(super) enum DirChange {
    Set(String, u64),
    Rename(String, String),
    Exchange(String, String),
    Remove(String),
}

impl SimDiskState {
    pub(super) fn is_crashed(&self) -> bool {
        self.crash_after_operation
            .is_some_and(|last| self.operation_count > last)
    }

    pub(super) fn check_not_crashed(&self) -> io::Result<()> {
        if self.is_crashed() {
            return Err(disk_crashed_error());
        }
        Ok(())
    }

    /// Counts a mutating operation. Returns `false` if the scheduled crash interrupts it.
    pub(super) fn begin_mutating_operation(&mut self) -> io::Result<bool> {
        self.check_not_crashed()?;
        self.operation_count += 1;
        Ok(!self.is_crashed())
    }

    /// Counts a flush and returns the fault injected into it, if any.
    pub(super) fn begin_flush(&mut self) -> io::Result<Option<FlushFault>> {
        self.flush_count += 1;
        if !self.begin_mutating_operation()? {
            return Err(disk_crashed_error());
        }
        Ok(take_fault_if_due(
            &mut self.faults.flush_fault,
            self.flush_count,
        ))
    }

    pub(super) fn make_inode(&mut self) -> u64 {
        self.created_inode_count += 1;
        self.inodes
            .insert(self.created_inode_count, Inode::default());
        self.created_inode_count
    }

    pub(super) fn find_inode(&self, path: &Path) -> Option<u64> {
        let (dir, name) = split_dir_and_file_name(path);
        self.dirs.get(&dir)?.visible_entries.get(&name).copied()
    }

    pub(super) fn dir(&mut self, path: &Path) -> io::Result<&mut Dir> {
        self.dirs.get_mut(path).ok_or_else(not_found_error)
    }

    pub(super) fn linked_inodes(&self) -> BTreeSet<u64> {
        let dirs = self.dirs.values();
        dirs.flat_map(|dir| dir.visible_entries.values().copied())
            .collect()
    }

    /// Fails with `StorageFull` unless `more` additional bytes fit.
    pub(super) fn check_free_space(&self, more: usize) -> io::Result<()> {
        let Some(room) = self.faults.capacity_bytes else {
            return Ok(());
        };
        let named = self.linked_inodes();
        let lens = named
            .iter()
            .map(|inode| self.inodes[inode].visible_content.len());
        let used: usize = lens.map(|len| len.next_multiple_of(BLOCK_BYTES)).sum();
        if (used + more) as u64 > room {
            return Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        Ok(())
    }

    pub(super) fn crash(&mut self, rules: CrashRules, keep: &mut dyn FnMut(Unsettled) -> bool) {
        for dir in self.dirs.values_mut() {
            dir.crash(rules.entries, keep);
        }
        let named = self.linked_inodes();
        self.inodes.retain(|inode, _| named.contains(inode));
        for (&file, inode) in &mut self.inodes {
            inode.crash(file, rules.sector_bytes, keep);
        }
        self.crash_count += 1;
        self.crash_after_operation = None;
        self.faults.clear_faults();
    }
}

impl Dir {
    pub(super) fn record_change(&mut self, change: DirChange) {
        change.apply(&mut self.visible_entries);
        self.unflushed_changes.push(change);
    }

    pub(super) fn flush(&mut self) {
        for change in self.unflushed_changes.drain(..) {
            change.apply(&mut self.durable_entries);
        }
    }

    fn crash(&mut self, order: EntryOrder, keep: &mut dyn FnMut(Unsettled) -> bool) {
        let mut lost: Vec<DirChange> = Vec::new();
        for change in self.unflushed_changes.drain(..) {
            let needs_lost = match order {
                EntryOrder::Journal => !lost.is_empty(),
                EntryOrder::Any => lost
                    .iter()
                    .any(|earlier| change.affects_same_file_name(earlier)),
            };
            if !needs_lost && keep(Unsettled::Entry) {
                change.apply(&mut self.durable_entries);
            } else {
                lost.push(change);
            }
        }
        self.visible_entries = self.durable_entries.clone();
    }
}

impl DirChange {
    fn apply(&self, entries: &mut BTreeMap<String, u64>) {
        match self {
            Self::Set(name, inode) => {
                entries.insert(name.clone(), *inode);
            }
            Self::Rename(from, to) => {
                if let Some(inode) = entries.remove(from) {
                    entries.insert(to.clone(), inode);
                }
            }
            Self::Exchange(one, other) => {
                if let (Some(&first), Some(&second)) = (entries.get(one), entries.get(other)) {
                    entries.extend([(one.clone(), second), (other.clone(), first)]);
                }
            }
            Self::Remove(name) => {
                entries.remove(name);
            }
        }
    }

    fn affected_file_names(&self) -> [&str; 2] {
        match self {
            Self::Set(name, _) | Self::Remove(name) => [name, name],
            Self::Rename(from, to) | Self::Exchange(from, to) => [from, to],
        }
    }

    fn affects_same_file_name(&self, other: &Self) -> bool {
        self.affected_file_names()
            .iter()
            .any(|name| other.affected_file_names().contains(name))
    }
}

impl Inode {
    pub(super) fn record_change(&mut self, kind: FileChangeKind, is_visible: bool) {
        if let FileChangeKind::Write { at, data } = &kind
            && at + data.len() > self.visible_content.len()
        {
            self.record_change(FileChangeKind::SetLen(at + data.len()), is_visible);
        }
        if is_visible {
            kind.apply(&mut self.visible_content);
            self.clear_unreadable_blocks(&kind);
        }
        self.unflushed_changes.push(FileChange {
            kind,
            is_visible,
            has_failed_flush: false,
        });
    }

    /// Makes fully overwritten blocks readable again.
    fn clear_unreadable_blocks(&mut self, kind: &FileChangeKind) {
        let FileChangeKind::Write { at, data } = kind else {
            return;
        };
        let start = *at as u64;
        let end = (at + data.len()) as u64;
        let block = BLOCK_BYTES as u64;
        let is_whole = |number: &u64| number * block >= start && (number + 1) * block <= end;
        self.unreadable_blocks.retain(|number| !is_whole(number));
    }

    pub(super) fn can_read(&self, at: usize, bytes: usize) -> bool {
        let first = (at / BLOCK_BYTES) as u64;
        let end = (at + bytes).div_ceil(BLOCK_BYTES) as u64;
        self.unreadable_blocks.range(first..end).next().is_none()
    }

    pub(super) fn flush(&mut self) {
        self.flush_changes(|_| true);
    }

    pub(super) fn flush_range(&mut self, range: Range<usize>) {
        self.flush_changes(|kind| match kind {
            FileChangeKind::Write { at, data } => {
                range.start <= *at && at + data.len() <= range.end
            }
            FileChangeKind::SetLen(_) => true,
        });
    }

    fn flush_changes(&mut self, is_covered: impl Fn(&FileChangeKind) -> bool) {
        let mut left: Vec<FileChange> = Vec::new();
        for change in std::mem::take(&mut self.unflushed_changes) {
            if change.has_failed_flush || !is_covered(&change.kind) {
                left.push(change);
                continue;
            }
            change.kind.apply(&mut self.durable_content);
            let older = left.into_iter();
            left = older
                .flat_map(|old| old.parts_not_overwritten(&change.kind))
                .collect();
        }
        self.unflushed_changes = left;
    }

    /// Marks pending writes as having failed to flush, so that later flushes skip them.
    pub(super) fn mark_flush_failed(&mut self) {
        for change in &mut self.unflushed_changes {
            change.has_failed_flush = !change.kind.is_resize();
        }
    }

    /// Discards pending writes after a failed flush.
    pub(super) fn discard_pending_writes(&mut self) {
        self.unflushed_changes
            .retain(|change| change.kind.is_resize());
        self.visible_content = self.durable_content.clone();
        for change in &self.unflushed_changes {
            change.kind.apply(&mut self.visible_content);
        }
    }

    fn crash(&mut self, file: u64, sector_bytes: usize, keep: &mut dyn FnMut(Unsettled) -> bool) {
        if self.unflushed_changes.is_empty() {
            return;
        }
        let durable = &mut self.durable_content;
        let mut keeps_lengths = true;
        for (write, change) in self.unflushed_changes.drain(..).enumerate() {
            match &change.kind {
                // Lengths are the file system's own, so they come back in order.
                FileChangeKind::SetLen(_) => {
                    keeps_lengths = keeps_lengths && keep(Unsettled::Length { file });
                    if keeps_lengths {
                        change.kind.apply(durable);
                    }
                }
                FileChangeKind::Write { at, data } => {
                    for sector in split_write_into_sectors(*at, data, sector_bytes) {
                        if sector.would_change_content(durable)
                            && keep(Unsettled::Sector { file, write })
                        {
                            sector.apply(durable);
                        }
                    }
                }
            }
        }
        self.visible_content = self.durable_content.clone();
    }
}

impl FileChange {
    /// Returns the parts of this write that `newer` neither overwrites nor truncates.
    fn parts_not_overwritten(self, newer: &FileChangeKind) -> Vec<Self> {
        let FileChangeKind::Write { at, data } = &self.kind else {
            return vec![self];
        };
        let start = *at;
        let end = at + data.len();
        let (from, to) = match newer {
            FileChangeKind::Write { at, data } => (*at, at + data.len()),
            FileChangeKind::SetLen(len) => (*len, usize::MAX),
        };
        let parts = [(start, end.min(from)), (start.max(to), end)];
        let kept = parts.into_iter().filter(|(from, to)| from < to);
        kept.map(|(from, to)| Self {
            kind: FileChangeKind::Write {
                at: from,
                data: data.slice(from - start..to - start),
            },
            is_visible: self.is_visible,
            has_failed_flush: self.has_failed_flush,
        })
        .collect()
    }
}

impl FileChangeKind {
    pub(super) fn apply(&self, content: &mut FileContent) {
        match self {
            Self::Write { at, data } => content.write(*at, data),
            Self::SetLen(len) => content.resize(*len),
        }
    }

    fn is_resize(&self) -> bool {
        matches!(self, Self::SetLen(_))
    }

    fn would_change_content(&self, content: &FileContent) -> bool {
        match self {
            Self::Write { at, data } => content.would_change_on_write(*at, data),
            Self::SetLen(_) => true,
        }
    }
}

/// Splits a write into sectors, which a crash keeps or loses atomically.
fn split_write_into_sectors(
    at: usize,
    data: &Bytes,
    sector_bytes: usize,
) -> impl Iterator<Item = FileChangeKind> {
    split_range_at_alignment(at, at + data.len(), sector_bytes).map(move |part| {
        FileChangeKind::Write {
            at: part.start,
            data: data.slice(part.start - at..part.end - at),
        }
    })
}

pub(super) fn split_dir_and_file_name(path: &Path) -> (PathBuf, String) {
    let dir = path.parent().map(Path::to_path_buf).unwrap_or_default();
    let name = path.file_name().unwrap_or_default();
    (dir, name.to_string_lossy().into_owned())
}

pub(super) fn disk_crashed_error() -> io::Error {
    io::Error::other("the simulated disk has crashed")
}

pub(super) fn not_found_error() -> io::Error {
    io::Error::from(io::ErrorKind::NotFound)
}

pub(super) fn failed_flush_error() -> io::Error {
    io::Error::other("the simulated disk failed to flush")
}

pub(super) fn unreadable_block_error() -> io::Error {
    io::Error::other("a block of the simulated disk is unreadable")
}

//! The baseline of the `log` benchmark: the engine's writes and flushes, issued from prebuilt
//! buffers without checksums or copies. Unlike the engine, it never overlaps two write groups.

use crate::measure::Outcome;
use crate::systems::bare_ring::{BareRing, DATA, FLUSH, MARK, zeroed};
use quorate_ring::{AlignedBuf, Ring, RingConfig};
use quorate_storage::disk_io::FlushMethod;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

const BLOCK: u64 = 4096;

/// A bare ring with a zero-filled file laid out like a segment. Writes wrap around at the end.
pub(crate) struct BareLog {
    bare: BareRing,
    file: Arc<OwnedFd>,
    method: FlushMethod,
    /// The file position at which the previous write group ended.
    position: u64,
    groups: u64,
    data_bytes: u64,
}

impl BareLog {
    pub(crate) fn open(
        path: &Path,
        file_bytes: u64,
        group_bytes_max: u64,
        method: FlushMethod,
    ) -> Outcome<Self> {
        let mut ring = Ring::new(&RingConfig {
            entries: 16,
            disk_threads: method.needs_disk_threads(),
            ..RingConfig::available()
        })?;
        let file: Arc<OwnedFd> = Arc::new(zeroed(path, file_bytes)?.into());
        let mut data = AlignedBuf::contiguous((group_bytes_max + BLOCK) as usize);
        data.fill(0x5a);
        ring.register_file(&file)?;
        ring.register_buffers(&mut [&mut data])?;
        Ok(Self {
            bare: BareRing::new(ring, data, AlignedBuf::zeroed(BLOCK as usize)),
            file,
            method,
            position: 0,
            groups: 0,
            data_bytes: file_bytes - 2 * BLOCK,
        })
    }

    /// Appends a write group of `bytes` bytes and waits until it is durable.
    pub(crate) fn group(&mut self, bytes: u64) -> Outcome<()> {
        if self.position + bytes > self.data_bytes {
            self.position = 0;
        }
        let first = self.position / BLOCK * BLOCK;
        self.position += bytes;
        let mut data = self.bare.take_data();
        data.set_len((self.position.div_ceil(BLOCK) * BLOCK - first) as usize);
        let mark = self.bare.take_mark();
        let mark_at = self.data_bytes + self.groups % 2 * BLOCK;
        self.groups += 1;
        let is_chain = self.method == FlushMethod::Thread;
        let ring = &mut self.bare.ring;
        for (user, position, buf) in [(DATA, first, data), (MARK, mark_at, mark)] {
            match self.method {
                FlushMethod::Dsync => ring.write_dsync(&self.file, position, buf, user, false),
                _ => ring.write(&self.file, position, buf, user, is_chain),
            }
        }
        match self.method {
            FlushMethod::Dsync => self.bare.wait_for(2),
            FlushMethod::Parallel | FlushMethod::Linked => {
                self.bare.wait_for(2)?;
                self.bare.ring.fdatasync(&self.file, FLUSH);
                self.bare.wait_for(1)
            }
            FlushMethod::Thread => {
                self.bare.ring.fdatasync(&self.file, FLUSH);
                self.bare.wait_for(3)
            }
        }
    }
}

//! The baseline of the `log` benchmark: the engine's writes and flushes, issued from prebuilt
//! buffers without checksums or copies. Unlike the engine, it never overlaps two write groups.

use crate::measure::Outcome;
use crate::systems::bare_ring::{BLOCK_BYTES, BareRing, WriteMode};
use quorate_ring::{AlignedBuf, Ring, RingConfig};
use quorate_storage::disk_io::FlushMethod;
use std::path::Path;

/// A bare ring with a zero-filled file laid out like a segment. Writes wrap around at the end.
pub(crate) struct BareLog {
    ring: BareRing,
    flush_method: FlushMethod,
    /// The file position at which the previous write group ended.
    position: u64,
    group_count: u64,
    data_bytes: u64,
}

impl BareLog {
    pub(crate) fn open(
        path: &Path,
        file_bytes: u64,
        group_bytes_max: u64,
        flush_method: FlushMethod,
    ) -> Outcome<Self> {
        let ring = Ring::new(&RingConfig {
            entries: 16,
            disk_threads: flush_method.needs_disk_threads(),
            ..RingConfig::available()
        })?;
        let mut data = AlignedBuf::contiguous((group_bytes_max + BLOCK_BYTES) as usize);
        data.fill(0x5a);
        Ok(Self {
            ring: BareRing::open(ring, path, file_bytes, data)?.with_registered_io()?,
            flush_method,
            position: 0,
            group_count: 0,
            data_bytes: file_bytes - 2 * BLOCK_BYTES,
        })
    }

    /// Appends a write group of `bytes` bytes and waits until it is durable.
    pub(crate) fn write_group(&mut self, bytes: u64) -> Outcome<()> {
        if self.position + bytes > self.data_bytes {
            self.position = 0;
        }
        let first = self.position / BLOCK_BYTES * BLOCK_BYTES;
        self.position += bytes;
        let length = self.position.next_multiple_of(BLOCK_BYTES) - first;
        self.ring.data_mut().set_len(length as usize);
        let mark_at = self.data_bytes + self.group_count % 2 * BLOCK_BYTES;
        self.group_count += 1;
        let mode = match self.flush_method {
            FlushMethod::Dsync => WriteMode::Dsync,
            FlushMethod::Parallel | FlushMethod::Linked => WriteMode::Plain,
            FlushMethod::Thread => WriteMode::Linked,
        };
        self.ring.write_durably(first, Some(mark_at), mode)
    }
}

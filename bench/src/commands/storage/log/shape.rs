//! The workloads of the `log` benchmark. Each record is a separate batch, as if it came from a
//! separate client.

use bytes::Bytes;
use quorate_format::{BatchBuilder, NewRecord, stamp};
use quorate_raft::{Epoch, Offset};
use std::fmt;

/// A workload, defined by the size and pacing of its write groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupShape {
    /// The number of records in each write group.
    pub(crate) records: usize,
    /// The size of each record's value.
    pub(crate) record_bytes: usize,
    /// Whether the next write group is submitted before the previous one is durable.
    pub(crate) is_pipelined: bool,
}

/// The latency workload: one 256-byte record at a time.
pub(crate) const ONE_RECORD: GroupShape = GroupShape {
    records: 1,
    record_bytes: 256,
    is_pipelined: false,
};

/// The bandwidth workload: back-to-back write groups of 1 MiB.
pub(crate) const FULL_GROUPS: GroupShape = GroupShape {
    records: 16,
    // With the headers of batch and record, sixteen of them are a little less than 1 MiB.
    record_bytes: 64 * 1024 - 128,
    is_pipelined: true,
};

/// Returns all workloads of the benchmark.
pub(crate) fn all_shapes() -> Vec<GroupShape> {
    let mut shapes = Vec::new();
    for record_bytes in [256, 1024] {
        for records in [1, 16, 128, 1024] {
            shapes.push(GroupShape {
                records,
                record_bytes,
                is_pipelined: false,
            });
        }
    }
    let is_pipelined = false;
    shapes.push(GroupShape {
        is_pipelined,
        ..FULL_GROUPS
    });
    shapes.push(FULL_GROUPS);
    shapes
}

impl GroupShape {
    /// Builds a batch with one record of this workload's size.
    pub(crate) fn build_batch(&self) -> Vec<u8> {
        let value: Vec<u8> = (0..self.record_bytes).map(|at| (at % 251) as u8).collect();
        let mut builder = BatchBuilder::produced();
        builder.push(NewRecord::value(1_000, &value));
        builder.build()
    }

    /// Builds one write group from copies of `batch`, stamped with consecutive offsets from
    /// `offset`.
    pub(crate) fn build_group(&self, batch: &[u8], offset: Offset) -> Vec<Bytes> {
        let stamped = |index| {
            let mut bytes = batch.to_vec();
            stamp(&mut bytes, Offset(offset.0 + index), Epoch(1));
            Bytes::from(bytes)
        };
        (0..self.records as i64).map(stamped).collect()
    }

    /// Returns the number of write groups per run: `wanted`, capped at 32 MiB of data, but at
    /// least 8.
    pub(crate) fn groups_per_run(&self, wanted: usize) -> usize {
        let group = self.records * self.record_bytes;
        wanted.min((32 << 20) / group.max(1)).max(8)
    }
}

impl fmt::Display for GroupShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.is_pipelined {
            "without a pause"
        } else {
            "one at a time"
        };
        write!(f, "{} x {} bytes, {how}", self.records, self.record_bytes)
    }
}

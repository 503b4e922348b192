//! The last refused batch of each idempotent producer, as the log says it up to some offset.

use bytes::{Buf, BufMut};
use quorate_format::RefusedBatchRecord;
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of producers whose latest rejected batch is remembered. The oldest rejection
/// is evicted first.
const TRACKED_PRODUCERS_MAX: usize = 16_384;

/// The latest refused batch of each idempotent producer. Clones are copy-on-write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LatestRefusedBatches {
    by_offset: Arc<BTreeMap<Offset, RefusedBatchRecord>>,
    by_producer: Arc<BTreeMap<i64, Offset>>,
}

impl LatestRefusedBatches {
    /// Returns a producer's latest batch rejection, and the offset at which it was logged.
    #[must_use]
    pub fn get(&self, producer_id: i64) -> Option<(Offset, RefusedBatchRecord)> {
        let offset = self.by_producer.get(&producer_id)?;
        Some((*offset, *self.by_offset.get(offset)?))
    }

    /// Returns whether no rejection at or after `offset` was evicted.
    #[must_use]
    pub fn has_no_eviction_since_offset(&self, offset: Offset) -> bool {
        self.count() < TRACKED_PRODUCERS_MAX || self.by_offset.keys().next() <= Some(&offset)
    }

    pub(crate) fn count(&self) -> usize {
        self.by_offset.len()
    }

    pub(crate) fn add(&mut self, offset: Offset, refusal: RefusedBatchRecord) {
        if refusal.producer_id < 0 {
            return;
        }
        let by_offset = Arc::make_mut(&mut self.by_offset);
        let by_producer = Arc::make_mut(&mut self.by_producer);
        if let Some(earlier) = by_producer.insert(refusal.producer_id, offset) {
            by_offset.remove(&earlier);
        }
        by_offset.insert(offset, refusal);
        if by_offset.len() > TRACKED_PRODUCERS_MAX
            && let Some((_, oldest)) = by_offset.pop_first()
        {
            by_producer.remove(&oldest.producer_id);
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u32(self.count() as u32);
        for (offset, refusal) in self.by_offset.iter() {
            out.put_i64(offset.0);
            refusal.encode_into(out);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Self> {
        let mut all = Self::default();
        for _ in 0..rest.try_get_u32().ok()? {
            all.add(
                Offset(rest.try_get_i64().ok()?),
                RefusedBatchRecord::decode_from(rest)?,
            );
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::FailedCondition;

    #[test]
    fn newest_refused_batches_are_retained_and_survive_encoding() {
        let mut all = LatestRefusedBatches::default();
        let last = TRACKED_PRODUCERS_MAX as i64;
        for (offset, producer_id) in (0..).zip((0..last).chain([0, -1, last])) {
            let failed_condition = Some(FailedCondition::new(
                2,
                "quorate.if.end",
                Some(Offset(offset)),
            ));
            all.add(
                Offset(offset),
                RefusedBatchRecord {
                    producer_id,
                    failed_condition,
                    ..Default::default()
                },
            );
        }
        let offsets = [-1, 0, 1, 2].map(|id| all.get(id).map(|(offset, _)| offset.0));
        assert_eq!(offsets, [None, Some(last), None, Some(2)]);
        let mut bytes = Vec::new();
        all.encode(&mut bytes);
        assert!(LatestRefusedBatches::decode(&mut &*bytes) == Some(all));
    }
}

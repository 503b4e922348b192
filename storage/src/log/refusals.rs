//! The last refused batch of each idempotent producer, as the log says it up to some offset.

use bytes::{Buf, BufMut};
use quorate_format::LoggedRefusal;
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of producers whose latest rejected batch is remembered. The oldest rejection
/// is evicted first.
const PRODUCERS_MAX: usize = 16_384;

/// The latest refused batch of each idempotent producer. Clones are copy-on-write.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    by_offset: Arc<BTreeMap<Offset, LoggedRefusal>>,
    by_producer: Arc<BTreeMap<i64, Offset>>,
}

impl Refusals {
    /// Returns a producer's latest batch rejection, and the offset at which it was logged.
    #[must_use]
    pub fn get(&self, producer_id: i64) -> Option<(Offset, LoggedRefusal)> {
        let offset = self.by_producer.get(&producer_id)?;
        Some((*offset, *self.by_offset.get(offset)?))
    }

    /// Returns whether no rejection at or after `offset` was evicted.
    #[must_use]
    pub fn remembers_from(&self, offset: Offset) -> bool {
        self.count() < PRODUCERS_MAX || self.by_offset.keys().next() <= Some(&offset)
    }

    pub(crate) fn count(&self) -> usize {
        self.by_offset.len()
    }

    pub(crate) fn add(&mut self, offset: Offset, refusal: LoggedRefusal) {
        if refusal.producer_id < 0 {
            return;
        }
        let by_offset = Arc::make_mut(&mut self.by_offset);
        let by_producer = Arc::make_mut(&mut self.by_producer);
        if let Some(earlier) = by_producer.insert(refusal.producer_id, offset) {
            by_offset.remove(&earlier);
        }
        by_offset.insert(offset, refusal);
        if by_offset.len() > PRODUCERS_MAX
            && let Some((_, oldest)) = by_offset.pop_first()
        {
            by_producer.remove(&oldest.producer_id);
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u32(self.count() as u32);
        for (offset, refusal) in self.by_offset.iter() {
            out.put_i64(offset.0);
            refusal.put(out);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Self> {
        let mut all = Self::default();
        for _ in 0..rest.try_get_u32().ok()? {
            all.add(Offset(rest.try_get_i64().ok()?), LoggedRefusal::take(rest)?);
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::FailedCondition;

    #[test]
    fn newest_refusals_are_kept_and_round_trip() {
        let mut all = Refusals::default();
        let last = PRODUCERS_MAX as i64;
        for (offset, producer_id) in (0..).zip((0..last).chain([0, -1, last])) {
            let failed = Some(FailedCondition::new(
                2,
                "quorate.if.end",
                Some(Offset(offset)),
            ));
            all.add(
                Offset(offset),
                LoggedRefusal {
                    producer_id,
                    failed,
                    ..Default::default()
                },
            );
        }
        let offsets = [-1, 0, 1, 2].map(|id| all.get(id).map(|(offset, _)| offset.0));
        assert_eq!(offsets, [None, Some(last), None, Some(2)]);
        let mut bytes = Vec::new();
        all.encode(&mut bytes);
        assert!(Refusals::decode(&mut &*bytes) == Some(all));
    }
}

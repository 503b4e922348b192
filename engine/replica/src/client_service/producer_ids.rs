//! Issues producer ids, which must be unique across nodes and restarts.
//!
//! To avoid coordination, an id is 63 random bits from a generator that is seeded by the kernel at
//! startup. With a million ids in use, a new id collides with a probability of about 10^-13.

use crate::replica::Replica;
use quorate_raft::ErrorCode;
use quorate_wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

/// A producer id generator based on splitmix64 (Steele, Lea, Flood 2014), with a period of 2^64.
#[derive(Clone, Debug)]
pub struct ProducerIds(u64);

impl ProducerIds {
    /// Creates a deterministic generator from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the next id, which is never negative.
    fn next(&mut self) -> i64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        word ^= word >> 31;
        (word >> 1).cast_signed()
    }

    /// Handles InitProducerId by issuing a new id, regardless of the producer's previous id and
    /// epoch. Kafka does the same without a transactional id
    /// (`TransactionCoordinator.handleInitProducerId`).
    pub(super) fn issue_id(
        &mut self,
        replica: &Replica,
        request: &InitProducerIdRequest,
    ) -> InitProducerIdResponse {
        // Transactions are not supported. Clients report this error to the user instead of
        // retrying.
        if request.transactional_id.is_some() {
            return InitProducerIdResponse {
                error_code: ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                producer_epoch: -1,
                ..Default::default()
            };
        }
        let mut producer_id = self.next();
        while replica.knows_producer(producer_id) {
            producer_id = self.next();
        }
        InitProducerIdResponse {
            producer_id,
            ..Default::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn producer_ids_are_nonnegative_and_distinct() {
        let mut one = ProducerIds::new(1);
        let mut other = ProducerIds::new(2);
        let ids: HashSet<i64> = (0..1000).flat_map(|_| [one.next(), other.next()]).collect();
        assert_eq!(ids.len(), 2000);
        assert!(ids.iter().all(|id| *id >= 0));
    }
}

//! The two hashes by which replicas compare their saved states.

use siphasher::sip::SipHasher13;
use std::hash::Hasher;

/// A pseudorandom weight for each byte value, summed to form an order-independent checksum. Nodes
/// compare these checksums, so the table must never change.
const CHECKSUM_BYTE_WEIGHTS: [u64; 256] = {
    let mut weights = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        // SplitMix64
        let mut mixed = (byte as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        weights[byte] = mixed ^ (mixed >> 31);
        byte += 1;
    }
    weights
};

/// Hashes of a serialized state machine, which replicas compare to detect divergence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateDigest {
    /// SipHash-1-3, with zeros as the key.
    pub hash: u64,
    /// An order-independent checksum, so that equal hash maps match regardless of iteration order.
    /// Never 0.
    pub order_independent_checksum: u64,
}

#[derive(Default)]
pub(super) struct Digester {
    hasher: SipHasher13,
    order_independent_checksum: u64,
}

impl Digester {
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.hasher.write(bytes);
        for &byte in bytes {
            self.order_independent_checksum = self
                .order_independent_checksum
                .wrapping_add(CHECKSUM_BYTE_WEIGHTS[usize::from(byte)]);
        }
    }

    pub(super) fn finish(&self) -> StateDigest {
        StateDigest {
            hash: self.hasher.finish(),
            order_independent_checksum: self.order_independent_checksum.max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(pieces: &[&str]) -> StateDigest {
        let mut digester = Digester::default();
        for piece in pieces {
            digester.add(piece.as_bytes());
        }
        digester.finish()
    }

    #[test]
    fn reordered_bytes_change_the_hash_but_not_the_order_independent_checksum() {
        let first = digest(&["a=1 ", "b=2 "]);
        let reordered = digest(&["b=2 a=1 "]);
        let changed = digest(&["a=1 b=3 "]);
        assert_eq!(digest(&["a=", "1 b=2 "]), first);
        assert_ne!(reordered.hash, first.hash);
        assert_eq!(
            reordered.order_independent_checksum,
            first.order_independent_checksum
        );
        assert_ne!(
            changed.order_independent_checksum,
            first.order_independent_checksum
        );
    }

    #[test]
    fn order_independent_checksum_is_stable_across_releases() {
        assert_eq!(
            digest(&["\0"]).order_independent_checksum,
            0xe220_a839_7b1d_cdaf
        );
    }
}

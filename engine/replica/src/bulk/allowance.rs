//! A number of bytes that may be appended in each round, without any work when they commit.
//!
//! A round ends when everything that preceded it has been committed. So at most two rounds are
//! uncommitted at any time, however long a commit takes.

/// The bytes that may bypass the bulk window.
#[derive(Debug)]
pub struct Allowance {
    bytes_per_round: usize,
    bytes_left: usize,
    /// The position whose commit ends the current round.
    round_end: i64,
}

impl Default for Allowance {
    fn default() -> Self {
        Self::new(super::SHARED_ALLOWANCE_BYTES)
    }
}

impl Allowance {
    /// Creates an empty allowance that gains `bytes_per_round` in each round.
    #[must_use]
    pub fn new(bytes_per_round: usize) -> Self {
        Self {
            bytes_per_round,
            bytes_left: 0,
            round_end: i64::MIN,
        }
    }

    /// Deducts `bytes` if the current round has that many left, and returns whether it did.
    #[inline]
    pub fn take(&mut self, bytes: usize) -> bool {
        let left = self.bytes_left.checked_sub(bytes);
        left.map(|left| self.bytes_left = left).is_some()
    }

    /// Starts a new round if the current one has ended, and returns whether it did. `committed` and
    /// `appended` are the positions of the last committed and the last appended write.
    pub fn renew(&mut self, committed: i64, appended: i64) -> bool {
        let has_ended = committed >= self.round_end;
        if has_ended {
            (self.bytes_left, self.round_end) = (self.bytes_per_round, appended);
        }
        has_ended
    }
}

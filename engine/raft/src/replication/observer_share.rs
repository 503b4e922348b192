//! Limits the Fetches of observers that a leader answers in one loop iteration.
//!
//! A commit can give thousands of observers something to fetch, and responding to all of them would
//! delay the next commit. So each iteration answers a share of them. The others stay parked in the
//! order of their arrival, and get all records that exist at their turn. Voters are never deferred.

/// The observers that an iteration answers if they are few, or if no commit is under way.
const FULL_SHARE: usize = 16;

/// The observers that an iteration answers if they are many and a commit is under way.
const REDUCED_SHARE: usize = 4;

/// What is left of the current iteration's share.
#[derive(Clone, Debug)]
pub(crate) struct ObserverShare {
    turns_left: usize,
    has_deferred: bool,
}

impl Default for ObserverShare {
    fn default() -> Self {
        Self {
            turns_left: FULL_SHARE,
            has_deferred: false,
        }
    }
}

impl ObserverShare {
    /// Begins the share of an iteration in which `parked_count` Fetches wait.
    #[inline]
    pub(crate) fn renew(&mut self, parked_count: usize, is_committing: bool) {
        *self = Self::default();
        if parked_count > 2 * FULL_SHARE && is_committing {
            self.turns_left = REDUCED_SHARE;
        }
    }

    /// Returns whether an observer may be answered now. If not, notes that one is deferred.
    pub(crate) fn has_turn_or_defer(&mut self) -> bool {
        self.has_deferred |= self.turns_left == 0;
        !self.has_deferred
    }

    pub(crate) fn use_turn(&mut self) {
        self.turns_left = self.turns_left.saturating_sub(1);
    }

    /// Returns whether observers may be waiting for their turn, so that the loop must not sleep.
    #[inline]
    pub(crate) fn has_deferred(&self) -> bool {
        self.has_deferred
    }
}

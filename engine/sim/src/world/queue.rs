//! What happens next: events ordered by time, and by the order of their making where times agree.
//!
//! Nothing else in the simulator moves time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A point in simulated time, in nanoseconds since the run began.
pub type Nanos = u64;

/// Nanoseconds of a microsecond.
pub const US: Nanos = 1_000;
/// Nanoseconds of a millisecond.
pub const MS: Nanos = 1_000_000;
/// Nanoseconds of a second.
pub const S: Nanos = 1_000_000_000;

/// Events to come.
#[derive(Debug)]
pub struct Queue<E> {
    /// Time and number of each event, and where in `events` it is: events are large, and stay where
    /// they are while the heap is put in order.
    heap: BinaryHeap<Reverse<(Nanos, u64, usize)>>,
    events: Vec<Option<E>>,
    free: Vec<usize>,
    made: u64,
}

impl<E> Queue<E> {
    /// Nothing to come.
    #[must_use]
    pub fn new() -> Self {
        Self {
            heap: BinaryHeap::new(),
            events: Vec::new(),
            free: Vec::new(),
            made: 0,
        }
    }

    /// `event` happens at `at`, after everything that was already to happen then.
    pub fn push(&mut self, at: Nanos, event: E) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[place] = Some(event);
        self.heap.push(Reverse((at, self.made, place)));
        self.made += 1;
    }

    /// When the next event happens.
    #[must_use]
    pub fn next_at(&self) -> Option<Nanos> {
        let Reverse((at, ..)) = self.heap.peek()?;
        Some(*at)
    }

    /// The next event.
    pub fn pop(&mut self) -> Option<E> {
        let Reverse((.., place)) = self.heap.pop()?;
        self.free.push(place);
        self.events[place].take()
    }
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_come_in_order_of_time_and_then_of_making() {
        let mut queue = Queue::new();
        for (at, event) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
            queue.push(at, event);
        }
        assert_eq!(queue.next_at(), Some(1));
        let order: Vec<char> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, ['a', 'b', 'c', 'd']);
    }
}

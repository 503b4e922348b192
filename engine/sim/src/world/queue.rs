//! Simulated time and the event queue. Events are ordered by time, with ties broken by insertion
//! order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A point in simulated time, in nanoseconds since the run began.
pub type Nanos = u64;

/// One microsecond, in nanoseconds.
pub const US: Nanos = 1_000;
/// One millisecond, in nanoseconds.
pub const MS: Nanos = 1_000_000;
/// One second, in nanoseconds.
pub const S: Nanos = 1_000_000_000;

/// A priority queue of scheduled events.
#[derive(Debug)]
pub struct EventQueue<E> {
    /// The time, sequence number and index into `events` of each event. Events are large, so they
    /// are stored outside the heap to avoid moving them.
    heap: BinaryHeap<Reverse<(Nanos, u64, usize)>>,
    events: Vec<Option<E>>,
    free_slots: Vec<usize>,
    pushed_count: u64,
}

impl<E> EventQueue<E> {
    /// Creates an empty queue.
    #[must_use]
    pub fn new() -> Self {
        Self {
            heap: BinaryHeap::new(),
            events: Vec::new(),
            free_slots: Vec::new(),
            pushed_count: 0,
        }
    }

    /// Schedules `event` for time `at`, after any events already scheduled for that time.
    pub fn push(&mut self, at: Nanos, event: E) {
        let place = self.free_slots.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[place] = Some(event);
        self.heap.push(Reverse((at, self.pushed_count, place)));
        self.pushed_count += 1;
    }

    /// Returns the time of the next event.
    #[must_use]
    pub fn next_event_time(&self) -> Option<Nanos> {
        let Reverse((at, ..)) = self.heap.peek()?;
        Some(*at)
    }

    /// Removes and returns the next event.
    pub fn pop(&mut self) -> Option<E> {
        let Reverse((.., place)) = self.heap.pop()?;
        self.free_slots.push(place);
        self.events[place].take()
    }
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut queue = EventQueue::new();
        for (at, event) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
            queue.push(at, event);
        }
        assert_eq!(queue.next_event_time(), Some(1));
        let order: Vec<char> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, ['a', 'b', 'c', 'd']);
    }
}

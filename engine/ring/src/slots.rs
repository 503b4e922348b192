//! A slab that keeps operations alive while the kernel uses them.
//!
//! A key combines a slot index with a generation, so that a stale completion cannot be mistaken for
//! that of a later operation in the same slot.

use crate::op::Op;

/// An operation's identifier, passed through the kernel as `user_data`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpKey {
    index: u32,
    generation: u32,
}

impl OpKey {
    pub(crate) fn to_user_data(self) -> u64 {
        u64::from(self.generation) << 32 | u64::from(self.index)
    }

    pub(crate) fn from_user_data(user_data: u64) -> OpKey {
        OpKey {
            index: user_data as u32,
            generation: (user_data >> 32) as u32,
        }
    }
}

/// An operation that is queued but not yet submitted.
pub(crate) struct UnsubmittedOp {
    pub(crate) key: OpKey,
    /// Whether the next operation may start only after this one succeeds.
    pub(crate) is_linked_to_next: bool,
}

/// A stored operation with the caller's tag and its submission state.
pub(crate) struct OpSlot {
    pub(crate) op: Op,
    pub(crate) user_data: u64,
    /// Whether the operation has entered the submission queue, so that the kernel may access its
    /// memory.
    pub(crate) is_submitted: bool,
    /// Whether the operation is part of a linked chain on io_uring.
    pub(crate) is_in_linked_chain: bool,
    /// The ring iteration in which the operation was submitted.
    pub(crate) submitted_in_iteration: u64,
}

struct SlabEntry {
    generation: u32,
    slot: Option<OpSlot>,
}

/// The slab of a ring's operations. It grows on demand and never shrinks.
#[derive(Default)]
pub(crate) struct OpSlab {
    entries: Vec<SlabEntry>,
    free_indexes: Vec<u32>,
}

impl OpSlab {
    #[inline(always)]
    pub(crate) fn insert(&mut self, op: Op, user_data: u64) -> OpKey {
        self.insert_slot(OpSlot {
            op,
            user_data,
            is_submitted: false,
            is_in_linked_chain: false,
            submitted_in_iteration: 0,
        })
    }

    #[inline(always)]
    pub(crate) fn insert_submitted(
        &mut self,
        op: Op,
        user_data: u64,
        submitted_in_iteration: u64,
    ) -> OpKey {
        self.insert_slot(OpSlot {
            op,
            user_data,
            is_submitted: true,
            is_in_linked_chain: false,
            submitted_in_iteration,
        })
    }

    #[inline(always)]
    fn insert_slot(&mut self, slot: OpSlot) -> OpKey {
        let index = self.free_indexes.pop().unwrap_or_else(|| self.grow());
        let place = &mut self.entries[index as usize];
        assert!(place.slot.is_none(), "a free slot is taken");
        place.slot = Some(slot);
        OpKey {
            index,
            generation: place.generation,
        }
    }

    #[cold]
    fn grow(&mut self) -> u32 {
        self.entries.push(SlabEntry {
            generation: 0,
            slot: None,
        });
        u32::try_from(self.entries.len() - 1).expect("fewer than 2^32 operations")
    }

    /// Returns the slot for `key`.
    ///
    /// # Panics
    /// Panics if the key is stale, which indicates a duplicate or mismatched completion.
    #[inline(always)]
    pub(crate) fn get_mut(&mut self, key: OpKey) -> &mut OpSlot {
        let place = &mut self.entries[key.index as usize];
        assert!(place.generation == key.generation, "the slot was reused");
        place.slot.as_mut().expect("the slot is empty")
    }

    /// Removes an operation and invalidates its key. Panics if the key is stale.
    #[inline(always)]
    pub(crate) fn remove(&mut self, key: OpKey) -> OpSlot {
        self.free_indexes.push(key.index);
        self.get_mut(key);
        let place = &mut self.entries[key.index as usize];
        place.generation = place.generation.wrapping_add(1);
        place.slot.take().expect("looked at it above")
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn timer() -> Op {
        let after = Box::default();
        Op::Timer { after }
    }

    fn a_reused_slot_has_another_key() {
        let mut slots = OpSlab::default();
        let first = slots.insert(timer(), 10);
        assert_eq!(slots.remove(first).user_data, 10);
        let second = slots.insert(timer(), 20);
        assert_eq!(first.index, second.index);
        assert_ne!(first, second);
        assert_eq!(OpKey::from_user_data(second.to_user_data()), second);
        assert_eq!(slots.get_mut(second).user_data, 20);
    }

    fn a_completion_of_an_ended_operation_is_noticed() {
        crate::harness::assert_panics("was reused", || {
            let mut slots = OpSlab::default();
            let first = slots.insert(timer(), 10);
            slots.remove(first);
            slots.insert(timer(), 20);
            slots.remove(first);
        });
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            a_reused_slot_has_another_key,
            a_completion_of_an_ended_operation_is_noticed,
        ]
    }
}

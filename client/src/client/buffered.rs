//! Turns a source that decodes whole responses into a stream of single items.

use crate::key_error::KeyError;
use std::task::{Poll, ready};
use std::vec;

/// The decoded items that a stream has not returned yet.
#[derive(Debug)]
pub(super) struct Buffered<T> {
    items: vec::IntoIter<T>,
    has_ended: bool,
}

impl<T> Buffered<T> {
    pub(super) fn new() -> Self {
        Self {
            items: vec::IntoIter::default(),
            has_ended: false,
        }
    }

    pub(super) fn peek(&self) -> Option<&T> {
        self.items.as_slice().first()
    }

    /// Returns whether an error that is not retriable has ended the stream.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the next item, and calls `refill` as long as none is buffered.
    pub(super) fn poll_next(
        &mut self,
        mut refill: impl FnMut() -> Poll<Result<Vec<T>, KeyError>>,
    ) -> Poll<Option<Result<T, KeyError>>> {
        while self.peek().is_none() && !self.has_ended {
            let items = ready!(refill());
            self.has_ended = items.as_ref().is_err_and(|error| !error.is_retriable());
            self.items = items?.into_iter();
        }
        Poll::Ready(self.items.next().map(Ok))
    }
}

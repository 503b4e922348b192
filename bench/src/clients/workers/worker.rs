//! The calls and the keys of a worker, which are the same for every system.

use super::view::View;
use crate::measure::Outcome;
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

pub(super) const PREFIX: &str = "workers/";

/// The value of each registration, which stands for the worker's address.
pub(super) const VALUE: &str = "worker.example:8080";

/// Formats an id with leading zeros, so that the order of the keys is that of the numbers.
pub(super) fn format_id(id: usize) -> String {
    format!("{id:06}")
}

pub(super) fn parse_id(text: &[u8]) -> Outcome<usize> {
    Ok(str::from_utf8(text)?.parse()?)
}

pub(super) trait Worker: Sized + 'static {
    async fn connect(servers: Vec<String>, id: usize, ttl: Duration) -> Outcome<Self>;

    /// Registers the worker, and keeps it registered in the background, also after an expiry.
    async fn register(self: Rc<Self>) -> Outcome<()>;

    async fn leave(&self) -> Outcome<()>;

    /// Updates `view` after each change of the members, until an error is final.
    async fn follow(&self, view: &RefCell<View>) -> Outcome<Infallible>;
}

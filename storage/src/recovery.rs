//! Opening a log: `open.rs` decides whether it must be read, `inspect.rs` reads it without changing
//! a byte, `repair.rs` acts on what was found. `mend.rs` repairs damage with the help of others.

pub(crate) mod found;
pub(crate) mod from_recovery_point;
pub(crate) mod inspect;
pub(crate) mod marks;
pub(crate) mod mend;
pub(crate) mod open;
pub(crate) mod read_ahead;
pub(crate) mod resume;
pub(crate) mod snapshot;
pub(crate) mod strays;
pub(crate) mod trust;
pub(crate) mod walk;

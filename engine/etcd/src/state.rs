//! The state machine. `store` is its replicated part. Watches and deadlines belong to one member.

pub mod auth;
pub mod backup;
mod bookmarks;
pub mod catch_up;
pub mod deadlines;
pub mod entry;
pub mod history;
pub mod keys;
pub mod machine;
pub mod range;
pub mod rights;
pub mod roster;
pub mod saved;
pub mod sessions;
pub mod shown;
mod spans;
pub mod store;
mod tree;
pub mod txn;
pub mod watch_index;
pub mod watches;

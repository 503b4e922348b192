//! The state machine. `store` is its replicated part. Watches and deadlines belong to one member.

pub mod backup;
pub mod deadlines;
pub mod keys;
pub mod machine;
pub mod range;
pub mod saved;
pub mod store;
pub mod txn;
pub mod watches;

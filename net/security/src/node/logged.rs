//! Users and ACL rules replicated through the log.
//!
//! Per-node files can drift apart, so a quorum can import them into its log. That one-time
//! migration is called the *switch* (`switch.rs`).
//!
//! Afterwards, the leader turns each admin request into a record (`changes.rs`, `editor.rs`). Every
//! replica applies the records to its access tables (`tables.rs`) and publishes them to the guard
//! (`view.rs`). `admission.rs` uses them to admit connections and compute permissions.
//!
//! Files remain in effect only for the entries that a node needs without a leader (`local.rs`).
//! `drift.rs` reports other edits to the files.

mod admission;
pub(super) mod backups;
pub(super) mod changes;
pub(super) mod drift;
pub(super) mod editor;
pub(super) mod groups;
mod invariants;
pub(super) mod keys;
pub(super) mod lists;
pub(super) mod local;
pub(super) mod marker;
pub(super) mod promotion;
mod requests;
pub(super) mod switch;
pub(super) mod tables;
#[cfg(test)]
mod tests;
pub(super) mod view;

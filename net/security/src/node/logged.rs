//! Users and rules as records of the log.
//!
//! The leader turns a request into a record (`changes.rs`, `editor.rs`). Each replica keeps the
//! tables that its records give (`tables.rs`), and its loop passes them to the guard (`view.rs`).
//! `admission.rs` then decides who gets in, and with which rights. The files keep only the entries
//! that a node needs without a leader (`local.rs`), and `notices.rs` reports other changes of them.

mod admission;
pub(super) mod backups;
pub(super) mod changes;
mod editor;
pub(super) mod groups;
pub(super) mod lists;
pub(super) mod local;
pub(super) mod marker;
pub(super) mod notices;
mod requests;
pub(super) mod switch;
mod tables;
#[cfg(test)]
mod tests;
pub(super) mod view;

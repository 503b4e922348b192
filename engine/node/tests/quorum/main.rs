//! Quorums of real processes. Few run at a time, and those alone that measure.
//!
//! One program for all these files: each program of tests takes its time to link.
//! `cargo test -p quorate --test quorum transfer::` runs one file.

#[path = "../common/mod.rs"]
mod common;

mod addresses;
mod addresses_of_commands;
mod all_killed;
mod cluster_id;
mod compacted;
mod damaged_snapshots;
mod damaged_starts;
mod damaged_voters;
mod discovery;
mod embedded;
mod epoch_ends;
mod final_errors;
mod graceful;
mod group_members;
mod groups;
mod guards;
mod histories;
mod hostile_bytes;
mod hostile_connections;
mod idempotence;
mod identities;
mod keys;
mod killed_recovery;
mod leader_kill;
mod librdkafka;
mod listeners;
mod logged_access;
mod moving_voters;
mod older_releases;
mod overload;
mod placements;
mod poison;
mod problems;
mod reassignments;
mod recovering;
mod replaced_leader;
mod restoring;
mod restoring_twice;
mod retention;
mod secured;
mod short_timeouts;
mod signals;
mod silent_leader;
mod snapshot_space;
mod soak;
mod stale_readers;
mod thin_links;
mod transfer;
mod voter_requests;

//! Tests that run quorums of real processes, and helpers that tolerate an election at any moment.
//!
//! `cargo test -p quorate --test long transfer::` runs one file.

mod addresses;
mod addresses_of_commands;
mod ageing;
mod all_killed;
mod archives;
mod client_appender;
mod client_catch_up;
mod client_faults;
mod client_follow;
mod client_lock_faults;
mod client_locks;
mod client_members;
mod client_overload;
mod client_pipeline;
mod client_replicas;
mod client_services;
mod client_slow_links;
mod client_window;
mod cluster_id;
mod compacted;
mod copies;
mod damaged_snapshots;
mod damaged_starts;
mod damaged_voters;
mod dead_keys;
mod deletion;
mod discovery;
mod embedded;
mod embedded_counter;
mod emptied_voters;
mod epoch_ends;
mod expiry;
mod far_transfers;
mod final_errors;
mod gaps;
mod graceful;
mod group_members;
mod groups;
mod guards;
mod histories;
mod hostile_bytes;
mod hostile_connections;
mod idempotence;
mod identities;
mod kafka_acls;
mod key_index_build;
mod key_prefixes;
mod keys;
mod killed_recovery;
pub mod last_release;
mod leader_kill;
mod librdkafka;
mod listeners;
mod live_backups;
pub mod lock_program;
mod logged_access;
mod many_observers;
mod moving_voters;
mod overload;
mod placements;
mod poison;
mod problems;
mod protection;
mod racks;
mod reassignments;
mod recovering;
mod released_data;
mod replaced_leader;
mod restarts;
mod restoring;
mod restoring_at_start;
mod restoring_twice;
mod retention;
mod secured;
mod serving_replicas;
mod short_timeouts;
mod sick_leader;
mod signals;
mod silent_leader;
mod snapshot_space;
mod soak;
mod stale_readers;
mod thin_catch_up;
mod thin_links;
pub mod transfer;
mod voter_requests;

use crate::common::{RawClient, WAIT_TIMEOUT, run, wait_for};
use quorate_raft::Epoch;
use quorate_testbed::Voters;

/// Transfers leadership to voter `id`, and returns an epoch in which that voter has led.
fn make_leader(voters: &Voters, id: i32) -> Epoch {
    wait_for(&format!("voter {id} leads"), || {
        run(voters.transfer(id), "", WAIT_TIMEOUT);
        let leader = voters.try_leader()?;
        (leader.leader_id == id).then_some(leader.leader_epoch)
    })
}

/// Sends `batch` to the current leader until the result is final, as a producer would. Returns the
/// error code and the offset.
fn produce_at_leader(voters: &Voters, batch: &[u8]) -> (i16, i64) {
    wait_for("a leader accepts or rejects the batch", || {
        let address = voters.address(voters.try_leader()?.leader_id);
        let response = RawClient::connect(&address).ok()?.produce(batch).ok()?;
        // NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT and NOT_ENOUGH_REPLICAS.
        let is_retriable = matches!(response.error, 6 | 7 | 19);
        (!is_retriable).then_some((response.error, response.offset))
    })
}

/// Repeats an idempotent client command that an election may interrupt, and returns its output.
fn run_until_success(voters: &Voters, arguments: &[&str]) -> String {
    wait_for(&format!("{arguments:?} succeeds"), || {
        let finished = run(voters.client(arguments), "", WAIT_TIMEOUT);
        eprint!("{}", finished.stderr);
        finished.status.success().then_some(finished.stdout)
    })
}

/// Runs `quorate quorum VERB --id ID` until the quorum has `count` voters.
///
/// Only an election may fail the command, and the change can be committed nevertheless.
fn change_voter(voters: &Voters, verb: &str, id: i32, count: usize) {
    wait_for(verb, || {
        let epoch = voters.try_leader()?.leader_epoch;
        let command = voters.client(&["quorum", verb, "--id", &id.to_string()]);
        let finished = run(command, "", WAIT_TIMEOUT);
        eprint!("{}", finished.stderr);
        let leader = if finished.status.success() {
            voters.leader()
        } else {
            voters.leader_after(epoch)
        };
        let leader = leader.expect("the command succeeds, or an election interrupts it");
        (leader.current_voters.len() == count).then_some(())
    });
}

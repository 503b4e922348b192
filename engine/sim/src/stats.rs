//! Event counters, which show that the seeds exercise what they are meant to.

use crate::world::queue::{Nanos, S};
use std::fmt;
use std::ops::AddAssign;

/// Generates [`Stats`], its addition and its printed labels from one list of counters.
macro_rules! counts {
    ($($(#[doc = $doc:literal])+ $field:ident: $name:literal,)+) => {
        /// The event counters of one run, or their sum over several runs.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Stats {
            /// The number of seeds run.
            pub seeds: u64,
            /// Simulated time, in ns.
            pub simulated: Nanos,
            /// The number of simulation events processed.
            pub events: u64,
            $($(#[doc = $doc])+ pub $field: u64,)+
        }

        impl AddAssign for Stats {
            fn add_assign(&mut self, other: Self) {
                self.seeds += other.seeds;
                self.simulated += other.simulated;
                self.events += other.events;
                $(self.$field += other.$field;)+
            }
        }

        impl Stats {
            /// Returns the label and value of each counter, except `seeds`, `simulated` and
            /// `events`.
            #[must_use]
            pub fn counts(&self) -> Vec<(&'static str, u64)> {
                vec![$(($name, self.$field)),+]
            }
        }
    };
}

counts! {
    /// Planned faults that fired.
    faults: "faults",
    /// Epochs that got a leader.
    leader_changes: "leader changes",
    /// Nodes that crashed, at any time or in the middle of a disk operation.
    crashes: "crashes",
    /// Successful node starts.
    starts: "starts",
    /// Completed graceful shutdowns.
    shutdowns: "shutdowns",
    /// Network partitions, including half-open connections.
    partitions: "partitions",
    /// Duplicated requests and responses.
    copies: "messages that came twice",
    /// Process pauses, disk slowdowns and link slowdowns.
    pauses: "pauses",
    /// Processes that hung until the others had committed without them.
    hangs: "hung processes",
    /// Processes that stayed dead until the others had committed without them.
    deaths: "dead processes",
    /// Running nodes whose port refused connections.
    refusing_ports: "refusing ports",
    /// Faults that moved nodes to new addresses.
    moves: "moves",
    /// Nodes that advertised an unreachable address.
    wrong_addresses: "wrong addresses",
    /// Wiped disks that were reformatted with `--standalone`.
    wipes_standalone: "emptied disks with --standalone",
    /// Wiped disks that were reformatted with `--initial-controllers`.
    wipes_initial: "emptied disks with --initial-controllers",
    /// Wiped disks that were reformatted with a static voter set.
    wipes_fixed: "emptied disks with fixed voters",
    /// Wiped disks that were reformatted by `quorate start`.
    wipes_start: "emptied disks with quorate start",
    /// Crashes and disk losses injected during the bootstrap of `quorate start`.
    founding_faults: "faults during a founding",
    /// Runs in which all initial voters but one were wiped at the end.
    majorities_emptied: "emptied majorities",
    /// Quorums that mistakenly listed a voter of another quorum.
    misdirected_quorums: "quorums with an address of another",
    /// Voters that restarted as joining nodes with an empty disk.
    emptied_joiners: "emptied voters that join",
    /// Quorums restored from a backup.
    restores: "restored quorums",
    /// Starts of an older release.
    older_releases: "starts of an older release",
    /// Cleanup policy changes scheduled while a node was down.
    missed_policies: "policies replaced while a node was down",
    /// Voter changes requested right after a node hung or died.
    changes_after_faults: "changes right after a fault",
    /// Completed quiet periods, in which faults pause until the quorum commits.
    lulls: "commits after faults",
    /// Latest offsets that were reported and checked.
    latest_offsets: "latest offsets",
    /// Acknowledged revocations of a permission.
    removed_rights: "removed rights",
    /// Requests that access control allowed.
    allowed_requests: "allowed requests",
    /// Requests that access control denied.
    denied_requests: "denied requests",
    /// Connections that access control closed because the node had not caught up.
    closed_connections: "connections closed by a guard",
    /// Reads that a lagging but running node refused after the client's permission was revoked.
    stale_reads_refused: "reads refused in a long partition",
    /// Proposals whose outputs reached their callers.
    proposals: "proposals applied",
    /// Proposals with an unknown outcome.
    unknown_proposals: "proposals of unknown fate",
    /// Proposals reported as definitely not committed.
    refused_proposals: "proposals not committed",
    /// Checked linearizable state machine reads, including requests to the leader's state machine.
    state_reads: "reads of states",
    /// Snapshots restored by a state machine.
    state_restores: "restored states",
    /// Node upgrades to the new application version.
    upgrades: "upgraded programs",
    /// Node rollbacks to the old application version.
    rollbacks: "programs taken back",
    /// Successful calls to raise the state machine version.
    raised_versions: "raised versions",
    /// Reads by key that were checked.
    key_reads: "reads by key",
    /// Conditional writes that were stored.
    conditions_met: "conditions met",
    /// Conditional writes that were refused.
    conditions_failed: "conditions failed",
    /// Successful heartbeats and offset commits of the consumer group member.
    member_requests: "requests of a member",
    /// Passes of the slow reader whose final key-value map was checked.
    maps: "maps of slow readers",
    /// Snapshots that removed records by age or size.
    expiries: "removals by age or size",
    /// Clock jumps.
    clock_jumps: "clock jumps",
    /// Write or flush failures that were scheduled on a disk.
    disk_failures: "disk failures",
    /// Disks that were lost and replaced.
    lost_disks: "lost disks",
    /// Successful changes of the cleanup policy or the conditional write setting.
    policy_changes: "changes of the policy",
    /// Snapshots created locally.
    snapshots: "snapshots",
    /// Snapshots downloaded from a leader.
    loaded_snapshots: "loaded snapshots",
    /// Deletions of a log prefix.
    trims: "shortened logs",
    /// Damaged segments.
    damaged: "damaged segments",
    /// Repaired segments.
    repairs: "repaired segments",
    /// Damaged snapshots.
    damaged_snapshots: "damaged snapshots",
    /// Client batches that were refused because the disk was full.
    disk_full: "batches refused by full disks",
    /// Client batches that were refused because too much data was unflushed.
    overloaded: "batches refused by busy leaders",
    /// Client batches that were acknowledged.
    acknowledged: "batches acknowledged",
    /// Retried idempotent batches that were recognized as duplicates.
    duplicates: "duplicates",
    /// Idempotent batches rejected for an out-of-order sequence number or a stale producer epoch.
    out_of_order: "batches out of order",
    /// Batches rejected because the node had not yet loaded its producer state.
    not_ready: "batches that came too early",
    /// Client batches with an unknown outcome.
    unknown: "batches of unknown fate",
    /// Batches returned to readers.
    shown: "batches shown to readers",
    /// Log truncations.
    truncations: "truncations",
    /// Write groups that were written while the previous group was being flushed.
    overlaps: "groups written while one was flushed",
    /// Segment rolls.
    rolls: "rolls",
    /// Log reads served from disk.
    disk_reads: "disk reads",
    /// Crash images of a disk that were recovered to verify a follower's acknowledgement.
    images_opened: "images opened",
    /// Successful voter changes requested by the operator.
    voter_changes: "changes of voters",
    /// Changes of the voters or the policy that a leader refused.
    refused_changes: "refused changes",
    /// Stray processes that impersonated a voter.
    strays: "strays",
    /// Messages that a replica reported as conflicting with its own state.
    conflicts: "conflicts",
    /// Write groups that a leader began to hold, to wait for more appends.
    holds_started: "held groups",
    /// Holds that lasted until their deadline.
    holds_timed_out: "expired holds",
    /// Faults that fired while the leader held a group.
    faults_during_hold: "faults during a hold",
    /// Keys that a leader has deleted after their TTL.
    expired_keys: "expired keys",
    /// Keys whose renewal was acknowledged.
    renewals: "renewals",
    /// Acknowledged renewals of values that an earlier leader had written.
    renewals_under_later_leader: "renewals under a later leader",
    /// Keys whose renewal was refused.
    refused_renewals: "refused renewals",
    /// Keys that a worker has taken over because of their age.
    takeovers: "takeovers by age",
    /// Values that already had a TTL header when expiry was turned on.
    headers_before_switch: "TTL headers before the switch",
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seeds = self.seeds;
        let simulated_s = self.simulated / S;
        let events = self.events;
        write!(
            f,
            "{seeds} seeds, {simulated_s} simulated s, {events} events: "
        )?;
        let counts = self.counts().into_iter();
        let counts: Vec<String> = counts
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        write!(f, "{}", counts.join(", "))
    }
}

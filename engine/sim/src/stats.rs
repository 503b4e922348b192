//! Counts of what happened, to see that the seeds try what they should.

use crate::world::queue::{Nanos, S};
use std::fmt;
use std::ops::AddAssign;

/// One list for the fields, their sum and their names.
macro_rules! counts {
    ($($(#[doc = $doc:literal])+ $field:ident: $name:literal,)+) => {
        /// Totals of one run or of many.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Stats {
            /// Runs.
            pub seeds: u64,
            /// Simulated time, in ns.
            pub simulated: Nanos,
            /// Events.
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
            /// What was counted, each with its name.
            #[must_use]
            pub fn counts(&self) -> Vec<(&'static str, u64)> {
                vec![$(($name, self.$field)),+]
            }
        }
    };
}

counts! {
    /// Things that went wrong by plan.
    faults: "faults",
    /// Epochs that got a leader.
    leader_changes: "leader changes",
    /// Nodes that crashed, at any time or in the middle of a disk operation.
    crashes: "crashes",
    /// Nodes that started.
    starts: "starts",
    /// Graceful shutdowns that came to their end.
    shutdowns: "shutdowns",
    /// Links that were cut and connections that were gone silently.
    partitions: "partitions",
    /// Requests and answers that came a second time.
    copies: "messages that came twice",
    /// Processes that were paused, disks and links that were slowed down.
    pauses: "pauses",
    /// Processes that hung until the others had committed without them.
    hangs: "hung processes",
    /// Processes that stayed dead for as long.
    deaths: "dead processes",
    /// Running nodes whose port refused connections.
    refusing_ports: "refusing ports",
    /// Times that nodes moved to other addresses.
    moves: "moves",
    /// Nodes that advertised an address that nobody reaches.
    wrong_addresses: "wrong addresses",
    /// Emptied disks that were formatted with `--standalone` again.
    wipes_standalone: "emptied disks with --standalone",
    /// The same with `--initial-controllers`.
    wipes_initial: "emptied disks with --initial-controllers",
    /// The same with fixed voters.
    wipes_fixed: "emptied disks with fixed voters",
    /// The same with `quorate start`.
    wipes_start: "emptied disks with quorate start",
    /// Crashes and lost disks before the voters of `quorate start` are in the log.
    founding_faults: "faults during a founding",
    /// All its listed voters but one lost their disks.
    majorities_emptied: "emptied majorities",
    /// New quorums that list a voter of another one.
    misdirected_quorums: "quorums with an address of another",
    /// Voters that started again as empty nodes that join.
    emptied_joiners: "emptied voters that join",
    /// Quorums that began with a backup.
    restores: "restored quorums",
    /// Starts of an older release.
    older_releases: "starts of an older release",
    /// Nodes that were down when a policy was to be replaced.
    missed_policies: "policies replaced while a node was down",
    /// Changes that the operator asked for right after a lasting fault.
    changes_after_faults: "changes right after a fault",
    /// Lulls, each with its commit.
    lulls: "commits after faults",
    /// Latest offsets that were reported and checked.
    latest_offsets: "latest offsets",
    /// Removals of a right that were acknowledged.
    removed_rights: "removed rights",
    /// Requests that a guard has let pass.
    allowed_requests: "allowed requests",
    /// Requests that it has denied.
    denied_requests: "denied requests",
    /// Connections that it has closed, because its node had not caught up.
    closed_connections: "connections closed by a guard",
    /// Reads under a removed right at a node that has run since then, and has not caught up.
    stale_reads_refused: "reads refused in a long partition",
    /// Proposals whose outputs reached their callers.
    proposals: "proposals applied",
    /// Those with an unknown outcome.
    unknown_proposals: "proposals of unknown fate",
    /// Those that were surely not committed.
    refused_proposals: "proposals not committed",
    /// Linearizable reads of a state and requests to the leader's state that were checked.
    state_reads: "reads of states",
    /// Snapshots that a state has restored.
    state_restores: "restored states",
    /// Nodes that started with the new program of their state.
    upgrades: "upgraded programs",
    /// Nodes that went back to the old one.
    rollbacks: "programs taken back",
    /// Calls that raised the version of a state.
    raised_versions: "raised versions",
    /// Reads by key that were checked.
    key_reads: "reads by key",
    /// Conditional writes that were stored.
    conditions_met: "conditions met",
    /// Conditional writes that were refused.
    conditions_failed: "conditions failed",
    /// Heartbeats and commits of a group's member that succeeded.
    member_requests: "requests of a member",
    /// Final maps of the slow reader that were checked.
    maps: "maps of slow readers",
    /// Snapshots that removed records by age or size.
    expiries: "removals by age or size",
    /// Clocks that jumped.
    clock_jumps: "clock jumps",
    /// Disks that failed an operation.
    disk_failures: "disk failures",
    /// Disks that were lost and replaced.
    lost_disks: "lost disks",
    /// Changes of what the log keeps.
    policy_changes: "changes of the policy",
    /// Snapshots that were made.
    snapshots: "snapshots",
    /// Snapshots that were loaded from a leader.
    loaded_snapshots: "loaded snapshots",
    /// Logs that lost their beginning.
    trims: "shortened logs",
    /// Damaged segments.
    damaged: "damaged segments",
    /// Those that were repaired.
    repairs: "repaired segments",
    /// Damaged snapshots.
    damaged_snapshots: "damaged snapshots",
    /// Client batches that were refused because the disk was full.
    disk_full: "batches refused by full disks",
    /// Client batches that were refused because too much was not flushed yet.
    overloaded: "batches refused by busy leaders",
    /// Client batches that were acknowledged.
    acknowledged: "batches acknowledged",
    /// Batches of idempotent producers that were sent again and were there.
    duplicates: "duplicates",
    /// Those whose predecessors were missing.
    out_of_order: "batches out of order",
    /// Batches that came while the node did not know its producers yet.
    not_ready: "batches that came too early",
    /// Client batches of unknown fate.
    unknown: "batches of unknown fate",
    /// Batches that readers were shown.
    shown: "batches shown to readers",
    /// Logs that were cut.
    truncations: "truncations",
    /// Groups that were written while the one before was flushed.
    overlaps: "groups written while one was flushed",
    /// Segments that were filled.
    rolls: "rolls",
    /// Reads of the disk.
    disk_reads: "disk reads",
    /// Durable images that were opened to see whether an acknowledgement was true.
    images_opened: "images opened",
    /// Changes of the voters that a leader wrote for the operator.
    voter_changes: "changes of voters",
    /// Changes of the voters or the policy that a leader refused.
    refused_changes: "refused changes",
    /// Processes that ran with the id of a voter.
    strays: "strays",
    /// Messages that a replica found to conflict with what it knew.
    conflicts: "conflicts",
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seeds, simulated_s, events) = (self.seeds, self.simulated / S, self.events);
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

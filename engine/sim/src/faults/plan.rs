//! The fault plan, which fixes the kind and time of each fault before the run starts. Each fault
//! has its own seed, so a run can be repeated with some of its faults removed.

use crate::checkers::OpId;
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, S};
use quorate_raft::Epoch;

/// The phase of a simulation run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are being injected.
    Faults,
    /// A quiet period in which only lasting faults remain. A batch with an id of at least `first`
    /// must be committed.
    Quiet { since: Nanos, first: OpId },
    /// Fault injection is over. Stopped and stopping nodes restart, and slow disks finish their
    /// pending I/O.
    Recovering { since: Nanos },
    /// All nodes are running, except any that await a new disk. A leader must now commit.
    Healed { since: Nanos, acknowledged: u64 },
    /// A leader is committing. It must keep leading `epoch`, unless another voter is preferred.
    Calm {
        since: Nanos,
        epoch: Epoch,
        is_preferred: bool,
    },
    /// The producers have stopped, and every node must catch up.
    Settling { since: Nanos },
    /// All nodes have caught up, and the run is finished.
    Over,
}

/// A kind of fault. Faults that target the leader hit whichever node leads when they fire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A node crashes, usually with a power loss.
    Crash,
    /// The leader crashes.
    CrashLeader,
    /// All nodes crash at once.
    CrashAll,
    /// Power fails in the middle of a disk operation.
    CrashInDiskOperation,
    /// A node shuts down gracefully.
    Shutdown,
    /// The leader shuts down gracefully.
    ShutdownLeader,
    /// One direction of the link between two nodes drops all messages.
    CutLink,
    /// A node's incoming messages, outgoing messages or both are dropped.
    CutOff,
    /// The leader's incoming messages, outgoing messages or both are dropped.
    CutOffLeader,
    /// The network is partitioned into two random groups.
    Split,
    /// All connections of a node break.
    BreakConnections,
    /// A node's connections become half-open: messages are dropped without either end noticing.
    HalfOpen,
    /// The latency of a node's incoming or outgoing links increases a hundredfold.
    SlowLinks,
    /// The bandwidth of a node's incoming or outgoing links is throttled.
    ThinLinks,
    /// A vote request arrives with a high bit of its epoch flipped.
    EpochLeap,
    /// A node's process is temporarily suspended.
    Pause,
    /// The leader's process is temporarily suspended.
    PauseLeader,
    /// A node's monotonic and wall clocks jump forward, or its wall clock jumps backward.
    JumpClock,
    /// A node's disk operations take twenty times as long.
    SlowDisk,
    /// A disk fails a write or a flush.
    FailDisk,
    /// A bit flips in an old segment.
    Damage,
    /// A node's disk temporarily runs out of free space.
    FillDisk,
    /// The leader's disk temporarily runs out of free space.
    FillLeadersDisk,
    /// A node crashes and permanently loses its disk.
    LoseDisk,
    /// An operator requests a leadership transfer to a random node.
    Transfer,
    /// Clients send far more data than the leader's disk can absorb.
    Overload,
    /// A second process runs with a voter's id, using a copied configuration, a copied disk or a
    /// different voter list.
    Stray,
    /// A process hangs until the others have committed without it.
    Hang,
    /// The leader hangs until the others have committed without it.
    HangLeader,
    /// The leader hangs just after it has added a voter.
    HangAtChange,
    /// The leader dies, and stays dead until the others have committed without it.
    KillLeader,
    /// A running node, usually the leader, refuses connections from other nodes.
    RefusePort,
    /// One or more nodes restart at new addresses.
    Move,
    /// A node advertises an unreachable address.
    WrongAddress,
    /// A node's disk is wiped and reformatted with the original command.
    Wipe,
    /// A node fails, and the operator immediately requests a voter change that depends on it.
    ChangeAfterFault,
    /// A policy that removes records is replaced while a node is down.
    MissPolicy,
    /// A wall clock is far ahead for some seconds.
    WallClockAhead,
    /// A bit flips in a snapshot.
    DamageSnapshot,
    /// A node runs an older release for some seconds.
    OlderRelease,
}

/// The faults that are postponed until their preconditions hold. Repeated entries are picked more
/// often.
const POSTPONABLE_FAULTS: [Fault; 18] = [
    Fault::Hang,
    Fault::HangLeader,
    Fault::HangAtChange,
    Fault::HangAtChange,
    Fault::KillLeader,
    Fault::RefusePort,
    Fault::Move,
    Fault::WrongAddress,
    Fault::Wipe,
    Fault::Wipe,
    Fault::Wipe,
    Fault::ChangeAfterFault,
    Fault::ChangeAfterFault,
    Fault::MissPolicy,
    Fault::WallClockAhead,
    Fault::DamageSnapshot,
    Fault::OlderRelease,
    Fault::OlderRelease,
];

/// The plan contains one fault from [`POSTPONABLE_FAULTS`] per interval of this length.
pub(crate) const POSTPONABLE_FAULT_INTERVAL: Nanos = 4 * S;

/// The faults that can hit any node. Repeated entries are picked more often.
const ANY_NODE_FAULTS: [Fault; 39] = [
    Fault::Damage,
    Fault::Damage,
    Fault::Crash,
    Fault::Crash,
    Fault::CrashAll,
    Fault::CrashInDiskOperation,
    Fault::CrashInDiskOperation,
    Fault::CrashInDiskOperation,
    Fault::Shutdown,
    Fault::Shutdown,
    Fault::CutLink,
    Fault::CutLink,
    Fault::CutOff,
    Fault::CutOff,
    Fault::Split,
    Fault::Split,
    Fault::BreakConnections,
    Fault::HalfOpen,
    Fault::HalfOpen,
    Fault::SlowLinks,
    Fault::SlowLinks,
    Fault::ThinLinks,
    Fault::ThinLinks,
    Fault::ThinLinks,
    Fault::EpochLeap,
    Fault::Pause,
    Fault::Pause,
    Fault::JumpClock,
    Fault::JumpClock,
    Fault::SlowDisk,
    Fault::SlowDisk,
    Fault::FailDisk,
    Fault::FillDisk,
    Fault::LoseDisk,
    Fault::LoseDisk,
    Fault::Overload,
    Fault::Stray,
    Fault::Stray,
    Fault::Stray,
];

/// The faults that target the leader and usually cause a leader change.
const LEADER_FAULTS: [Fault; 10] = [
    Fault::CrashLeader,
    Fault::CrashLeader,
    Fault::CrashLeader,
    Fault::ShutdownLeader,
    Fault::ShutdownLeader,
    Fault::CutOffLeader,
    Fault::PauseLeader,
    Fault::FillLeadersDisk,
    Fault::Transfer,
    Fault::Transfer,
];

/// One in this many planned faults targets the leader.
const FAULTS_PER_LEADER_FAULT: usize = 3;

/// A scheduled fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The fault's index in the plan, by which `--faults` selects it.
    pub number: usize,
    /// The time at which the fault fires.
    pub at: Nanos,
    /// The kind of fault.
    pub fault: Fault,
    /// The seed that determines the fault's target and duration.
    pub seed: u64,
}

/// Generates the faults of a simulated run, sorted by time.
#[must_use]
pub fn generate_fault_plan(rng: &mut Rng, until: Nanos) -> Vec<Planned> {
    let mut all = plan_of(&ANY_NODE_FAULTS, &LEADER_FAULTS, rng, until);
    for index in 0..(until - S) / POSTPONABLE_FAULT_INTERVAL {
        all.push(Planned {
            number: 0,
            at: S + index * POSTPONABLE_FAULT_INTERVAL + rng.below(POSTPONABLE_FAULT_INTERVAL),
            fault: rng.pick(&POSTPONABLE_FAULTS),
            seed: rng.next_u64(),
        });
    }
    all.sort_by_key(|planned| planned.at);
    for (number, planned) in all.iter_mut().enumerate() {
        planned.number = number;
    }
    all
}

/// Generates a fault plan that ends at `until`. Every third fault is drawn from `of_leader`, and
/// the rest from `any`.
///
/// # Panics
/// May panic if either slice is empty or `until` is less than a second.
#[must_use]
pub fn plan_of(any: &[Fault], of_leader: &[Fault], rng: &mut Rng, until: Nanos) -> Vec<Planned> {
    let interval = rng.pick(&[800 * MS, 1500 * MS, 3 * S, 4 * S]);
    let first = S;
    let count = usize::try_from((until - first) / interval).expect("few faults");
    let planned = |number: usize| Planned {
        number,
        at: first + interval * number as u64 + rng.below(interval),
        fault: if number % FAULTS_PER_LEADER_FAULT == FAULTS_PER_LEADER_FAULT - 1 {
            rng.pick(of_leader)
        } else {
            rng.pick(any)
        },
        seed: rng.next_u64(),
    };
    (0..count).map(planned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn fault_plans_cover_every_fault_kind_and_reach_the_minimum_count() {
        let mut kinds = BTreeSet::new();
        for seed in 0..100 {
            let plan = generate_fault_plan(&mut Rng::new(seed), 50 * S);
            assert!(plan.len() >= 10, "{} faults", plan.len());
            assert!(plan.is_sorted_by_key(|planned| planned.at));
            kinds.extend(plan.iter().map(|planned| planned.fault));
        }
        let all: BTreeSet<Fault> = ANY_NODE_FAULTS
            .into_iter()
            .chain(LEADER_FAULTS)
            .chain(POSTPONABLE_FAULTS)
            .collect();
        assert_eq!(kinds, all);
    }
}

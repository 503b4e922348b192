//! The parameters that a seed determines before a run starts: quorum size, timeouts, network,
//! disks, load and faults. Also defines the overrides used to minimize a run.
//!
//! The seeds cover these configurations:
//!
//! - Half of the quorums begin with static voters, a quarter with `--standalone`, and an eighth
//!   each with `--initial-controllers` and `quorate start`.
//! - In half of the runs, leaders transfer their leadership to a preferred voter, or because their
//!   disk is slow.
//! - In a quarter, nodes run the real access control while permissions are granted and revoked.
//! - In a fifth, persisting a vote takes up to half an election timeout.
//! - In a twentieth each, one voter does not support pre-votes, or lists no other voters until the
//!   faults end.
//! - A third of the runs with a state machine use compaction, and the others test upgrades. State
//!   machines also stall for up to 16 s.

use crate::faults::plan::{Planned, generate_fault_plan};
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, S, US};
use quorate_raft::{BootstrapPolicy, HandOver, Mutant, NodeId, SlowDisk};
use quorate_replica::ttl::TtlRules;
use std::fmt;

/// The minimum transfer rate, in bytes per second, at which a node considers a response to be
/// making progress. It is low because simulated batches are small.
pub(crate) const TRANSFER_BYTES_PER_S_MIN: u64 = 4_000;

/// The parameters of a simulation run, normally derived from a seed.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The seed for all random choices in the run.
    pub seed: u64,
    /// The number of voters. Their ids start at 1.
    pub voters: usize,
    /// The number of observers. Their ids follow the voters' ids.
    pub observers: usize,
    /// How the initial voters are formatted.
    pub first_command: FirstCommand,
    /// Whether nodes discover the leader through bootstrap servers instead of the known voters.
    pub bootstrap: bool,
    /// The planned faults, sorted by time.
    pub faults: Vec<Planned>,
    /// The time at which fault injection ends.
    pub faults_until: Nanos,
    /// The minimum duration of the run. Zero also disables the checks for minimum activity.
    pub ends_at: Nanos,
    /// The value of `controller.quorum.election.timeout.ms`, from which the other timeouts are
    /// derived.
    pub election_timeout_ms: u64,
    /// The value of `fetch.hw.linger.ms`.
    pub fetch_hw_linger_ms: u64,
    /// The value of `fetch.pipeline.depth`.
    pub fetch_pipeline_depth: usize,
    /// The policy for automatic leadership transfers.
    pub hand_over: HandOver,
    /// The index of a voter that does not support pre-vote requests, like Kafka before 4.0.
    pub without_pre_vote: Option<usize>,
    /// The index of a voter that is misconfigured to list only itself until the faults end.
    pub lone_voter: Option<usize>,
    /// Whether the nodes are embedded in applications.
    pub is_embedded: bool,
    /// The distribution of message latency.
    pub network: Delays,
    /// The probability, per mille, that a message's connection breaks.
    pub breaks_per_mille: u64,
    /// The probability, per mille, that a message is duplicated.
    pub copies_per_mille: u64,
    /// The maximum drift of a node's monotonic clock, in parts per million.
    pub clock_drift_max: u64,
    /// The distribution of disk latency.
    pub disk: Delays,
    /// Whether persisting a vote takes an extra 10 % to 50 % of the election timeout, as on a disk
    /// with slow fsyncs.
    pub has_slow_votes: bool,
    /// The distribution of the delay before a busy event loop handles new input.
    pub turn: Delays,
    /// The maximum size of the records in a response to a replica's Fetch.
    pub fetch_max_bytes: i32,
    /// The size of a log segment.
    pub segment_bytes: u64,
    /// The minimum number of log bytes between two snapshots.
    pub snapshot_interval: u64,
    /// How long snapshots retain tombstones.
    pub tombstones_ms: i64,
    /// The maximum size of a write group.
    pub group_bytes_max: usize,
    /// Bytes of flushed batches that a replica keeps in memory.
    pub tail_bytes: usize,
    /// The number of non-idempotent producers.
    pub clients: usize,
    /// The number of idempotent producers.
    pub idempotent_clients: usize,
    /// The combined target rate of all producers, in batches per second. Producers catch up after a
    /// period without a leader.
    pub commits_per_s: u64,
    /// The number of consumers. The first one is deliberately slow.
    pub readers: usize,
    /// The time at which a static voter set moves into the log and starts to change, or `None` for
    /// no changes.
    pub voters_change_at: Option<Nanos>,
    /// Whether leaders hold write groups to wait for more appends, as on a real node.
    pub holds_write_groups: bool,
    /// The limit between short and long TTLs, which is lowered so that a run can save ages.
    pub ttl_rules: TtlRules,
    /// The quota of the log, if it has one.
    pub log_bytes_max: Option<u64>,
    /// The bug that is planted in all nodes, if any.
    pub mutant: Option<Mutant>,
}

/// How the initial voters of a quorum are formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstCommand {
    /// The configuration lists a static voter set.
    FixedVoters,
    /// Node 1 is formatted with `--standalone`, and the operator adds the other voters later.
    Standalone,
    /// The voters are formatted with `--initial-controllers`, which lists every directory id.
    InitialControllers,
    /// Each node formats itself through `quorate start`, and all listed voters bootstrap the quorum
    /// together.
    Start,
}

/// A latency distribution: uniform within `usual`, with occasional outliers up to `long`.
#[derive(Clone, Copy, Debug)]
pub struct Delays {
    /// The minimum and maximum of a normal delay.
    pub usual: (Nanos, Nanos),
    /// The maximum delay of an outlier.
    pub long: Nanos,
    /// The probability, per mille, of an outlier.
    pub long_per_mille: u64,
}

impl Delays {
    /// Samples a delay.
    pub fn next(self, rng: &mut Rng) -> Nanos {
        if rng.chance(self.long_per_mille) {
            return rng.between(self.usual.1, self.long);
        }
        rng.between(self.usual.0, self.usual.1)
    }

    /// Returns this distribution without outliers.
    #[must_use]
    pub fn healthy(self) -> Self {
        Self {
            long_per_mille: 0,
            ..self
        }
    }
}

/// The minimum average number of commits per second in a run.
pub const COMMITS_PER_S_MIN: u64 = 50;
/// An unattainable commit rate, which makes producers send as fast as they can.
pub const FULL_LOAD: u64 = 1_000_000;
/// The minimum number of leader changes in a run with faults.
pub const LEADER_CHANGES_MIN: u64 = 3;

impl Scenario {
    /// Derives a scenario from `seed`.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let network_high = rng.pick(&[500 * US, 2 * MS, 5 * MS]);
        let disk_high = rng.pick(&[200 * US, 500 * US, 2 * MS]);
        let ends_at = 60 * S;
        let faults_until = ends_at - rng.between(5, 10) * S;
        Self {
            seed,
            voters: rng.pick(&[3, 3, 3, 3, 3, 3, 5, 5, 5, 1, 2, 4, 6, 7]),
            observers: rng.pick(&[0, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4, 5]),
            bootstrap: rng.chance(300),
            faults: generate_fault_plan(&mut rng.fork(), faults_until),
            faults_until,
            ends_at,
            election_timeout_ms: rng.pick(&[150, 300, 600, 1000]),
            fetch_hw_linger_ms: rng.pick(&[0, 1, 5]),
            network: Delays {
                usual: (50 * US, network_high),
                long: 200 * MS,
                long_per_mille: rng.pick(&[0, 0, 2, 10]),
            },
            breaks_per_mille: rng.pick(&[0, 0, 1, 10]),
            copies_per_mille: rng.pick(&[0, 0, 1, 10]),
            clock_drift_max: rng.pick(&[0, 100, 10_000]),
            disk: Delays {
                usual: (20 * US, disk_high),
                long: 100 * MS,
                long_per_mille: rng.pick(&[0, 1, 5]),
            },
            turn: Delays {
                usual: (2 * US, 30 * US),
                long: 5 * MS,
                long_per_mille: 1,
            },
            fetch_max_bytes: rng.pick(&[8, 64, 64]) * 1024,
            segment_bytes: rng.pick(&[32, 64, 256]) * 1024,
            group_bytes_max: rng.pick(&[8, 16, 64]) * 1024,
            tail_bytes: rng.pick(&[1, 8, 1024]) * 1024,
            clients: rng.pick(&[1, 2, 4]),
            commits_per_s: rng.pick(&[52, 53, 55]),
            readers: rng.pick(&[2, 3]),
            idempotent_clients: rng.pick(&[1, 2, 3]),
            fetch_pipeline_depth: rng.pick(&[1, 1, 2, 4, 8]),
            hand_over: random_transfer_policy(&mut rng),
            without_pre_vote: rng.chance(50).then(|| rng.index(3)),
            is_embedded: false,
            lone_voter: rng.chance(50).then(|| rng.index(3)),
            has_slow_votes: rng.chance(200),
            voters_change_at: Some(rng.between(1, 20) * S),
            snapshot_interval: rng.pick(&[8, 32, 128]) * 1024,
            tombstones_ms: rng.pick(&[0, 2_000, 5_000, 60_000]),
            first_command: rng.pick(&[
                FirstCommand::FixedVoters,
                FirstCommand::FixedVoters,
                FirstCommand::Standalone,
                [FirstCommand::InitialControllers, FirstCommand::Start][(seed % 2) as usize],
            ]),
            holds_write_groups: true,
            ttl_rules: TtlRules {
                short_ttl_ms_max: [300, 900, 2_000][(seed % 3) as usize],
            },
            log_bytes_max: None,
            mutant: None,
        }
    }

    /// Returns how many small write groups may be in flight together.
    pub(crate) fn journal_depth(&self) -> usize {
        if self.has_planted_bug(Mutant::AcknowledgedOutOfOrder) {
            return 4;
        }
        [1, 2, 4][(self.seed / 7 % 3) as usize]
    }

    /// Returns the size of the journal. `None` is the default, which is the smallest for most runs.
    pub(crate) fn journal_bytes(&self) -> Option<u64> {
        if self.has_planted_bug(Mutant::JournalReusedEarly) {
            return None;
        }
        [None, Some(8 * 4096), Some(13 * 4096)][(self.seed / 11 % 3) as usize]
    }

    /// Returns the id of the preferred leader, if one is configured. The node need not be a voter.
    pub(crate) fn preferred_leader(&self) -> Option<NodeId> {
        let preferred = self.hand_over.priorities.iter().find(|(_, rank)| *rank > 0);
        preferred.map(|(id, _)| *id)
    }

    /// Returns whether node `id` should lead only while no other voter can.
    pub(crate) fn is_last_resort(&self, id: NodeId) -> bool {
        self.hand_over.priorities.contains(&(id, -1))
    }

    /// Creates a fault-free scenario with three voters and default timeouts. The first leader must
    /// keep leading for the whole `duration`.
    #[must_use]
    pub fn healthy(seed: u64, duration: Nanos, at_full_load: bool) -> Self {
        let mut base = Self::of(seed);
        if at_full_load {
            (base.clients, base.commits_per_s) = (16, FULL_LOAD);
            // Disk latency is what limits the commit rate.
            base.disk.usual = (2 * MS, 4 * MS);
            // Thousands of tiny segments would slow the run without adding coverage.
            base.segment_bytes = 4 << 20;
        }
        Self {
            voters: 3,
            observers: 0,
            faults: Vec::new(),
            faults_until: S,
            ends_at: duration,
            election_timeout_ms: 1000,
            hand_over: HandOver::default(),
            without_pre_vote: None,
            is_embedded: false,
            lone_voter: None,
            voters_change_at: None,
            first_command: FirstCommand::FixedVoters,
            network: base.network.healthy(),
            breaks_per_mille: 0,
            copies_per_mille: 0,
            disk: base.disk.healthy(),
            has_slow_votes: false,
            ..base
        }
    }

    /// Returns this scenario with the overrides in `cut` applied.
    #[must_use]
    pub fn cut_to(mut self, cut: &Cut) -> Self {
        self.voters = cut.voters.unwrap_or(self.voters);
        self.observers = cut.observers.unwrap_or(self.observers);
        if let Some(until_ms) = cut.faults_until_ms {
            self.faults_until = until_ms * MS;
            self.ends_at = 0;
        }
        if let Some(kept) = &cut.faults {
            self.faults.retain(|planned| kept.contains(&planned.number));
            self.ends_at = 0;
        }
        self.faults.retain(|planned| planned.at < self.faults_until);
        self
    }

    /// Returns the index of the voter that lists only itself, provided that the others form a
    /// majority without it.
    pub(crate) fn misconfigured_sole_voter(&self) -> Option<usize> {
        self.lone_voter
            .filter(|_| self.voters >= 3 && !self.ignores_process_ids())
    }

    /// Returns whether the voter set must stay static for the whole run. Some mutants need this, as
    /// does a voter that lists only itself and so cannot learn of changes.
    fn needs_fixed_voters(&self) -> bool {
        self.misconfigured_sole_voter().is_some() || self.mutant_needs_fixed_voters()
    }

    pub(crate) fn effective_format_mode(&self) -> FirstCommand {
        match self.mutant {
            Some(Mutant::MajorityFounds) if self.misconfigured_sole_voter().is_none() => {
                FirstCommand::Start
            }
            _ if self.needs_fixed_voters() || self.ignores_process_ids() => {
                FirstCommand::FixedVoters
            }
            _ => self.first_command,
        }
    }

    /// Returns the rule for which voters with empty logs may bootstrap the quorum.
    pub(crate) fn bootstrap_policy(&self) -> BootstrapPolicy {
        match self.effective_format_mode() {
            FirstCommand::Start => BootstrapPolicy::All,
            _ if self.is_embedded => BootstrapPolicy::Majority,
            _ => BootstrapPolicy::Ordered,
        }
    }

    /// Returns the time at which the operator starts changing voters and policies, if ever.
    pub(crate) fn voters_change_at(&self) -> Option<Nanos> {
        let at = self
            .voters_change_at
            .filter(|_| !self.needs_fixed_voters())?;
        Some(match self.effective_format_mode() {
            FirstCommand::FixedVoters => at,
            _ => 500 * MS,
        })
    }

    /// Returns the guaranteed tombstone retention in true time, allowing for clocks that run up to
    /// 1 % fast.
    pub(crate) fn tombstone_retention_ms_min(&self) -> i64 {
        self.tombstones_ms * 98 / 100
    }

    /// Returns whether the planted bug makes nodes accept every process with a voter's id. Such
    /// runs have no stray processes.
    pub(crate) fn ignores_process_ids(&self) -> bool {
        self.has_planted_bug(Mutant::EndedSessionCounts)
    }

    /// Returns the total number of voters and observers.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.voters + self.observers
    }

    /// Returns `controller.quorum.fetch.timeout.ms`, which is twice the election timeout, as in
    /// Kafka's defaults.
    #[must_use]
    pub fn fetch_timeout_ms(&self) -> u64 {
        2 * self.election_timeout_ms
    }

    /// Returns whether voters may detect a silent leader before the fetch timeout expires, as they
    /// do when that timeout is not configured.
    pub(crate) fn has_fast_failure_detection(&self) -> bool {
        self.fetch_timeout_ms() == 2000 && self.is_full_run()
    }

    /// Returns whether the run uses access control, with ACL rules stored in the log.
    pub(crate) fn uses_access_control(&self) -> bool {
        self.seed % 4 == 3 && self.is_full_run()
    }
}

/// Chooses a leadership transfer policy. Half of the runs use the default, and the rest use a short
/// minimum term and possibly a preferred leader.
fn random_transfer_policy(rng: &mut Rng) -> HandOver {
    if rng.chance(500) {
        return HandOver::default();
    }
    let preferred = rng.pick(&[None, Some(1), Some(2), Some(3)]);
    HandOver {
        priorities: preferred.map(|id| (id, 1)).into_iter().collect(),
        term_min_ms: rng.pick(&[1_000, 5_000]),
        slow_disk: SlowDisk::default(),
    }
}

/// Overrides that reduce a scenario so that its failure is easier to analyze. A `None` field keeps
/// the scenario's value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The number of voters.
    pub voters: Option<usize>,
    /// The number of observers.
    pub observers: Option<usize>,
    /// The time at which fault injection ends, in ms.
    pub faults_until_ms: Option<u64>,
    /// The indices of the planned faults to keep.
    pub faults: Option<Vec<usize>>,
}

impl fmt::Display for Cut {
    /// Formats the overrides as command-line options of `quorate-sim`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(voters) = self.voters {
            write!(f, " --voters {voters}")?;
        }
        if let Some(observers) = self.observers {
            write!(f, " --observers {observers}")?;
        }
        if let Some(until_ms) = self.faults_until_ms {
            write!(f, " --faults-until-ms {until_ms}")?;
        }
        match &self.faults {
            None => Ok(()),
            Some(kept) if kept.is_empty() => write!(f, " --faults none"),
            Some(kept) => {
                let kept: Vec<String> = kept.iter().map(usize::to_string).collect();
                write!(f, " --faults {}", kept.join(","))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn scenario_is_deterministic_per_seed_and_differs_between_seeds() {
        let shape = |seed| format!("{:?}", Scenario::of(seed));
        assert_eq!(shape(7), shape(7));
        assert_ne!(shape(7), shape(8));
    }

    #[test]
    fn seeds_cover_every_quorum_size() {
        let scenarios: Vec<Scenario> = (0..300).map(Scenario::of).collect();
        let voters: BTreeSet<usize> = scenarios.iter().map(|one| one.voters).collect();
        let observers: BTreeSet<usize> = scenarios.iter().map(|one| one.observers).collect();
        assert_eq!(voters, (1..=7).collect());
        assert_eq!(observers, (0..=5).collect());
    }

    #[test]
    fn reduced_scenario_keeps_only_the_selected_faults() {
        let whole = Scenario::of(3);
        let kept = Cut {
            voters: Some(1),
            faults: Some(vec![1, 4]),
            ..Cut::default()
        };
        assert_eq!(kept.to_string(), " --voters 1 --faults 1,4");
        let cut = whole.clone().cut_to(&kept);
        assert_eq!(cut.voters, 1);
        assert_eq!(cut.faults, [whole.faults[1], whole.faults[4]]);
    }
}

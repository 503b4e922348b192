//! What a seed decides before the run begins: the quorum, its timeouts, its network, its disks, its
//! load, and what goes wrong. And how a run is made smaller than its seed has it.

use crate::faults::plan::{Planned, plan};
use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::world::queue::{MS, Nanos, S, US};
use quorate_raft::{Founding, HandOver, NodeId, SlowDisk};
use std::fmt;

/// Bytes a second from which on a response counts as arriving, for the nodes of a run. Their
/// batches are small, and so is this.
pub(crate) const RATE_MIN: u64 = 4_000;

/// Everything about a run that its seed decides at once.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The seed.
    pub seed: u64,
    /// Voters: ids from 1.
    pub voters: usize,
    /// Observers: ids behind the voters'.
    pub observers: usize,
    /// How the first voters are formatted.
    pub first_command: FirstCommand,
    /// Nodes look for a leader at nameless bootstrap servers instead of the voters they know.
    pub bootstrap: bool,
    /// What goes wrong, in order of time.
    pub faults: Vec<Planned>,
    /// Nothing goes wrong any more from then on.
    pub faults_until: Nanos,
    /// The run ends then at the earliest, and has done enough by then.
    pub ends_at: Nanos,
    /// `controller.quorum.election.timeout.ms`; the other timeouts follow from it.
    pub election_timeout_ms: u64,
    /// `fetch.hw.linger.ms`.
    pub fetch_hw_linger_ms: u64,
    /// `fetch.pipeline.depth`.
    pub fetch_pipeline_depth: usize,
    /// When a leader hands over for a reason of its own.
    pub hand_over: HandOver,
    /// A voter that knows no pre-votes, as Kafka's did before 4.0: requests for one fail.
    pub without_pre_vote: Option<usize>,
    /// A voter whose configuration names no other voter, until everything heals.
    pub lone_voter: Option<usize>,
    /// The nodes run inside programs.
    pub is_embedded: bool,
    /// How long messages take.
    pub network: Delays,
    /// Messages of 1000 whose connection breaks.
    pub breaks_per_mille: u64,
    /// Messages of 1000 that arrive twice.
    pub copies_per_mille: u64,
    /// How much faster or slower than the true time a node's clock may be, in millionths.
    pub clock_drift_max: u64,
    /// How long disk operations take.
    pub disk: Delays,
    /// To save a vote takes a tenth to a half of the election timeout, as on a disk with slow
    /// fsyncs.
    pub has_slow_votes: bool,
    /// How long a loop takes to look at its inbox.
    pub turn: Delays,
    /// Bytes of records in a response to a Fetch.
    pub fetch_max_bytes: i32,
    /// Bytes of a segment.
    pub segment_bytes: u64,
    /// Log between two snapshots, at least.
    pub snapshot_interval: u64,
    /// How long snapshots keep records that delete a key.
    pub tombstones_ms: i64,
    /// Bytes of a group.
    pub group_bytes_max: usize,
    /// Bytes of flushed batches that a replica keeps in memory.
    pub tail_bytes: usize,
    /// Producers.
    pub clients: usize,
    /// Idempotent producers.
    pub idempotent_clients: usize,
    /// Batches that all producers together want committed in a second. What they could not send
    /// while there was no leader they send as soon as there is one.
    pub commits_per_s: u64,
    /// Consumers. The first one is slow.
    pub readers: usize,
    /// When the voters move into the log and begin to change. `None`: never.
    pub voters_change_at: Option<Nanos>,
    /// What the world does wrong on purpose.
    pub mutant: Option<Mutant>,
}

/// How the first voters of a quorum are formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstCommand {
    /// The configuration lists them.
    FixedVoters,
    /// `--standalone` on node 1. The operator adds the others.
    Standalone,
    /// `--initial-controllers`, which names each directory id.
    InitialControllers,
    /// `quorate start`: each node formats itself, and all listed voters begin the quorum together.
    Start,
}

/// How long something takes: mostly `usual`, now and then up to `long`.
#[derive(Clone, Copy, Debug)]
pub struct Delays {
    /// Bounds of the usual case.
    pub usual: (Nanos, Nanos),
    /// Upper bound of the unusual one.
    pub long: Nanos,
    /// Unusual cases of 1000.
    pub long_per_mille: u64,
}

impl Delays {
    /// One delay.
    pub fn next(self, rng: &mut Rng) -> Nanos {
        if rng.chance(self.long_per_mille) {
            return rng.between(self.usual.1, self.long);
        }
        rng.between(self.usual.0, self.usual.1)
    }

    /// The same without unusual cases.
    #[must_use]
    pub fn healthy(self) -> Self {
        Self {
            long_per_mille: 0,
            ..self
        }
    }
}

/// A run has at least so many commits in each second, on average.
pub const COMMITS_PER_S_MIN: u64 = 50;
/// As many commits a second as nobody does: whatever a producer is to send is overdue.
pub const FULL_LOAD: u64 = 1_000_000;
/// A run has at least so many times another leader than before.
pub const LEADER_CHANGES_MIN: u64 = 3;

impl Scenario {
    /// What `seed` stands for.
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
            faults: plan(&mut rng.fork(), faults_until),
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
            hand_over: hand_over(&mut rng),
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
            mutant: None,
        }
    }

    /// The node that is to lead rather than others, if it is a voter.
    pub(crate) fn preferred_voter(&self) -> Option<NodeId> {
        let preferred = self.hand_over.priorities.first();
        preferred.map(|(id, _)| *id)
    }

    /// Three voters with the default timeouts, and nothing goes wrong for so long: nobody has a
    /// reason to stand for election after the first leader.
    #[must_use]
    pub fn healthy(seed: u64, duration: Nanos, at_full_load: bool) -> Self {
        let mut sick = Self::of(seed);
        if at_full_load {
            (sick.clients, sick.commits_per_s) = (16, FULL_LOAD);
            // It is what bounds them.
            sick.disk.usual = (2 * MS, 4 * MS);
            // Thousands of tiny ones say nothing new, and take long.
            sick.segment_bytes = 4 << 20;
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
            network: sick.network.healthy(),
            breaks_per_mille: 0,
            copies_per_mille: 0,
            disk: sick.disk.healthy(),
            has_slow_votes: false,
            ..sick
        }
    }

    /// The same with less in it.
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

    /// The voter that names no other one, if the others are a majority without it.
    pub(crate) fn lone_voter(&self) -> Option<usize> {
        self.lone_voter
            .filter(|_| self.voters >= 3 && !self.has_nameless_processes())
    }

    /// Whether the configuration must name the voters for the whole run. A lone voter knows no
    /// others, and they cannot tell it.
    fn needs_fixed_voters(&self) -> bool {
        self.lone_voter().is_some() || self.mutant.is_some_and(Mutant::needs_fixed_voters)
    }

    pub(crate) fn first_command(&self) -> FirstCommand {
        match self.mutant {
            Some(Mutant::MajorityFounds) if self.lone_voter().is_none() => FirstCommand::Start,
            _ if self.needs_fixed_voters() || self.has_nameless_processes() => {
                FirstCommand::FixedVoters
            }
            _ => self.first_command,
        }
    }

    /// Which voters without records may begin the quorum.
    pub(crate) fn founding(&self) -> Founding {
        match self.first_command() {
            FirstCommand::Start => Founding::All,
            _ if self.is_embedded => Founding::Majority,
            _ => Founding::Ordered,
        }
    }

    /// When the operator begins to change voters and policies.
    pub(crate) fn voters_change_at(&self) -> Option<Nanos> {
        let at = self
            .voters_change_at
            .filter(|_| !self.needs_fixed_voters())?;
        Some(match self.first_command() {
            FirstCommand::FixedVoters => at,
            _ => 500 * MS,
        })
    }

    /// How long tombstones must stay in true time. Clocks run fast by up to a hundredth.
    pub(crate) fn promised_tombstones_ms(&self) -> i64 {
        self.tombstones_ms * 98 / 100
    }

    /// Whether only ids count, not even directories. There are no strays then.
    pub(crate) fn has_nameless_processes(&self) -> bool {
        self.mutant.is_some_and(Mutant::needs_nameless_processes)
    }

    /// Voters and observers.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.voters + self.observers
    }

    /// `controller.quorum.fetch.timeout.ms`, in Kafka's proportion to the election timeout.
    #[must_use]
    pub fn fetch_timeout_ms(&self) -> u64 {
        2 * self.election_timeout_ms
    }

    /// Whether the fetch timeout is the default, and thus only an upper bound.
    pub(crate) fn notices_silence(&self) -> bool {
        self.fetch_timeout_ms() == 2000 && self.mutant.is_none()
    }

    /// Whether the nodes have guards, and the rules move into the log.
    pub(crate) fn has_rules(&self) -> bool {
        self.seed % 4 == 3 && self.mutant.is_none()
    }
}

/// Half of all quorums have leaders that stay long enough to be left alone.
fn hand_over(rng: &mut Rng) -> HandOver {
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

/// What of a seed's run is left, for one that fails to be read easily. `None`: as the seed has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// Voters.
    pub voters: Option<usize>,
    /// Observers.
    pub observers: Option<usize>,
    /// When the last fault is over, in ms.
    pub faults_until_ms: Option<u64>,
    /// The numbers of the faults that happen.
    pub faults: Option<Vec<usize>>,
}

impl fmt::Display for Cut {
    /// As the options of the command that repeats the run.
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
    fn seeds_differ_and_one_seed_does_not() {
        let shape = |seed| format!("{:?}", Scenario::of(seed));
        assert_eq!(shape(7), shape(7));
        assert_ne!(shape(7), shape(8));
    }

    #[test]
    fn every_size_of_quorum_occurs() {
        let scenarios: Vec<Scenario> = (0..300).map(Scenario::of).collect();
        let voters: BTreeSet<usize> = scenarios.iter().map(|one| one.voters).collect();
        let observers: BTreeSet<usize> = scenarios.iter().map(|one| one.observers).collect();
        assert_eq!(voters, (1..=7).collect());
        assert_eq!(observers, (0..=5).collect());
    }

    #[test]
    fn a_cut_leaves_the_faults_that_it_names() {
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

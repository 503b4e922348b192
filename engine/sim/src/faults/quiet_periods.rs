//! Checks liveness: once transient faults stop, a healthy majority must commit.
//!
//! The check runs in a quiet period, called a *lull* in the trace. The network and the disks work,
//! crashed nodes restart, and no new fault begins. Lasting faults remain: hung and dead nodes, lost
//! disks, moved or wrong addresses, and a node with a second log history. The operator does not
//! intervene. The quiet period ends when a leader has committed a new batch.
//!
//! That must happen within 20 election timeouts, plus 7 s to allow for a graceful restart. After
//! the last quiet period, a leader must commit within ten election timeouts and keep its
//! leadership. Damaged snapshots must be repaired, and a reassignment must finish unless it waits
//! for a lost disk. All nodes must then catch up within ten more election timeouts.
//!
//! The defects of `slow_parts` last through the last quiet period, and extend its deadline.

use crate::checkers::{OpId, Violation};
use crate::faults::plan::Phase;
use crate::trace::EventSource;
use crate::world::disk::cancel_disk_faults;
use crate::world::queue::{MS, Nanos, S};
use crate::world::{Event, FaultFollowUp, World};

/// The interval between the probe batches that test whether the leader can commit.
const PROBE_INTERVAL: Nanos = 100 * MS;
/// The maximum duration of a graceful shutdown and the following restart.
const RESTART_DURATION_MAX: Nanos = 7 * S;
/// The number of election timeouts, in addition to [`RESTART_DURATION_MAX`], within which a leader
/// must commit.
const ELECTION_TIMEOUTS_TO_COMMIT_MAX: u64 = 20;
/// The probability, per mille, that a quiet period starts by crashing the leader to force an
/// election.
const FORCED_ELECTION_PER_MILLE: u64 = 300;

impl World {
    /// Starts a quiet period, unless one is in progress or fault injection is over.
    pub(crate) fn begin_fault_free_period(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let has_faults = !self.scenario.faults.is_empty();
        if self.rng.chance(FORCED_ELECTION_PER_MILLE)
            && let Some(leader) = self.leader().filter(|_| has_faults)
        {
            let rng = &mut self.rng.fork();
            self.crash_and_restart(leader, rng);
        }
        self.trace
            .record_event(self.now, EventSource::World, "a lull begins", 0, 0);
        self.end_transient_faults();
        self.newest_acknowledged_batch = None;
        self.quiet_period_extension = 0;
        let logs = self.checkers.durability_by_node.iter();
        let log_end = logs.map(|log| log.appended().end()).max();
        self.quiet_period_log_end = log_end.unwrap_or_default();
        self.phase = Phase::Quiet {
            since: self.now,
            first: self.batch_generator.next_batch_id(),
        };
        self.schedule_fault_follow_up(PROBE_INTERVAL, FaultFollowUp::Probe);
    }

    /// Ends all transient faults and schedules the restart of crashed nodes.
    pub(crate) fn end_transient_faults(&mut self) {
        self.network.heal();
        if !self.is_stray_process_long_lived() {
            self.stop_stray_process();
        }
        for node in 0..self.scenario.nodes() {
            let place = &mut self.nodes[node];
            cancel_disk_faults(&place.disk);
            (
                place.paused_until,
                place.slow_disk_until,
                place.refuses_connections_until,
            ) = (0, 0, 0);
            self.schedule_node_wakeup(node, self.now);
            let at = self.now + self.rng.between(MS, 100 * MS);
            self.event_queue.push(at, Event::Start(node));
        }
    }

    /// Ends the fault-free period if a new batch has been acknowledged. Otherwise sends another
    /// probe batch, or fails if the deadline has passed.
    ///
    /// A missed deadline is excused if all voters that knew about the quorum's first commit are
    /// down. The period then ends without an error.
    pub(crate) fn probe_commit_progress(&mut self) -> Result<(), Violation> {
        let Phase::Quiet { since, first } = self.phase else {
            unreachable!("only a lull is probed");
        };
        if self.newest_acknowledged_batch >= Some::<OpId>(first) || self.has_slow_quorum_committed()
        {
            self.end_fault_free_period();
            return Ok(());
        }
        let timeout = self.scenario.election_timeout_ms * MS;
        if self.has_slow_parts {
            let extension = self.time_allowed_for_slow_parts();
            self.quiet_period_extension = self.quiet_period_extension.max(extension);
        }
        let allowed = RESTART_DURATION_MAX
            + ELECTION_TIMEOUTS_TO_COMMIT_MAX * timeout
            + self.quiet_period_extension;
        if self.now > since + allowed {
            if self.are_first_commit_witnesses_down() {
                self.end_fault_free_period();
                return Ok(());
            }
            return Err(Violation::NoCommit {
                waited_ms: (self.now - since) / MS,
                nodes: self.describe_nodes(),
            });
        }
        if let Some(leader) = self.leader() {
            self.send_one_batch(leader);
        }
        self.schedule_fault_follow_up(PROBE_INTERVAL, FaultFollowUp::Probe);
        Ok(())
    }

    fn end_fault_free_period(&mut self) {
        self.trace
            .record_event(self.now, EventSource::World, "the lull ends", 0, 0);
        self.stats.lulls += 1;
        self.phase = Phase::Faults;
        self.end_outages();
        self.stop_split_brain_quorum();
        self.fix_advertised_addresses();
        if self.is_last_fault_free_period {
            self.heal_all_faults();
        } else {
            self.network.enable_random_faults();
        }
    }
}

//! Enumerates the reachable bootstrap states, and compares each with a model of five flags.
//!
//! The search starts from every combination of marker files, because a crash between their writes
//! or a changed configuration can leave unusual ones. This also covers restarts.

use super::*;
use crate::{
    Config, Endpoint, Introduction, ReplicaKey, StartOptions, StoredHistory, StoredState,
    VotersRecord,
};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use quorate_types::{ElectionState, EpochStart, HistoryId};

/// The reference model: three marker files, and two facts that are only kept in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Flags {
    is_unadmitted: bool,
    knows_of_quorum: bool,
    is_joiner: bool,
    was_unadmitted: bool,
    is_accepted: bool,
}

impl Flags {
    /// Returns the phase that represents this combination of flags.
    fn phase(self, rule: BootstrapPolicy) -> Phase {
        if rule == BootstrapPolicy::Ordered {
            return Phase::Preformatted {
                has_unadmitted_marker: self.is_unadmitted,
                has_joined_marker: self.knows_of_quorum,
            };
        }
        match (self.is_unadmitted, self.knows_of_quorum) {
            (true, false) if self.is_accepted => Phase::Listed,
            (true, false) => Phase::Forming,
            (true, true) => Phase::Joining,
            (false, true) => Phase::Joined,
            (false, false) if self.was_unadmitted => Phase::Formed,
            (false, false) => Phase::Member,
        }
    }
}

fn all_flags() -> impl Iterator<Item = Flags> {
    (0..32).map(|bits| Flags {
        is_unadmitted: bits & 1 != 0,
        knows_of_quorum: bits & 2 != 0,
        is_joiner: bits & 4 != 0,
        was_unadmitted: bits & 8 != 0,
        is_accepted: bits & 16 != 0,
    })
}

#[derive(Clone, Copy, Debug)]
enum Step {
    MessageFromEmptyPeer,
    MessageFromQuorum,
    AcceptedByLeader,
    Append,
    Truncate,
    Commit,
    StartWrite,
    FinishWrite,
    FailWrite,
}

const STEPS: [Step; 9] = [
    Step::MessageFromEmptyPeer,
    Step::MessageFromQuorum,
    Step::AcceptedByLeader,
    Step::Append,
    Step::Truncate,
    Step::Commit,
    Step::StartWrite,
    Step::FinishWrite,
    Step::FailWrite,
];

/// The end of the longest log, which has a LeaderChange record and a voters record.
const FULL_LOG: Offset = Offset(2);

fn voters_record() -> VotersRecord {
    let voter = |id| Voter {
        key: ReplicaKey::of(id),
        endpoint: Endpoint::new("host", 1),
    };
    VotersRecord {
        offset: Offset(1),
        voters: VoterSet::new([1, 2, 3].map(voter).into()),
        order: [1, 2, 3].into(),
        reassignment: None,
    }
}

/// A replica and its model, which take the same steps.
struct Run {
    raft: Raft,
    rule: BootstrapPolicy,
    flags: Flags,
    written: StoredHistory,
    writing: Option<StoredHistory>,
    now: Instant,
}

impl Run {
    fn start(rule: BootstrapPolicy, mut flags: Flags, is_voter: bool, log_end: Offset) -> Self {
        let written = StoredHistory {
            awaits_quorum_admission: flags.is_unadmitted,
            has_seen_existing_quorum: flags.knows_of_quorum,
            joins_existing_quorum: flags.is_joiner,
            ..StoredHistory::default()
        };
        let election = ElectionState {
            epoch: Epoch(1),
            ..ElectionState::default()
        };
        let mut stored = StoredState {
            election,
            history: written,
            ..StoredState::default()
        };
        stored.log.end_offset = log_end;
        if log_end > Offset(0) {
            stored.log.epochs.push(EpochStart {
                epoch: Epoch(1),
                start_offset: Offset(0),
            });
        }
        if log_end == FULL_LOG {
            stored.voters.push(voters_record());
        }
        let local = ReplicaKey::of(if is_voter { 1 } else { 4 });
        let config = Config::with_defaults(local, voters_record().voters, Endpoint::new("host", 1));
        let now = Instant(0);
        let options = StartOptions {
            bootstrap_policy: rule,
            ..StartOptions::new(Introduction::new(&config, 1), 77)
        };
        let raft = Raft::open(config, stored, options, |_| false, now, &mut Vec::new());
        if rule != BootstrapPolicy::Ordered {
            flags.knows_of_quorum |= !is_voter;
            if log_end == Offset(0) {
                flags.is_unadmitted = true;
                flags.is_joiner |= !is_voter;
            }
            flags.was_unadmitted = flags.is_unadmitted;
        }
        Self {
            raft,
            rule,
            flags,
            written,
            writing: None,
            now,
        }
    }

    fn take(&mut self, step: Step) {
        self.now = self.now.plus_ms(10_000);
        let is_listening = self.listens_first() || self.awaits_all();
        let raft = &mut self.raft;
        let end = raft.log.end();
        match step {
            Step::MessageFromEmptyPeer => {
                raft.update_bootstrap_from_peer(self.now, 2, Some(SenderMetadata::default()))
            }
            Step::MessageFromQuorum => {
                let stamp = SenderMetadata {
                    history_id: HistoryId {
                        restore_origin_id: 0,
                        id: 5,
                    },
                    ..SenderMetadata::default()
                };
                raft.update_bootstrap_from_peer(self.now, 2, Some(stamp));
                self.flags.knows_of_quorum |= is_listening;
            }
            Step::AcceptedByLeader => {
                let ReplicaKey { id, directory_id } = raft.config.local;
                let holder = Holder {
                    id,
                    directory_id,
                    start: 1,
                };
                raft.on_voter_table_received(&[holder], None);
                self.flags.is_accepted = true;
            }
            Step::Append if end < FULL_LOG => {
                raft.log.extend_to_offset(Offset(end.0 + 1), Epoch(1));
                if raft.log.end() == FULL_LOG {
                    raft.voters.push(voters_record());
                }
            }
            Step::Truncate if end > raft.known_committed_offset() => {
                raft.log.truncate_to(Offset(end.0 - 1));
                raft.voters.truncate_to(raft.log.end());
            }
            Step::Commit if end > Offset(0) => raft.advance_committed_offset(end, &mut Vec::new()),
            Step::StartWrite if self.writing.is_none() => {
                self.writing = raft.next_history_write(self.now).map(|write| write.content);
            }
            Step::FinishWrite => {
                if let Some(content) = self.writing.take() {
                    raft.on_history_written(self.now, true);
                    self.written = content;
                    self.flags.is_unadmitted &= content.awaits_quorum_admission;
                }
            }
            Step::FailWrite if self.writing.is_some() => {
                self.writing = None;
                raft.on_history_written(self.now, false);
            }
            _ => {}
        }
        raft.log.on_flushed(raft.log.generation(), raft.log.end());
        if self.knows_of_quorum() && self.flags.is_accepted {
            self.flags.is_unadmitted = false;
        }
    }

    fn listens_first(&self) -> bool {
        self.rule != BootstrapPolicy::Ordered && self.raft.log.end() == Offset(0)
    }

    fn is_unadmitted(&self) -> bool {
        self.rule != BootstrapPolicy::Ordered
            && self.flags.is_unadmitted
            && self.raft.log.end() < FULL_LOG
    }

    fn knows_of_quorum(&self) -> bool {
        self.rule != BootstrapPolicy::Ordered && self.flags.knows_of_quorum
    }

    fn awaits_all(&self) -> bool {
        self.rule == BootstrapPolicy::All && self.is_unadmitted() && !self.knows_of_quorum()
    }

    /// Asserts that the replica's predicates and marker files agree with the model.
    fn check(&self) {
        let Self {
            raft, rule, flags, ..
        } = self;
        raft.check_invariants();
        assert_eq!(raft.bootstrap.phase, flags.phase(*rule), "{flags:?}");

        assert_eq!(raft.must_wait_before_bootstrap(), self.listens_first());
        assert_eq!(raft.awaits_quorum_admission(), self.is_unadmitted());
        assert_eq!(raft.has_seen_existing_quorum(), self.knows_of_quorum());
        assert_eq!(raft.awaits_unanimous_bootstrap(), self.awaits_all());
        let is_founder =
            *rule == BootstrapPolicy::All && flags.was_unadmitted && !flags.knows_of_quorum;
        assert_eq!(raft.took_part_in_bootstrap(), is_founder);
        assert_eq!(raft.is_bootstrapping(), is_founder && flags.is_unadmitted);
        let waits = self.knows_of_quorum() && (self.listens_first() || self.is_unadmitted());
        assert_eq!(raft.awaits_existing_quorum(), waits);
        let is_unmarked = flags.is_unadmitted && !self.written.awaits_quorum_admission;
        assert_eq!(
            raft.may_campaign(),
            raft.is_voter() && !waits && !is_unmarked
        );

        let any_commit_admits = *rule == BootstrapPolicy::Majority && !flags.knows_of_quorum;
        let is_admitted = raft
            .committed_offset
            .is_some_and(|end| end == FULL_LOG || any_commit_admits);
        let files = raft
            .pending_history_write()
            .map_or(self.written, |write| write.content);
        assert_eq!(
            files.awaits_quorum_admission,
            flags.is_unadmitted && !is_admitted
        );
        assert_eq!(files.has_seen_existing_quorum, flags.knows_of_quorum);
        assert_eq!(files.joins_existing_quorum, flags.is_joiner);
    }
}

/// Checks every state that any sequence of steps reaches, and returns the flags of those states.
fn reachable(rule: BootstrapPolicy) -> BTreeSet<Flags> {
    let mut queue = VecDeque::new();
    for markers in all_flags().filter(|flags| !flags.was_unadmitted && !flags.is_accepted) {
        for is_voter in [true, false] {
            for log_end in 0..=FULL_LOG.0 {
                queue.push_back((markers, is_voter, Offset(log_end), Vec::new()));
            }
        }
    }
    let mut visited = BTreeSet::new();
    let mut reached = BTreeSet::new();
    while let Some((markers, is_voter, log_end, steps)) = queue.pop_front() {
        let mut run = Run::start(rule, markers, is_voter, log_end);
        for step in &steps {
            run.take(*step);
        }
        run.check();
        reached.insert(run.flags);
        let log = (run.raft.log.end(), run.raft.committed_offset);
        let files = format!("{:?} {:?}", run.written, run.writing);
        if visited.insert((run.flags, is_voter, log, files)) {
            for step in STEPS {
                queue.push_back((markers, is_voter, log_end, [&steps[..], &[step]].concat()));
            }
        }
    }
    reached
}

#[test]
fn bootstrap_of_a_self_formatted_directory_reaches_only_the_expected_states() {
    let is_possible = |flags: &Flags| {
        let has_joined = flags.knows_of_quorum && flags.is_accepted;
        !flags.is_unadmitted || flags.was_unadmitted && !has_joined
    };
    let expected: BTreeSet<_> = all_flags().filter(is_possible).collect();
    assert_eq!(expected.len(), 22);
    assert_eq!(reachable(BootstrapPolicy::Majority), expected);
    assert_eq!(reachable(BootstrapPolicy::All), expected);
}

#[test]
fn preformatted_directory_never_bootstraps_with_any_marker_files() {
    let expected = all_flags().filter(|flags| !flags.was_unadmitted).collect();
    assert_eq!(reachable(BootstrapPolicy::Ordered), expected);
}

#[test]
#[should_panic(expected = "the existing quorum was forgotten")]
fn invariant_check_fails_if_a_joining_directory_could_form_a_quorum() {
    let markers = all_flags().find(|flags| flags.knows_of_quorum).unwrap();
    let mut run = Run::start(BootstrapPolicy::All, markers, true, Offset(0));
    run.raft.bootstrap.phase = Phase::Forming;
    run.raft.check_invariants();
}

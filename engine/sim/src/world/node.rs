//! One simulated node: its disk, which outlives it, and while it runs the replica and the log
//! writer that a real node runs, with an inbox in front of them.
//!
//! Starting one does what the server does at its start; what a running one does is `turn.rs`.

use crate::checkers::{LogCopy, OpId, Violation, entries_in_checked};
use crate::clients::change::Change;
use crate::clients::door::Door;
use crate::clients::program::{AgentInput, Embedded};
use crate::clients::workload::Produced;
use crate::mutant::Mutant;
use crate::scenario::Scenario;
use crate::world::clocks::Clocks;
use crate::world::network::{Exchange, ExchangeId};
use crate::world::queue::Nanos;
use crate::world::setup::{Claim, LISTENER, client_service, log_config, log_dir, raft_config};
use bytes::Bytes;
use quorate_raft::{
    DirectoryId, ElectionSeq, ElectionState, Endpoint, HistoryWrite, Holder, Instant, Introduction,
    LogState, NodeId, Offset, Outputs, Raft, Request, RequestFailure, RequestId, Stamp,
    StoredState, VotersRecord, start_id,
};
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::member::{Member, Stage};
use quorate_replica::replica::{
    ReadId, Replica, ReplicaOptions, SnapshotDone, SnapshotTask, StoredLog, WholeSnapshot,
    voters_record,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    GroupIo, Job, JobDone, LogWriter, OpenedLog, ReadError, ReadPlan, RecoveryError, Repaired,
    SegmentRepair, SnapshotRead, StateFileError, StorageError, open_log, open_quorum_state,
    read_disk_id, read_history, read_log_version, read_voter_holders, snapshot_producers,
    write_history,
};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// What is next for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupStep {
    /// All of the following at one moment.
    All,
    FirstWrite,
    SecondWrite,
    Flush,
    Report,
}

/// A batch that a node was asked to append and has said nothing of yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    pub(crate) client: usize,
    pub(crate) content: u64,
    pub(crate) records: u32,
    /// It did so, as the leader.
    pub(crate) is_appended: bool,
}

/// A consumer's question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) reader: usize,
    pub(crate) from: Offset,
    /// What clients knew to be committed when it asked (exclusive end).
    pub(crate) known: Offset,
}

/// A node, running or not.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Who it says it is.
    pub(crate) claim: Claim,
    /// What its process says of itself.
    pub(crate) process: Arc<Introduction>,
    pub(crate) disk: SimDisk,
    /// Counts its starts: what was under way for an earlier life is nobody's.
    pub(crate) life: u64,
    pub(crate) running: Option<Box<Running>>,
    /// A restart is on its way.
    pub(crate) is_starting: bool,
    /// What became of its disk.
    pub(crate) loss: Loss,
    /// The directory on the disk before.
    pub(crate) lost_directory: DirectoryId,
    /// Disks that it got after its first one.
    pub(crate) disks: u8,
    /// It runs an older release, which reads log versions up to this one.
    pub(crate) older_release: Option<u8>,
    /// Where it listens.
    pub(crate) address: Endpoint,
    /// Its configuration advertises an address that nobody reaches.
    pub(crate) advertises_wrongly: bool,
    /// It takes no part until the next lull ends.
    pub(crate) outage: Option<Outage>,
    /// Its port refuses other nodes until then.
    pub(crate) refuses_until: Nanos,
    /// It does nothing until then, as if the process were stopped.
    pub(crate) paused_until: Nanos,
    /// Its disk takes this many times as long until then.
    pub(crate) slow_until: Nanos,
    /// What its disk began while it was slow is over then.
    pub(crate) slow_ends: Nanos,
    /// What is damaged on its disk.
    pub(crate) flipped: Option<Flipped>,
    pub(crate) clocks: Clocks,
}

/// Why a node takes no part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// Its process takes no turn. Its connections stay open.
    Hung,
    /// Its process is gone, and nobody starts it.
    Dead,
}

/// Whether a node has all that it ever wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Nothing,
    /// Its disk is gone. It does not start by itself: an operator has to format a new one, when
    /// that is safe.
    Disk,
    /// It was formatted anew and has not caught up yet.
    Refilling,
}

/// What lives only while a node runs.
pub(crate) struct Running {
    pub(crate) member: Member,
    pub(crate) embedded: Option<Embedded>,
    pub(crate) door: Option<Door>,
    pub(crate) writer: LogWriter<SimDisk>,
    pub(crate) inbox: VecDeque<Input>,
    /// When something of it is due, whatever comes. `None`: at once, if at all.
    pub(crate) deadline: Option<Nanos>,
    /// Is written.
    pub(crate) group: Option<Box<GroupInFlight>>,
    /// The one before it, if it is still being flushed.
    pub(crate) flushing: Option<Box<GroupInFlight>>,
    pub(crate) background: Background,
    /// What producers wait to hear of.
    pub(crate) asked: BTreeMap<OpId, Asked>,
    /// What consumers do, by the number of the question.
    pub(crate) reads: BTreeMap<u64, Reading>,
    /// Requests for the latest offset, and how much of the log clients knew before each.
    pub(crate) latest: BTreeMap<u64, Offset>,
    /// Requests of the operator without a response.
    pub(crate) changes: BTreeMap<u64, Change>,
    /// When to try again what found no room on the disk.
    pub(crate) room_again_at: Option<Nanos>,
}

/// A group on its way to the disk.
pub(crate) struct GroupInFlight {
    pub(crate) io: GroupIo<SimDisk>,
    pub(crate) mark_first: bool,
    /// Both writes are complete.
    pub(crate) is_written: bool,
}

impl From<GroupIo<SimDisk>> for GroupInFlight {
    fn from(io: GroupIo<SimDisk>) -> Self {
        Self {
            io,
            mark_first: false,
            is_written: false,
        }
    }
}

/// The job that gives a segment its name.
pub(crate) const ROLL: &str = "roll";

/// The background thread: one task at a time, in order; preparing only when nothing else waits.
#[derive(Default)]
pub(crate) struct Background {
    pub(crate) tasks: VecDeque<Task>,
    pub(crate) prepare: VecDeque<Job<SimDisk>>,
    /// The task that is being done.
    pub(crate) current: Option<Task>,
    /// What came of it, until it is reported.
    pub(crate) result: Option<Input>,
    /// Flushed into a segment whose name is not durable yet: a crash takes it.
    pub(crate) unnamed: Option<Vec<u8>>,
    /// It will never be: the disk failed.
    pub(crate) has_naming_failed: bool,
}

impl Background {
    /// Whether the newest segment is still to get its name.
    pub(crate) fn is_naming(&self) -> bool {
        let mut tasks = self.current.iter().chain(&self.tasks);
        self.has_naming_failed
            || tasks.any(|task| matches!(task, Task::Storage(job) if job.name() == ROLL))
    }

    /// A vote has a thread of its own, so it overtakes all but votes.
    /// The newest replaces one that waits.
    pub(crate) fn persist_election(
        &mut self,
        seq: ElectionSeq,
        election: ElectionState,
        are_voters_logged: bool,
    ) {
        let is_vote = |task: &mut Task| matches!(task, Task::PersistElection { .. });
        let _older = self.tasks.pop_front_if(is_vote);
        self.tasks.push_front(Task::PersistElection {
            seq,
            election,
            are_voters_logged,
        });
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.current.is_some() || self.result.is_some()
    }
}

pub(crate) enum Task {
    Storage(Job<SimDisk>),
    PersistElection {
        seq: ElectionSeq,
        election: ElectionState,
        /// The log names the voters, so the file does not.
        are_voters_logged: bool,
    },
    StoreHolders {
        version: u64,
        holders: Vec<Holder>,
    },
    WriteHistory(HistoryWrite),
    Read {
        id: ReadId,
        plan: ReadPlan,
    },
    ReadSnapshot {
        id: ReadId,
        read: SnapshotRead,
    },
    Snapshot(SnapshotTask),
    Repair(SegmentRepair),
}

/// Something that a turn of the node handles. Moved about often, so what is large is boxed.
pub(crate) enum Input {
    Request {
        token: ExchangeId,
        sender: Option<Arc<Introduction>>,
        stamp: Option<Stamp>,
        request: Request,
    },
    /// A process is gone, and its connections with it.
    Left(Arc<Introduction>),
    Forget {
        token: ExchangeId,
    },
    Answer(Box<Exchange>),
    /// A part of a response of `from` came.
    Arriving {
        from: NodeId,
        bytes: usize,
    },
    /// A part of a response to a node has reached it.
    Leaving {
        to: usize,
        connection: u64,
        bytes: usize,
    },
    Failed {
        from: NodeId,
        id: RequestId,
        failure: RequestFailure,
    },
    GroupDone {
        group: Box<GroupInFlight>,
        result: io::Result<()>,
    },
    JobDone(Box<JobDone<SimDisk>>),
    Persisted {
        seq: ElectionSeq,
        result: io::Result<()>,
    },
    HistoryWritten(io::Result<()>),
    /// A step of the clients whose rights change.
    Rights,
    HoldersStored {
        version: u64,
        result: io::Result<()>,
    },
    ReadDone {
        id: ReadId,
        result: Result<Bytes, ReadError>,
    },
    SnapshotDone(Box<SnapshotDone>),
    Repaired(Box<(SegmentRepair, Result<Repaired, StorageError>)>),
    Produce(Produced),
    Consume {
        /// Who, and the number of the question.
        reader: (usize, u64),
        from: Offset,
    },
    /// The request for the latest offset with this number.
    Latest(u64),
    /// The operator's request with this number.
    Change(u64),
    /// A client waits no longer.
    HangUp {
        lane: Lane,
        number: u64,
    },
    Shutdown,
    Agent(Box<AgentInput>),
}

/// Why a node did not start.
pub(crate) enum StartError {
    /// Power failed while it recovered.
    Crashed,
    /// Its disk failed an operation while it recovered.
    DiskFailed(StorageError),
    Violation(Violation),
}

impl From<Violation> for StartError {
    fn from(violation: Violation) -> Self {
        Self::Violation(violation)
    }
}

impl StartError {
    /// What it means where nothing goes wrong.
    pub(crate) fn into_violation(self, node: NodeId) -> Violation {
        let reason = match self {
            Self::Violation(violation) => return violation,
            Self::Crashed => "a healthy disk crashed".to_owned(),
            Self::DiskFailed(error) => error.to_string(),
        };
        Violation::RecoveryRefused { node, reason }
    }
}

/// What a started node found on its disk.
pub(crate) struct Found {
    pub(crate) election: ElectionState,
    pub(crate) log: LogCopy,
}

impl Node {
    pub(crate) fn new(claim: Claim, disk: SimDisk, clocks: Clocks) -> Self {
        Self {
            id: claim.replica.id,
            process: Arc::new(claim.introduction(0)),
            address: claim.endpoint.clone(),
            advertises_wrongly: false,
            outage: None,
            older_release: None,
            refuses_until: 0,
            disks: 0,
            claim,
            disk,
            life: 0,
            running: None,
            is_starting: false,
            loss: Loss::Nothing,
            lost_directory: DirectoryId::UNDEFINED,
            paused_until: 0,
            slow_until: 0,
            slow_ends: 0,
            flipped: None,
            clocks,
        }
    }

    /// Whether it runs and is not about to stop.
    pub(crate) fn is_up(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|running| running.member.stage() == Stage::Running)
    }

    /// What its clocks say at `now`.
    pub(crate) fn clocks(&self, now: Nanos) -> Now {
        self.clocks.read(now)
    }

    /// When its monotonic clock says `instant`.
    pub(crate) fn time_of(&self, instant: Instant) -> Nanos {
        self.clocks.time_of(instant)
    }

    /// Starts the node from its disk. It is in its next life then, even if it failed. `known` is
    /// the part of its log that need not be read again to see what is there.
    /// `committed`: what a snapshot stands for.
    pub(crate) fn start(
        &mut self,
        now: Nanos,
        scenario: &Scenario,
        seed: u64,
        known: LogCopy,
        committed: &LogCopy,
    ) -> Result<Found, StartError> {
        let opened = self.open(scenario)?;
        let (log, election) = (self.read_log(&opened.0, known, committed)?, opened.1);
        self.run(now, scenario, seed, opened)?;
        Ok(Found { election, log })
    }

    /// The same, but nobody looks at its log.
    pub(crate) fn start_unread(
        &mut self,
        now: Nanos,
        scenario: &Scenario,
        seed: u64,
    ) -> Result<(), StartError> {
        let opened = self.open(scenario)?;
        self.run(now, scenario, seed, opened)
    }

    fn run(
        &mut self,
        now: Nanos,
        scenario: &Scenario,
        seed: u64,
        opened: (OpenedLog<SimDisk>, ElectionState),
    ) -> Result<(), StartError> {
        let (
            OpenedLog {
                writer,
                index,
                log_start,
                log_end,
                epochs,
                producers,
                earlier_producers,
                voters,
                snapshot,
                start_epoch,
                ..
            },
            election,
        ) = opened;
        let now = self.clocks(now);
        let log_state = LogState {
            start_offset: log_start,
            end_offset: log_end,
            epochs,
        };
        let config = raft_config(scenario, &self.claim, seed);
        let own = config.local;
        let mut outputs = Outputs::new();
        let is_mistaken = scenario.mutant == Some(Mutant::RestartedLeaderKeepsEpoch)
            && election.leader_id == Some(self.id);
        let known = if is_mistaken {
            ElectionState {
                epoch: election.epoch,
                leader_id: None,
                voted: Some(own),
            }
        } else {
            election
        };
        let record = |set| voters_record(LISTENER, set).expect("voters with addresses");
        let records: Vec<VotersRecord> = voters.iter().map(record).collect();
        let mut claim = self.claim.clone();
        if !records.is_empty() {
            claim.voters.clear();
        }

        let limits = log_config(scenario).producers;
        let whole = |info| {
            let producers = snapshot_producers(&self.disk, &log_dir(), &info, limits);
            producers.map(|producers| WholeSnapshot { info, producers })
        };
        let snapshot = match snapshot.map(whole).transpose() {
            Ok(snapshot) => snapshot,
            Err(error) if !self.disk.is_crashed() => return Err(StartError::DiskFailed(error)),
            Err(error) => return Err(self.refused(&error)),
        };
        let read_state = |disk, dir| {
            let holders = read_voter_holders(disk, dir, own.directory_id)?;
            let format = (read_log_version(disk, dir)?, read_disk_id(disk, dir)?);
            Ok((holders, read_history(disk, dir)?, format))
        };
        let (holders, history, (log_version, disk_id)) = match read_state(&self.disk, &log_dir()) {
            Ok(state) => state,
            Err(StateFileError::Storage(error)) if !self.disk.is_crashed() => {
                return Err(StartError::DiskFailed(error));
            }
            Err(error) => return Err(self.refused(&error)),
        };
        let mut process = claim.introduction(start_id(disk_id, seed));
        let mut state = StoredState {
            start_epoch: Some(start_epoch),
            voters: records,
            older_release: self.older_release,
            ..StoredState::plain(known, log_state)
        };
        match self.older_release {
            None => {
                state.history = Some((history, log_version, seed));
                state.founding = scenario.founding();
                state.name = self.claim.name;
                state.notices_silence = scenario.notices_silence();
                let first = quorate_storage::read_first_batch(&self.disk, &index);
                state.first_batch = first.map(|first| (first.epoch, first.crc));
            }
            Some(version) => {
                // One id in 65,536 names a disk by chance: docs/repair.md has that limit.
                process = claim.introduction(seed | 1 << 63);
                (process.kraft_version, process.loads_snapshots) = (version.into(), version > 0);
            }
        }
        self.process = Arc::new(process.clone());
        state.process = (!scenario.has_nameless_processes()).then_some((process, holders));
        let store = |write: &_| write_history(&self.disk, &log_dir(), write).is_ok();
        let mut raft = Raft::open(config, state, store, now.instant, &mut outputs);
        if is_mistaken {
            raft.stand_again(now.instant, &mut outputs);
        }
        if let Some(mutant) = scenario.mutant.and_then(Mutant::in_core) {
            raft.mutate(mutant);
        }
        let stored = StoredLog {
            index,
            producers,
            earlier_producers,
            voters,
            snapshot,
        };
        let options = ReplicaOptions {
            tail_bytes_max: scenario.tail_bytes,
            listener: LISTENER.to_owned(),
            producer_limits: limits,
            snapshot_interval_bytes: scenario.snapshot_interval,
            ..ReplicaOptions::default()
        };
        let mut replica = Replica::start(raft, outputs, stored, options, now);
        if let Some(mutant) = scenario.mutant.and_then(Mutant::in_cleanup) {
            replica.make_cleanup_mistake(mutant);
        }
        let door = scenario.has_rules().then(|| Door::new(self.id));
        let guard = door.as_ref().map(|door| Arc::clone(&door.guard));
        let mut service = client_service(scenario, self.id, seed, guard);
        service.follow_access(now, &mut replica);
        let member = Member::new(replica, service);
        self.running = Some(Box::new(Running::new(member, writer, door)));
        Ok(())
    }

    fn open(
        &mut self,
        scenario: &Scenario,
    ) -> Result<(OpenedLog<SimDisk>, ElectionState), StartError> {
        assert!(self.running.is_none(), "node {} runs already", self.id);
        self.life += 1;
        let dir = log_dir();
        let voters = &self.claim.voters;
        let election = open_quorum_state(&self.disk, &dir, self.id, voters);
        let election = election.map_err(|error| match error {
            StateFileError::Storage(error) if !self.disk.is_crashed() => {
                StartError::DiskFailed(error)
            }
            error => self.refused(&error),
        })?;
        let config = log_config(scenario);
        let log = open_log(self.disk.clone(), config, election.epoch);
        let log = log.map_err(|error| match error {
            RecoveryError::Storage(error) | RecoveryError::NoRoom { source: error, .. }
                if !self.disk.is_crashed() =>
            {
                StartError::DiskFailed(error)
            }
            error => self.refused(&error),
        })?;
        Ok((log, election))
    }

    fn refused(&self, error: &dyn std::error::Error) -> StartError {
        if self.disk.is_crashed() {
            return StartError::Crashed;
        }
        let reason = error.to_string();
        StartError::Violation(Violation::RecoveryRefused {
            node: self.id,
            reason,
        })
    }

    /// Reads the log from the end of what is known of it on, as a lagging replica would get it.
    fn read_log(
        &self,
        opened: &OpenedLog<SimDisk>,
        mut log: LogCopy,
        committed: &LogCopy,
    ) -> Result<LogCopy, StartError> {
        const READ_BYTES: usize = 256 * 1024;
        let end = opened.log_end;
        log.cut(end);
        if log.end() < opened.log_start {
            log = committed.up_to(opened.log_start);
        }
        while let Some(plan) = opened.index.plan(log.end(), READ_BYTES, end) {
            let bytes = plan.run(&self.disk);
            let bytes = bytes.map_err(|error| self.refused(&error))?;
            let before = log.end();
            for entry in entries_in_checked(&bytes) {
                log.push(self.id, entry.map_err(|error| self.refused(&error))?)?;
            }
            if log.end() == before {
                break;
            }
        }
        if log.end() == end {
            return Ok(log);
        }
        let read = log.end();
        let reason = format!("the log ends at {end}, and reading it ends at {read}");
        Err(Violation::RecoveryRefused {
            node: self.id,
            reason,
        }
        .into())
    }
}

impl Running {
    fn new(member: Member, writer: LogWriter<SimDisk>, door: Option<Door>) -> Self {
        Self {
            member,
            writer,
            door,
            embedded: None,
            inbox: VecDeque::new(),
            deadline: None,
            group: None,
            flushing: None,
            background: Background::default(),
            asked: BTreeMap::new(),
            reads: BTreeMap::new(),
            latest: BTreeMap::new(),
            changes: BTreeMap::new(),
            room_again_at: None,
        }
    }

    /// Whether the disk has not failed, and the node is not over.
    pub(crate) fn goes_on(&self) -> bool {
        !matches!(self.member.stage(), Stage::Failed | Stage::Done)
    }
}

/// A byte that is not what it was.
#[derive(Clone, Debug)]
pub(crate) struct Flipped {
    pub(crate) path: PathBuf,
    pub(crate) position: usize,
    /// Of the whole file with the changed byte.
    pub(crate) checksum: u32,
}

//! A simulated node: a disk that survives restarts and, while the node runs, the real replica and
//! log writer with an inbox in front of them.
//!
//! Starting a node mirrors the server's startup and recovery. The event loop is in `iteration.rs`.

use crate::checkers::{LogCopy, OpId, Violation, entries_in_checked};
use crate::clients::access_control::AccessControl;
use crate::clients::change::OperatorChange;
use crate::clients::program::{StateMachineAgentInput, StateMachineRuntime};
use crate::clients::workload::Produced;
use crate::mutant::Mutant;
use crate::scenario::Scenario;
use crate::world::clocks::Clocks;
use crate::world::defects::SlowParts;
use crate::world::network::{Exchange, ExchangeId};
use crate::world::queue::Nanos;
use crate::world::setup::{
    CONTROLLER_LISTENER_NAME, NodeConfig, client_service, log_config, log_dir, raft_config,
};
use crate::world::speed_message::SpeedMessage;
use bytes::Bytes;
use quorate_raft::{
    DirectoryId, ElectionSeq, ElectionState, Endpoint, HistoryWrite, Holder, Instant, Introduction,
    LogState, NodeId, Offset, Outputs, Raft, Request, RequestFailure, RequestId, SenderMetadata,
    StartOptions, StoredState, VotersRecord, new_process_start_id,
};
use quorate_replica::Now;
use quorate_replica::client_service::Lane;
use quorate_replica::member::{Member, Stage};
use quorate_replica::replica::{
    ReadId, Replica, ReplicaOptions, SnapshotDone, SnapshotTask, StoredCaches, StoredLog,
    WholeSnapshot, voters_record,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    GroupIo, Job, JobDone, LogWriter, OpenedLog, ReadError, ReadPlan, RecoveryError, Repaired,
    SegmentRepair, SnapshotRead, StateFileError, StorageError, open_log, open_quorum_state,
    read_history, read_log_identity_hash, read_log_version, read_voter_holders, snapshot_producers,
    write_history,
};
use quorate_wire::ApiRequest;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// The next I/O step of a write group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteGroupStep {
    /// The writes, the flush and the completion as one atomic step.
    All,
    FirstWrite,
    SecondWrite,
    Flush,
    Report,
}

/// A Produce request that a node has not yet answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingProduce {
    pub(crate) producer_index: usize,
    pub(crate) content_hash: u64,
    pub(crate) record_count: u32,
    /// Whether the node has appended the batch since receiving the request.
    pub(crate) is_appended: bool,
}

/// A consumer's pending Fetch request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingFetch {
    pub(crate) reader_index: usize,
    pub(crate) fetch_offset: Offset,
    /// The end offset that clients had seen committed when the request arrived.
    pub(crate) observed_commit_end: Offset,
    /// Whether the node was the leader when the request arrived.
    pub(crate) arrived_at_leader: bool,
}

/// A simulated node, which may be running or stopped.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// The node's configured identity, voters and addresses.
    pub(crate) node_config: NodeConfig,
    /// The identity that the node's process presents to its peers.
    pub(crate) process_identity: Arc<Introduction>,
    pub(crate) disk: SimDisk,
    /// The incarnation number, incremented at each start. Events for earlier incarnations are
    /// dropped.
    pub(crate) incarnation: u64,
    pub(crate) running_state: Option<Box<RunningNode>>,
    /// Whether a restart is already scheduled.
    pub(crate) is_start_scheduled: bool,
    /// The node's progress in recovering from a disk loss.
    pub(crate) disk_loss_state: DiskLossState,
    /// The directory id of the node's previous disk.
    pub(crate) lost_directory_id: DirectoryId,
    /// The number of replacement disks with a new directory id that the node has received.
    pub(crate) replacement_disk_count: u8,
    /// The highest log version that the node can read, if it runs an older release.
    pub(crate) emulated_log_version: Option<u8>,
    /// Whether the node probes the other voters. The bootstrap scenarios carry no probes.
    pub(crate) measures_speed: bool,
    /// The address that the node listens on.
    pub(crate) address: Endpoint,
    /// Whether the node is configured to advertise an unreachable address.
    pub(crate) advertises_wrong_address: bool,
    /// The hang or crash that disables the node until the next quiet period ends, if any.
    pub(crate) outage: Option<Outage>,
    /// The time until which the node refuses connections from its peers.
    pub(crate) refuses_connections_until: Nanos,
    /// The time until which the node's process is suspended.
    pub(crate) paused_until: Nanos,
    /// The time until which the node's disk is slow.
    pub(crate) slow_disk_until: Nanos,
    /// The time by which the I/O started during a disk slowdown completes.
    pub(crate) slow_io_ends_at: Nanos,
    /// The defects that last through the final liveness check.
    pub(crate) slow_parts: SlowParts,
    /// The corruption injected into the node's disk, if any.
    pub(crate) injected_corruption: Option<BitFlip>,
    pub(crate) clocks: Clocks,
}

/// A lasting failure of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// The process makes no progress, but its connections stay open.
    Hung,
    /// The process has crashed and is not restarted.
    Dead,
}

/// A node's progress in recovering from a disk loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskLossState {
    Nothing,
    /// The disk is lost. The node stays down until the operator can safely format a new one.
    Disk,
    /// The node has a new disk and has not caught up yet.
    Refilling,
}

/// The in-memory state of a running node.
pub(crate) struct RunningNode {
    pub(crate) member: Member,
    pub(crate) state_machine_runtime: Option<StateMachineRuntime>,
    pub(crate) access_control: Option<AccessControl>,
    pub(crate) log_writer: LogWriter<SimDisk>,
    pub(crate) inbox: VecDeque<Input>,
    /// The time of the node's next timer, if one is known.
    pub(crate) next_timer_at: Option<Nanos>,
    /// The requests to the active segment that are in flight, by the order of their start.
    pub(crate) groups_in_flight: BTreeMap<u64, Box<WriteGroupInFlight>>,
    pub(crate) started_group_count: u64,
    /// The groups that the durability checker has not seen yet, each with its batches once it is
    /// flushed. A group counts only after all earlier ones.
    pub(crate) unchecked_groups: BTreeMap<u64, Option<Vec<u8>>>,
    /// The time at which to put the batches of the journal in their place.
    pub(crate) settle_at: Option<Nanos>,
    pub(crate) background_thread: BackgroundThread,
    /// The unanswered Produce requests, by batch id.
    pub(crate) pending_produces: BTreeMap<OpId, PendingProduce>,
    /// The unanswered consumer Fetches, by request number.
    pub(crate) pending_fetches: BTreeMap<u64, PendingFetch>,
    /// The unanswered ListOffsets requests, each with the end offset that clients had seen when it
    /// was sent.
    pub(crate) pending_list_offsets: BTreeMap<u64, Offset>,
    /// The unanswered operator requests, by request number.
    pub(crate) pending_operator_changes: BTreeMap<u64, OperatorChange>,
    /// The time at which to retry I/O that failed because the disk was full.
    pub(crate) full_disk_retry_at: Option<Nanos>,
    /// The number of loads of a saved key index after which the index has been checked.
    pub(crate) checked_key_index_loads: u64,
}

/// A write group whose I/O is in progress.
pub(crate) struct WriteGroupInFlight {
    pub(crate) io: GroupIo<SimDisk>,
    pub(crate) started_at: Nanos,
    pub(crate) writes_entry_before_data: bool,
    /// Whether all writes have completed.
    pub(crate) is_written: bool,
}

impl From<GroupIo<SimDisk>> for WriteGroupInFlight {
    fn from(io: GroupIo<SimDisk>) -> Self {
        Self {
            io,
            started_at: 0,
            writes_entry_before_data: false,
            is_written: false,
        }
    }
}

/// The name of the storage job that gives a new segment its final file name.
pub(crate) const SEGMENT_ROLL_JOB_NAME: &str = "roll";

/// A simulated background thread. It runs tasks one at a time in order, and preallocates segments
/// only when no other task is queued.
#[derive(Default)]
pub(crate) struct BackgroundThread {
    pub(crate) tasks: VecDeque<BackgroundTask>,
    pub(crate) preallocation_jobs: VecDeque<Job<SimDisk>>,
    /// The task in progress.
    pub(crate) current_task: Option<BackgroundTask>,
    /// The result of the finished task, until it is delivered to the node.
    pub(crate) undelivered_result: Option<Input>,
    /// Data flushed to a segment whose file name is not yet durable, so that a crash can still lose
    /// it.
    pub(crate) data_awaiting_segment_rename: Option<Vec<u8>>,
    /// Whether a segment roll has failed, so that the new segment's name will never be durable.
    pub(crate) has_segment_roll_failed: bool,
}

impl BackgroundThread {
    /// Returns whether the file name of the newest segment is not yet durable.
    pub(crate) fn is_rename_pending(&self) -> bool {
        let mut tasks = self.current_task.iter().chain(&self.tasks);
        self.has_segment_roll_failed
            || tasks.any(|task| {
                matches!(task, BackgroundTask::Storage(job)
                if job.name() == SEGMENT_ROLL_JOB_NAME)
            })
    }

    /// Queues a write of the election state ahead of all other tasks, because a real node uses a
    /// dedicated thread for it. Replaces any election write that is still queued.
    pub(crate) fn persist_election(
        &mut self,
        seq: ElectionSeq,
        election: ElectionState,
        are_voters_logged: bool,
    ) {
        let is_vote =
            |task: &mut BackgroundTask| matches!(task, BackgroundTask::PersistElection { .. });
        let _older = self.tasks.pop_front_if(is_vote);
        self.tasks.push_front(BackgroundTask::PersistElection {
            seq,
            election,
            are_voters_logged,
        });
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.current_task.is_some() || self.undelivered_result.is_some()
    }
}

pub(crate) enum BackgroundTask {
    Storage(Job<SimDisk>),
    PersistElection {
        seq: ElectionSeq,
        election: ElectionState,
        /// Whether the voter set is in the log, in which case the election file omits it.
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

/// An input to a node's event loop. Inputs are moved often, so large variants are boxed.
pub(crate) enum Input {
    Request {
        token: ExchangeId,
        sender: Option<Arc<Introduction>>,
        stamp: Option<SenderMetadata>,
        request: Request,
    },
    /// A peer process has exited, and its connections have closed.
    Left(Arc<Introduction>),
    Forget {
        token: ExchangeId,
    },
    Answer(Box<Exchange>),
    /// Part of a throttled response from the peer `from` has arrived.
    Arriving {
        from: NodeId,
        bytes: usize,
    },
    /// Part of this node's throttled response has reached the peer `to`.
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
        group: Box<WriteGroupInFlight>,
        result: io::Result<()>,
    },
    JobDone(Box<JobDone<SimDisk>>),
    Persisted {
        seq: ElectionSeq,
        result: io::Result<()>,
    },
    HistoryWritten(io::Result<()>),
    /// A trigger for the next request of the access-controlled clients.
    AclStep,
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
    /// A batch that the leader stores without looking at its headers, like those in a log of
    /// release 0.7.0.
    UncheckedBatch(Produced),
    /// A worker's request, with its request number and API version.
    Worker(Box<(u64, i16, ApiRequest)>),
    Consume {
        /// The reader's index and the request number.
        reader: (usize, u64),
        from: Offset,
    },
    /// A ListOffsets request for the latest offset, identified by its request number.
    Latest(u64),
    /// An operator request, identified by its request number.
    Change(u64),
    /// A client has abandoned its request and disconnected.
    HangUp {
        lane: Lane,
        number: u64,
    },
    Shutdown,
    Agent(Box<StateMachineAgentInput>),
    Speed(Box<SpeedMessage>),
}

/// Why a node did not start.
pub(crate) enum StartError {
    /// Power failed during recovery.
    Crashed,
    /// A disk operation failed during recovery.
    DiskFailed(StorageError),
    Violation(Violation),
}

impl From<Violation> for StartError {
    fn from(violation: Violation) -> Self {
        Self::Violation(violation)
    }
}

impl StartError {
    /// Converts the error into a violation, for a start that no injected fault should have
    /// prevented.
    pub(crate) fn into_violation(self, node: NodeId) -> Violation {
        let reason = match self {
            Self::Violation(violation) => return violation,
            Self::Crashed => "a healthy disk crashed".to_owned(),
            Self::DiskFailed(error) => error.to_string(),
        };
        Violation::RecoveryRefused { node, reason }
    }
}

/// The election state and log that a node recovered at startup.
pub(crate) struct RecoveredState {
    pub(crate) election: ElectionState,
    pub(crate) log: LogCopy,
}

impl Node {
    pub(crate) fn new(node_config: NodeConfig, disk: SimDisk, clocks: Clocks) -> Self {
        Self {
            id: node_config.replica.id,
            process_identity: Arc::new(node_config.process_identity(0)),
            address: node_config.endpoint.clone(),
            advertises_wrong_address: false,
            outage: None,
            emulated_log_version: None,
            measures_speed: false,
            refuses_connections_until: 0,
            replacement_disk_count: 0,
            node_config,
            disk,
            incarnation: 0,
            running_state: None,
            is_start_scheduled: false,
            disk_loss_state: DiskLossState::Nothing,
            lost_directory_id: DirectoryId::UNDEFINED,
            paused_until: 0,
            slow_disk_until: 0,
            slow_io_ends_at: 0,
            slow_parts: SlowParts::default(),
            injected_corruption: None,
            clocks,
        }
    }

    /// Returns whether the node is running and not shutting down.
    pub(crate) fn is_up(&self) -> bool {
        self.running_state
            .as_ref()
            .is_some_and(|running| running.member.stage() == Stage::Running)
    }

    /// Returns the node's clock readings at simulated time `now`.
    pub(crate) fn clocks(&self, now: Nanos) -> Now {
        self.clocks.read(now)
    }

    /// Returns the simulated time at which the node's monotonic clock reaches `instant`.
    pub(crate) fn instant_to_sim_time(&self, instant: Instant) -> Nanos {
        self.clocks.instant_to_sim_time(instant)
    }

    /// Starts the node from its disk and returns what it recovered. The incarnation number
    /// increases even on failure.
    ///
    /// `known` is a log prefix that need not be read again. `committed` supplies the batches that a
    /// snapshot has replaced.
    pub(crate) fn start(
        &mut self,
        now: Nanos,
        scenario: &Scenario,
        seed: u64,
        known: LogCopy,
        committed: &LogCopy,
    ) -> Result<RecoveredState, StartError> {
        let opened = self.open_storage(scenario)?;
        let log = self.read_log(&opened.0, known, committed)?;
        let election = opened.1;
        self.start_from_opened_log(now, scenario, seed, opened)?;
        Ok(RecoveredState { election, log })
    }

    /// Starts the node from its disk without reading its log back for the checkers.
    pub(crate) fn start_without_reading_log(
        &mut self,
        now: Nanos,
        scenario: &Scenario,
        seed: u64,
    ) -> Result<(), StartError> {
        let opened = self.open_storage(scenario)?;
        self.start_from_opened_log(now, scenario, seed, opened)
    }

    fn start_from_opened_log(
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
        let config = raft_config(scenario, &self.node_config, seed);
        let own = config.local;
        let mut outputs = Outputs::new();
        let stands_again = scenario.has_planted_bug(Mutant::RestartedLeaderKeepsEpoch)
            && election.leader_id == Some(self.id);
        let known = if stands_again {
            ElectionState {
                epoch: election.epoch,
                leader_id: None,
                voted: Some(own),
            }
        } else {
            election
        };
        let record =
            |set| voters_record(CONTROLLER_LISTENER_NAME, set).expect("voters with addresses");
        let records: Vec<VotersRecord> = voters.iter().map(record).collect();
        let mut node_config = self.node_config.clone();
        if !records.is_empty() {
            node_config.voters.clear();
        }

        let limits = log_config(scenario).producers;
        let whole = |info| {
            let producers = snapshot_producers(&self.disk, &log_dir(), &info, limits);
            producers.map(|producers| WholeSnapshot { info, producers })
        };
        let snapshot = match snapshot.map(whole).transpose() {
            Ok(snapshot) => snapshot,
            Err(error) if !self.disk.is_crashed() => return Err(StartError::DiskFailed(error)),
            Err(error) => return Err(self.classify_start_error(&error)),
        };
        let read_state = |disk, dir| {
            let holders = read_voter_holders(disk, dir, own.directory_id)?;
            let format = (
                read_log_version(disk, dir)?,
                read_log_identity_hash(disk, dir)?,
            );
            Ok((holders, read_history(disk, dir)?, format))
        };
        let (holders, history, (log_version, disk_id)) = match read_state(&self.disk, &log_dir()) {
            Ok(state) => state,
            Err(StateFileError::Storage(error)) if !self.disk.is_crashed() => {
                return Err(StartError::DiskFailed(error));
            }
            Err(error) => return Err(self.classify_start_error(&error)),
        };
        let process = node_config.process_identity(new_process_start_id(disk_id, seed));
        self.process_identity = Arc::new(process.clone());
        let first_batch = quorate_storage::read_first_batch_header(&self.disk, &index);
        let checksums =
            quorate_storage::read_epoch_checksums(&self.disk, &index, &log_state.epochs);
        let state = StoredState {
            election: known,
            log: log_state,
            log_start_epoch: start_epoch,
            voters: records,
            history,
            log_version,
            first_batch_fingerprint: first_batch.map(|first| (first.epoch, first.crc)),
            epoch_checksums: checksums,
            holders,
        };
        let start_options = StartOptions {
            bootstrap_policy: scenario.bootstrap_policy(),
            quorum_name_hash: self.node_config.quorum_name_hash,
            has_fast_failure_detection: scenario.has_fast_failure_detection(),
            ..StartOptions::new(process, seed)
        };
        let store = |write: &_| write_history(&self.disk, &log_dir(), write).is_ok();
        let mut raft = Raft::open(
            config,
            state,
            start_options,
            store,
            now.instant,
            &mut outputs,
        );
        if let Some(version) = self.emulated_log_version {
            raft.limit_readable_log_version(version);
        }
        if stands_again {
            raft.stand_again(now.instant, &mut outputs);
        }
        raft.plant_bug(scenario.mutant);
        if scenario.is_full_run() && self.measures_speed {
            raft.start_measuring_speed(now.instant, true);
        }
        let stored = StoredLog {
            index,
            derived_state: producers,
            earlier_state_checkpoint: earlier_producers,
            voters,
            snapshot,
            caches: StoredCaches::read(&self.disk, &log_dir()),
        };
        let options = ReplicaOptions {
            tail_bytes_max: scenario.tail_bytes,
            listener: CONTROLLER_LISTENER_NAME.to_owned(),
            producer_limits: limits,
            snapshot_interval_bytes: scenario.snapshot_interval,
            key_index_save_bytes_min: scenario
                .is_full_run()
                .then_some(scenario.snapshot_interval / 2),
            key_hash_secret: Some((seed, !seed)),
            ttl_rules: scenario.ttl_rules,
            log_bytes_max: scenario.log_bytes_max,
            ..ReplicaOptions::default()
        };
        let mut replica = Replica::start(raft, outputs, stored, options, now);
        let access_control = scenario
            .uses_access_control()
            .then(|| AccessControl::new(self.id));
        let guard = access_control
            .as_ref()
            .map(|access_control| Arc::clone(&access_control.authorizer));
        let mut service = client_service(scenario, self.id, seed, guard);
        service.sync_access_control(now, &mut replica);
        let member = Member::new(replica, service);
        let mut writer = writer;
        writer.set_journal_depth(scenario.journal_depth());
        writer.plant_bug(scenario.mutant);
        self.running_state = Some(Box::new(RunningNode::new(member, writer, access_control)));
        Ok(())
    }

    fn open_storage(
        &mut self,
        scenario: &Scenario,
    ) -> Result<(OpenedLog<SimDisk>, ElectionState), StartError> {
        assert!(
            self.running_state.is_none(),
            "node {} runs already",
            self.id
        );
        self.incarnation += 1;
        let dir = log_dir();
        let voters = &self.node_config.voters;
        let election = open_quorum_state(&self.disk, &dir, self.id, voters);
        let election = election.map_err(|error| match error {
            StateFileError::Storage(error) if !self.disk.is_crashed() => {
                StartError::DiskFailed(error)
            }
            error => self.classify_start_error(&error),
        })?;
        let config = log_config(scenario);
        let log = open_log(self.disk.clone(), config, election.epoch);
        let log = log.map_err(|error| match error {
            RecoveryError::Storage(error) | RecoveryError::NoRoom { source: error, .. }
                if !self.disk.is_crashed() =>
            {
                StartError::DiskFailed(error)
            }
            error => self.classify_start_error(&error),
        })?;
        Ok((log, election))
    }

    fn classify_start_error(&self, error: &dyn std::error::Error) -> StartError {
        if self.disk.is_crashed() {
            return StartError::Crashed;
        }
        let reason = error.to_string();
        StartError::Violation(Violation::RecoveryRefused {
            node: self.id,
            reason,
        })
    }

    /// Extends the known prefix `log` with the rest of the recovered log, using the read path that
    /// serves lagging replicas.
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
            let bytes = bytes.map_err(|error| self.classify_start_error(&error))?;
            let before = log.end();
            for entry in entries_in_checked(&bytes) {
                log.push(
                    self.id,
                    entry.map_err(|error| self.classify_start_error(&error))?,
                )?;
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

impl RunningNode {
    fn new(
        member: Member,
        log_writer: LogWriter<SimDisk>,
        access_control: Option<AccessControl>,
    ) -> Self {
        Self {
            member,
            log_writer,
            access_control,
            state_machine_runtime: None,
            inbox: VecDeque::new(),
            next_timer_at: None,
            groups_in_flight: BTreeMap::new(),
            started_group_count: 0,
            unchecked_groups: BTreeMap::new(),
            settle_at: None,
            background_thread: BackgroundThread::default(),
            pending_produces: BTreeMap::new(),
            pending_fetches: BTreeMap::new(),
            pending_list_offsets: BTreeMap::new(),
            pending_operator_changes: BTreeMap::new(),
            full_disk_retry_at: None,
            checked_key_index_loads: 0,
        }
    }

    /// Returns whether the node has neither failed nor finished shutting down.
    pub(crate) fn is_alive(&self) -> bool {
        !matches!(self.member.stage(), Stage::Failed | Stage::Done)
    }
}

/// A bit flip that was injected into a file.
#[derive(Clone, Debug)]
pub(crate) struct BitFlip {
    pub(crate) path: PathBuf,
    pub(crate) position: usize,
    /// The checksum of the whole file after the flip.
    pub(crate) checksum: u32,
}

//! The applier, which owns the state machine and executes the agent's orders one at a time.
//!
//! Orders call application code and may block, so a node runs the applier on its own thread. An
//! error or panic in a method that changes the replicated state is fatal, and all later orders are
//! ignored. A panic in any other method fails only that operation.

use crate::machine::{Save, Snapshot, StateMachine, Status};
use crate::order::{ApplierReport, ApplierTask, ApplierTaskKind, state_hash_from_digest};
use crate::pending::{AnyPromise, Promise};
use crate::progress::Progress;
use crate::record::{Applied, Committed, Record};
use quorate_format::{BatchHeader, Decompressor, StateImageMetadata, StateMachineBatch};
use quorate_raft::Offset;
use quorate_storage::{
    Disk, PendingStateSave, SnapshotInfo, StateReader, read_state_machine_image,
};
use smallvec::SmallVec;
use std::any::Any;
use std::io;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Extracts the message from a panic payload.
#[must_use]
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref().copied())
        .unwrap_or("no message")
}

/// Runs application code that does not change the replicated state, converting a panic into an
/// error. Stopping instead would be harmful, because the panic would likely repeat on every node.
fn catch_panic<T>(method: &str, run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run))
        .map_err(|panic| format!("{method} panicked: {}", panic_message(&*panic)))
}

/// Decodes a batch and applies it to `state`. Returns `None` for a control batch or an empty one.
pub fn apply_batch<S: StateMachine>(
    state: &mut S,
    decompressor: &mut Decompressor,
    header: &BatchHeader,
    batch: &[u8],
) -> io::Result<Option<S::Output>> {
    if header.is_control() || header.count == 0 {
        return Ok(None);
    }
    let mut records = SmallVec::<_, 4>::new();
    for stored in decompressor.records(batch).map_err(io::Error::other)? {
        let stored = stored.map_err(io::Error::other)?;
        records.push((
            stored.offset.0.cast_unsigned(),
            Record::from_stored_record(&stored),
        ));
    }
    let committed = Committed {
        records: &records,
        value: records[0].1.value.as_deref().unwrap_or_default(),
        end: header.end_offset().0.cast_unsigned(),
        epoch: header.epoch.0.cast_unsigned(),
        time_ms: header.max_timestamp,
    };
    state.apply(&committed).map(Some)
}

/// Owns a state machine and executes work items on it, such as applying a batch, running a read or
/// taking a snapshot.
pub struct Applier<S> {
    state_machine: S,
    next_offset: Offset,
    shared_progress: Arc<Progress>,
    decompressor: Decompressor,
    /// The state machine method being called and its log offset, for error messages.
    current_method_and_offset: (&'static str, Offset),
    /// The range of offsets without records at the end of the most recently loaded snapshot.
    snapshot_trailing_offset_gap: Range<Offset>,
    has_failed: bool,
    /// The function to call between the steps of a snapshot load.
    snapshot_load_throttle: Option<Box<dyn FnMut() + Send>>,
}

impl<S: StateMachine> Applier<S> {
    /// Creates an applier that resumes at the state's [`StateMachine::next_offset`].
    pub fn new(state_machine: S) -> Self {
        let next_offset = Offset(i64::try_from(state_machine.next_offset()).unwrap_or(i64::MAX));
        let mut applier = Self {
            state_machine,
            next_offset,
            shared_progress: Arc::default(),
            decompressor: Decompressor::new(),
            current_method_and_offset: ("", next_offset),
            snapshot_trailing_offset_gap: Offset(0)..Offset(0),
            has_failed: false,
            snapshot_load_throttle: None,
        };
        applier.set_applied_offset(next_offset);
        applier
    }

    /// Makes the applier call `pause` between the small steps in which it loads a snapshot.
    #[must_use]
    pub fn with_snapshot_load_throttle(mut self, pause: impl FnMut() + Send + 'static) -> Self {
        self.snapshot_load_throttle = Some(Box::new(pause));
        self
    }

    /// Returns a handle through which other threads can read the node's status and applied offset.
    pub fn shared_progress(&self) -> Arc<Progress> {
        Arc::clone(&self.shared_progress)
    }

    /// Returns a reference to the state machine.
    pub fn state_machine(&self) -> &S {
        &self.state_machine
    }

    /// Executes one work item on the state machine. The caller must pass any returned report to
    /// `Agent::on_applier_report`.
    pub fn execute_task(&mut self, order: ApplierTask, disk: &impl Disk) -> Option<ApplierReport> {
        if self.has_failed {
            return None;
        }
        let bytes = order.queue_cost_bytes();
        let result = catch_unwind(AssertUnwindSafe(|| self.dispatch_task(order.0, disk)));
        self.shared_progress
            .completed_task_bytes
            .fetch_add(bytes, Ordering::Release);
        let (verb, cause) = match result {
            Ok(Ok(report)) => return report,
            Ok(Err(error)) => ("failed", error.to_string()),
            Err(panic) => ("panicked", panic_message(&*panic).to_owned()),
        };
        self.has_failed = true;
        let (method, offset) = self.current_method_and_offset;
        let name = S::NAME;
        Some(ApplierReport::Failed(format!(
            "{method} of the state machine {name:?} {verb} at offset {offset}: {cause}"
        )))
    }

    fn dispatch_task(
        &mut self,
        step: ApplierTaskKind,
        disk: &impl Disk,
    ) -> io::Result<Option<ApplierReport>> {
        match step {
            ApplierTaskKind::Apply(batch, caller) => self.apply(&batch, caller.as_deref())?,
            ApplierTaskKind::Read(query) => {
                // The read catches its own panics. This catches a panic in the `Drop` of an
                // abandoned result.
                if let Err(text) = catch_panic("a read", || query(&self.state_machine)) {
                    tracing::error!("{text}");
                }
            }
            ApplierTaskKind::Request(number, request) => {
                return Ok(Some(ApplierReport::Response(
                    number,
                    self.handle_ask_leader_request(&request),
                )));
            }
            ApplierTaskKind::Status(status) => self.notify_status_change(*status),
            ApplierTaskKind::Save(version) => return Ok(Some(self.capture_state(version))),
            ApplierTaskKind::Load(path, info) => {
                let mut pause = self
                    .snapshot_load_throttle
                    .take()
                    .unwrap_or_else(|| Box::new(|| ()));
                let loaded = read_state_machine_image(disk, &path, &info, &mut pause, |reader| {
                    self.load_snapshot(&info, reader)
                });
                self.snapshot_load_throttle = Some(pause);
                let with_path = |error| io::Error::other(format!("{}: {error}", path.display()));
                let report = loaded.unwrap_or_else(|error| Ok(ApplierReport::Unreadable(error)));
                return report.map(Some).map_err(with_path);
            }
        }
        Ok(None)
    }

    fn handle_ask_leader_request(&mut self, request: &[u8]) -> Result<Vec<u8>, String> {
        self.shared_progress
            .is_handling_request
            .store(true, Ordering::Release);
        let response = catch_panic("on_request", || self.state_machine.on_request(request));
        self.shared_progress
            .is_handling_request
            .store(false, Ordering::Release);
        response.inspect_err(|text| tracing::error!("{text}. The request fails"))
    }

    fn notify_status_change(&mut self, mut status: Status) {
        status.applied = self.next_offset.0.cast_unsigned();
        let committed = self
            .shared_progress
            .committed_offset
            .load(Ordering::Acquire);
        status.committed = committed.max(status.applied);
        if let Err(text) = catch_panic("on_status", || self.state_machine.on_status(&status)) {
            tracing::error!("{text}. The state machine may have missed a leader change");
        }
        self.shared_progress.on_status_delivered(&status);
    }

    /// Captures the state for a snapshot. A panic while capturing or writing it only fails that
    /// snapshot.
    fn capture_state(&self, version: u16) -> ApplierReport {
        let end = self.next_offset;
        let Some(view) =
            catch_panic("snapshot", || self.state_machine.snapshot_as(version)).transpose()
        else {
            return ApplierReport::NoView(end);
        };
        let save: Save = Box::new(move |out| {
            let saved = view.and_then(|save| catch_panic("Save", || save(out)));
            saved.map_err(|text| io::Error::other(format!("at offset {end}, {text}")))?
        });
        ApplierReport::View(Arc::new(PendingStateSave::new(
            StateImageMetadata {
                applied_end_offset: end,
                version,
            },
            save,
        )))
    }

    fn set_applied_offset(&mut self, next: Offset) {
        self.next_offset = next;
        self.shared_progress
            .applied_offset
            .store(next.0.cast_unsigned(), Ordering::Release);
    }

    /// Applies a batch unless it is already applied, and completes the proposer's call.
    fn apply(&mut self, batch: &[u8], caller: Option<&dyn AnyPromise>) -> io::Result<()> {
        let header = BatchHeader::parse(batch).map_err(io::Error::other)?;
        if header.end_offset() <= self.next_offset {
            assert!(
                caller.is_none(),
                "a new proposal follows all that the state has"
            );
            return Ok(());
        }
        if header.base_offset < self.next_offset {
            self.current_method_and_offset = ("next_offset", self.next_offset);
            return Err(io::Error::other(
                "this offset is not a batch boundary in the log. Remove the state's own files",
            ));
        }
        self.current_method_and_offset = ("apply", header.base_offset);
        let output = apply_batch(
            &mut self.state_machine,
            &mut self.decompressor,
            &header,
            batch,
        )?;
        self.decompressor.shrink_buffers();
        self.set_applied_offset(header.end_offset());
        if let Some((caller, output)) = caller.zip(output) {
            let promise = (caller as &dyn Any).downcast_ref::<Promise<Applied<S::Output>>>();
            promise
                .expect("a node has one type of state")
                .finish(Ok(Applied {
                    offset: header.base_offset.0.cast_unsigned(),
                    epoch: header.epoch.0.cast_unsigned(),
                    output,
                }));
        }
        Ok(())
    }

    fn load_snapshot(
        &mut self,
        info: &SnapshotInfo,
        reader: &mut StateReader<'_>,
    ) -> io::Result<ApplierReport> {
        // A compacted state must be cleared first, or keys whose tombstones have expired would
        // survive.
        let cleared = S::COMPACTED.then_some(StateImageMetadata {
            applied_end_offset: Offset(0),
            version: S::VERSION,
        });
        self.current_method_and_offset = ("restore", info.id.offset);
        if let Some(StateImageMetadata {
            applied_end_offset,
            version,
        }) = info.state.or(cleared)
        {
            if version > S::VERSION {
                return Err(io::Error::other(format!(
                    "the state was saved by version {version}, but this binary has version {}. \
                     Start the newer binary",
                    S::VERSION
                )));
            }
            self.state_machine.restore(&mut Snapshot {
                end: applied_end_offset.0.cast_unsigned(),
                version,
                reader,
            })?;
            self.set_applied_offset(applied_end_offset);
        }
        let has_begun = info.state.is_none() && self.next_offset > Offset(0);
        let known = self.next_offset;
        let mut kept = Offset(0);
        let held = if self.snapshot_trailing_offset_gap.end == known {
            self.snapshot_trailing_offset_gap.start
        } else {
            known
        };
        while let Some(batch) = reader.next_batch()? {
            match StateMachineBatch::decode(batch) {
                Some(StateMachineBatch::Restore(at)) if has_begun && kept < held && known < at => {
                    self.current_method_and_offset = ("next_offset", known);
                    return Err(io::Error::other(format!(
                        "the restored log ends at offset {kept}. Remove the state's own files"
                    )));
                }
                Some(StateMachineBatch::Restore(at)) if !has_begun || at > known => {
                    self.current_method_and_offset = ("on_backup_restored", at);
                    self.state_machine
                        .on_backup_restored(at.0.cast_unsigned())?;
                }
                Some(StateMachineBatch::Restore(at)) => kept = at,
                Some(_) => {}
                None => {
                    kept = BatchHeader::parse(batch)
                        .map_err(io::Error::other)?
                        .end_offset();
                    self.apply(batch, None)?;
                }
            }
        }
        self.snapshot_trailing_offset_gap = kept..info.id.offset;
        self.set_applied_offset(info.id.offset);
        let whole = info
            .state
            .filter(|saved| saved.applied_end_offset == self.next_offset);
        let hash = whole.map(|saved| {
            state_hash_from_digest(saved.applied_end_offset, saved.version, reader.digest)
        });
        Ok(ApplierReport::Loaded(hash))
    }
}

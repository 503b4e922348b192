//! The applier, which owns the state machine and executes the agent's orders one at a time.
//!
//! Orders call application code and may block, so a node runs the applier on its own thread. An
//! error or panic in a method that changes the replicated state is fatal, and all later orders are
//! ignored. A panic in any other method fails only that operation.

use crate::machine::{Save, Snapshot, StateMachine, Status};
use crate::order::{Order, Report, Step, hash_of};
use crate::pending::{Caller, Promise};
use crate::progress::Progress;
use crate::record::{Applied, Committed, Record};
use quorate_format::{BatchHeader, Decompressor, SavedState, StateBatch};
use quorate_raft::Offset;
use quorate_storage::{Disk, SnapshotInfo, StateReader, StateSave, read_state};
use smallvec::SmallVec;
use std::any::Any;
use std::io;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Extracts the message from a panic payload.
#[must_use]
pub fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref().copied())
        .unwrap_or("no message")
}

/// Runs application code that does not change the replicated state, converting a panic into an
/// error. Stopping instead would be harmful, because the panic would likely repeat on every node.
fn catch_panic<T>(method: &str, run: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(run))
        .map_err(|panic| format!("{method} panicked: {}", panic_text(&*panic)))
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
    let mut records = SmallVec::<[_; 4]>::new();
    for stored in decompressor.records(batch).map_err(io::Error::other)? {
        let stored = stored.map_err(io::Error::other)?;
        records.push((stored.offset.0.cast_unsigned(), Record::of(&stored)));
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
    state: S,
    next: Offset,
    progress: Arc<Progress>,
    decompressor: Decompressor,
    /// The state machine method being called and its log offset, for error messages.
    running: (&'static str, Offset),
    /// The range of offsets without records at the end of the most recently loaded snapshot.
    trailing_offset_gap: Range<Offset>,
    has_failed: bool,
    /// The function to call between the steps of a snapshot load.
    pause: Option<Box<dyn FnMut() + Send>>,
}

impl<S: StateMachine> Applier<S> {
    /// Creates an applier that resumes at the state's [`StateMachine::next_offset`].
    pub fn new(state: S) -> Self {
        let next = Offset(i64::try_from(state.next_offset()).unwrap_or(i64::MAX));
        let mut applier = Self {
            state,
            next,
            progress: Arc::default(),
            decompressor: Decompressor::new(),
            running: ("", next),
            trailing_offset_gap: Offset(0)..Offset(0),
            has_failed: false,
            pause: None,
        };
        applier.reach(next);
        applier
    }

    /// Makes the applier call `pause` between the small steps in which it loads a snapshot.
    #[must_use]
    pub fn pausing_loads_with(mut self, pause: impl FnMut() + Send + 'static) -> Self {
        self.pause = Some(Box::new(pause));
        self
    }

    /// Returns a handle through which other threads can read the node's status and applied offset.
    pub fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }

    /// Returns a reference to the state machine.
    pub fn state(&self) -> &S {
        &self.state
    }

    /// Executes one work item on the state machine. The caller must pass any returned report to
    /// `Agent::on_report`.
    pub fn carry_out(&mut self, order: Order, disk: &impl Disk) -> Option<Report> {
        if self.has_failed {
            return None;
        }
        let bytes = order.bytes();
        let result = catch_unwind(AssertUnwindSafe(|| self.take_step(order.0, disk)));
        self.progress.done_bytes.fetch_add(bytes, Ordering::Release);
        let (verb, cause) = match result {
            Ok(Ok(report)) => return report,
            Ok(Err(error)) => ("failed", error.to_string()),
            Err(panic) => ("panicked", panic_text(&*panic).to_owned()),
        };
        self.has_failed = true;
        let (method, offset) = self.running;
        let name = S::NAME;
        Some(Report::Failed(format!(
            "{method} of the state machine {name:?} {verb} at offset {offset}: {cause}"
        )))
    }

    fn take_step(&mut self, step: Step, disk: &impl Disk) -> io::Result<Option<Report>> {
        match step {
            Step::Apply(batch, caller) => self.apply(&batch, caller.as_deref())?,
            Step::Read(query) => {
                // The read catches its own panics. This catches a panic in the `Drop` of an
                // abandoned result.
                if let Err(text) = catch_panic("a read", || query(&self.state)) {
                    tracing::error!("{text}");
                }
            }
            Step::Request(number, request) => {
                return Ok(Some(Report::Response(number, self.respond(&request))));
            }
            Step::Status(status) => self.deliver_status(*status),
            Step::Save(version) => return Ok(Some(self.capture_state(version))),
            Step::Load(path, info) => {
                let mut pause = self.pause.take().unwrap_or_else(|| Box::new(|| ()));
                let loaded = read_state(disk, &path, &info, &mut pause, |reader| {
                    self.load(&info, reader)
                });
                self.pause = Some(pause);
                let with_path = |error| io::Error::other(format!("{}: {error}", path.display()));
                let report = loaded.unwrap_or_else(|error| Ok(Report::Unreadable(error)));
                return report.map(Some).map_err(with_path);
            }
        }
        Ok(None)
    }

    fn respond(&mut self, request: &[u8]) -> Result<Vec<u8>, String> {
        self.progress.is_in_request.store(true, Ordering::Release);
        let response = catch_panic("on_request", || self.state.on_request(request));
        self.progress.is_in_request.store(false, Ordering::Release);
        response.inspect_err(|text| tracing::error!("{text}. The request fails"))
    }

    fn deliver_status(&mut self, mut status: Status) {
        status.applied = self.next.0.cast_unsigned();
        let committed = self.progress.committed.load(Ordering::Acquire);
        status.committed = committed.max(status.applied);
        if let Err(text) = catch_panic("on_status", || self.state.on_status(&status)) {
            tracing::error!("{text}. The state machine may have missed a leader change");
        }
        self.progress.on_status_delivered(&status);
    }

    /// Captures the state for a snapshot. A panic while capturing or writing it only fails that
    /// snapshot.
    fn capture_state(&self, version: u16) -> Report {
        let end = self.next;
        let Some(view) = catch_panic("snapshot", || self.state.snapshot_as(version)).transpose()
        else {
            return Report::NoView(end);
        };
        let save: Save = Box::new(move |out| {
            let saved = view.and_then(|save| catch_panic("Save", || save(out)));
            saved.map_err(|text| io::Error::other(format!("at offset {end}, {text}")))?
        });
        Report::View(Arc::new(StateSave::new(SavedState { end, version }, save)))
    }

    fn reach(&mut self, next: Offset) {
        self.next = next;
        self.progress
            .applied
            .store(next.0.cast_unsigned(), Ordering::Release);
    }

    /// Applies a batch unless it is already applied, and completes the proposer's call.
    fn apply(&mut self, batch: &[u8], caller: Option<&dyn Caller>) -> io::Result<()> {
        let header = BatchHeader::parse(batch).map_err(io::Error::other)?;
        if header.end_offset() <= self.next {
            assert!(
                caller.is_none(),
                "a new proposal follows all that the state has"
            );
            return Ok(());
        }
        if header.base_offset < self.next {
            self.running = ("next_offset", self.next);
            return Err(io::Error::other(
                "this offset is not a batch boundary in the log. Remove the state's own files",
            ));
        }
        self.running = ("apply", header.base_offset);
        let output = apply_batch(&mut self.state, &mut self.decompressor, &header, batch)?;
        self.reach(header.end_offset());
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

    fn load(&mut self, info: &SnapshotInfo, reader: &mut StateReader<'_>) -> io::Result<Report> {
        // A compacted state must be cleared first, or keys whose tombstones have expired would
        // survive.
        let cleared = S::COMPACTED.then_some(SavedState {
            end: Offset(0),
            version: S::VERSION,
        });
        self.running = ("restore", info.id.offset);
        if let Some(SavedState { end, version }) = info.state.or(cleared) {
            if version > S::VERSION {
                return Err(io::Error::other(format!(
                    "the state was saved by version {version}, but this binary has version {}. \
                     Start the newer binary",
                    S::VERSION
                )));
            }
            self.state.restore(&mut Snapshot {
                end: end.0.cast_unsigned(),
                version,
                bytes: reader,
            })?;
            self.reach(end);
        }
        let has_begun = info.state.is_none() && self.next > Offset(0);
        let known = self.next;
        let mut kept = Offset(0);
        let held = if self.trailing_offset_gap.end == known {
            self.trailing_offset_gap.start
        } else {
            known
        };
        while let Some(batch) = reader.next_batch()? {
            match StateBatch::decode(batch) {
                Some(StateBatch::Restore(at)) if has_begun && kept < held && known < at => {
                    self.running = ("next_offset", known);
                    return Err(io::Error::other(format!(
                        "the restored log ends at offset {kept}. Remove the state's own files"
                    )));
                }
                Some(StateBatch::Restore(at)) if !has_begun || at > known => {
                    self.running = ("on_backup_restored", at);
                    self.state.on_backup_restored(at.0.cast_unsigned())?;
                }
                Some(StateBatch::Restore(at)) => kept = at,
                Some(_) => {}
                None => {
                    kept = BatchHeader::parse(batch)
                        .map_err(io::Error::other)?
                        .end_offset();
                    self.apply(batch, None)?;
                }
            }
        }
        self.trailing_offset_gap = kept..info.id.offset;
        self.reach(info.id.offset);
        let whole = info.state.filter(|saved| saved.end == self.next);
        let hash = whole.map(|saved| hash_of(saved.end, saved.version, reader.digest));
        Ok(Report::Loaded(hash))
    }
}

//! Validates and encodes application calls on the calling thread, and limits the memory of pending
//! calls.

use crate::applier::panic_message;
use crate::error::Error;
use crate::machine::StateMachine;
use crate::order::ReadCallback;
use crate::peer::Peer;
use crate::pending::{AnyPromise, MemoryReservation, Pending, Promise};
use crate::record::{Applied, Proposal};
use bytes::Bytes;
use quorate_format::BATCH_BYTES_MAX;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Fixed memory overhead charged for each call, on top of its payload.
const CALL_OVERHEAD_BYTES: usize = 512;
/// Space reserved in a Propose frame for everything other than batches.
pub(crate) const FRAME_OVERHEAD_BYTES: usize = 1024;
/// The bytes that an administrative call counts against the memory limit for pending calls. The
/// value is high so that few such calls can be pending.
const ADMIN_CALL_MEMORY_BYTES: usize = 16 * 1024;
const REQUEST_BYTES_MAX: usize = 32 * 1024;

/// A proposal, read or other request from the application, ready to be passed to the node's event
/// loop.
pub struct Call(pub(crate) CallKind);

pub(crate) enum CallKind {
    Propose {
        batch: Vec<u8>,
        only_in_epoch: Option<u32>,
        needs_version: u16,
        /// Whether later proposals of this node must be applied after this one.
        is_ordered: bool,
        timeout: Duration,
        caller: Arc<dyn AnyPromise>,
    },
    Read {
        query: ReadCallback,
        is_stale: bool,
        caller: Arc<dyn AnyPromise>,
    },
    Ask(Bytes, Arc<Promise<Vec<u8>>>),
    Admin(AdminCall),
}

/// An administrative call, with the promise for its result.
pub(crate) enum AdminCall {
    RaiseVersion(u16, Arc<Promise<()>>),
    Snapshot(Arc<Promise<u64>>),
    Peers(Arc<Promise<Vec<Peer>>>),
}

impl AdminCall {
    pub(crate) fn result_promise(&self) -> &dyn AnyPromise {
        match self {
            Self::RaiseVersion(_, caller) => &**caller,
            Self::Snapshot(caller) => &**caller,
            Self::Peers(caller) => &**caller,
        }
    }
}

impl Call {
    /// Allows later proposals to overtake this call, if it is a proposal.
    #[must_use]
    pub fn unordered(mut self) -> Self {
        if let CallKind::Propose { is_ordered, .. } = &mut self.0 {
            *is_ordered = false;
        }
        self
    }

    /// Fails the call with `error` without executing it, for example because the node has stopped.
    pub fn fail_with_error(self, error: Error) {
        match self.0 {
            CallKind::Propose { caller, .. } | CallKind::Read { caller, .. } => caller.fail(error),
            CallKind::Ask(_, caller) => caller.fail(error),
            CallKind::Admin(call) => call.result_promise().fail(error),
        }
    }
}

type NewCallResult<T> = Result<(Call, Pending<T>), Error>;

/// A factory for the application's proposals, reads and other calls to a node. It enforces the
/// node's size and memory limits.
pub struct CallFactory {
    pending_call_bytes: Arc<AtomicUsize>,
    pending_call_bytes_max: usize,
    batch_bytes_max: usize,
}

impl CallFactory {
    /// Creates a call factory with the limits `quorate.in.flight.max.bytes` and
    /// `quorate.frame.max.bytes`.
    #[must_use]
    pub fn new(pending_call_bytes_max: usize, frame_bytes_max: usize) -> Self {
        let batch_bytes_max = BATCH_BYTES_MAX.min(frame_bytes_max - FRAME_OVERHEAD_BYTES);
        Self {
            pending_call_bytes: Arc::default(),
            pending_call_bytes_max,
            batch_bytes_max,
        }
    }

    fn reserve_memory(&self, bytes: usize) -> Result<MemoryReservation, Error> {
        let share = MemoryReservation(
            Arc::clone(&self.pending_call_bytes),
            bytes + CALL_OVERHEAD_BYTES,
        );
        let open = self
            .pending_call_bytes
            .fetch_add(share.1, Ordering::Relaxed)
            + share.1;
        (open <= self.pending_call_bytes_max)
            .then_some(share)
            .ok_or(Error::Busy)
    }

    /// Creates a call that proposes `proposal` with the Unix timestamp `time_ms`.
    ///
    /// `needs_version` is the lowest state machine version that must be active in the quorum. Pass
    /// 1 if any version will do.
    pub fn propose<S: StateMachine>(
        &self,
        proposal: &Proposal<'_>,
        needs_version: u16,
        time_ms: i64,
    ) -> NewCallResult<Applied<S::Output>> {
        check_version_supported::<S>(needs_version)?;
        let batch = proposal
            .encode(time_ms, self.batch_bytes_max, S::COMPACTED)
            .map_err(Error::Invalid)?;
        let (caller, pending) =
            Promise::with_memory_reservation(Some(self.reserve_memory(batch.len())?));
        let Proposal {
            only_in_epoch,
            timeout,
            ..
        } = *proposal;
        Ok((
            Call(CallKind::Propose {
                batch,
                only_in_epoch,
                needs_version,
                is_ordered: true,
                timeout,
                caller,
            }),
            pending,
        ))
    }

    /// Creates a read call, which is linearizable unless `is_stale` is set.
    pub fn read<S: StateMachine, T: Send + 'static>(
        &self,
        is_stale: bool,
        read: impl FnOnce(&S) -> T + Send + 'static,
    ) -> NewCallResult<T> {
        // The query holds the reservation, because it can stay queued at a slow applier after its
        // timeout.
        let share = self.reserve_memory(0)?;
        let (caller, pending) = Promise::new_with_receiver();
        let promise = Arc::clone(&caller);
        let query: ReadCallback = Box::new(move |state| {
            drop(share);
            if !promise.is_done() {
                let state = state.downcast_ref().expect("a node has one type of state");
                let result = catch_unwind(AssertUnwindSafe(|| read(state)));
                promise.finish(result.map_err(|panic| {
                    Error::Invalid(format!("the read panicked: {}", panic_message(&*panic)))
                }));
            }
        });
        Ok((
            Call(CallKind::Read {
                query,
                is_stale,
                caller,
            }),
            pending,
        ))
    }

    /// Creates a call that sends `request` to the leader's state machine.
    pub fn ask_leader(&self, request: &[u8]) -> NewCallResult<Vec<u8>> {
        let bytes = request.len();
        if bytes > REQUEST_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the request has {bytes} bytes, and the limit is {REQUEST_BYTES_MAX}. Split it"
            )));
        }
        let (caller, pending) = Promise::with_memory_reservation(Some(self.reserve_memory(bytes)?));
        Ok((
            Call(CallKind::Ask(Bytes::copy_from_slice(request), caller)),
            pending,
        ))
    }

    /// Creates a call that raises the active state machine version to `version`.
    pub fn raise_version<S: StateMachine>(&self, version: u16) -> NewCallResult<()> {
        check_version_supported::<S>(version)?;
        self.new_admin_call(|caller| AdminCall::RaiseVersion(version, caller))
    }

    /// Creates a call that makes all nodes snapshot their state. Fails if the state machine uses
    /// log compaction (`COMPACTED`) instead of snapshots.
    pub fn snapshot<S: StateMachine>(&self) -> NewCallResult<u64> {
        if S::COMPACTED {
            let text = "cannot take a snapshot of a COMPACTED state machine, because its log is \
                        compacted instead";
            return Err(Error::Invalid(text.to_owned()));
        }
        self.new_admin_call(AdminCall::Snapshot)
    }

    /// Creates a call that fetches the leader's view of all nodes.
    pub fn describe_peers(&self) -> NewCallResult<Vec<Peer>> {
        self.new_admin_call(AdminCall::Peers)
    }

    fn new_admin_call<T>(
        &self,
        call: impl FnOnce(Arc<Promise<T>>) -> AdminCall,
    ) -> NewCallResult<T> {
        let (caller, pending) =
            Promise::with_memory_reservation(Some(self.reserve_memory(ADMIN_CALL_MEMORY_BYTES)?));
        Ok((Call(CallKind::Admin(call(caller))), pending))
    }
}

fn check_version_supported<S: StateMachine>(version: u16) -> Result<(), Error> {
    if (1..=S::VERSION).contains(&version) {
        Ok(())
    } else {
        Err(Error::Invalid(format!(
            "version {version} is out of range. Use a version from 1 to this binary's VERSION, \
             which is {}",
            S::VERSION
        )))
    }
}

//! Validates and encodes application calls on the calling thread, and limits the memory of pending
//! calls.

use crate::applier::panic_text;
use crate::error::Error;
use crate::machine::StateMachine;
use crate::order::Query;
use crate::peer::Peer;
use crate::pending::{Caller, MemoryReservation, Pending, Promise};
use crate::record::{Applied, Proposal};
use bytes::Bytes;
use quorate_format::BATCH_BYTES_MAX;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Fixed memory overhead charged for each call, on top of its payload.
const CALL_BYTES: usize = 512;
/// Space reserved in a Propose frame for everything other than batches.
pub(crate) const FRAME_EXTRA_BYTES: usize = 1024;
/// The bytes that an administrative call counts against the memory limit for pending calls. The
/// value is high so that few such calls can be pending.
const ADMIN_BYTES: usize = 16 * 1024;
const REQUEST_BYTES_MAX: usize = 32 * 1024;

/// A proposal, read or other request from the application, ready to be passed to the node's event
/// loop.
pub struct Call(pub(crate) Kind);

pub(crate) enum Kind {
    Propose {
        batch: Vec<u8>,
        only_in_epoch: Option<u32>,
        needs_version: u16,
        timeout: Duration,
        caller: Arc<dyn Caller>,
    },
    Read {
        query: Query,
        is_stale: bool,
        caller: Arc<dyn Caller>,
    },
    Ask(Bytes, Arc<Promise<Vec<u8>>>),
    Admin(Admin),
}

/// An administrative call, with the promise for its result.
pub(crate) enum Admin {
    RaiseVersion(u16, Arc<Promise<()>>),
    Snapshot(Arc<Promise<u64>>),
    Peers(Arc<Promise<Vec<Peer>>>),
}

impl Admin {
    pub(crate) fn caller(&self) -> &dyn Caller {
        match self {
            Self::RaiseVersion(_, caller) => &**caller,
            Self::Snapshot(caller) => &**caller,
            Self::Peers(caller) => &**caller,
        }
    }
}

impl Call {
    /// Fails the call with `error` without executing it, for example because the node has stopped.
    pub fn refuse(self, error: Error) {
        match self.0 {
            Kind::Propose { caller, .. } | Kind::Read { caller, .. } => caller.fail(error),
            Kind::Ask(_, caller) => caller.fail(error),
            Kind::Admin(call) => call.caller().fail(error),
        }
    }
}

type Made<T> = Result<(Call, Pending<T>), Error>;

/// A factory for the application's proposals, reads and other calls to a node. It enforces the
/// node's size and memory limits.
pub struct Calls {
    open_bytes: Arc<AtomicUsize>,
    open_bytes_max: usize,
    batch_bytes_max: usize,
}

impl Calls {
    /// Creates a call factory with the limits `quorate.in.flight.max.bytes` and
    /// `quorate.frame.max.bytes`.
    #[must_use]
    pub fn new(open_bytes_max: usize, frame_bytes_max: usize) -> Self {
        let batch_bytes_max = BATCH_BYTES_MAX.min(frame_bytes_max - FRAME_EXTRA_BYTES);
        Self {
            open_bytes: Arc::default(),
            open_bytes_max,
            batch_bytes_max,
        }
    }

    fn share(&self, bytes: usize) -> Result<MemoryReservation, Error> {
        let share = MemoryReservation(Arc::clone(&self.open_bytes), bytes + CALL_BYTES);
        let open = self.open_bytes.fetch_add(share.1, Ordering::Relaxed) + share.1;
        (open <= self.open_bytes_max)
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
    ) -> Made<Applied<S::Output>> {
        check_version::<S>(needs_version)?;
        let batch = proposal
            .encode(time_ms, self.batch_bytes_max, S::COMPACTED)
            .map_err(Error::Invalid)?;
        let (caller, pending) = Promise::holding(Some(self.share(batch.len())?));
        let Proposal {
            only_in_epoch,
            timeout,
            ..
        } = *proposal;
        Ok((
            Call(Kind::Propose {
                batch,
                only_in_epoch,
                needs_version,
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
    ) -> Made<T> {
        // The query holds the reservation, because it can stay queued at a slow applier after its
        // timeout.
        let share = self.share(0)?;
        let (caller, pending) = Promise::pair();
        let promise = Arc::clone(&caller);
        let query: Query = Box::new(move |state| {
            drop(share);
            if !promise.is_done() {
                let state = state.downcast_ref().expect("a node has one type of state");
                let result = catch_unwind(AssertUnwindSafe(|| read(state)));
                promise.finish(result.map_err(|panic| {
                    Error::Invalid(format!("the read panicked: {}", panic_text(&*panic)))
                }));
            }
        });
        Ok((
            Call(Kind::Read {
                query,
                is_stale,
                caller,
            }),
            pending,
        ))
    }

    /// Creates a call that sends `request` to the leader's state machine.
    pub fn ask(&self, request: &[u8]) -> Made<Vec<u8>> {
        let bytes = request.len();
        if bytes > REQUEST_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the request has {bytes} bytes, and the limit is {REQUEST_BYTES_MAX}. Split it"
            )));
        }
        let (caller, pending) = Promise::holding(Some(self.share(bytes)?));
        Ok((
            Call(Kind::Ask(Bytes::copy_from_slice(request), caller)),
            pending,
        ))
    }

    /// Creates a call that raises the active state machine version to `version`.
    pub fn raise_version<S: StateMachine>(&self, version: u16) -> Made<()> {
        check_version::<S>(version)?;
        self.admin(|caller| Admin::RaiseVersion(version, caller))
    }

    /// Creates a call that makes all nodes snapshot their state. Fails if the state machine uses
    /// log compaction (`COMPACTED`) instead of snapshots.
    pub fn snapshot<S: StateMachine>(&self) -> Made<u64> {
        if S::COMPACTED {
            let text = "cannot take a snapshot of a COMPACTED state machine, because its log is \
                        compacted instead";
            return Err(Error::Invalid(text.to_owned()));
        }
        self.admin(Admin::Snapshot)
    }

    /// Creates a call that fetches the leader's view of all nodes.
    pub fn peers(&self) -> Made<Vec<Peer>> {
        self.admin(Admin::Peers)
    }

    fn admin<T>(&self, call: impl FnOnce(Arc<Promise<T>>) -> Admin) -> Made<T> {
        let (caller, pending) = Promise::holding(Some(self.share(ADMIN_BYTES)?));
        Ok((Call(Kind::Admin(call(caller))), pending))
    }
}

fn check_version<S: StateMachine>(version: u16) -> Result<(), Error> {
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

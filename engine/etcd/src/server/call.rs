//! The per-call context that is passed to RPC handlers, for both gRPC and JSON.

use super::budget::{Account, Reservation};
use super::member::{Member, unavailable};
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::framing::Format;
use crate::api::reply::Reply;
use crate::api::schema::Message;
use crate::state::machine::State;
use crate::state::rights::Caller;
use crate::state::store::Command;
use crate::state::txn::Outcome;
use hyper::header::HeaderValue;
use std::sync::Arc;
use std::time::Duration;

/// How long a denied call waits for this member to catch up, in case the permission was just
/// granted through another member.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Call {
    pub member: Arc<Member>,
    pub account: Arc<Account>,
    pub format: Format,
    /// Whether the client sent the `hasleader` metadata, which makes the call fail when there is no
    /// leader.
    pub needs_leader: bool,
    pub caller: Caller,
    /// The auth token that identified the caller. It is kept for revalidation, because it can
    /// expire while a stream is open.
    pub token: Option<Box<HeaderValue>>,
    /// The reason why the auth token of a watch stream was rejected, if it was.
    pub login_error: Option<Box<Error>>,
}

/// A response, together with the memory reservation for its result lists.
pub struct ChargedResponse(pub Reply, pub Reservation);

impl Call {
    pub fn reply(&self, message: &impl Message) -> Reply {
        Reply::of(self.format, message)
    }

    pub fn answer(&self, message: &impl Message) -> ChargedResponse {
        ChargedResponse(self.reply(message), Reservation::default())
    }

    /// Proposes a command on behalf of the caller. The state machine checks the caller's
    /// permissions when it applies the command.
    pub fn propose(
        &self,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<Outcome>> {
        self.member.propose_for(&self.caller, fill)
    }

    /// Runs a permission check against the local state if authentication is enabled. A failed check
    /// is retried once after catching up with the leader.
    pub async fn check(&self, check: impl Fn(&State) -> Result<()>) -> Result<()> {
        let machine = &self.member.machine;
        if !machine.is_auth_enabled() || check(&machine.lock()).is_ok() {
            return Ok(());
        }
        let _ = Box::pin(tokio::time::timeout(
            RECHECK_TIMEOUT,
            self.member.catch_up(),
        ))
        .await;
        check(&machine.lock())
    }

    /// Runs slow `work` on a blocking thread, after reserving `bytes` of memory for its result.
    pub async fn scan<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<(T, Reservation)> {
        // Boxed so that this rarely used path does not enlarge the future of every call.
        Box::pin(async {
            let charge = self.account.take_list(bytes).await;
            let thread = Arc::clone(&self.member.scan_permits).acquire_owned().await;
            let task = tokio::task::spawn_blocking(move || {
                let _thread = thread;
                work().map(|result| (result, charge))
            });
            task.await.map_err(|error| Error::new(INTERNAL, error))?
        })
        .await
    }

    /// Runs slow `work` on a blocking thread when the size of its result is not known in advance.
    ///
    /// `work` returns its result and the size in bytes. If that much memory cannot be reserved, the
    /// result is dropped and recomputed once it can.
    pub async fn scan_and_count<T: Send + 'static>(
        &self,
        work: impl Fn() -> (T, usize) + Send + Sync + 'static,
    ) -> Result<(T, Reservation)> {
        let first = Arc::new(work);
        let again = Arc::clone(&first);
        let ((result, bytes), _) = self.scan(0, move || Ok(first())).await?;
        if let Some(charge) = self.account.take_list_at_once(bytes) {
            return Ok((result, charge));
        }
        drop(result);
        self.scan(bytes, move || Ok(again().0)).await
    }

    /// Runs long-lived `work`, and aborts it if this member shuts down, is stalled by a disk fault,
    /// or loses a leader that the client requires.
    pub async fn until_interrupted<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            result = work => result,
            error = self.interrupted() => Err(error),
        }
    }

    async fn interrupted(&self) -> Error {
        let mut condition = self.member.condition.subscribe();
        loop {
            let now = *condition.borrow_and_update();
            if let Some(fault) = now.blocking_disk_fault {
                return unavailable(fault);
            } else if now.is_cut_off && self.needs_leader {
                return Error::NO_LEADER;
            } else if now.is_stopping || condition.changed().await.is_err() {
                return Error::STOPPED;
            }
        }
    }
}

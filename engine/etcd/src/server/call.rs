//! The per-call context that is passed to RPC handlers, for both gRPC and JSON.

use super::budget::{ConnectionBudget, Reservation};
use super::member::{Member, unavailable_error};
use crate::api::error::{Error, INTERNAL, Result};
use crate::api::framing::WireFormat;
use crate::api::reply::Reply;
use crate::api::schema::Message;
use crate::state::machine::State;
use crate::state::rights::Caller;
use crate::state::store::Command;
use crate::state::txn::OpOutcome;
use hyper::header::HeaderValue;
use std::sync::Arc;
use std::time::Duration;

/// How long a denied call waits for this member to catch up, in case the permission was just
/// granted through another member.
const PERMISSION_RECHECK_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Call {
    pub member: Arc<Member>,
    pub connection_budget: Arc<ConnectionBudget>,
    pub format: WireFormat,
    /// Whether the client sent the `hasleader` metadata, which makes the call fail when there is no
    /// leader.
    pub needs_leader: bool,
    pub caller: Caller,
    /// The auth token that identified the caller. It is kept for revalidation, because it can
    /// expire while a stream is open.
    pub auth_token: Option<Box<HeaderValue>>,
    /// The reason why the auth token of a watch stream was rejected, if it was.
    pub login_error: Option<Box<Error>>,
}

/// A response, together with the memory reservation for its result lists.
pub struct BudgetedResponse(pub Reply, pub Reservation);

impl Call {
    pub fn encode_reply(&self, message: &impl Message) -> Reply {
        Reply::from_message(self.format, message)
    }

    pub fn unary_response(&self, message: &impl Message) -> BudgetedResponse {
        BudgetedResponse(self.encode_reply(message), Reservation::default())
    }

    /// Proposes a command on behalf of the caller. The state machine checks the caller's
    /// permissions when it applies the command.
    pub fn propose(
        &self,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<OpOutcome>> {
        self.member.propose_as_caller(&self.caller, fill)
    }

    /// Runs a permission check against the local state if authentication is enabled. A failed check
    /// is retried once after catching up with the leader.
    pub async fn check_permission(&self, check: impl Fn(&State) -> Result<()>) -> Result<()> {
        let machine = &self.member.state_machine;
        if !machine.is_auth_enabled() || check(&machine.lock()).is_ok() {
            return Ok(());
        }
        let _ = Box::pin(tokio::time::timeout(
            PERMISSION_RECHECK_TIMEOUT,
            self.member.catch_up(),
        ))
        .await;
        check(&machine.lock())
    }

    /// Runs slow `work` on a blocking thread, after reserving `bytes` of memory for its result.
    pub async fn run_blocking_scan<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<(T, Reservation)> {
        // Boxed so that this rarely used path does not enlarge the future of every call.
        Box::pin(async {
            let charge = self.connection_budget.reserve_result_memory(bytes).await;
            let thread = Arc::clone(&self.member.blocking_scan_permits)
                .acquire_owned()
                .await;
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
    pub async fn run_scan_of_unknown_size<T: Send + 'static>(
        &self,
        work: impl Fn() -> (T, usize) + Send + Sync + 'static,
    ) -> Result<(T, Reservation)> {
        let first = Arc::new(work);
        let again = Arc::clone(&first);
        let ((result, bytes), _) = self.run_blocking_scan(0, move || Ok(first())).await?;
        if let Some(charge) = self.connection_budget.try_reserve_result_memory(bytes) {
            return Ok((result, charge));
        }
        drop(result);
        self.run_blocking_scan(bytes, move || Ok(again().0)).await
    }

    /// Runs long-lived `work`, and aborts it if this member shuts down, is stalled by a disk fault,
    /// or loses a leader that the client requires.
    pub async fn run_until_interrupted<T>(
        &self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        tokio::select! {
            biased;
            result = work => result,
            error = self.wait_for_interruption() => Err(error),
        }
    }

    async fn wait_for_interruption(&self) -> Error {
        let mut condition = self.member.health_state.subscribe();
        loop {
            let now = *condition.borrow_and_update();
            if let Some(fault) = now.blocking_disk_fault {
                return unavailable_error(fault);
            } else if now.is_leaderless && self.needs_leader {
                return Error::NO_LEADER;
            } else if now.is_stopping || condition.changed().await.is_err() {
                return Error::STOPPED;
            }
        }
    }
}

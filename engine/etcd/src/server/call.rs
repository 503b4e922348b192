//! What a function knows of its call, in gRPC or JSON.

use super::budget::{Account, Charge};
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

/// A refused call waits so long for a right that it may have got on another member.
const SECOND_LOOK: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Call {
    pub member: Arc<Member>,
    pub account: Arc<Account>,
    pub format: Format,
    /// The client has sent the metadata `hasleader`.
    pub needs_leader: bool,
    pub caller: Caller,
    /// The token that has named the caller. A stream can outlast it.
    pub token: Option<Box<HeaderValue>>,
    /// Why the token of a stream of watches does not count.
    pub login_error: Option<Box<Error>>,
}

/// A reply, and the charge for its lists.
pub struct Answer(pub Reply, pub Charge);

impl Call {
    pub fn reply(&self, message: &impl Message) -> Reply {
        Reply::of(self.format, message)
    }

    pub fn answer(&self, message: &impl Message) -> Answer {
        Answer(self.reply(message), Charge::default())
    }

    /// The state checks the caller's right when it applies the command.
    pub fn propose(
        &self,
        fill: impl FnOnce(&mut Command),
    ) -> impl Future<Output = Result<Outcome>> {
        self.member.propose_for(&self.caller, fill)
    }

    /// Checks a right on this member's state, if authentication is enabled there.
    pub async fn check(&self, check: impl Fn(&State) -> Result<()>) -> Result<()> {
        let machine = &self.member.machine;
        if !machine.is_guarded() || check(&machine.lock()).is_ok() {
            return Ok(());
        }
        let _ = Box::pin(tokio::time::timeout(SECOND_LOOK, self.member.catch_up())).await;
        check(&machine.lock())
    }

    /// Does long work on another thread. Its result may take `bytes` of memory.
    pub async fn scan<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<(T, Charge)> {
        // Few calls come here, so the others do not carry its state.
        Box::pin(async {
            let charge = self.account.take_list(bytes).await;
            let thread = Arc::clone(&self.member.scans).acquire_owned().await;
            let task = tokio::task::spawn_blocking(move || {
                let _thread = thread;
                work().map(|result| (result, charge))
            });
            task.await.map_err(|error| Error::new(INTERNAL, error))?
        })
        .await
    }

    /// The same for work that also returns the bytes of its result, which are not known before. If
    /// they have no room, it runs again when they have.
    pub async fn scan_and_count<T: Send + 'static>(
        &self,
        work: impl Fn() -> (T, usize) + Send + Sync + 'static,
    ) -> Result<(T, Charge)> {
        let first = Arc::new(work);
        let again = Arc::clone(&first);
        let ((result, bytes), _) = self.scan(0, move || Ok(first())).await?;
        if let Some(charge) = self.account.take_list_at_once(bytes) {
            return Ok((result, charge));
        }
        drop(result);
        self.scan(bytes, move || Ok(again().0)).await
    }

    /// Runs work that waits for others, until this member can no longer serve it.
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
            if let Some(fault) = now.stuck {
                return unavailable(fault);
            } else if now.is_cut_off && self.needs_leader {
                return Error::NO_LEADER;
            } else if now.is_stopping || condition.changed().await.is_err() {
                return Error::STOPPED;
            }
        }
    }
}

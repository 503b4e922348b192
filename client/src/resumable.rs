//! Building blocks for calls that follow the quorum for as long as the application runs.

use crate::key_error::KeyError;
use crate::retry::{BACKOFF_MAX, jittered};
use std::pin::Pin;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A state `S` whose steps yield a `T`. A cancelled step stays here and is continued by the next
/// call, so that a step with several requests ends however often its caller is cancelled.
pub(crate) struct CancelSafeStepper<S, T> {
    idle_state: Option<S>,
    running_step: Option<StepFuture<S, T>>,
}

type StepFuture<S, T> = Pin<Box<dyn Future<Output = (S, T)> + Send + Sync>>;

impl<S, T> CancelSafeStepper<S, T> {
    pub(crate) fn new(state: S) -> Self {
        Self {
            idle_state: Some(state),
            running_step: None,
        }
    }

    pub(crate) async fn resume_or_start<F>(&mut self, step: impl FnOnce(S) -> F) -> T
    where
        F: Future<Output = (S, T)> + Send + Sync + 'static,
    {
        if let Some(state) = self.idle_state.take() {
            self.running_step = Some(Box::pin(step(state)));
        }
        let (state, output) = self
            .running_step
            .as_mut()
            .expect("a step has the state")
            .await;
        *self = Self::new(state);
        output
    }
}

/// Decides which errors a follower outlasts: any outage, and a refusal that passes.
#[derive(Default)]
pub(crate) struct FollowRetryState {
    has_succeeded: bool,
    first_rejected_at: Option<Instant>,
}

impl FollowRetryState {
    pub(crate) fn on_success(&mut self) {
        self.has_succeeded = true;
        self.first_rejected_at = None;
    }

    pub(crate) fn is_being_rejected(&self) -> bool {
        self.first_rejected_at.is_some()
    }

    /// Pauses before a retry, or returns `error`. A refusal of the first read is a mistake that the
    /// caller should see at once, and a later one may last for `deadline`.
    pub(crate) async fn back_off(
        &mut self,
        error: KeyError,
        deadline: Duration,
    ) -> Result<(), KeyError> {
        let is_repeated_refusal = self.first_rejected_at.is_some() && !error.is_retriable();
        if !error.is_retriable() {
            let since = self.first_rejected_at.get_or_insert_with(Instant::now);
            if !self.has_succeeded || since.elapsed() >= deadline {
                return Err(error);
            }
        }
        if !is_repeated_refusal {
            tracing::warn!(%error, "cannot follow the quorum: trying again");
        }
        sleep(jittered(BACKOFF_MAX)).await;
        Ok(())
    }
}

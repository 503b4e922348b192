//! Building blocks for calls that follow the quorum for as long as the application runs.

use crate::key_error::KeyError;
use crate::retry::BACKOFF_MAX;
use std::pin::Pin;
use tokio::time::sleep;

/// A state `S` whose steps yield a `T`. A cancelled step stays here and is continued by the next
/// call, so that a step with several requests ends however often its caller is cancelled.
pub(crate) struct Resumable<S, T> {
    idle: Option<S>,
    running: Option<Step<S, T>>,
}

type Step<S, T> = Pin<Box<dyn Future<Output = (S, T)> + Send + Sync>>;

impl<S, T> Resumable<S, T> {
    pub(crate) fn new(state: S) -> Self {
        Self {
            idle: Some(state),
            running: None,
        }
    }

    pub(crate) async fn resume_or_start<F>(&mut self, step: impl FnOnce(S) -> F) -> T
    where
        F: Future<Output = (S, T)> + Send + Sync + 'static,
    {
        if let Some(state) = self.idle.take() {
            self.running = Some(Box::pin(step(state)));
        }
        let (state, output) = self.running.as_mut().expect("a step has the state").await;
        *self = Self::new(state);
        output
    }
}

/// Pauses before a retry if `error` is retriable, and otherwise returns it.
pub(crate) async fn outlast_outage(error: KeyError) -> Result<(), KeyError> {
    if !error.is_retriable() {
        return Err(error);
    }
    tracing::warn!(%error, "cannot follow the quorum: trying again");
    sleep(BACKOFF_MAX).await;
    Ok(())
}

//! Runs long-polling Fetches in the background, so that they survive the cancellation of a call.
//!
//! The connection, the retries and the deadline belong to the task. A caller that asks for the same
//! Fetch again continues to wait for it. At most one response is kept.
//!
//! A Fetch cannot tell a hung leader from a quiet log before its wait ends. So one with a long wait
//! also leaves its leader as soon as another call of the client has found a new one.

use crate::connector::Connector;
use crate::error::ClientError;
use crate::replicas;
use crate::retry::Retry;
use crate::session::{FetchSpec, FetchedRecords};
use crate::task::Task;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// The wait of an ordinary long poll.
pub(crate) const LONG_POLL_MS: i32 = 500;

/// Maximum size of a Fetch response. A node exceeds it only for a single batch.
pub(crate) const FETCH_BYTES_MAX: i32 = 4 << 20;

type FetchOutcome = Result<FetchedRecords, ClientError>;

#[derive(Default)]
pub(crate) struct Fetcher(Option<(FetchSpec, Task<FetchOutcome>)>);

impl Fetcher {
    /// Waits for the Fetch that `spec` describes. An outcome from before this call is used only if
    /// it has records, because an empty one could hide a write that was acknowledged since.
    pub(crate) async fn fetch(
        &mut self,
        connector: &Arc<Connector>,
        spec: &FetchSpec,
    ) -> FetchOutcome {
        let earlier = self
            .0
            .take_if(|(running, task)| running == spec && task.is_finished());
        if let Some((_, task)) = earlier
            && let Ok(Ok(fetched)) = task.await
            && !fetched.result.records.is_empty()
        {
            return Ok(fetched);
        }
        poll_fn(|cx| self.poll(cx, connector, spec)).await
    }

    /// Polls the Fetch that `spec` describes. Any other running Fetch is aborted.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context,
        connector: &Arc<Connector>,
        spec: &FetchSpec,
    ) -> Poll<FetchOutcome> {
        self.0
            .take_if(|(running, task)| running != spec || !task.is_on_current_runtime());
        let (_, task) = self.0.get_or_insert_with(|| {
            (
                spec.clone(),
                Task::spawn(fetch(Arc::clone(connector), spec.clone())),
            )
        });
        let outcome = ready!(Pin::new(task).poll(cx));
        self.0 = None;
        Poll::Ready(outcome.flatten())
    }
}

async fn fetch(connector: Arc<Connector>, spec: FetchSpec) -> FetchOutcome {
    let options = connector.options();
    let mut first_tries = None;
    loop {
        if let Some(served) = replicas::fetch(&connector, &spec).await {
            return Ok(served);
        }
        // The leader gets the whole deadline, however long the replicas have taken.
        let tries = first_tries.get_or_insert_with(|| Retry::new(options.deadline));
        let attempt = async {
            let mut session = connector
                .acquire_session(tries.attempt_timeout(options.answer_timeout))
                .await?;
            let leader = session.transport.address().clone();
            let replaced = connector.discovery.other_leader_found(&leader);
            let fetched = tokio::select! {
                biased;
                fetched = session.fetch(&spec) => fetched,
                () = replaced, if spec.max_wait_ms > LONG_POLL_MS => return Ok(None),
            };
            tries.extend(session.transport.progress.take_slow_time());
            connector.release_session(session, fetched.as_ref().err());
            fetched.map(Some)
        };
        if let Some(outcome) = attempt.await.transpose()
            && let Some(outcome) = tries.finish_or_back_off(outcome).await
        {
            return outcome;
        }
    }
}

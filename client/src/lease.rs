//! Lends a session to a call that sends one request at a time, and cleans up if it is cancelled.
//!
//! Whatever must outlive the call's future runs in a background task: the search for the leader,
//! and the wait for responses that nobody wants any more. The task leaves its session in the pool.
//! The client's next call waits for the task, so frequent cancellations cannot prevent a failover.

use crate::connector::Connector;
use crate::error::{Address, ClientError};
use crate::session::Session;
use crate::task::{Task, task_ended};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// The state that one client keeps between its sequential calls.
#[derive(Default)]
pub(crate) struct Lender {
    unfinished: Option<Task<Result<(), ClientError>>>,
    /// The address of the leader that served the last call.
    pub(crate) leader: Option<Address>,
}

impl Lender {
    pub(crate) async fn lend<'a>(
        &'a mut self,
        connector: &'a Arc<Connector>,
        limit: Duration,
    ) -> Result<Lease<'a>, ClientError> {
        self.leader = None;
        // The error of a task that has already ended is out of date.
        self.unfinished
            .take_if(|task| task.is_finished() || !task.is_local());
        self.finish_task().await?;
        let mut session = match connector.pool.take() {
            Some(session) => session,
            None => self.connect(Arc::clone(connector), limit).await?,
        };
        session.limit = limit;
        Ok(Lease {
            lender: self,
            connector,
            session: Some(session),
        })
    }

    async fn connect(
        &mut self,
        connector: Arc<Connector>,
        limit: Duration,
    ) -> Result<Box<Session>, ClientError> {
        let (sender, found) = oneshot::channel();
        self.unfinished = Some(Task::spawn(async move {
            if let Err(unwanted) = sender.send(connector.session(limit).await?) {
                connector.release(unwanted, None);
            }
            Ok(())
        }));
        self.finish_task().await?;
        found.await.map_err(|_| task_ended())
    }

    async fn finish_task(&mut self) -> Result<(), ClientError> {
        let Some(task) = &mut self.unfinished else {
            return Ok(());
        };
        let result = task.await;
        self.unfinished = None;
        result?
    }
}

/// A session that one attempt of a call is using.
pub(crate) struct Lease<'a> {
    lender: &'a mut Lender,
    connector: &'a Arc<Connector>,
    session: Option<Box<Session>>,
}

impl Lease<'_> {
    pub(crate) fn session(&mut self) -> &mut Session {
        self.session
            .as_mut()
            .expect("only the end of a lease takes its session")
    }

    pub(crate) fn finish(mut self, failure: Option<&ClientError>) {
        if let Some(session) = self.session.take() {
            self.lender.leader = failure
                .is_none()
                .then(|| session.transport.address().clone());
            self.connector.release(session, failure);
        }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        if let Some(mut session) = self.session.take()
            && Handle::try_current().is_ok()
        {
            let connector = Arc::clone(self.connector);
            self.lender.unfinished = Some(Task::spawn(async move {
                let drained = session.discard_responses().await;
                connector.release(session, drained.as_ref().err());
                Ok(())
            }));
        }
    }
}

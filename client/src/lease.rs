//! Lends a session to a call that sends one request at a time, and cleans up if it is cancelled.
//!
//! Whatever must outlive the call's future runs in a background task: the search for the leader,
//! and the wait for responses that nobody wants any more. The task leaves its session in the pool.
//! The client's next call waits for the task, so frequent cancellations cannot prevent a failover.

use crate::connector::Connector;
use crate::error::{Address, ClientError};
use crate::session::Session;
use crate::task::{Task, task_dropped_error};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// The state that one client keeps between its sequential calls.
#[derive(Default)]
pub(crate) struct SessionLender {
    unfinished_task: Option<Task<Result<(), ClientError>>>,
    /// The address of the leader that served the last call.
    pub(crate) leader: Option<Address>,
}

impl SessionLender {
    pub(crate) async fn lend_session<'a>(
        &'a mut self,
        connector: &'a Arc<Connector>,
        limit: Duration,
    ) -> Result<SessionLease<'a>, ClientError> {
        self.leader = None;
        // The error of a task that has already ended is out of date.
        self.unfinished_task
            .take_if(|task| task.is_finished() || !task.is_on_current_runtime());
        self.await_unfinished_task().await?;
        let mut session = match connector.pool.take() {
            Some(session) => session,
            None => self.connect(Arc::clone(connector), limit).await?,
        };
        session.response_timeout = limit;
        Ok(SessionLease {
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
        self.unfinished_task = Some(Task::spawn(async move {
            if let Err(unwanted) = sender.send(connector.acquire_session(limit).await?) {
                connector.release_session(unwanted, None);
            }
            Ok(())
        }));
        self.await_unfinished_task().await?;
        found.await.map_err(|_| task_dropped_error())
    }

    async fn await_unfinished_task(&mut self) -> Result<(), ClientError> {
        let Some(task) = &mut self.unfinished_task else {
            return Ok(());
        };
        let result = task.await;
        self.unfinished_task = None;
        result?
    }
}

/// A session that one attempt of a call is using.
pub(crate) struct SessionLease<'a> {
    lender: &'a mut SessionLender,
    connector: &'a Arc<Connector>,
    session: Option<Box<Session>>,
}

impl SessionLease<'_> {
    pub(crate) fn session(&mut self) -> &mut Session {
        self.session
            .as_mut()
            .expect("only the end of a lease takes its session")
    }

    pub(crate) fn return_session(mut self, failure: Option<&ClientError>) {
        if let Some(session) = self.session.take() {
            self.lender.leader = failure
                .is_none()
                .then(|| session.transport.address().clone());
            self.connector.release_session(session, failure);
        }
    }
}

impl Drop for SessionLease<'_> {
    fn drop(&mut self) {
        if let Some(mut session) = self.session.take()
            && Handle::try_current().is_ok()
        {
            let connector = Arc::clone(self.connector);
            self.lender.unfinished_task = Some(Task::spawn(async move {
                let drained = session.discard_responses().await;
                connector.release_session(session, drained.as_ref().err());
                Ok(())
            }));
        }
    }
}

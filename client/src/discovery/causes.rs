//! Asks a node why the leader that it names does not respond.
//!
//! A node names its last leader until another one is elected, which never happens without a
//! majority. The node is asked only once a search has outlasted an ordinary election.

use super::{LeaderDiscovery, NO_LEADER_DIAGNOSIS_DELAY};
use crate::error::{Address, ClientError};
use crate::leader;
use crate::transport::Transport;
use quorate_types::ErrorCode;
use quorate_wire::ApiKey;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use tokio::time::sleep;

impl LeaderDiscovery {
    pub(super) fn is_diagnosis_due(&self) -> bool {
        self.settings.leader_search.lasts() >= Some(NO_LEADER_DIAGNOSIS_DELAY)
    }

    /// Returns an error with the reasons why `node` has no working leader, if it gives any.
    pub(super) async fn query_no_leader_causes(
        &self,
        node: &Address,
        topic: &str,
    ) -> Option<ClientError> {
        if !self.is_diagnosis_due() {
            return None;
        }
        let connect = Transport::connect(node, &self.settings.dialer, NO_LEADER_DIAGNOSIS_DELAY);
        let mut transport = Box::pin(connect).await.ok()?;
        let causes = Box::pin(leader::query_no_leader_causes(&mut transport, topic)).await?;
        Some(ClientError::Server {
            address: node.clone(),
            api: ApiKey::DescribeQuorum,
            error: ErrorCode::LEADER_NOT_AVAILABLE,
            message: Some(format!("the server knows no leader: {causes}")),
        })
    }

    /// Waits for `connect`, which dials the `leader` that `node` has named. If that hangs or is
    /// refused, the search records the node's explanation.
    pub(super) async fn connect_or_diagnose(
        &self,
        node: &Address,
        leader: &Address,
        topic: &str,
        mut connect: Pin<&mut impl Future<Output = Result<Transport, ClientError>>>,
    ) -> Result<Transport, ClientError> {
        let search = &self.settings.leader_search;
        let explain = || async move {
            let causes = self.query_no_leader_causes(node, topic).await;
            match &causes {
                Some(causes) => search.on_failure(causes),
                None => search.on_leader_reported(node, leader),
            }
            causes
        };
        if !self.is_diagnosis_due() {
            search.on_leader_reported(node, leader);
        }
        let mut keep_asking = pin!(async {
            loop {
                sleep(NO_LEADER_DIAGNOSIS_DELAY).await;
                explain().await;
            }
        });
        let outcome = poll_fn(|cx| {
            let _ = keep_asking.as_mut().poll(cx);
            connect.as_mut().poll(cx)
        });
        match outcome.await {
            Err(error @ (ClientError::Connect { .. } | ClientError::Server { .. }))
                if error.is_retriable() =>
            {
                search.on_failure(&error);
                Err(explain().await.unwrap_or(error))
            }
            outcome => outcome,
        }
    }
}

//! Leader discovery. Nodes are queried in staggered, overlapping attempts, so that a hung node only
//! briefly delays the search.

use super::{Client, ClientOptions};
use crate::error::{Address, ClientError};
use crate::leader;
use crate::session::Session;
use crate::successor::{PROBE_DELAY, Successor, poll_any};
use crate::transport::Transport;
use quorate_raft::ErrorCode;
use std::future::poll_fn;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Minimum backoff before querying a node again that reported no usable leader.
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// The length of a search after which nodes are asked why they have no leader. An ordinary election
/// is shorter.
const EXPLAIN_AFTER: Duration = Duration::from_millis(800);

impl Client {
    pub(super) fn candidates(&self) -> Vec<Address> {
        let others = self
            .known
            .iter()
            .filter(|node| !self.bootstrap.contains(node));
        self.bootstrap.iter().chain(others).cloned().collect()
    }

    /// Queries the known nodes until the leader is found or each has failed once. A wrong port, bad
    /// certificate or rejected login is fatal only if no other node responds.
    pub(super) async fn find_leader(&mut self, limit: Duration) -> Result<Session, ClientError> {
        let (candidates, first, began) = (self.candidates(), self.next_candidate, Instant::now());
        let ask = |mut client: Self, index: usize, pause: Option<Duration>| {
            let address = candidates[index].clone();
            Box::pin(async move {
                if let Some(pause) = pause {
                    sleep(pause).await;
                }
                let found = client.find_leader_from(&address, limit).await;
                (client, index, pause.is_none(), found)
            })
        };
        let mut unasked =
            (0..candidates.len()).map(|turn| first.wrapping_add(turn) % candidates.len());
        let (mut attempts, mut open, mut next_at) = (Vec::new(), candidates.len(), began);
        let (mut last, mut refusal, mut has_response) = (ClientError::NoBootstrap, None, false);
        while open > 0 {
            if next_at <= Instant::now() {
                attempts.extend(unasked.next().map(|index| ask(self.clone(), index, None)));
                next_at = Instant::now() + PROBE_DELAY;
            }
            let ended = timeout_at(next_at, poll_fn(|cx| poll_any(&mut attempts, cx))).await;
            let Ok((asking, index, is_first, found)) = ended else {
                continue;
            };
            let candidate = &candidates[index];
            if is_first {
                (open, next_at) = (open - 1, began);
            }
            match self.learn(asking, candidate).and(found) {
                Ok(session) => {
                    self.next_candidate = index;
                    self.options.topic.clone_from(&session.topic);
                    return Ok(session);
                }
                Err(error) if error.is_retriable() => {
                    self.search.on_failure(&error);
                    if matches!(
                        error,
                        ClientError::NoLeader { .. } | ClientError::Server { .. }
                    ) || error.address() != Some(candidate)
                    {
                        has_response = true;
                        attempts.push(ask(
                            self.clone(),
                            index,
                            Some(AGAIN_AFTER + began.elapsed() / 10),
                        ));
                    }
                    // A node's explanation says more than the silence of another node.
                    let explains = |error: &_| {
                        matches!(
                            error,
                            ClientError::Server {
                                message: Some(_),
                                ..
                            }
                        )
                    };
                    if explains(&error) || !explains(&last) {
                        last = error;
                    }
                }
                Err(error) if concerns_one_node(&error) => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        Err(refusal.filter(|_| !has_response).unwrap_or(last))
    }

    /// Adopts the node list that the clone `asking` received from `address`. Fails if that node
    /// belongs to a different log.
    fn learn(&mut self, asking: Self, address: &Address) -> Result<(), ClientError> {
        if !asking.known.is_empty() {
            self.log
                .check_and_merge(&asking.log, address, self.bootstrap.contains(address))?;
            self.known = asking.known;
        }
        Ok(())
    }

    async fn find_leader_from(
        &mut self,
        address: &Address,
        limit: Duration,
    ) -> Result<Session, ClientError> {
        self.known.clear();
        let (dialer, kind) = (&self.dialer, self.kind);
        let mut transport = Transport::connect(address, dialer, limit).await?;
        let named = match self.options.topic.as_str() {
            "" => leader::only_topic(&mut transport, kind, limit).await?,
            given => Some(given.to_owned()),
        };
        let is_guessed = named.is_none();
        let mut topic = named.unwrap_or(ClientOptions::default().topic);
        let cluster = leader::ask(&mut transport, kind, &topic, limit).await?;
        // A node that is cut off knows no leader, but it may be the only way to the others.
        if self.log.cluster.is_empty() {
            self.known = cluster.addresses();
        }
        if let Err(mut failure) = cluster.check(address) {
            if let ClientError::Server {
                error: ErrorCode::LEADER_NOT_AVAILABLE,
                message,
                ..
            } = &mut failure
                && self.search.lasts() >= Some(EXPLAIN_AFTER)
                && let Some(causes) = leader::ask_for_causes(&mut transport, &topic).await
            {
                *message = Some(format!(
                    "the server knows no leader. Check that a majority of the voters runs: {causes}"
                ));
            }
            return Err(failure);
        }
        self.log
            .check_and_merge(&cluster.log, address, self.bootstrap.contains(address))?;
        self.known = cluster.addresses();
        let Some(leader) = cluster.leader().cloned() else {
            return Err(ClientError::NoLeader {
                address: address.clone(),
            });
        };
        let (mut topic_id, names_cluster) = (cluster.topic_id, !cluster.log.cluster.is_empty());
        let mut successor =
            Successor::of(leader.clone(), cluster, dialer.clone(), kind, topic.clone());
        if leader != *address {
            self.search.on_named(address, &leader);
            let connect = async {
                let mut transport = Transport::connect(&leader, dialer, limit).await?;
                // The rules of the first node may hide the topic's name and id.
                if is_guessed
                    && let Some(name) = leader::only_topic(&mut transport, kind, limit).await?
                {
                    topic = name;
                }
                // The address may be old.
                if names_cluster {
                    let found = leader::ask(&mut transport, kind, &topic, limit).await?;
                    found.check(&leader)?;
                    self.log.check_and_merge(&found.log, &leader, false)?;
                    topic_id = found.topic_id;
                }
                Ok(transport)
            };
            transport = successor.unless_found(Duration::ZERO, connect).await?;
            successor.topic.clone_from(&topic);
        }
        Ok(Session {
            transport,
            successor,
            topic,
            topic_id,
            limit,
        })
    }
}

/// Returns whether a non-retriable error is specific to one node, so that another address may work.
fn concerns_one_node(error: &ClientError) -> bool {
    use ClientError::{Connect, Protocol, Unsupported};
    matches!(error, Connect { .. } | Protocol { .. } | Unsupported { .. })
        || error.error_code() == Some(ErrorCode::MISMATCHED_ENDPOINT_TYPE)
}

//! Appends prepared batches one after another, without merging them.

use super::Client;
use crate::error::ClientError;
use crate::outcomes::ProduceAck;
use crate::producer::{Producer, assign_producer_sequences};
use crate::retry::Retry;
use crate::session::Session;
use bytes::Bytes;
use quorate_types::Offset;
use quorate_wire::ApiKey;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

impl Client {
    /// Appends a record batch exactly once, and returns when it is committed. Prefer
    /// [`Self::append`], whose error says whether the batch may be stored.
    ///
    /// # Errors
    /// Fails if the leader refuses the batch, or no leader takes it before the deadline.
    pub async fn produce(&mut self, batch: Bytes) -> Result<ProduceAck, ClientError> {
        let mut base_offset = Offset(-1);
        self.produce_many(&[batch], |_, ack| base_offset = ack.base_offset)
            .await?;
        Ok(ProduceAck { base_offset })
    }

    /// Appends record batches, pipelined on one connection. Calls `on_ack` with the index of each
    /// batch as it commits. Prefer concurrent calls of [`Self::append`], which are faster.
    ///
    /// Each batch is stored once, even across failures. Order is preserved with up to five batches
    /// in flight. With more, a failure may reorder them.
    ///
    /// # Errors
    /// Fails if the leader rejects a batch, or a whole deadline passes without an acknowledgement.
    /// A retry that is denied, or that the leader cannot recognize, returns `GaveUp`, because the
    /// first attempt may have committed.
    pub async fn produce_many(
        &mut self,
        batches: &[Bytes],
        mut on_ack: impl FnMut(usize, ProduceAck),
    ) -> Result<(), ClientError> {
        self.connector.require_client_listener(ApiKey::Produce)?;
        let in_flight_max = self.connector.options().batches_in_flight_max.max(1);
        let mut production = ProduceManyCall {
            batches,
            unacked_batches: VecDeque::new(),
            in_flight_max,
        };
        production.assign_sequences(&mut self.producers, (0..batches.len()).collect());
        let began = Instant::now();
        while !production.unacked_batches.is_empty() {
            let open_before = production.unacked_batches.len();
            let outcome = at_leader!(self, |session| production
                .send_unacked_batches(session, &mut on_ack));
            match outcome {
                Ok(()) => {
                    let refused = production
                        .unacked_batches
                        .iter()
                        .map(|batch| batch.index)
                        .collect();
                    production.assign_sequences(&mut self.producers, refused);
                }
                // The deadline limits time without progress, so progress restarts it.
                Err(ClientError::GaveUp { .. })
                    if production.unacked_batches.len() < open_before => {}
                Err(error)
                    if production.has_unknown_outcome()
                        && (error.is_rejected_before_append() || error.is_unknown_producer()) =>
                {
                    let after = began.elapsed();
                    let last = Box::new(error);
                    return Err(ClientError::GaveUp { after, last });
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// A batch that is not acknowledged yet.
struct UnackedBatch {
    index: usize,
    producer: Producer,
    /// An offset that was committed before the first attempt, or `None` before that attempt.
    commit_offset_before_send: Option<Offset>,
    /// Whether an attempt has ended without a result.
    is_outcome_unknown: bool,
}

/// The state of one call of [`Client::produce_many`].
struct ProduceManyCall<'a> {
    batches: &'a [Bytes],
    unacked_batches: VecDeque<UnackedBatch>,
    in_flight_max: usize,
}

impl ProduceManyCall<'_> {
    /// Starts new sequences for the batches with these indexes, none of which may be in doubt.
    fn assign_sequences(&mut self, producers: &mut Vec<Producer>, indexes: Vec<usize>) {
        let batches = indexes.iter().map(|index| &self.batches[*index]);
        let numbers = assign_producer_sequences(producers, batches, self.in_flight_max);
        let open = indexes
            .into_iter()
            .zip(numbers)
            .map(|(index, producer)| UnackedBatch {
                index,
                producer,
                commit_offset_before_send: None,
                is_outcome_unknown: false,
            });
        self.unacked_batches = open.collect();
    }

    fn has_unknown_outcome(&self) -> bool {
        self.unacked_batches
            .iter()
            .any(|batch| batch.is_outcome_unknown)
    }

    /// Sends the open batches. Any that remain open after a success need new sequences, because the
    /// leader has forgotten their producers.
    async fn send_unacked_batches(
        &mut self,
        session: &mut Session,
        on_ack: &mut impl FnMut(usize, ProduceAck),
    ) -> Result<(), ClientError> {
        let result = self.send_and_await_acks(session, on_ack).await;
        if result.as_ref().is_err_and(ClientError::is_retriable) {
            for batch in &mut self.unacked_batches {
                batch.is_outcome_unknown = batch.commit_offset_before_send.is_some();
            }
        }
        result
    }

    async fn send_and_await_acks(
        &mut self,
        session: &mut Session,
        on_ack: &mut impl FnMut(usize, ProduceAck),
    ) -> Result<(), ClientError> {
        // The first `sent` open batches were sent, and the first `refused` of those have responses.
        let mut sent = 0;
        let mut refused = 0;
        loop {
            while refused == 0 && sent < self.unacked_batches.len().min(self.in_flight_max) {
                let batch = &mut self.unacked_batches[sent];
                let floor = *batch
                    .commit_offset_before_send
                    .get_or_insert(session.committed_offset);
                let floor = session.supports_dedup_floor().then_some(floor);
                session.queue_append(
                    batch
                        .producer
                        .assign_sequence(&self.batches[batch.index], floor),
                )?;
                sent += 1;
            }
            if sent == refused {
                return Ok(());
            }
            let response = session.await_response(Duration::ZERO).await?;
            match session.parse_produce_response(response) {
                Ok(ack) => {
                    on_ack(self.unacked_batches[refused].index, ack);
                    self.unacked_batches.remove(refused);
                    sent -= 1;
                }
                Err(error) if error.is_unknown_producer() && !self.has_unknown_outcome() => {
                    refused += 1
                }
                Err(error) if refused > 0 && error.is_definite_refusal() => refused += 1,
                Err(error) => return Err(error),
            }
        }
    }
}

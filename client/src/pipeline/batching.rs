//! Selects the waiting calls that share the next batch, and encodes that batch.

use super::append::Append;
use super::form::MergePolicy;
use super::queue::{Call, Queue};
use crate::producer::Producer;
use quorate_format::{BATCH_HEADER_BYTES, Codec, compress_batch};
use quorate_types::Offset;
use std::sync::Arc;

pub(super) type WriteCall = Call<Append, Offset>;

/// The limits on the next batch of a lane.
pub(super) struct BatchLimits {
    /// Whether the leader lets separate records share a batch.
    pub(super) may_merge: bool,
    pub(super) merged_bytes_max: usize,
    /// Whether the batch may lie outside the lane's sequence.
    pub(super) allows_unsequenced_batch: bool,
}

/// Takes the calls of the next batch, which the caller must send. Returns none if none can be sent.
pub(super) fn take_next_batch_calls(
    queue: &Queue<Append, Offset>,
    limits: &BatchLimits,
) -> Vec<WriteCall> {
    let must_split = |call: &mut WriteCall| {
        call.request.is_splittable()
            && (!limits.may_merge || call.request.merge_policy == MergePolicy::Alone)
    };
    loop {
        let mut calls = take_mergeable_calls(queue, limits);
        if calls.is_empty() {
            return calls;
        }
        if let Some(call) = calls.pop_if(must_split) {
            queue.requeue(call.split(Append::split_per_record));
        }
        // The chunks of a stopped appender end here.
        calls.retain_mut(|call| {
            let chunk = call.request.appender_chunk.as_mut();
            chunk.is_none_or(|chunk| chunk.result_reporter.try_mark_in_flight())
        });
        if !calls.is_empty() {
            return calls;
        }
    }
}

/// Takes the first waiting call, and the following ones that may share its batch.
fn take_mergeable_calls(queue: &Queue<Append, Offset>, limits: &BatchLimits) -> Vec<WriteCall> {
    let mut bytes_max = limits.merged_bytes_max;
    let mut bytes = BATCH_HEADER_BYTES;
    let mut encoding = None;
    queue.take_while(|call| {
        let append = &mut call.request;
        append.seal_chunk();
        bytes += append.batch.len() - BATCH_HEADER_BYTES;
        bytes_max = append.merge_policy.merged_bytes_max(bytes_max);
        // A failed fence must fail no other caller's records.
        let own = (append.codec(), append.fence().map(Arc::as_ptr));
        match encoding.replace(own) {
            None => append.merge_policy != MergePolicy::Verbatim || limits.allows_unsequenced_batch,
            Some(previous) => limits.may_merge && bytes <= bytes_max && previous == own,
        }
    })
}

/// Returns calls to the queue after a batch that has stored none of their records.
pub(super) fn requeue(queue: &Queue<Append, Offset>, mut calls: Vec<WriteCall>) {
    for call in &mut calls {
        if let Some(chunk) = &mut call.request.appender_chunk {
            chunk.result_reporter.on_requeued();
        }
    }
    queue.requeue(calls);
}

/// Returns one batch of `producer` with the records of `calls`.
pub(super) fn encode(calls: &[WriteCall], producer: Producer) -> Vec<u8> {
    let fence = calls[0].request.fence().map(|fence| fence.header());
    let plain = match (calls, fence) {
        ([call], None) => producer.stamp_batch(&call.request.batch),
        _ => {
            let batches = calls.iter().map(|call| &call.request.batch[..]);
            producer.merge_and_stamp_batches(batches, fence)
        }
    };
    match calls[0].request.codec() {
        Codec::None => plain,
        codec => compress_batch(&plain, codec).unwrap_or(plain),
    }
}

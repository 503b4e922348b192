//! Frees compacted key versions in small batches, so that calls and commands can run in between.
//!
//! The batches run on the state machine's thread, because the allocator returns pages to the OS
//! only from the thread that allocated them. It also waits some seconds before it does so, and
//! notices the time only when it is used. A quiet member therefore has to ask it.

use super::member::Member;
use crate::state::machine::EtcdStateMachine;
use std::sync::Arc;
use std::time::Duration;

const RECLAIM_INTERVAL: Duration = Duration::from_millis(100);
const PURGE_INTERVAL: Duration = Duration::from_secs(1);
/// The expected memory usage of a member, excluding its store.
const BASELINE_MEMORY_BYTES: i64 = 256 << 20;
const DEFRAGMENT_STEP_BYTES: i64 = 128 << 10;

/// Frees compacted versions in an endless loop, and defragments the heap when resident memory far
/// exceeds the store's size.
pub async fn reclaim(member: Arc<Member>) {
    tokio::join!(free_compacted_versions(&member), purge_free_pages());
}

async fn purge_free_pages() {
    loop {
        tokio::time::sleep(PURGE_INTERVAL).await;
        mimalloc::collect(false);
    }
}

async fn free_compacted_versions(member: &Member) {
    // The total of compacted bytes at the time of the last repack.
    let mut repacked_at = 0;
    loop {
        tokio::time::sleep(RECLAIM_INTERVAL).await;
        if member
            .state_machine
            .lock()
            .store
            .keys
            .unfreed_change_count()
            == 0
        {
            continue;
        }
        while let Ok(true) = member
            .node
            .read_stale(EtcdStateMachine::free_compacted_batch)
            .await
        {}
        let (bytes, given_up) = {
            let keys = &member.state_machine.lock().store.keys;
            (keys.used_quota_bytes, keys.discarded_bytes())
        };
        // Amortize repacking, so that it costs no more than the writes that fragmented the heap.
        let is_earned = given_up.abs_diff(repacked_at) >= bytes.unsigned_abs();
        if is_earned
            && resident_bytes().is_some_and(|used| used > 2 * bytes + BASELINE_MEMORY_BYTES)
        {
            repacked_at = given_up;
            defragment_heap(member).await;
        }
        // A member that is stopping has nothing to give back.
        let _ = member.node.read_stale(|_| mimalloc::collect(false)).await;
    }
}

async fn defragment_heap(member: &Member) {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let slice = move |machine: &EtcdStateMachine| {
            machine
                .lock()
                .store
                .keys
                .defragment_heap(&from, DEFRAGMENT_STEP_BYTES)
        };
        next = member.node.read_stale(slice).await.unwrap_or_default();
    }
}

fn resident_bytes() -> Option<i64> {
    let counts = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: i64 = counts.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as i64)
}

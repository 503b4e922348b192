//! Runs asynchronous clients on one thread.

use super::Outcome;
use tokio::task::{LocalSet, spawn_local};

pub(crate) fn block_on<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    LocalSet::new().block_on(&runtime, work)
}

/// Runs the futures concurrently, and returns their results in order.
pub(crate) async fn all<T: 'static>(
    futures: impl Iterator<Item = impl Future<Output = Outcome<T>> + 'static>,
) -> Outcome<Vec<T>> {
    let mut results = Vec::new();
    for task in futures.map(spawn_local).collect::<Vec<_>>() {
        results.push(task.await??);
    }
    Ok(results)
}

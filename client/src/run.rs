//! A loop for programs that have none.

use crate::error::ClientError;
use std::future::Future;

/// Runs a client's future on a loop of its own, to its end: on tokio-uring where the host offers
/// io_uring and the memory for it, else on plain tokio.
///
/// # Errors
/// `Runtime` if there is no loop to be had.
///
/// # Panics
/// On a thread that runs a tokio loop already. There, await the future instead.
pub fn run<F: Future>(future: F) -> Result<F::Output, ClientError> {
    match tokio_uring::Runtime::new(&tokio_uring::builder()) {
        Ok(runtime) => Ok(runtime.block_on(future)),
        Err(_) => run_without(future),
    }
}

fn run_without<F: Future>(future: F) -> Result<F::Output, ClientError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    Ok(runtime.map_err(ClientError::Runtime)?.block_on(future))
}

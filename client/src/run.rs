//! An async runtime for applications that do not have one.

use crate::error::ClientError;
use std::future::Future;

/// Runs a future to completion on a new runtime. Uses tokio-uring if available, and plain tokio
/// otherwise.
///
/// # Errors
/// Returns `Runtime` if no runtime can be created.
///
/// # Panics
/// Panics if called inside a tokio runtime. Await the future there instead.
pub fn run<F: Future>(future: F) -> Result<F::Output, ClientError> {
    match tokio_uring::Runtime::new(&tokio_uring::builder()) {
        Ok(runtime) => Ok(runtime.block_on(future)),
        Err(_) => run_without_io_uring(future),
    }
}

fn run_without_io_uring<F: Future>(future: F) -> Result<F::Output, ClientError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    Ok(runtime.map_err(ClientError::Runtime)?.block_on(future))
}

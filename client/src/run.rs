//! An async runtime for applications that do not have one.

use crate::error::ClientError;
use std::future::Future;
use std::pin::{Pin, pin};

/// Runs a future to completion on a new runtime. Uses tokio-uring if available, and plain tokio
/// otherwise.
///
/// # Errors
/// Returns `Runtime` if no runtime can be created.
///
/// # Panics
/// Panics if called inside a tokio runtime. Await the future there instead.
pub fn run<F: Future>(future: F) -> Result<F::Output, ClientError> {
    let mut future = pin!(future);
    let mut output = None;
    block_on_new_runtime(pin!(async { output = Some(future.as_mut().await) }))?;
    Ok(output.expect("the future has completed"))
}

/// The body of [`run`]. It is not generic, so both runtimes are compiled once instead of for each
/// caller.
fn block_on_new_runtime(future: Pin<&mut dyn Future<Output = ()>>) -> Result<(), ClientError> {
    match tokio_uring::Runtime::new(&tokio_uring::builder()) {
        Ok(runtime) => runtime.block_on(future),
        Err(_) => tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(ClientError::Runtime)?
            .block_on(future),
    }
    Ok(())
}

//! Limits the memory and the scans that callers can cause.
//!
//! The server has one [`Budget`], and each caller a smaller one. A large body is charged to both
//! for as long as it is in memory. Small bodies are free, because the number of connections bounds
//! them. So a caller that uploads or reads slowly exhausts only its own budget, and never keeps a
//! renewal or a small write from being served.

use crate::problem::{Code, Problem};
use crate::response::{JSON_TYPE, Response, json_line, new_response};
use bytes::Bytes;
use serde::Serialize;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The size up to which a body is not charged.
pub(crate) const FREE_BYTES: usize = 16 << 10;

pub(crate) struct Budget {
    bytes: Arc<Semaphore>,
    /// The lists that may be collecting their entries at one time.
    scans: Semaphore,
}

impl Budget {
    pub(crate) fn for_server() -> Self {
        Self::new(256 << 20, 16)
    }

    pub(crate) fn for_caller() -> Self {
        Self::new(64 << 20, 4)
    }

    fn new(bytes: usize, scans: usize) -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(bytes)),
            scans: Semaphore::new(scans),
        }
    }
}

/// The budgets of a request: that of its caller, and that of the server.
#[derive(Clone, Copy)]
pub(crate) struct Budgets<'a>(pub [&'a Budget; 2]);

/// Memory that stays charged until this value is dropped.
#[derive(Default)]
pub(crate) struct Charge(Vec<OwnedSemaphorePermit>);

impl<'a> Budgets<'a> {
    /// Adds `bytes` to `charge`, or fails if a budget lacks them.
    pub(crate) fn charge(self, charge: &mut Charge, bytes: usize) -> Result<(), Problem> {
        for (index, budget) in self.0.iter().enumerate() {
            let count = bytes.try_into().unwrap_or(u32::MAX);
            let permit = Arc::clone(&budget.bytes).try_acquire_many_owned(count);
            let permit = permit.map_err(|_| {
                let text = "too many large requests or responses are in progress. Send fewer at \
                            once, and read each response to its end";
                Problem::new(Code::TooManyRequests, text)
            })?;
            match charge.0.get_mut(index) {
                Some(earlier) => earlier.merge(permit),
                None => charge.0.push(permit),
            }
        }
        Ok(())
    }

    /// Waits for the turn of a scan, which lasts until the result is dropped.
    pub(crate) async fn begin_scan(self) -> [SemaphorePermit<'a>; 2] {
        let [caller, server] = self.0;
        let permits = [caller.scans.acquire().await, server.scans.acquire().await];
        permits.map(|permit| permit.expect("the semaphores are never closed"))
    }
}

/// A body that is charged to its caller until it has been sent.
struct ChargedBody {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Charges the body of a read to `budgets`. The response to a write must not be charged, because
/// its refusal would say that nothing was stored.
pub(crate) fn charged(budgets: Budgets, bytes: Bytes) -> Result<Bytes, Problem> {
    if bytes.len() <= FREE_BYTES {
        return Ok(bytes);
    }
    let mut charge = Charge::default();
    budgets.charge(&mut charge, bytes.len())?;
    Ok(Bytes::from_owner(ChargedBody {
        bytes,
        _charge: charge,
    }))
}

/// Builds the response to a read.
pub(crate) fn charged_json_response(
    budgets: Budgets,
    value: &impl Serialize,
) -> Result<Response, Problem> {
    Ok(new_response(JSON_TYPE, charged(budgets, json_line(value))?))
}

//! Hashes and verifies passwords with bcrypt. The work runs on threads of its own, which do not
//! preempt the log's threads and use at most half of the CPUs.

use crate::api::error::{Error, INVALID_ARGUMENT, Result, UNKNOWN};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// The maximum password length. bcrypt would ignore any further bytes.
const PASSWORD_BYTES_MAX: usize = 72;

/// The highest cost of a client's own hash, unless the member's cost is higher. A login takes about
/// a second at this cost, and twice as long for each step above it.
const SUPPLIED_COST_MAX: u32 = 14;

pub struct PasswordHasher {
    bcrypt_cost: u32,
    thread_permits: Arc<Semaphore>,
}

impl PasswordHasher {
    pub fn new(bcrypt_cost: u32) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            bcrypt_cost,
            thread_permits: Semaphore::new(cpus.div_ceil(2)).into(),
        }
    }

    /// Returns the bcrypt hash of `password`. If the client supplied only a precomputed hash in
    /// `hashed`, decodes that from base64 instead.
    pub async fn hash(&self, password: String, hashed: &str) -> Result<Bytes> {
        if password.is_empty() && !hashed.is_empty() {
            return self.decode_supplied_hash(hashed);
        }
        Error::new(UNKNOWN, "bcrypt: password length exceeds 72 bytes")
            .unless(password.len() <= PASSWORD_BYTES_MAX)?;
        let cost = self.bcrypt_cost;
        let parts = self.run_on_batch_thread(move || bcrypt::hash_with_result(password, cost));
        let parts = parts.await?.map_err(|error| Error::new(UNKNOWN, error))?;
        Ok(parts.format_for_version(bcrypt::Version::TwoA).into())
    }

    fn decode_supplied_hash(&self, hashed: &str) -> Result<Bytes> {
        let wrong = |_| Error::new(INVALID_ARGUMENT, "hashedPassword is not valid base64");
        let hash = BASE64_STANDARD.decode(hashed).map_err(wrong)?;
        let cost_max = self.bcrypt_cost.max(SUPPLIED_COST_MAX);
        // No login matches a hash that cannot be parsed, so that one costs nothing.
        let parts = String::from_utf8_lossy(&hash).parse::<bcrypt::HashParts>();
        if parts.is_ok_and(|parts| parts.get_cost() > cost_max) {
            let text = format!(
                "hashedPassword has a bcrypt cost above {cost_max}. Hash the password with a \
                 lower cost, or raise --bcrypt-cost"
            );
            return Err(Error::new(INVALID_ARGUMENT, text));
        }
        Ok(hash.into())
    }

    pub async fn verify(&self, password: String, hash: Bytes) -> Result<bool> {
        let verify = move || bcrypt::verify(password, str::from_utf8(&hash).ok()?).ok();
        Ok(self.run_on_batch_thread(verify).await? == Some(true))
    }

    /// Runs `work` on a new batch thread. A pool thread would keep that scheduling policy for its
    /// later tasks.
    async fn run_on_batch_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let turn = Arc::clone(&self.thread_permits).acquire_owned().await;
        let (done, result) = oneshot::channel();
        let thread = std::thread::Builder::new().name("passwords".into());
        let begun = thread.spawn(move || {
            quorate_engine::internal::run_as_batch_thread();
            let _ = done.send(work());
            drop(turn);
        });
        begun.map_err(|_| Error::BUSY)?;
        result.await.map_err(|_| Error::STOPPED)
    }
}

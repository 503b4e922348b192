//! Hashes and checks passwords with bcrypt, on threads that give way to those of the log.

use crate::api::error::{Error, INVALID_ARGUMENT, Result, UNKNOWN};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// bcrypt ignores the rest.
const PASSWORD_BYTES_MAX: usize = 72;
/// A busy thread of the node gets three times as much of a CPU.
const NICENESS: i32 = 5;

pub struct Passwords {
    cost: u32,
    threads: Arc<Semaphore>,
}

impl Passwords {
    pub fn new(cost: u32) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            cost,
            threads: Semaphore::new(cpus.div_ceil(2)).into(),
        }
    }

    /// A client gives a password, or else a hash in base64.
    pub async fn hash(&self, password: String, hashed: &str) -> Result<Bytes> {
        if password.is_empty() && !hashed.is_empty() {
            let wrong = |_| Error::new(INVALID_ARGUMENT, "hashedPassword is not in base64");
            return BASE64_STANDARD
                .decode(hashed)
                .map(Bytes::from)
                .map_err(wrong);
        }
        Error::new(UNKNOWN, "bcrypt: password length exceeds 72 bytes")
            .unless(password.len() <= PASSWORD_BYTES_MAX)?;
        let cost = self.cost;
        let parts = self.run(move || bcrypt::hash_with_result(password, cost));
        let parts = parts.await?.map_err(|error| Error::new(UNKNOWN, error))?;
        Ok(parts.format_for_version(bcrypt::Version::TwoA).into())
    }

    pub async fn matches(&self, password: String, hash: Bytes) -> Result<bool> {
        let verify = move || bcrypt::verify(password, str::from_utf8(&hash).ok()?).ok();
        Ok(self.run(verify).await? == Some(true))
    }

    /// Each piece of work gets a new thread, because a thread cannot take its priority back.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        let turn = Arc::clone(&self.threads).acquire_owned().await;
        let (done, result) = oneshot::channel();
        let thread = std::thread::Builder::new().name("passwords".into());
        let begun = thread.spawn(move || {
            let _ = rustix::process::nice(NICENESS);
            let _ = done.send(work());
            drop(turn);
        });
        begun.map_err(|_| Error::BUSY)?;
        result.await.map_err(|_| Error::STOPPED)
    }
}

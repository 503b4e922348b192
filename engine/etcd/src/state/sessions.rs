//! The simple tokens that one member knows. They pass through the log, as hashes, but no snapshot
//! has them. Each member counts the time since its own last use of a token.

use super::rights::Caller;
use crate::api::schema::messages;
use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Above this number, each new token ends another one. Its client logs in again.
const TOKENS_MAX: usize = 1 << 20;

messages! {
    /// The proposer has checked the password that the user had at `caller.login_revision`.
    Login { 1 caller: one(Caller), 2 token_hash: bytes }
}

pub fn hash_of(secret: &str) -> Bytes {
    Bytes::copy_from_slice(digest(&SHA256, secret.as_bytes()).as_ref())
}

#[derive(Default)]
pub struct Sessions {
    /// Each with the time of its last use.
    by_hash: HashMap<Bytes, (Caller, Instant)>,
    /// `None` until the member has caught up: the logins that a start replays may be of any age.
    ttl: Option<Duration>,
}

impl Sessions {
    pub fn begin(&mut self, ttl: Duration) {
        self.ttl = Some(ttl);
    }

    pub fn add(&mut self, login: &Login) {
        let Some(caller) = login.caller.clone().filter(|_| self.ttl.is_some()) else {
            return;
        };
        if self.by_hash.len() >= TOKENS_MAX {
            self.by_hash.extract_if(|_, _| true).next();
        }
        (self.by_hash).insert(login.token_hash.clone(), (caller, Instant::now()));
    }

    /// The owner of a token. This counts as a use.
    pub fn caller(&mut self, hash: &[u8]) -> Option<Caller> {
        let ((caller, used), now) = (self.by_hash.get_mut(hash)?, Instant::now());
        if now - *used >= self.ttl? {
            return None;
        }
        *used = now;
        Some(caller.clone())
    }

    pub fn forget_ended(&mut self) {
        let (ttl, now) = (self.ttl.unwrap_or_default(), Instant::now());
        self.by_hash.retain(|_, (_, used)| now - *used < ttl);
    }

    pub fn clear(&mut self) {
        self.by_hash = HashMap::new();
    }
}

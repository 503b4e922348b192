//! The simple (non-JWT) auth tokens known to one member. Their hashes are replicated through the
//! log, but are not stored in snapshots. Each member expires a token based on its last use on that
//! member.

use super::rights::Caller;
use crate::api::schema::messages;
use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The maximum number of stored auth tokens. Beyond it, each new token evicts an arbitrary one,
/// whose client must log in again.
const TOKENS_MAX: usize = 1 << 20;

messages! {
    /// A command that registers a new auth token. The proposer has verified the password that the
    /// user had at `caller.login_revision`.
    Login { 1 caller: one(Caller), 2 token_hash: bytes }
}

pub fn hash_token_secret(secret: &str) -> Bytes {
    Bytes::copy_from_slice(digest(&SHA256, secret.as_bytes()).as_ref())
}

#[derive(Default)]
pub struct SimpleTokenStore {
    /// The owner and last use time of each token, keyed by the token's hash.
    tokens_by_hash: HashMap<Bytes, (Caller, Instant)>,
    /// The idle timeout of tokens. It is `None`, and logins are ignored, until the member has
    /// caught up, because logins replayed at startup can be of any age.
    ttl: Option<Duration>,
}

impl SimpleTokenStore {
    pub fn start_accepting_logins(&mut self, ttl: Duration) {
        self.ttl = Some(ttl);
    }

    pub fn add(&mut self, login: &Login) {
        let Some(caller) = login.caller.clone().filter(|_| self.ttl.is_some()) else {
            return;
        };
        if self.tokens_by_hash.len() >= TOKENS_MAX {
            self.tokens_by_hash.extract_if(|_, _| true).next();
        }
        (self.tokens_by_hash).insert(login.token_hash.clone(), (caller, Instant::now()));
    }

    /// Returns the owner of an unexpired token, and resets the token's idle timer.
    pub fn authenticate_token(&mut self, hash: &[u8]) -> Option<Caller> {
        let (caller, used) = self.tokens_by_hash.get_mut(hash)?;
        let now = Instant::now();
        if now - *used >= self.ttl? {
            return None;
        }
        *used = now;
        Some(caller.clone())
    }

    pub fn remove_expired(&mut self) {
        let ttl = self.ttl.unwrap_or_default();
        let now = Instant::now();
        self.tokens_by_hash.retain(|_, (_, used)| now - *used < ttl);
        let count = self.tokens_by_hash.len();
        self.tokens_by_hash.shrink_to(4 * count);
    }

    pub fn clear(&mut self) {
        self.tokens_by_hash = HashMap::new();
    }
}

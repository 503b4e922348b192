//! Finds out who calls, and checks the right that the route names.

use super::call::Call;
use super::member::Member;
use super::tokens::Tokens;
use crate::api::error::{Error, Result};
use crate::state::rights::Caller;
use crate::state::sessions::hash_of;
use hyper::header::HeaderValue;

/// The right that a call needs while authentication is enabled.
#[derive(Clone, Copy, PartialEq)]
pub enum Right {
    Nothing,
    /// Any user.
    Login,
    /// A user. The read or the command then checks each key.
    Keys,
    /// As `Keys`, but a Txn that names no key needs no user.
    KeysIfAny,
    /// As `Keys`, but each watch of the stream is refused by itself.
    Watches,
    Root,
}

/// Without a token, the call keeps the name of its certificate.
pub async fn admit(call: &mut Call, right: Right, token: Option<&HeaderValue>) -> Result<()> {
    if let Some(token) = token.filter(|_| right != Right::Nothing) {
        // Few clusters come here, so the other calls do not carry its state.
        match Box::pin(owner(&call.member, token, right)).await {
            Ok(owner) => (call.caller, call.token) = (owner, Some(token.clone().into())),
            Err(_) if !call.member.machine.is_guarded() => {}
            Err(error) if right == Right::Watches => call.login_error = Some(error.into()),
            Err(error) => return Err(error),
        }
    }
    let caller = &call.caller;
    match right {
        Right::Nothing | Right::KeysIfAny | Right::Watches => Ok(()),
        Right::Login | Right::Keys => {
            call.check(|state| state.store.auth.check_login(caller))
                .await
        }
        Right::Root => {
            call.check(|state| state.store.auth.check_root(caller))
                .await
        }
    }
}

/// A further request of a stream needs a token that has not ended meanwhile.
pub async fn check_token_again(call: &Call, right: Right) -> Result<()> {
    match &call.token {
        Some(token) if call.member.machine.is_guarded() => {
            Box::pin(owner(&call.member, token, right)).await.map(drop)
        }
        _ => Ok(()),
    }
}

async fn owner(member: &Member, token: &HeaderValue, right: Right) -> Result<Caller> {
    let token = token.to_str().map_err(|_| Error::INVALID_TOKEN)?;
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    let Tokens::Signed(signer) = &member.tokens else {
        return owner_of_simple(member, token).await;
    };
    let caller = signer.verify(token).ok_or(Error::INVALID_TOKEN)?;
    if caller.login_revision > member.machine.lock().store.auth.revision {
        member.catch_up().await?;
    }
    let auth = &member.machine.lock().store.auth;
    // A token from before a restore would outlast each new password.
    Error::OLD_TOKEN.unless(caller.login_revision <= auth.revision)?;
    // As in etcd, each change of users or roles ends a signed token's right to keys.
    let is_old = caller.login_revision < auth.revision;
    let is_enough = matches!(right, Right::Login | Right::Root) && auth.user_of(&caller).is_ok();
    Error::OLD_TOKEN
        .unless(!is_old || is_enough)
        .map(|()| caller)
}

/// A simple token ends with the offset of its record, which this member may not have applied yet.
async fn owner_of_simple(member: &Member, token: &str) -> Result<Caller> {
    let (secret, offset) = token.split_once('.').ok_or(Error::INVALID_TOKEN)?;
    let offset: u64 = offset.parse().map_err(|_| Error::INVALID_TOKEN)?;
    let hash = hash_of(secret);
    let find = || {
        let state = &mut *member.machine.lock();
        let caller = state.sessions.caller(&hash)?;
        state.store.auth.user_of(&caller).is_ok().then_some(caller)
    };
    if let Some(caller) = find() {
        return Ok(caller);
    }
    if member.node.status().applied <= offset {
        member.catch_up().await?;
    }
    find().ok_or(Error::INVALID_TOKEN)
}

//! Authenticates the caller of an RPC and checks the permission that its route requires.

use super::call::Call;
use super::member::Member;
use super::tokens::TokenProvider;
use crate::api::error::{Error, Result};
use crate::state::rights::Caller;
use crate::state::sessions::hash_token_secret;
use hyper::header::HeaderValue;

/// The permission that an RPC requires while authentication is enabled.
#[derive(Clone, Copy, PartialEq)]
pub enum RequiredPermission {
    Nothing,
    /// Any authenticated user may call the RPC.
    Login,
    /// Requires an authenticated user. Key permissions are checked later, when the read or write
    /// executes.
    Keys,
    /// Requires permission for the keys involved, so a Txn without keys needs no authentication.
    KeysIfAny,
    /// Permissions are checked separately for each watch, and not when the stream is opened.
    Watches,
    Root,
}

/// Authenticates the caller and checks the required permission. Without a token, the caller is
/// identified by the name in its client certificate.
pub async fn authorize_call(
    call: &mut Call,
    right: RequiredPermission,
    token: Option<&HeaderValue>,
) -> Result<()> {
    if let Some(token) = token.filter(|_| right != RequiredPermission::Nothing) {
        // Boxed so that this rarely used path does not enlarge the future of every call.
        match Box::pin(token_owner(&call.member, token, right)).await {
            Ok(owner) => (call.caller, call.auth_token) = (owner, Some(token.clone().into())),
            Err(_) if !call.member.state_machine.is_auth_enabled() => {}
            Err(error) if right == RequiredPermission::Watches => {
                call.login_error = Some(error.into())
            }
            Err(error) => return Err(error),
        }
    }
    let caller = &call.caller;
    match right {
        RequiredPermission::Nothing
        | RequiredPermission::KeysIfAny
        | RequiredPermission::Watches => Ok(()),
        RequiredPermission::Login | RequiredPermission::Keys => {
            call.check_permission(|state| state.store.auth.require_login(caller))
                .await
        }
        RequiredPermission::Root => {
            call.check_permission(|state| state.store.auth.require_root_role(caller))
                .await
        }
    }
}

/// Checks that a stream's auth token is still valid before serving another request on it.
pub async fn revalidate_token(call: &Call, right: RequiredPermission) -> Result<()> {
    match &call.auth_token {
        Some(token) if call.member.state_machine.is_auth_enabled() => {
            Box::pin(token_owner(&call.member, token, right))
                .await
                .map(drop)
        }
        _ => Ok(()),
    }
}

async fn token_owner(
    member: &Member,
    token: &HeaderValue,
    right: RequiredPermission,
) -> Result<Caller> {
    let token = token.to_str().map_err(|_| Error::INVALID_TOKEN)?;
    let token = token.strip_prefix("Bearer ").unwrap_or(token);
    let TokenProvider::Signed(signer) = &member.token_provider else {
        return simple_token_owner(member, token).await;
    };
    let caller = signer.verify(token).ok_or(Error::INVALID_TOKEN)?;
    if caller.login_revision > member.state_machine.lock().store.auth.revision {
        member.catch_up().await?;
    }
    let auth = &member.state_machine.lock().store.auth;
    // A token issued before a restore can have a future revision, and would then survive password
    // changes.
    Error::OLD_TOKEN.unless(caller.login_revision <= auth.revision)?;
    // As in etcd, any change to users or roles invalidates a JWT for key access.
    let is_old = caller.login_revision < auth.revision;
    let is_enough = matches!(right, RequiredPermission::Login | RequiredPermission::Root)
        && auth.caller_user(&caller).is_ok();
    Error::OLD_TOKEN
        .unless(!is_old || is_enough)
        .map(|()| caller)
}

/// Returns the user that a simple (non-JWT) token belongs to.
///
/// The token ends with a log offset at or after its login record. If the token is unknown and that
/// offset has not been applied locally, the member catches up and looks again.
async fn simple_token_owner(member: &Member, token: &str) -> Result<Caller> {
    let (secret, offset) = token.split_once('.').ok_or(Error::INVALID_TOKEN)?;
    let offset: u64 = offset.parse().map_err(|_| Error::INVALID_TOKEN)?;
    let hash = hash_token_secret(secret);
    let find = || {
        let state = &mut *member.state_machine.lock();
        let caller = state.auth_tokens.authenticate_token(&hash)?;
        state
            .store
            .auth
            .caller_user(&caller)
            .is_ok()
            .then_some(caller)
    };
    if let Some(caller) = find() {
        return Ok(caller);
    }
    if member.node.status().applied <= offset {
        member.catch_up().await?;
    }
    find().ok_or(Error::INVALID_TOKEN)
}

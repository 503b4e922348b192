//! etcd's Auth service. Changes go through the log, and the state machine checks the caller's
//! permission when it applies them.

use super::call::{BudgetedResponse, Call};
use super::tokens::TokenProvider;
use super::{kv, peer_admission};
use crate::api::error::{Error, Result};
use crate::api::messages::{
    AuthStatusResponse, Empty, LoginRequest, LoginResponse, Name, PasswordRequest, Permission,
    PermissionGrant, PermissionRevoke, RoleGrant, RoleName, RoleResponse, RoleRevoke,
    RolesResponse, UserAddRequest, UserOptions, UsersResponse, access,
};
use crate::state::auth::{Auth, AuthChange, ROOT_USER_AND_ROLE, User};
use crate::state::rights::Caller;
use crate::state::sessions::{Login, hash_token_secret};
use bytes::Bytes;

/// The length of the random secret in a simple token, which gives 125 bits of entropy.
const TOKEN_SECRET_LENGTH: usize = 22;
const LOGIN_ATTEMPTS_MAX: usize = 20;

async fn propose_auth_change(
    call: &Call,
    fill: impl FnOnce(&mut AuthChange),
) -> Result<BudgetedResponse> {
    let mut change = AuthChange::default();
    fill(&mut change);
    let proposal = call.propose(|command| command.auth = Some(change.into()));
    kv::build_write_response(call, proposal.await?).await
}

/// Returns the users and roles, using a linearizable read.
async fn read_current_auth(call: &Call) -> Result<Auth> {
    call.member.catch_up().await?;
    Ok(call.member.state_machine.lock().store.auth.clone())
}

pub async fn enable(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    if !read_current_auth(call).await?.is_enabled {
        peer_admission::check_no_member_is_exposed(&call.member).await?;
    }
    let response = propose_auth_change(call, |change| change.enable = true).await;
    peer_admission::update_admission(&call.member);
    response
}

pub async fn disable(call: &Call, request: Empty) -> Result<BudgetedResponse> {
    // State version 1 does not support authentication, so there is nothing to disable.
    if call.member.state_version() < 2 && !read_current_auth(call).await?.is_enabled {
        return super::maintenance::respond_with_header_only(call, request).await;
    }
    let response = propose_auth_change(call, |change| change.disable = true).await;
    peer_admission::update_admission(&call.member);
    response
}

pub async fn status(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    let auth = read_current_auth(call).await?;
    Ok(call.unary_response(&AuthStatusResponse {
        header: call.member.current_response_header(),
        enabled: auth.is_enabled,
        auth_revision: auth.revision,
    }))
}

pub async fn add_user(call: &Call, request: UserAddRequest) -> Result<BudgetedResponse> {
    let mut user = User {
        name: request.name,
        options: request.options.or(Some(UserOptions::default())),
        ..User::default()
    };
    if user.has_password() {
        user.hash = hash_password(call, request.password, &request.hashed_password).await?;
    }
    propose_auth_change(call, |change| change.add_user = Some(user)).await
}

pub async fn set_password(call: &Call, request: PasswordRequest) -> Result<BudgetedResponse> {
    // As in etcd, an empty password locks the user out: no login matches an empty hash.
    let hash = if request.password.is_empty() && request.hashed_password.is_empty() {
        Bytes::new()
    } else {
        hash_password(call, request.password, &request.hashed_password).await?
    };
    let user = User {
        hash,
        name: request.name,
        ..User::default()
    };
    propose_auth_change(call, |change| change.set_password = Some(user)).await
}

async fn hash_password(call: &Call, password: String, hashed: &str) -> Result<Bytes> {
    let _guard = call.connection_budget.password_hashing_lock.lock().await;
    call.member.password_hasher.hash(password, hashed).await
}

pub async fn delete_user(call: &Call, name: Name) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.delete_user = Some(name)).await
}

pub async fn grant_role(call: &Call, grant: RoleGrant) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.grant_role = Some(grant)).await
}

pub async fn revoke_role(call: &Call, revoke: RoleRevoke) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.revoke_role = Some(revoke)).await
}

pub async fn add_role(call: &Call, name: Name) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.add_role = Some(name)).await
}

pub async fn delete_role(call: &Call, name: RoleName) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.delete_role = Some(name)).await
}

pub async fn grant_permission(call: &Call, grant: PermissionGrant) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.grant_permission = Some(grant)).await
}

pub async fn revoke_permission(call: &Call, revoke: PermissionRevoke) -> Result<BudgetedResponse> {
    propose_auth_change(call, |change| change.revoke_permission = Some(revoke)).await
}

/// Checks that the caller may view a user or role: the caller must either satisfy `is_own` or have
/// the root role.
fn check_view_permission(
    call: &Call,
    auth: &Auth,
    is_own: impl FnOnce(&User) -> bool,
) -> Result<()> {
    match auth.caller_user(&call.caller) {
        Ok(Some(user)) if is_own(user) => Ok(()),
        _ => auth.require_root_role(&call.caller),
    }
}

pub async fn get_user(call: &Call, Name { name }: Name) -> Result<BudgetedResponse> {
    let auth = read_current_auth(call).await?;
    check_view_permission(call, &auth, |own| own.name == name)?;
    Ok(call.unary_response(&RolesResponse {
        header: call.member.current_response_header(),
        roles: auth.user(&name)?.roles.clone(),
    }))
}

pub async fn get_role(call: &Call, RoleName { role }: RoleName) -> Result<BudgetedResponse> {
    let auth = read_current_auth(call).await?;
    check_view_permission(call, &auth, |own| own.has_role(&role))?;
    let mut perm = auth.role(&role)?.permissions.clone();
    if role == ROOT_USER_AND_ROLE {
        perm = vec![Permission {
            access: access::READWRITE,
            key: Bytes::new(),
            range_end: Bytes::from_static(&[0]),
        }];
    }
    let header = call.member.current_response_header();
    Ok(call.unary_response(&RoleResponse { header, perm }))
}

pub async fn list_users(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    let auth = read_current_auth(call).await?;
    auth.require_root_role(&call.caller)?;
    Ok(call.unary_response(&UsersResponse {
        header: call.member.current_response_header(),
        users: auth.users().map(|user| user.name.clone()).collect(),
    }))
}

pub async fn list_roles(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    let auth = read_current_auth(call).await?;
    auth.require_root_role(&call.caller)?;
    Ok(call.unary_response(&RolesResponse {
        header: call.member.current_response_header(),
        roles: auth.roles().map(|role| role.name.clone()).collect(),
    }))
}

pub async fn log_in(
    call: &Call,
    LoginRequest { name, password }: LoginRequest,
) -> Result<BudgetedResponse> {
    // Retry, because the password may be set again (even to the same value) while it is being
    // verified.
    for _ in 0..LOGIN_ATTEMPTS_MAX {
        let since = check_password(call, &name, password.clone()).await?;
        if let Some(token) = issue_token(call, &name, since).await? {
            let header = call.member.current_response_header();
            return Ok(call.unary_response(&LoginResponse { header, token }));
        }
    }
    Err(Error::TIMEOUT)
}

/// Issues an auth token for the user. Returns `None` if the user was deleted or the password
/// changed after auth revision `since`.
async fn issue_token(call: &Call, name: &str, since: u64) -> Result<Option<String>> {
    let member = &call.member;
    if let TokenProvider::Signed(signer) = &member.token_provider {
        let auth = read_current_auth(call).await?;
        let is_same = auth.user(name).is_ok_and(|user| user.since == since);
        return is_same
            .then(|| signer.sign(name, auth.revision))
            .transpose();
    }
    let secret = generate_token_secret();
    let login = Login {
        caller: Some(Caller {
            name: name.to_owned().into(),
            login_revision: since.max(1),
            is_member: false,
        }),
        token_hash: hash_token_secret(&secret),
    };
    match (member.propose(|command| command.login = Some(login.into()))).await {
        Err(error) if error == Error::WRONG_LOGIN => return Ok(None),
        result => result?,
    };
    // This offset is at or after that of the login record.
    let offset = member.node.status().applied.saturating_sub(1);
    Ok(Some(format!("{secret}.{offset}")))
}

/// Verifies a user's password, and returns the auth revision at which it was set.
async fn check_password(call: &Call, name: &str, password: String) -> Result<u64> {
    let auth = read_current_auth(call).await?;
    Error::NO_AUTH.unless(auth.is_enabled)?;
    let user = auth.user(name).ok().filter(|user| user.has_password());
    // One check at a time per connection, so that it cannot starve the logins of others.
    let _guard = call.connection_budget.password_hashing_lock.lock().await;
    if let Some(user) = user
        && (call
            .member
            .password_hasher
            .verify(password, user.hash.clone()))
        .await?
    {
        return Ok(user.since);
    }
    call.connection_budget
        .record_limit_hit(crate::limit_hits::Limit::WrongLogin);
    Err(Error::WRONG_LOGIN)
}

fn generate_token_secret() -> String {
    const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    let letter = |_| {
        let random = getrandom::u32().expect("the kernel has random numbers");
        char::from(LETTERS[random as usize % LETTERS.len()])
    };
    (0..TOKEN_SECRET_LENGTH).map(letter).collect()
}

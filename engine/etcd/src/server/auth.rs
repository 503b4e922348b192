//! etcd's Auth service. Changes go through the log, and the state machine checks the caller's
//! permission when it applies them.

use super::call::{Call, ChargedResponse};
use super::kv;
use super::tokens::Tokens;
use crate::api::error::{Error, Result};
use crate::api::messages::{
    AuthStatusResponse, Empty, LoginRequest, LoginResponse, Name, PasswordRequest, Permission,
    PermissionGrant, PermissionRevoke, RoleGrant, RoleName, RoleResponse, RoleRevoke,
    RolesResponse, UserAddRequest, UserOptions, UsersResponse, access,
};
use crate::state::auth::{Auth, AuthChange, ROOT, User};
use crate::state::rights::Caller;
use crate::state::sessions::{Login, hash_of};
use bytes::Bytes;

/// The length of the random secret in a simple token, which gives 125 bits of entropy.
const SECRET_LETTERS: usize = 22;
const LOGIN_TRIES: usize = 20;

async fn change(call: &Call, fill: impl FnOnce(&mut AuthChange)) -> Result<ChargedResponse> {
    let mut change = AuthChange::default();
    fill(&mut change);
    let proposal = call.propose(|command| command.auth = Some(change.into()));
    kv::answer_write(call, proposal.await?).await
}

/// Returns the users and roles, using a linearizable read.
async fn read_current_auth(call: &Call) -> Result<Auth> {
    call.member.catch_up().await?;
    Ok(call.member.machine.lock().store.auth.clone())
}

pub async fn enable(call: &Call, _: Empty) -> Result<ChargedResponse> {
    change(call, |change| change.enable = true).await
}

pub async fn disable(call: &Call, request: Empty) -> Result<ChargedResponse> {
    // State version 1 does not support authentication, so there is nothing to disable.
    if call.member.version() < 2 && !read_current_auth(call).await?.is_enabled {
        return super::maintenance::header_only(call, request).await;
    }
    change(call, |change| change.disable = true).await
}

pub async fn status(call: &Call, _: Empty) -> Result<ChargedResponse> {
    let auth = read_current_auth(call).await?;
    Ok(call.answer(&AuthStatusResponse {
        header: call.member.current_header(),
        enabled: auth.is_enabled,
        auth_revision: auth.revision,
    }))
}

pub async fn add_user(call: &Call, request: UserAddRequest) -> Result<ChargedResponse> {
    let mut user = User {
        name: request.name,
        options: request.options.or(Some(UserOptions::default())),
        ..User::default()
    };
    if user.has_password() {
        user.hash = hash(call, request.password, &request.hashed_password).await?;
    }
    change(call, |change| change.add_user = Some(user)).await
}

pub async fn set_password(call: &Call, request: PasswordRequest) -> Result<ChargedResponse> {
    // As in etcd, an empty password locks the user out: no login matches an empty hash.
    let hash = if request.password.is_empty() && request.hashed_password.is_empty() {
        Bytes::new()
    } else {
        hash(call, request.password, &request.hashed_password).await?
    };
    let user = User {
        hash,
        name: request.name,
        ..User::default()
    };
    change(call, |change| change.set_password = Some(user)).await
}

async fn hash(call: &Call, password: String, hashed: &str) -> Result<Bytes> {
    let _guard = call.account.password_lock.lock().await;
    call.member.passwords.hash(password, hashed).await
}

pub async fn delete_user(call: &Call, name: Name) -> Result<ChargedResponse> {
    change(call, |change| change.delete_user = Some(name)).await
}

pub async fn grant_role(call: &Call, grant: RoleGrant) -> Result<ChargedResponse> {
    change(call, |change| change.grant_role = Some(grant)).await
}

pub async fn revoke_role(call: &Call, revoke: RoleRevoke) -> Result<ChargedResponse> {
    change(call, |change| change.revoke_role = Some(revoke)).await
}

pub async fn add_role(call: &Call, name: Name) -> Result<ChargedResponse> {
    change(call, |change| change.add_role = Some(name)).await
}

pub async fn delete_role(call: &Call, name: RoleName) -> Result<ChargedResponse> {
    change(call, |change| change.delete_role = Some(name)).await
}

pub async fn grant_permission(call: &Call, grant: PermissionGrant) -> Result<ChargedResponse> {
    change(call, |change| change.grant_permission = Some(grant)).await
}

pub async fn revoke_permission(call: &Call, revoke: PermissionRevoke) -> Result<ChargedResponse> {
    change(call, |change| change.revoke_permission = Some(revoke)).await
}

/// Checks that the caller may view a user or role: the caller must either satisfy `is_own` or have
/// the root role.
fn check_reader(call: &Call, auth: &Auth, is_own: impl FnOnce(&User) -> bool) -> Result<()> {
    match auth.user_of(&call.caller) {
        Ok(Some(user)) if is_own(user) => Ok(()),
        _ => auth.check_root(&call.caller),
    }
}

pub async fn user(call: &Call, Name { name }: Name) -> Result<ChargedResponse> {
    let auth = read_current_auth(call).await?;
    check_reader(call, &auth, |own| own.name == name)?;
    Ok(call.answer(&RolesResponse {
        header: call.member.current_header(),
        roles: auth.user(&name)?.roles.clone(),
    }))
}

pub async fn role(call: &Call, RoleName { role }: RoleName) -> Result<ChargedResponse> {
    let auth = read_current_auth(call).await?;
    check_reader(call, &auth, |own| own.has_role(&role))?;
    let mut perm = auth.role(&role)?.permissions.clone();
    if role == ROOT {
        perm = vec![Permission {
            access: access::READWRITE,
            key: Bytes::new(),
            range_end: Bytes::from_static(&[0]),
        }];
    }
    let header = call.member.current_header();
    Ok(call.answer(&RoleResponse { header, perm }))
}

pub async fn users(call: &Call, _: Empty) -> Result<ChargedResponse> {
    let auth = read_current_auth(call).await?;
    auth.check_root(&call.caller)?;
    Ok(call.answer(&UsersResponse {
        header: call.member.current_header(),
        users: auth.users().map(|user| user.name.clone()).collect(),
    }))
}

pub async fn roles(call: &Call, _: Empty) -> Result<ChargedResponse> {
    let auth = read_current_auth(call).await?;
    auth.check_root(&call.caller)?;
    Ok(call.answer(&RolesResponse {
        header: call.member.current_header(),
        roles: auth.roles().map(|role| role.name.clone()).collect(),
    }))
}

pub async fn log_in(
    call: &Call,
    LoginRequest { name, password }: LoginRequest,
) -> Result<ChargedResponse> {
    // Retry, because the password may be set again (even to the same value) while it is being
    // verified.
    for _ in 0..LOGIN_TRIES {
        let since = check_password(call, &name, password.clone()).await?;
        if let Some(token) = token_for(call, &name, since).await? {
            let header = call.member.current_header();
            return Ok(call.answer(&LoginResponse { header, token }));
        }
    }
    Err(Error::TIMEOUT)
}

/// Issues an auth token for the user. Returns `None` if the user was deleted or the password
/// changed after auth revision `since`.
async fn token_for(call: &Call, name: &str, since: u64) -> Result<Option<String>> {
    let member = &call.member;
    if let Tokens::Signed(signer) = &member.tokens {
        let auth = read_current_auth(call).await?;
        let is_same = auth.user(name).is_ok_and(|user| user.since == since);
        return is_same
            .then(|| signer.sign(name, auth.revision))
            .transpose();
    }
    let secret = secret();
    let login = Login {
        caller: Some(Caller {
            name: name.to_owned().into(),
            login_revision: since.max(1),
            is_member: false,
        }),
        token_hash: hash_of(&secret),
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
    let _guard = call.account.password_lock.lock().await;
    if let Some(user) = user
        && (call.member.passwords.matches(password, user.hash.clone())).await?
    {
        return Ok(user.since);
    }
    call.account.hit(crate::limit_hits::Limit::WrongLogin);
    Err(Error::WRONG_LOGIN)
}

fn secret() -> String {
    const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    let letter = |_| {
        let random = getrandom::u32().expect("the kernel has random numbers");
        char::from(LETTERS[random as usize % LETTERS.len()])
    };
    (0..SECRET_LETTERS).map(letter).collect()
}
